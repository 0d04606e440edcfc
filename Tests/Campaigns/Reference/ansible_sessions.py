"""The step of the Ansible test that shows that the timeouts and the checks of the proxies end no working session."""

import contextlib
import shutil
import time

import ansible_cluster as cluster
import ansible_proxies as proxies
from ansible_site import HERE, PROXIES, VIRTUAL_ADDRESS, require
from cluster import others
from hosts import APPLICATION, MEMBERS, SHARE, wait

PLACE = SHARE / "patient"
# Longer than the kernel's longest interval between two probes, and than all timeouts of the playbook.
SECONDS = 200
RETRY_TIMEOUT = 10
SENDERS = "select string_agg(pid::text, ' ' order by pid) from pg_stat_replication"
ECHO_SERVER = """import socket
link = socket.create_server(("", 7777)).accept()[0]
while link.send(link.recv(1)):
    pass"""
ECHO_CLIENT = """import pathlib, socket, sys, time
link = socket.create_connection((sys.argv[1], 7777))
while link.send(b"x") and link.recv(1):
    pathlib.Path("/mnt/share/patient/echo").touch()
    time.sleep(0.05)"""


@contextlib.contextmanager
def packet_filter(host):
    """Yields a function that drops or rejects the packets from some hosts for some seconds, and returns afterwards."""
    def interrupt(sources, seconds, verdict="drop", match=""):
        elements = ", ".join(f"{address} timeout {int(seconds * 1000)}ms" for address in sources)
        host.run("nft -f -", text=f"""table ip test {{}}
            delete table ip test
            table ip test {{
                set gone {{ type ipv4_addr; flags timeout; elements = {{ {elements} }}; }}
                chain in {{ type filter hook input priority 0; ip saddr @gone {match} {verdict}; }}
            }}
            """)
        wait("the interruption ends", lambda: "elements" not in host.run("nft list set ip test gone"), seconds + 30)

    host.run("apt-get -y install --no-install-recommends nftables", seconds=300)
    try:
        yield interrupt
    finally:
        host.output("nft delete table ip test")


def start_backup(host, leader):
    """Its reader pauses until the test finishes."""
    host.start_job("backup", "bash", "-o", "pipefail", "-c", f"""
        export PGPASSWORD=$(cat /etc/matriarch/secrets/replication)
        pg_basebackup -h {leader.address} -U replicator -c fast -X none -F t -D - |
            {{ until test -e /mnt/share/patient/finish; do sleep 1; done; cat >/dev/null; }}
        echo $? >/mnt/share/patient/backup""".replace("$", "$$"))
    wait("the backup begins", lambda: cluster.psql(
        leader, "select count(*) from pg_stat_progress_basebackup where backup_streamed > 0") == "1")


def disturb(leader, proxy):
    """Weak signs of a fault. Clients connect during each."""
    sources = [VIRTUAL_ADDRESS, *(host.address for host in PROXIES)]
    newcomer = f"while true; do psql '{cluster.through_proxy()}' -c '' & sleep 0.3; done"
    with packet_filter(leader) as interrupt, cluster.writing(switchovers=0) as client:
        APPLICATION.start_job("newcomers", "sh", "-c", newcomer)
        try:
            for verdict in ("drop", "drop", "drop", "reject with icmp type net-unreachable"):
                interrupt(sources, 2, verdict)
                await_checks(client)
            for program in ("haproxy", "pgbouncer"):
                proxy.run(f"pkill -STOP -x {program}; sleep 4; pkill -CONT -x {program}")
                await_checks(client)
        finally:
            APPLICATION.stop_job("newcomers")


def await_checks(client):
    """The next disturbance must not add to this one, so HAProxy's next check must have passed."""
    until = time.monotonic() + 5
    while time.monotonic() < until:
        client.await_commit()


def require_outage_survived(leader, standby):
    """The kernel's limit also applies to the store's connections. This one is sending during the outage."""
    leader.start_job("echo", "python3", "-c", ECHO_SERVER)
    wait("it listens", lambda: ":7777" in leader.run("ss -ltn"))
    standby.start_job("echo", "python3", "-c", ECHO_CLIENT, leader.address)
    try:
        wait("it echoes", (PLACE / "echo").exists)
        with packet_filter(leader) as interrupt:
            interrupt([standby.address], RETRY_TIMEOUT, match="tcp dport 7777")
        (PLACE / "echo").unlink()
        wait(f"a connection survives an outage of {RETRY_TIMEOUT} s", (PLACE / "echo").exists, 30)
    finally:
        for host in (leader, standby):
            host.stop_job("echo")


def keep_sessions():
    leader, proxy = cluster.leader(), proxies.active()
    standby = others(leader)[0]
    for host in [*MEMBERS, *PROXIES]:
        require(host.run("sysctl -n net.ipv4.tcp_retries2") == "6\n", f"{host.name} has no limit on retransmissions")
    shutil.rmtree(PLACE, ignore_errors=True)
    PLACE.mkdir()
    PLACE.chmod(0o777)
    APPLICATION.write("/usr/local/bin/patient.py", (HERE / "patient.py").read_text(), mode="755")
    senders = cluster.psql(leader, SENDERS)
    try:
        APPLICATION.start_job("patient", "patient.py", "/mnt/share/patient", *map(cluster.through_proxy, (5000, 6432)))
        wait("the sessions begin", (PLACE / "ready").exists)
        start_backup(standby, leader)
        end = time.monotonic() + SECONDS
        disturb(leader, proxy)
        proxy.run("systemctl reload haproxy keepalived pgbouncer")
        require_outage_survived(leader, standby)
        wait("the sessions are old enough", lambda: time.monotonic() > end, SECONDS, every=1)
        (PLACE / "finish").touch()
        wait("the sessions end", lambda: (PLACE / "result").exists() and (PLACE / "backup").exists(), 300, every=1)
    finally:
        APPLICATION.stop_job("patient")
        standby.stop_job("backup")
    lines = (PLACE / "result").read_text().splitlines()
    require(not (ended := [line for line in lines if not line.endswith(": ok")]), f"sessions were ended: {ended}")
    require((PLACE / "backup").read_text() == "0\n", "the base backup has failed")
    wait("the standbys have kept their connections", lambda: cluster.psql(leader, SENDERS) == senders, 10)
    require(proxies.active() is proxy, "the address has moved")
    return (f"{len(lines)} waiting sessions, a paused base backup and replication survive {SECONDS} s with four "
            "interruptions of 2 s, proxies that pause for 4 s, and a reload; a connection between members survives "
            f"{RETRY_TIMEOUT} s")
