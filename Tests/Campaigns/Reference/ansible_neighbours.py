"""One of several clusters on the test's hosts, and a client for each."""

import contextlib
import dataclasses
import time

import judge
from ansible_site import require
from hosts import APPLICATION, Host, on_each, wait
from ledger import Ledger


@dataclasses.dataclass
class Cluster:
    name: str
    hosts: list[Host]
    port: int = 5432
    # Where the client connects, if not to the members.
    entrance: str = ""

    def psql(self, host, script):
        return host.as_postgres(f"psql -XAtq -v ON_ERROR_STOP=1 -p {self.port}", text=script).strip()

    def primary(self):
        question = f"cd /; sudo -u postgres psql -p {self.port} -XAtc 'select pg_is_in_recovery()'"
        return wait(f"{self.name} has a primary", lambda: next(
            (host for host in self.hosts if host.output(question).strip() == "f"), None), 120, every=1)

    def create_table(self):
        self.psql(self.primary(), """create role neighbour login password 'neighbour';
            create table writes (writer text, number bigint);
            create table totals (writer text primary key, count bigint);
            grant all on writes, totals to neighbour;""")

    def start_times(self):
        return [self.psql(host, "select pg_postmaster_start_time()") for host in self.hosts]

    def target(self):
        members = f"host={','.join(host.address for host in self.hosts)} port={self.port}"
        return (f"{self.entrance or members} dbname=postgres user=neighbour password=neighbour "
                "target_session_attrs=read-write connect_timeout=10 tcp_user_timeout=20000")


@contextlib.contextmanager
def writing(clusters, switchovers):
    """A client writes to each cluster. Fails if a commit is lost, or unless each primary changes so many times.

    With `switchovers` None, any number is right. Yields a list that receives a summary for each cluster afterwards.
    """
    def await_commits():
        now = time.monotonic()
        for one in clusters:
            wait(f"a commit in {one.name}",
                 lambda one=one: any(write.sent > now for write in ledger.writes(one.name)[-1:]), 180)

    ledger, summaries = Ledger(), []
    try:
        for one in clusters:
            APPLICATION.start_job(f"writer-{one.name}", "client.py", "one", "/mnt/share/ledger", one.name, one.target())
        await_commits()
        yield summaries
        await_commits()
    finally:
        on_each(clusters, lambda one: APPLICATION.stop_job(f"writer-{one.name}"))
    for one in clusters:
        writes = ledger.writes(one.name)
        summary = judge.require_intact(writes, map(int, one.psql(one.primary(), "select number from writes").split()))
        changes = len({write.timeline for write in writes}) - 1
        require(switchovers in (None, changes), f"the primary of {one.name} changed {changes} times")
        summaries.append(f"{one.name}: {summary}, {len(ledger.errors(one.name))} errors, {changes} new primaries")
