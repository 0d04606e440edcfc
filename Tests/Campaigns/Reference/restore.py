"""docs/tasks/restore.md on the reference cluster: a dropped table is restored in place, and the restore is undone."""

import itertools
import re
import time

import application
import manual
import reference
from cluster import others
from database import sql
from hosts import MEMBERS, wait
from ledger import PATHS, describe

LONGEST_OUTAGE = 10
# A shorter time between two writes is not an outage.
PAUSE = 0.5
ORDERS = "select count(*), sum(number) from orders"


def commands(heading, containing):
    return manual.block("restore.md", heading, "sh", containing)


def writes(ledger, paths=PATHS):
    return [(writer, write) for path in paths for writer in PATHS[path] for write in ledger.writes(writer)]


def outage(ledger, path, start):
    """The total time since `start` in which a path took no writes."""
    times = sorted([start, *(write.acknowledged for _, write in writes(ledger, [path]) if write.acknowledged > start)])
    return sum(later - earlier for earlier, later in itertools.pairwise(times) if later - earlier > PAUSE)


def replace_data(title, host, script, answers, cluster, ledger, options):
    """Runs a command that asks questions. Returns the new timeline, and whether the outage was short enough."""
    start, wall = time.monotonic(), time.time()
    output = host.as_postgres(f"printf '%s\\n' {answers} | {script}", seconds=600)
    print(output)
    application.settle(cluster, ledger, 120, after=time.monotonic())
    if options.trace:
        print(*cluster.decisions(wall), sep="\n")
    outages = {path: outage(ledger, path, start) for path in PATHS}
    is_short = max(outages.values()) < LONGEST_OUTAGE
    print(f"{'ok' if is_short else 'FAILED'}: seconds of outage during {title}: {describe(outages)}")
    return int(re.search(r"runs as the primary on timeline (\d+)", output)[1]), is_short


def compare(host, ledger, is_kept, is_abandoned):
    """Whether the server has all the acknowledged writes of one kind, and none of the other."""
    acknowledged = writes(ledger)
    present = set(sql(host, "select writer, number from writes"))
    kept = {(writer, write.number) for writer, write in acknowledged if is_kept(write)}
    abandoned = {(writer, write.number) for writer, write in acknowledged if is_abandoned(write)}
    return all([
        kept, abandoned,
        reference.verdict(len(kept - present), f"of {len(kept)} commits that must be kept are missing"),
        reference.verdict(len(abandoned & present), f"of {len(abandoned)} abandoned commits are present"),
    ])


def require_orders(expected):
    """Waits until all members have this count and sum of orders; None stands for no table."""
    def orders(host):
        return sql(host, ORDERS) if sql(host, "select to_regclass('orders')")[0][0] else None

    wait(f"all members have the orders {expected}", lambda: all(orders(host) == expected for host in MEMBERS), 90)
    print(f"ok: count and sum of the orders on all members: {expected or 'no table'}")


def run(options):
    cluster, ledger = reference.build()
    leader = application.settle(cluster, ledger)
    reference.make_ready(cluster, leader)
    expected = sql(leader, "create table orders as select generate_series(1, 100000) as number", ORDERS)
    before = time.monotonic()
    target = sql(leader, "select clock_timestamp()::text")[0][0]
    after = time.monotonic()
    sql(leader, "delete from orders where number % 2 = 0", "drop table orders")
    # On a standby, so that the cut-over includes a switchover.
    host = others(leader)[0]
    script = re.sub(r"--to '[^']*'", f"--to '{target}'", commands("Restore the cluster", "--to"))
    restored, is_short = replace_data("the restore", host, script, "y yes", cluster, ledger, options)
    require_orders(expected)
    results = [is_short, compare(
        host, ledger, lambda write: write.acknowledged < before or write.timeline >= restored,
        lambda write: write.sent > after and write.timeline < restored)]

    undone, is_short = replace_data(
        "the undo", host, commands("Undo a restore", "undo"), "yes", cluster, ledger, options)
    require_orders(None)
    results += [is_short, compare(
        host, ledger, lambda write: not restored <= write.timeline < undone,
        lambda write: restored <= write.timeline < undone)]

    print(host.as_postgres(commands("Afterwards", "backup create")), end="")
    application.stop_reports()
    application.stop_writers()
    leader = cluster.settle()
    results.append(reference.audit(leader))
    rows = sql(leader, "select count(*) from writes")[0][0]
    return all([
        *results, reference.verdict(ledger.doubles(), "double acknowledgements"),
        reference.verdict(rows - reference.rows_from_archive(host), "rows that a recovery from the archive lacks"),
    ])
