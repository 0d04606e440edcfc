"""Back to normal: after the last repair, the cluster equals what it was before the first fault.

A description has the facts of each member and of the cluster. The leader may have changed, so names, addresses and
ports are replaced with roles, and a member is compared with one that had its present role.
"""

import collections
import fnmatch
import json
import os
import re

from machine import Failure, wait

from .access import document, require_none
from .intended import EXCEPTIONS

CLUSTER = "the cluster"
UNSETTLED = ("finding ", "unarchived WAL")
INCOMPLETE = "file state_dir/incomplete"
SERVER = """
select case when not pg_is_in_recovery() and (category ~ 'Archive Recovery|Recovery Target' or name ~ '^primary_')
            then 'recovery parameter of a primary ' else 'parameter ' end || name as fact,
       setting || case when pending_restart then ' (restart pending)' else '' end as value
from pg_settings where source not in ('client', 'session') and context <> 'internal'
union all select 'slot ' || slot_name, concat_ws(' ', slot_type, case when active then 'active' end,
    case when restart_lsn is null then 'lost' end, case when xmin is not null and not active then 'with xmin' end)
from pg_replication_slots
union all select 'sender to ' || application_name, state || ' ' || sync_state from pg_stat_replication
union all select 'receiver', status from pg_stat_wal_receiver
union all select 'replay', 'paused' where case when pg_is_in_recovery() then pg_is_wal_replay_paused() end
union all select 'unarchived WAL', 'present' from pg_ls_archive_statusdir() where name ~ 'ready$' having count(*) > 0"""


def flattened(name, value):
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from flattened(f"{name}.{key}", inner)
    elif isinstance(value, list) and value:
        for inner in value:
            yield from flattened(name, inner)
    else:
        yield name, value if isinstance(value, str) else json.dumps(value)


def member_facts(member):
    yield from ((row["fact"], row["value"]) for row in member.rows(SERVER))
    names = {f"empty record {path}" if size == 0 and path.isidentifier() else f"file state_dir/{path.split('/')[0]}"
             for path, size in member.state_files().items()}
    yield from ((name, "present") for name in names)
    yield from ((f"file data_dir/{name}", "present") for name in os.listdir(member.data))
    for path in member.data.parent.glob(f"{member.data.name}.*"):
        yield f"file data_dir{path.name.removeprefix(member.data.name)}", "present"
    # PostgreSQL has a process for each client.
    yield from ((f"process {name}", "running") for name in member.programs().values() if name != "postgres")
    yield from ((f"GET {path}", "200") for path in ("/primary", "/replica", "/health") if document(member, path))
    yield from flattened("status", document(member, "/patroni") or {})


def cluster_facts(site):
    keys = site.keys()
    config = json.loads(keys.get("config", "{}"))
    if "failsafe" in keys and not (config.get("failsafe_mode") or config.get("failsafe_majority")):
        keys["failsafe, unused"] = keys.pop("failsafe")
    for key, text in keys.items():
        yield from flattened(f"key {key}", json.loads(text) if text and text[0] == "{" else text or "present")
    yield from ((f"finding {text}", "reported") for text in site.findings())


def with_roles(facts, members, leader, own=None):
    """Facts that get the same name, such as the slots of two standbys, become one with all their values."""
    roles = {}
    for field in ("name", "address", "port", "rest_port"):
        words = {str(getattr(member, field)): member for member in members}
        if len(words) == len(members):
            roles |= {word: "<self>" if member is own else "<leader>" if member is leader else "<standby>"
                      for word, member in words.items()}
    pattern = re.compile(rf"\b({'|'.join(map(re.escape, roles))})\b")
    values = collections.defaultdict(list)
    for name, value in facts:
        # A size or a limit may happen to equal a port.
        if not value.isdigit() or name.endswith("port"):
            value = pattern.sub(lambda match: roles[match[0]], value)
        values[pattern.sub(lambda match: roles[match[0]], name)].append(value)
    return {name: "; ".join(sorted(found)) for name, found in values.items()}


def describe(site):
    if not (leader := site.leader()):
        raise Failure("there is no leader")
    facts = {member.name: with_roles(member_facts(member), site.hosts, leader, member) for member in site.hosts}
    return {"leader": leader.name, "facts": facts | {CLUSTER: with_roles(cluster_facts(site), site.hosts, leader)}}


def is_intended(fact):
    return any(fnmatch.fnmatchcase(fact, pattern) for patterns in EXCEPTIONS.values() for pattern in patterns)


def differences(before, after):
    swapped = {before["leader"]: after["leader"], after["leader"]: before["leader"]}
    for name, now in after["facts"].items():
        then = before["facts"][swapped.get(name, name)]
        for fact in sorted(now.keys() | then.keys()):
            if now.get(fact) != then.get(fact) and not is_intended(fact):
                yield f"{name}: {fact}: {now.get(fact, 'absent')!r}, but undisturbed {then.get(fact, 'absent')!r}"


def unsettled(facts):
    yield from (fact for fact in facts if fact.startswith(UNSETTLED))
    # Only the leader's stream proves that a new standby has caught up, so one that does not stream keeps this record.
    if INCOMPLETE in facts and facts.get("status.tags.nostream") != "true":
        yield INCOMPLETE


def record(site, seconds=120):
    """The description of a new cluster, once it has no finding and has been the same three times."""
    seen = []

    def is_settled():
        seen.append(now := describe(site))
        require_none([fact for facts in now["facts"].values() for fact in unsettled(facts)])
        return len(seen) >= 3 and require_none([text for then in seen[-3:] for text in differences(then, now)])

    wait("the new cluster has settled", is_settled, seconds, every=1)
    return seen[-1]


def expire_former_members(site):
    """The slot of a member's former name stays for member_slots_ttl. This shortens that, instead of waiting."""
    def former():
        retained = json.loads(site.keys()["status"]).get("retain_slots", [])
        return set(retained) - {member.name for member in site.hosts}

    if names := former():
        setting = json.loads(site.keys()["config"]).get("member_slots_ttl")
        site.operate("edit-config", "--force", "--set", "member_slots_ttl=1")
        wait(f"the slots {names} expire", lambda: not former() and not any(
            row["slot_name"] in names for member in site.hosts for row in member.rows("table pg_replication_slots")),
            every=1)
        site.operate("edit-config", "--force", "--set", f"member_slots_ttl={json.dumps(setting)}")


def check(site, before, seconds=240):
    """The longest pause before an agent tries a recovery command again is 190 s."""
    expire_former_members(site)
    wait("the cluster is back to normal", lambda: require_none(list(differences(before, describe(site)))), seconds,
         every=2)
    count = sum(not is_intended(fact) for facts in before["facts"].values() for fact in facts)
    return f"{count} facts are as before the first fault"
