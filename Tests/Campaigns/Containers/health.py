"""The image's health check must fail for a hung agent, and for nothing that a restart would make worse."""

import contextlib
import os
import signal
import time

from engine import require
from project import NAMES, container
from waiting import wait

# A standby's agent counts as hung after `ttl`, so a shorter watch would prove nothing.
WATCH = 40


@contextlib.contextmanager
def stopped(process):
    os.kill(process, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(process, signal.SIGCONT)


def check(project):
    leader = project.wait_until_whole()
    copied, recovering = (container(name) for name in NAMES if name != leader)
    members = [container(leader), copied, recovering]

    # One member's base backup is throttled, and another one's recovery does not advance after a crash.
    settings = project.directory / "site.yml"
    section = "\npostgresql:\n"
    settings.write_text(settings.read_text().replace(section, section + "  basebackup: {max-rate: 32k}\n"))
    [name] = (name for name in NAMES if container(name).name == copied.name)
    copied.exec("matriarch", "reload", "--force", name)
    copied.exec("matriarch", "reinit", "--force", name)
    wait("the base backup runs", lambda: copied.processes("pg_basebackup"), 60)
    project.query(leader, "create table bulk as select generate_series(1, 3000000)")
    [before] = recovering.processes(": startup")
    os.kill(before, signal.SIGKILL)
    startup = wait("the recovery begins", lambda: set(recovering.processes(": startup")) - {before}, 60, every=0.01)
    with stopped(startup.pop()):
        project.compose("stop", "zookeeper")
        end = time.monotonic() + WATCH
        while time.monotonic() < end:
            for member in members:
                require(member.is_healthy(), f"the health check of {member.name} fails")
        require(copied.processes("pg_basebackup"), "the base backup has ended too early")
    project.compose("start", "zookeeper")

    # The first of the two is process 1.
    _, agent = recovering.processes("matriarch run")
    with stopped(agent):
        wait("the health check fails for a hung agent", lambda: not recovering.is_healthy(), 90, every=1)
    wait("the health check passes again", recovering.is_healthy, 30)
    return "the health check passes during a base backup, a recovery and an outage of the store, and fails for a hang"
