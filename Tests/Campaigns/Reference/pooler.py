"""Connects the members to pgbouncer and HAProxy, as docs/tasks/load-balancers.md describes."""

import shlex

import manual
import yaml
from hosts import APPLICATION, FILE, MEMBERS
from members import merge

PAGE = "load-balancers.md"
HAPROXY_CALLBACKS = manual.block(PAGE, "HAProxy", "yaml")
HOOKS = yaml.safe_load(manual.block(PAGE, "What clients notice", "yaml", "hold_clients"))


def install_scripts():
    APPLICATION.write("/etc/haproxy/haproxy.cfg",
                      manual.example("clients/haproxy.cfg") + manual.block(PAGE, "HAProxy", "text"))
    APPLICATION.run("""echo 'admin_users = postgres' >>/etc/pgbouncer/pgbouncer.ini
        systemctl reload pgbouncer
        systemctl restart haproxy""")
    for host in MEMBERS:
        for name in ("haproxy.py", "pgbouncer.py"):
            host.write(f"/usr/local/bin/{name}", manual.example(f"callbacks/{name}"), mode="755")
        host.write("~postgres/.pgpass", f"{APPLICATION.address}:*:*:postgres:{manual.PASSWORD}\n", "postgres", "600")


def for_patroni():
    """Patroni has only before_stop, which also runs on a standby."""
    pause = HOOKS["postgresql"]["hold_clients"].removesuffix("hold") + "pause"
    resume = HOOKS["postgresql"]["release_clients"].removesuffix("release")
    return {"postgresql": {"before_stop": shlex.join(["sh", "-c", f"test -e {manual.DATA}/standby.signal || {pause}"]),
                           "callbacks": dict.fromkeys(("on_start", "on_restart", "on_role_change"), resume)}}


def hold_clients(cluster):
    install_scripts()
    settings = for_patroni() if cluster.unit == "patroni" else HOOKS
    for host in MEMBERS:
        file = yaml.safe_load(host.run(f"cat {FILE}"))
        host.write(FILE, yaml.safe_dump(merge(file, settings)), "postgres", "600")
        host.run(f"systemctl reload {cluster.unit}")
