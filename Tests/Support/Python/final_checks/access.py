"""What the three checks have in common. Each takes a `Cluster` of members.py."""

from machine import Failure

MB = 1 << 20


def document(member, path):
    """A verdict rests on it, so the member has longer to answer than while a harness waits."""
    return member.get(path, seconds=10)


def write_segment(leader, *then):
    """Writes to the current WAL segment, and ends it. It waits for no standby."""
    leader.sql("do $$ begin perform pg_logical_emit_message(false, 'load', ''), pg_switch_wal(); end $$", *then)


def require_none(complaints):
    """Returns True, so that it can be waited for."""
    if complaints:
        raise Failure("".join(f"\n    {complaint}" for complaint in complaints))
    return True
