"""Step 7 of the manual on the reference cluster: a switchover and a power cut. Then a failed reload and the journal."""

import contextlib
import time

import application
import journal
import manual
import reference
from cluster import others
from hosts import Failure, wait
from ledger import PATHS, describe

STEP = "Rehearse a failover"


def run(options):
    cluster, ledger = reference.build()
    failed = []

    @contextlib.contextmanager
    def change_of_leader(title):
        leader = application.settle(cluster, ledger)
        reference.make_ready(cluster, leader)
        start, wall = time.monotonic(), time.time()
        yield leader
        successor = application.settle(cluster, ledger, 120)
        if options.trace:
            print(*cluster.decisions(wall), sep="\n")
        if successor is leader:
            raise Failure(f"{leader.name} still leads after {title}")
        print(f"ok: {successor.name} leads after {title}; seconds without a write: {describe(ledger.gaps(start))}")

    with change_of_leader("a switchover") as leader:
        try:
            leader.as_postgres(manual.commands(STEP, "switchover"))
        except Failure as failure:
            # The switchover may still happen, and then it must lose nothing.
            print(f"FAILED: {failure}")
            failed.append(failure)
    with change_of_leader("a power cut") as leader:
        leader.as_postgres(manual.commands(STEP, "what-if").replace("pg1", leader.name))
        leader.cut_power()
        cut = time.monotonic()
        wait("writes on all paths", lambda: all(ledger.has_written(path, cut) for path in PATHS), 120)
        others(leader)[0].as_postgres(manual.commands(STEP, "explain") + manual.commands(STEP, "history"))
        leader.switch_on()
    leader = cluster.settle()
    journal.reload_broken_file(leader, others(leader)[0])
    is_intact = reference.judge(cluster, ledger)
    journal.check_lines()
    return is_intact and not failed
