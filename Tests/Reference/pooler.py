"""Lets pgbouncer hold its clients, as docs/tasks/load-balancers.md describes."""

import shlex

import manual
import yaml
from cluster import FILE
from hosts import APPLICATION, MEMBERS


def for_patroni(hooks):
    """Patroni has only before_stop, which also runs on a standby, and calls on_role_change while it still promotes."""
    pause = hooks["hold_clients"].removesuffix("hold") + "pause"
    login = shlex.quote("host=10.0.0.4 port=5000 target_session_attrs=read-write")
    resume = (f'test "$2" = primary || exit 0; until {manual.BIN}/psql -wc "" {login}; do sleep 0.02; done; '
              f'exec {hooks["callbacks"]["on_start"]} "$@"')
    actions = ("on_start", "on_restart", "on_role_change")
    return {"before_stop": shlex.join(["sh", "-c", f"test -e {manual.DATA}/standby.signal || {pause}"]),
            "callbacks": dict.fromkeys(actions, shlex.join(["sh", "-c", resume, "-"]))}


def hold_clients(cluster):
    APPLICATION.run("echo 'admin_users = postgres' >>/etc/pgbouncer/pgbouncer.ini; systemctl reload pgbouncer")
    text = manual.block("load-balancers.md", "What clients notice", "yaml", "hold_clients")
    hooks = yaml.safe_load(text)["postgresql"]
    for host in MEMBERS:
        host.write("/usr/local/bin/pgbouncer.py", manual.example("callbacks/pgbouncer.py"), mode="755")
        host.write("~postgres/.pgpass", f"10.0.0.4:*:*:postgres:{manual.PASSWORD}\n", "postgres", "600")
        file = yaml.safe_load(host.run(f"cat {FILE}"))
        file["postgresql"].update(for_patroni(hooks) if cluster.unit == "patroni" else hooks)
        host.write(FILE, yaml.safe_dump(file), "postgres", "600")
        host.run(f"systemctl reload {cluster.unit}")
