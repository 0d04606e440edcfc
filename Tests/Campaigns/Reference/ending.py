"""The final checks on the reference cluster: bounded, back to normal, and back in time."""


import ensemble
import manual
from cluster import others
from final_checks import bounded, in_time, normal
from hosts import MEMBERS, WORK, Failure, on_each, wait


def restart(cluster, reverts):
    """Stops all hosts, and takes a snapshot of their data or goes back to it. The archive is on none of them."""
    leader = cluster.settle(180)
    for host in [*others(leader), leader]:
        host.run("systemctl stop matriarch", seconds=330)
    on_each(MEMBERS, lambda host: host.run("systemctl stop zookeeper"))
    MEMBERS[0].cut_power(*MEMBERS[1:])
    for host in MEMBERS:
        home = WORK / f"h{host.number}"
        # The profile's directory has pgBackRest's spool.
        places = [host.disk, home / "upper/var/lib/zookeeper", *home.glob("upper/var/lib/profile")]
        for place in places:
            saved = home / "snapshot" / place.name
            in_time.copy(*((saved, place) if reverts else (place, saved)))
    on_each(MEMBERS, lambda host: host.switch_on())
    wait("the ensemble serves", ensemble.is_whole, 120)


def go_back_in_time(cluster):
    in_time.prepare(cluster)
    restart(cluster, reverts=False)
    end = in_time.go_on(cluster)
    restart(cluster, reverts=True)
    return in_time.check(cluster, end, 4 * manual.TTL)


def passes(title, check, *arguments):
    try:
        print(f"ok: {title}: {check(*arguments)}")
    except Failure as failure:
        print(f"FAILED: {title}: {failure}")
        return False
    return True


def judge(cluster, undisturbed):
    """Prints and returns whether all three checks pass. No client may write meanwhile."""
    return all([passes("back to normal", normal.check, cluster, undisturbed),
                passes("bounded", bounded.check_after_checkpoints, cluster),
                passes("back in time", go_back_in_time, cluster)])
