"""The image's health check must fail, and process 1 must end the container, for a hung agent and nothing else."""

import contextlib
import os
import signal
import time

from project import NAMES, container
from waiting import require, wait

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
    leader = project.settle().name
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
    require(not any("has hung" in member.output() for member in members), "a working agent was killed")

    # Process 1 would end the container before the check fails.
    first, agent = recovering.processes("matriarch run")
    with stopped(first), stopped(agent):
        wait("the health check fails for a hung agent", lambda: not recovering.is_healthy(), 90, every=1)
    wait("the health check passes again", recovering.is_healthy, 30)

    restarts = recovering.facts()["RestartCount"]
    os.kill(agent, signal.SIGSTOP)
    wait("the container is restarted", lambda: recovering.facts()["RestartCount"] > restarts, 120, every=1)
    return "a base backup, a recovery and an outage of the store are healthy, and a hang restarts the container"
