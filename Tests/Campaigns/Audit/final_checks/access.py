"""How the checks reach a cluster, whichever harness runs it."""

import contextlib
import dataclasses
import http.client
import json
import os
import pathlib
import re
from collections.abc import Callable

from machine import Failure, wait

MB = 1 << 20


@dataclasses.dataclass
class Member:
    name: str
    address: str
    port: int
    rest_port: int
    # The data directory and state_dir, as this process sees them.
    data: pathlib.Path
    state: pathlib.Path
    # Runs statements as a superuser. Only the last may return something: one value, which is the result, as text.
    sql: Callable[..., str]
    # Returns the directories in /proc of the member's processes.
    processes: Callable[[], list[pathlib.Path]]

    def rows(self, query):
        return json.loads(self.sql(f"select coalesce(json_agg(q), '[]')::text from ({query}) q"))

    def get(self, path):
        """The REST API's document, if its status is 200."""
        with contextlib.closing(http.client.HTTPConnection(self.address, self.rest_port, timeout=10)) as connection:
            try:
                connection.request("GET", path)
                answer = connection.getresponse()
                return json.loads(answer.read()) if answer.status == 200 else None
            except (OSError, ValueError, http.client.HTTPException):
                return None

    def programs(self):
        """The name of each process, by its directory in /proc."""
        found = {}
        for process in self.processes():
            with contextlib.suppress(OSError):
                found[process] = (process / "comm").read_text().strip()
        return found

    def state_files(self):
        """The size of each file in state_dir, by its path there."""
        sizes = {}
        for place, _, names in os.walk(self.state):
            for path in (pathlib.Path(place, name) for name in names):
                with contextlib.suppress(FileNotFoundError):
                    sizes[str(path.relative_to(self.state))] = path.lstat().st_size
        return sizes


@dataclasses.dataclass
class Site:
    members: list[Member]
    # Runs `matriarch` with these words and a member's configuration file, and returns its output.
    operate: Callable[..., str]

    def leader(self):
        return next((member for member in self.members if member.get("/primary")), None)

    def wait_for_leader(self, seconds=120):
        return wait("a member leads", self.leader, seconds, every=0.5)

    def keys(self):
        """The text of each key in the store. It is None for sessions' keys and requests, which a backup only names."""
        output = self.operate("store", "backup")
        backup, _ = json.JSONDecoder().raw_decode(output, output.index("{"))
        return backup["entries"] | dict.fromkeys(backup["left_out"])

    def findings(self):
        """What `list` complains of below its table. Each finding begins with a blank, and its remedy with two."""
        texts = re.findall(r"^ \S.*(?:\n  .*)*", self.operate("list"), re.M)
        return [" ".join(text.split()) for text in texts if not text.startswith(" health_check passes on ")]


def processes_where(condition):
    found = []
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if condition(process):
                found.append(process)
    return found


def processes_in(namespace, owner):
    """The processes of a user in a process namespace, which is given as a link in /proc."""
    name = os.readlink(namespace)
    return processes_where(lambda process: os.readlink(process / "ns/pid") == name
                           and f"\nUid:\t{owner}\t" in (process / "status").read_text())


def write_segment(leader, *then):
    """Writes to the current WAL segment, and ends it. It waits for no standby."""
    leader.sql("do $$ begin perform pg_logical_emit_message(false, 'load', ''), pg_switch_wal(); end $$", *then)


def require_none(complaints):
    """Returns True, so that it can be waited for."""
    if complaints:
        raise Failure("".join(f"\n    {complaint}" for complaint in complaints))
    return True
