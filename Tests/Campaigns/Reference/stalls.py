"""The rows of the benchmark in which the primary cannot commit although its agent runs."""

import contextlib
import functools
import subprocess

import application
import manual
from cluster import Variant, others
from database import value
from hosts import MEMBERS, wait
from ledger import NEW_SESSIONS
from rows import Row

POSTMASTER = f"$(head -n 1 {manual.DATA}/postmaster.pid)"
SICK = "/run/sick"
# Patroni ignores the first limit and the check.
SETTINGS = f"""
bootstrap: {{dcs: {{primary_stall_timeout: 3, primary_start_timeout: 3}}}}
health_check: {{command: /usr/bin/test ! -e {SICK}, interval: 500ms, timeout: 1s, failures: 2}}
"""


@contextlib.contextmanager
def one_stall(bench, leader):
    """Each stall doubles the next leader's limit, so a cluster serves for one round."""
    with contextlib.ExitStack() as bench.repairs:
        bench.variant = None
        bench.repairs.callback(leader.add_disk)
        bench.repairs.callback(leader.cut_power)
        for name, host in zip(NEW_SESSIONS, MEMBERS, strict=True):
            bench.repairs.enter_context(application.writer(name, f"host={host.address} dbname=app connect_timeout=2"))
        wait("writes in new sessions", lambda: bench.ledger.is_steady(1, paths=["new"]))
        yield


def frozen_file_system(bench, leader):
    bench.repairs.enter_context(leader.frozen_disk())


def read_only_file_system(bench, leader):
    subprocess.run(["mount", "-o", "remount,abort", leader.disk], check=True)


def suspended_postmaster(bench, leader):
    leader.run(f"kill -STOP {POSTMASTER}")


def suspended_server(bench, leader):
    leader.run(f"kill -STOP {POSTMASTER}; kill -STOP $(pgrep -P {POSTMASTER}) || true")


def hanging_crash_recovery(bench, leader):
    pid = value(leader, "select pid from pg_stat_activity where application_name = 'writer'")
    leader.run(f"""postmaster={POSTMASTER}
        kill -KILL {pid}
        until startup=$(pgrep -P $postmaster -f startup); do ((SECONDS < 10)); done
        kill -STOP $startup""")


def smart_shutdown(bench, leader):
    leader.run(f"kill -TERM {POSTMASTER}")


def failing_health_check(bench, leader):
    leader.run(f"touch {SICK}")
    wait("a switchover", lambda: any(value(host, "select not pg_is_in_recovery()") for host in others(leader)),
         bench.limit, every=0.5)


row = functools.partial(Row, goal="", variant=Variant(settings=SETTINGS), during=one_stall, is_stall=True)
OPEN, NEW = "clients that keep their sessions", "clients that connect for each write"
ROWS = [
    row("disk", OPEN, frozen_file_system),
    row("read-only", OPEN, read_only_file_system),
    row("postmaster", NEW, suspended_postmaster, path="new"),
    row("server", OPEN, suspended_server),
    row("recovery", OPEN, hanging_crash_recovery),
    row("smart-shutdown", NEW, smart_shutdown, path="new"),
    row("own-check", OPEN, failing_health_check, patroni_lacks="no such check"),
]
