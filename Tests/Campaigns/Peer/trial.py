"""One fault on one new cluster, and the harms that its clients see."""

import contextlib
import os
import signal
import time

import judge
import machine
from clients import LedgerSession, Session, ledger_numbers
from harms import COPY, LOSS, NO_FAILOVER, NO_RECOVERY, PRIMARY_SESSIONS, STANDBY_SESSIONS, STOP
from machine import Failure, shell, wait
from writer import Habits, Writer

# The seconds after which a failover or a recovery counts as missing.
PATIENCE = 150
# An agent may react as late as a lease after the fault has begun, or a cycle after the cluster has recovered.
WATCHED_AFTER_BEGINNING, WATCHED_AFTER_RECOVERY = 45, 15
TERM = "select pg_postmaster_start_time(), pg_is_in_recovery()"


class Trial:
    """`primary` and `standbys` are the roles before the fault."""

    def __init__(self, cluster):
        self.cluster, self.members, self.servers = cluster, cluster.hosts, cluster.servers
        self.primary, *self.standbys = self.members
        self.standby, self.store = self.standbys[0], self.servers[0]
        self.writers, self.harms = [], {}

    def run(self, act):
        """Returns how often each harm was done."""
        self.prepare()
        term, sessions = self.primary.sql(TERM), {host: Session(host, 30) for host in self.members}
        for host, session in sessions.items():
            session("select 1")
            # pg_rewind leaves this catalog of template1 in place, and a new copy does not.
            os.link(host.data / "base/1/1259", host.disk / "original")
        self.await_cycle()
        self.cluster.note("The fault begins")
        began = time.monotonic()
        act(self)
        self.cluster.note("The fault is over")
        if self.recovers():
            time.sleep(max(WATCHED_AFTER_RECOVERY, began + WATCHED_AFTER_BEGINNING - time.monotonic()))
            self.recovers()
        for writer in self.writers:
            writer.stop(30)
        self.harms[STOP] = answer(lambda: self.primary.sql(TERM)) != term
        ended = [host for host, session in sessions.items() if not answer(lambda ask=session: ask("select 1"))]
        self.harms[PRIMARY_SESSIONS] = self.primary in ended
        self.harms[STANDBY_SESSIONS] = sum(host in ended for host in self.standbys)
        self.harms[COPY] = sum(not has_original_files(host) for host in self.members)
        if leader := self.cluster.leader():
            self.harms[LOSS] = bool(judge.lost(self.writes(), ledger_numbers(leader)))
        return {harm: int(count) for harm, count in self.harms.items() if count}

    def prepare(self):
        self.cluster.create()
        self.primary.sql("create table ledger (number bigint primary key)")
        wait("the cluster is whole", self.is_whole, 240, every=2)
        habits = Habits(interval=0.5, reconnects_after=2, waits_for_promotion=True)
        self.writers = [Writer(lambda host=host: LedgerSession(host), habits) for host in self.members]
        wait("a commit is acknowledged", self.writes)

    def await_cycle(self):
        """Returns just after the leader has read the store. Patroni's reaction depends on the moment in its cycle."""
        def last_seen():
            return wait("the leader answers", lambda: self.primary.get("/patroni"))["dcs_last_seen"]

        time.sleep(1)
        before = last_seen()
        wait("the leader reads the store", lambda: last_seen() != before, every=0.5)
        time.sleep(1)

    def writes(self):
        return [write for writer in self.writers for write in writer.writes]

    def is_whole(self):
        """Whether one member leads, all report that they run, and a new row reaches the standbys."""
        leader = self.cluster.require_leader()
        states = [row.get("state") for row in leader.listed()]
        streams = 1 if self.cluster.setup.last_tags.get("nostream") else 2
        if len(states) != 3 or states.count("streaming") != streams:
            raise Failure(f"the members' states are {states}")
        number = next(Writer.numbers)
        leader.sql(f"insert into ledger values ({number})", *["select pg_switch_wal()"] * (streams < 2))
        for host in self.members:
            query = f"select pg_is_in_recovery() from ledger where number = {number}"
            if host is not leader:
                wait(f"{host.name} has a new row", lambda host=host, query=query: host.sql(query) == "t", 15, every=1)
        return True

    def recovers(self):
        def is_whole():
            # As a service manager does.
            for host in self.members:
                if host.agent.poll() is not None:
                    host.start()
            return self.is_whole()

        return self.expect(NO_RECOVERY, "the cluster is whole", is_whole)

    def await_failover(self):
        since = time.monotonic()
        self.expect(NO_FAILOVER, "another member takes writes", lambda: any(
            write.server is not self.primary and write.acknowledged > since for write in self.writes()))

    def expect(self, harm, what, condition):
        try:
            return wait(what, condition, PATIENCE, every=2)
        except Failure as failure:
            self.cluster.note(str(failure))
            self.harms[harm] = True
            return False

    @contextlib.contextmanager
    def nothing_in_flight(self, *standbys):
        """Holds the writer back, with all its commits on these standbys or on both, so that no loss is by chance."""
        with self.writers[0].lock:
            position = self.primary.sql("select pg_current_wal_flush_lsn()")
            query = f"select pg_last_wal_replay_lsn() >= '{position}'"
            wait("the standbys have all commits",
                 lambda: all(host.sql(query) == "t" for host in standbys or self.standbys))
            yield

    @contextlib.contextmanager
    def cut(self, these, those=None, both_ways=True):
        """Drops the packets to these hosts from those, or from all others. The clients still reach every host."""
        pairs = [(other, one) for one in these for other in those or [*self.members, *self.servers] if other is not one]
        pairs += [(one, other) for other, one in pairs if both_ways]
        rules = [f"FORWARD -i {source.name} -o {target.name} -j DROP" for source, target in pairs]

        def change(option):
            lines = "".join(f"{option} {rule}\n" for rule in rules)
            shell(f"iptables-restore --noflush <<END\n*filter\n{lines}COMMIT\nEND")

        change("-A")
        yield
        change("-D")

    @contextlib.contextmanager
    def suspended(self, host, processes):
        host.send(signal.SIGSTOP, processes)
        yield
        host.send(signal.SIGCONT, processes)

    @contextlib.contextmanager
    def powered_off(self, *hosts):
        with self.cut(hosts):
            for host in hosts:
                host.cut_power()
            yield
        for host in hosts:
            host.power_on()

    @contextlib.contextmanager
    def frozen(self, *hosts):
        """A process that waits for a frozen file system cannot be killed, so this thaws whatever happens."""
        with contextlib.ExitStack() as stack:
            for host in hosts:
                stack.callback(machine.run, ["fsfreeze", "--unfreeze", host.disk])
                shell(f"fsfreeze --freeze {host.disk}")
            yield

    @contextlib.contextmanager
    def filled(self, host, leaves):
        space, ballast = os.statvfs(host.disk), host.disk / "ballast"
        shell(f"fallocate -l {space.f_bavail * space.f_frsize - leaves} {ballast}")
        yield
        ballast.unlink()

    @contextlib.contextmanager
    def hanging_archive(self):
        self.cluster.hang.touch()
        yield
        self.cluster.hang.unlink()

    def end_agent(self, host, number):
        host.signal_agent(number)
        host.await_end(PATIENCE)

    def configure(self, **settings):
        wait("a member leads", self.cluster.leader).rest("PATCH", "/config", settings)

    def write_wal(self, megabytes):
        """The statement may fail, as on a full disk."""
        answer(lambda: self.primary.sql(f"select pg_logical_emit_message(true, '', repeat('x', {megabytes << 20}))"))


def answer(question):
    with contextlib.suppress(Failure):
        return question()
    return None


def has_original_files(host):
    with contextlib.suppress(FileNotFoundError):
        return (host.data / "base/1/1259").samefile(host.disk / "original")
    return False
