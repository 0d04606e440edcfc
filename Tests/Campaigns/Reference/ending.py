"""The final checks of Tests/Campaigns/Audit on the reference cluster: bounded, back to normal, and back in time."""

import pathlib

import ensemble
import manual
from cluster import FILE, others
from database import sql
from final_checks import bounded, in_time, normal
from final_checks.access import Member, Site, processes_in
from hosts import MEMBERS, WORK, Failure, on_each, wait


def member(host):
    def value(*statements):
        rows = sql(host, "set statement_timeout = '120s'", *statements, database="postgres")
        return rows[0][0] if rows else ""

    data = host.disk / pathlib.Path(manual.DATA).name
    return Member(host.name, host.address, 5432, 8008, data, data.with_suffix(".matriarch"), value,
                  lambda: processes_in(f"/proc/{host.init()}/ns/pid", data.stat().st_uid))


SITE = Site([member(host) for host in MEMBERS],
            lambda *words: MEMBERS[0].as_postgres(f"matriarch {' '.join(words)} -c {FILE}"))


def record():
    return normal.record(SITE)


def restart(cluster, reverts):
    """Stops all hosts, and takes a snapshot of their data or goes back to it. The archive is on none of them."""
    leader = cluster.wait_until_whole(180)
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
    in_time.prepare(SITE)
    restart(cluster, reverts=False)
    end = in_time.go_on(SITE)
    restart(cluster, reverts=True)
    return in_time.check(SITE, end, 4 * manual.TTL)


def passes(title, check, *arguments):
    try:
        print(f"ok: {title}: {check(*arguments)}")
    except Failure as failure:
        print(f"FAILED: {title}: {failure}")
        return False
    return True


def judge(cluster, undisturbed):
    """Prints and returns whether all three checks pass. No client may write meanwhile."""
    return all([passes("back to normal", normal.check, SITE, undisturbed),
                passes("bounded", bounded.check_after_checkpoints, SITE),
                passes("back in time", go_back_in_time, cluster)])
