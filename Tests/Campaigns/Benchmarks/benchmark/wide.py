"""Commands, routes and background tasks at the usual size, with ten times the contents, and with nine members."""

import argparse
import functools
import itertools
import shlex
import statistics
import time
from collections.abc import Callable, Iterator

from machine import Failure, wait
from members import merge

from .clusters import OURS, PATRONI, Cost, Member, Stand, create_all, parameters
from .table import Timing

# What a usual cluster has.
TIMELINES, SETTINGS, SLOTS, BACKUPS, CHANGES, DATABASES = 10, 20, 3, 2, 20, 3
# Each command, and patronictl's if there is one. An empty text stands for the same words.
READING = {
    "version": "", "list": "", "list --extended": "", "topology": "", "history": "", "show-config": "", "dsn": "",
    "query -U postgres -c 'select 1'": "", "list --all": None, "explain": None, "explain --changes": None,
    "callbacks": None, "wait": None, "settings": None, "plan switchover": None, "plan failover --candidate pg2": None,
    "plan restart": None, "what-if --lose pg1": None, "validate": None, "doctor": None,
    "diverged list": None, "store backup": None, "backup list": None, "backup verify": None,
    "backup expire --keep 1 --dry-run": None, "restore status": None, "edit-config --dry-run -p work_mem=6MB": None}
# These run once, and in this order.
CHANGING = {
    "backup create": None, "backup rehearse": None, "backup expire --keep 1 --force": None,
    "reload --force": "reload bench --force", "edit-config --force -p work_mem=7MB": "",
    "flush restart --force": "flush bench restart --force", "restart pg3 --force": "restart bench pg3 --force",
    "reinit pg3 --force --wait": "reinit bench pg3 --force --wait", "switchover --candidate pg2 --force": "",
    "pause": "", "resume": ""}
COMMON_ROUTES = ["/primary", "/replica", "/health", "/liveness", "/readiness", "/patroni", "/cluster", "/history",
                 "/config", "/metrics"]
OWN_ROUTES = ["/patroni?details=true", "/patroni?site=true", "/decisions", "/decisions?kept=true", "/callbacks",
              "/targets", "/restore", "/store/migration", "/ui", "/ui/now", "/ui/story"]


def timing(what: str, size: str, host: Member, act: Callable[[], Cost], rounds: int) -> Timing:
    """The processor time of the host's agent counts too."""
    # An agent that stops PostgreSQL inherits all of its processor time, so then only their sum is meaningful.
    with_postgres = what.startswith("`switchover")
    before = host.cpu(with_postgres)
    costs = [act()]
    # A long command varies little.
    if costs[0].cpu < 0.3:
        costs += [act() for _ in range(rounds - 1)]
    agent = (host.cpu(with_postgres) - before) / len(costs)
    cpu, wall = map(statistics.median, zip(*costs, strict=True))
    return Timing(what, size, host.cluster.program, round(1000 * (cpu + agent), 2), round(1000 * wall, 2))


def elapsed(act: Callable[..., object], *arguments: object) -> Cost:
    began = time.monotonic()
    act(*arguments)
    return Cost(0, time.monotonic() - began)


def attempts(what: str, size: str, host: Member, act: Callable[[], Cost], rounds: int) -> Iterator[Timing | Failure]:
    """One that fails does not keep the next from being measured."""
    try:
        yield timing(what, size, host, act, rounds)
    except Failure as failure:
        host.cluster.has_failed = True
        yield failure


def commands(table: dict[str, str | None], size: str, ours: Member, theirs: Member,
             rounds: int) -> Iterator[Timing | Failure]:
    for words, peer in table.items():
        command = [ours.cluster.matriarch, *shlex.split(words), "--config-file", ours.file]
        # These two also fail if they warn, as they do of this machine.
        statuses = (0, 1) if words in ("doctor", "list --all") else (0,)
        yield from attempts(f"`{words}`", size, ours, functools.partial(ours.time, *command, statuses=statuses),
                            rounds)
        if peer is not None:
            command = [ours.cluster.options.patroni / "patronictl", "-c", theirs.file, *shlex.split(peer or words)]
            yield from attempts(f"`{words}`", size, theirs, functools.partial(theirs.time, *command), rounds)


def routes(size: str, ours: Member, theirs: Member, rounds: int) -> Iterator[Timing | Failure]:
    for path in COMMON_ROUTES + OWN_ROUTES:
        for host in (ours, theirs) if path in COMMON_ROUTES else (ours,):
            statuses = (503,) if path == "/replica" else (200,)
            yield from attempts(f"`GET {path}`", size, host,
                                functools.partial(elapsed, host.request, "GET", path, None, statuses), rounds)


def patches(size: str, host: Member, count: int) -> Timing:
    """They also fill the agents' records."""
    values = itertools.count(1)
    return timing("`PATCH /config`", size, host, lambda: elapsed(
        host.request, "PATCH", "/config", parameters(**{"my.p0": next(values)})), count)


def measure(options: argparse.Namespace, size: str, factor: int, members: int) -> Iterator[Timing | Failure]:
    dynamic = parameters(max_wal_senders=members + 10, max_replication_slots=members + SLOTS * factor + 10,
                         shared_buffers="16MB", **{f"my.p{n}": n for n in range(SETTINGS * factor)})
    merge(dynamic, {"slots": {f"s{n}": {"type": "physical"} for n in range(SLOTS * factor)}})
    with (Stand(options, size, OURS, members, dynamic, archives=True) as own,
          Stand(options, size, PATRONI, members, dynamic) as peer):
        for cluster in (own, peer):
            cluster.first.invent_past(TIMELINES * factor * 10, TIMELINES * factor, cluster.archives)
        ours, theirs = leaders = create_all(own, peer)
        for _ in range(BACKUPS * factor):
            ours.operate("backup", "create", "--no-verify")
            # A backup is named after its second.
            time.sleep(1)
        for leader in leaders:
            leader.create_databases(DATABASES * factor - 1)
        ours.operate("backup", "create")
        for leader in leaders:
            yield patches(size, leader, CHANGES * factor)
        for host in own.hosts + peer.hosts:
            wait("the last change arrives", lambda host=host: host.sql("show my.p0") == str(CHANGES * factor))
        yield from commands(READING, size, ours, theirs, min(options.rounds, 3))
        yield from routes(size, ours, theirs, 6 * options.rounds)
        yield from commands(CHANGING, size, ours, theirs, 1)


def usual(options: argparse.Namespace) -> Iterator[Timing | Failure]:
    return measure(options, "usual", 1, 3)


def tenfold(options: argparse.Namespace) -> Iterator[Timing | Failure]:
    return measure(options, "tenfold", 2 if options.quick else 10, 3)


def members(options: argparse.Namespace) -> Iterator[Timing | Failure]:
    # With 30 members of each agent, two processors are overloaded, and both clusters lose their leader.
    count = 4 if options.quick else 9
    return measure(options, f"{count} members", 1, count)
