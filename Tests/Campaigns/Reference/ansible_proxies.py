"""The steps of the Ansible test for the virtual address and pgbouncer. Each returns what it has shown."""

import ansible_cluster as cluster
import ansible_site as site
import ansible_timings as timings
from ansible_site import PROXIES, Run, require
from cluster import others
from hosts import APPLICATION, MEMBERS, wait

EVENTS = "/var/lib/postgresql/events"
CALLBACK = f"""sh -c 'echo "$@" $(cat) >>{EVENTS}' -"""


def active():
    """The one proxy that has the virtual address."""
    def find():
        holders = [host for host in PROXIES if site.VIRTUAL_ADDRESS in host.output("ip address")]
        return holders[0] if len(holders) == 1 else None

    return wait("exactly one proxy has the address", find, every=0.5)


def await_backup(host):
    wait("keepalived stands by", lambda: "BACKUP" in host.output(
        "journalctl -b -u keepalived -o cat | grep Entering | tail -n 1"), every=0.5)


def cut_active(port):
    lost = active()
    with cluster.writing(0, cluster.through_proxy(port)) as client:
        lost.cut_power()
    return lost, client.gap


def bring_back(host):
    host.switch_on()
    await_backup(host)


def move_address():
    gaps = []
    for _ in range(timings.ROUNDS):
        lost, gap = cut_active(5000)
        gaps.append(f"{gap:.1f}")
        with cluster.writing(switchovers=0, allows_errors=False):
            bring_back(lost)
        require(active() is not lost, "a host that has returned takes the address back")
    holder = active()
    with cluster.writing(switchovers=0) as client:
        holder.run("systemctl stop haproxy")
    holder.run("systemctl start haproxy")
    await_backup(holder)
    return (f"no writes for {', '.join(gaps)} s after power cuts of the active proxy, and for {client.gap:.1f} s when "
            "its HAProxy stops")


def do_planned_work():
    """Returns the client's longest wait."""
    with cluster.writing(4, cluster.through_proxy(6432), allows_errors=False) as client:
        for _ in MEMBERS:
            timings.switch_over(others(cluster.leader())[0])
            client.await_commit()
        leader = cluster.leader()
        leader.as_postgres(f"matriarch restart {leader.name} --force")
        timings.settle()
        client.await_commit()
        leader.reboot()
        timings.settle()
    return client.gap


def add_pgbouncer():
    site.set_variables("matriarch_pgbouncer: true\nmatriarch_settings:\n  postgresql:\n    callbacks:\n"
                       f"      on_role_change: >-\n        {CALLBACK}\n")
    with cluster.writing(switchovers=0):
        require("port=6432" in Run("--diff").report(), "the run does not tell how to connect to pgbouncer")
    cluster.psql(cluster.leader(), "create role later login password 'app'", "create database later")
    login = f"psql -Atc 'select user' '{cluster.through_proxy(6432)} user=later dbname=later"
    require(APPLICATION.run(f"{login}'") == "later\n", "a later role cannot log in")
    require("SSL required" in APPLICATION.output(f"{login} sslmode=disable'"), "pgbouncer does not require TLS")
    require("authentication failed" in APPLICATION.output(f"{login} password=x'"), "pgbouncer accepts any password")
    Run("-e '{matriarch_pgbouncer_settings: {default_poolsize: 50}}'", refusal="default_poolsize").require_no_change()
    cluster.leader().as_postgres("createdb -T template0 copy\npg_dump -x -O later | psql -q copy")
    site.as_admin("rm credentials/main/pooler")
    with cluster.writing(0, cluster.through_proxy(6432), allows_errors=False):
        Run()
    require(APPLICATION.run(f"{login} dbname=copy'") == "later\n", "no login to a restored database")
    return ("one variable adds pgbouncer, which requires TLS, and admits a role and a database that are created later; "
            "a wrong setting is refused, and its password is replaced")


def hold_clients():
    with_both = do_planned_work()
    events = cluster.leader().run(f"cat {EVENTS}")
    require('on_role_change primary main {"' in events, f"the site's callback has received: {events}")
    lost, gap = cut_active(6432)
    with_one = do_planned_work()
    run = Run()
    run.require_no_change()
    require("is unreachable, and was skipped" in run.report(), "the run does not warn about the proxy")
    bring_back(lost)
    failover = timings.lose_leader(cluster.through_proxy(6432))
    return (f"no error in three switchovers, a restart and a reboot; the longest wait is {with_both:.1f} s, and "
            f"{with_one:.1f} s with one proxy down; a power cut costs {gap:.1f} s on the proxy, and {failover:.1f} s "
            "on the leader")


def leave_hanging_proxy():
    """The processes exist, but serve nobody."""
    gaps = {}
    for program in ("haproxy", "pgbouncer"):
        holder = active()
        try:
            with cluster.writing(0, cluster.through_proxy(6432)) as client:
                holder.run(f"pkill -STOP -x {program}")
        finally:
            holder.run(f"pkill -CONT -x {program}")
        gaps[f"{program} hangs"] = client.gap
        await_backup(holder)
    holder = active()
    APPLICATION.start_job("long", "psql", cluster.through_proxy(6432), "-c", "select pg_sleep(80)")
    try:
        with cluster.writing(0, cluster.through_proxy(6432)) as client:
            holder.run("systemctl restart pgbouncer")
    finally:
        APPLICATION.stop_job("long")
    gaps["pgbouncer restarts during a long query"] = client.gap
    summary = "; ".join(f"{name}: {gap:.1f} s" for name, gap in gaps.items())
    require(max(gaps.values()) < 30, f"the clients wait too long: {summary}")
    return f"seconds without a commit: {summary}"


def remove_pgbouncer():
    site.set_variables("{}")
    with cluster.writing(switchovers=1) as client:
        Run(Run(refusal="pgbouncer on port 6432").permission())
        timings.switch_over(others(cluster.leader())[0])
    require(not any(host.output("pgrep -x pgbouncer") for host in PROXIES), "pgbouncer is still running")
    return f"pgbouncer is removed only on request, and a switchover no longer needs it; {client.summary}"
