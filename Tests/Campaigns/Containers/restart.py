"""Stops all containers, the leader's last, so that only it has the last commits and cannot release its key."""

import time

from engine import is_shut_down
from project import NAMES, container
from waiting import Failure, require, wait


def restart(project, number, is_reboot):
    """Returns the seconds from the start of the containers until the first write."""
    [address] = wait(
        "a member leads", lambda: project.query(None, "select inet_server_addr()"), 90, tolerates=Failure)
    [leader] = (host.name for host in project.hosts if host.address == address)
    streaming = "select count(*) from pg_stat_replication where state = 'streaming'"
    wait("the standbys stream", lambda: project.query(leader, streaming) == [2], 90)
    data = project.data_directory(leader)
    project.compose("stop", "zookeeper", *(name for name in NAMES if name != leader))
    project.query(leader, f"create table last{number} ()")
    project.compose("stop", leader)
    require(is_shut_down(data), "no clean shutdown")
    if is_reboot:
        # The agent ignores a session that was saved before the host booted.
        (data.with_suffix(".matriarch") / "session").unlink(missing_ok=True)
    for name in NAMES:
        project.save_output(name)
    project.compose("up", "--detach", "--force-recreate")
    began = time.monotonic()
    project.locate()
    write = f"create table next{number} (); select to_regclass('last{number}') is not null"
    [is_kept] = wait("clients can write", lambda: project.query(None, write), 120, tolerates=Failure)
    require(is_kept, f"the leader's last commit is lost{' in a reboot' * is_reboot}")
    return time.monotonic() - began


def check(project):
    project.start()
    container("pg1").exec("matriarch", "edit-config", "--force", "--set", "synchronous_mode=false")
    names = "show synchronous_standby_names"
    wait("commits wait for no standby", lambda: project.query(None, names) == [""], 60)
    plain, rebooted = restart(project, 1, is_reboot=False), restart(project, 2, is_reboot=True)
    return ("no commit is lost in a restart of all containers; "
            f"writes after {plain:.0f} s, or {rebooted:.0f} s as after a reboot")
