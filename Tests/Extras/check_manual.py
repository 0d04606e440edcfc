"""Follows the manual on a real cluster, runs the dashboard's queries, and fires each alert. Started by run.sh."""

import json
import os
import pathlib
import re
import signal
import urllib.parse

from hosts import MEMBERS, Hosts, get, ok, passed, wait

DOCS, EXAMPLES = pathlib.Path("docs"), pathlib.Path("examples")
fired = set()


def blocks(page, language):
    """A page's blocks of code, except those below a comment that says why they are not run."""
    return re.findall(rf"(?<!-->\n)```{language}\n(.*?)```", (DOCS / page).read_text(), re.S)


def run(hosts, script):
    print(hosts.shell(script), end="")
    ok("; ".join(line.split("#")[0].strip() for line in script.splitlines()))


def first_cluster(hosts):
    doctor, listing, connect, backups, planned, question, afterwards = blocks("first-cluster.md", "sh")
    hosts.start_store()
    run(hosts, doctor)
    os.environ["MATRIARCH_CONFIG_FILE"] = "pg1.yml"
    for number in MEMBERS:
        hosts.start_member(number)
    hosts.healthy()
    run(hosts, listing)
    hosts.write("haproxy.cfg", re.sub(r" *(user|group) haproxy\n", "", (EXAMPLES / "clients/haproxy.cfg").read_text()))
    hosts.start("haproxy", "/usr/sbin/haproxy", "-f", "haproxy.cfg")

    def leads_to_primary():
        return all(hosts.sql("select pg_is_in_recovery()") == "f" for _ in MEMBERS)

    wait("HAProxy finds the primary", leads_to_primary)
    fires("NoRecentBackup")
    for script in (connect, backups, planned):
        run(hosts, script)
    leader = hosts.healthy()
    run(hosts, question.replace("pg1", f"pg{leader}"))
    hosts.switch_off(leader)
    wait("HAProxy finds the next primary", leads_to_primary)
    assert hosts.sql("select count(*) from orders") == "1000"
    run(hosts, f"export MATRIARCH_CONFIG_FILE=pg{leader % 3 + 1}.yml\n{afterwards}")
    hosts.start_member(leader)
    hosts.healthy()


def query(expression):
    return get("http://127.0.0.1:9090/api/v1/query?" + urllib.parse.urlencode({"query": expression}))["data"]["result"]


def firing():
    return {row["metric"]["alertname"] for row in query('ALERTS{alertstate="firing"}')}


def start_prometheus(hosts):
    """With the rules as they are, but without their waits, and with 64 MB for their sizes."""
    hosts.shell("promtool check rules examples/monitoring/alerts.yml")
    rules = (EXAMPLES / "monitoring/alerts.yml").read_text()
    hosts.write("alerts.yml", re.sub(r"\d+ \* 2\^20", "64 * 2^20", re.sub(r" *for: .*\n", "", rules)).replace("5s", "1s"))
    hosts.write("prometheus.yml", blocks("monitoring.md", "yaml")[0].replace("5s", "2s"))
    hosts.start(
        "prometheus", "prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=metrics",
        "--web.listen-address=127.0.0.1:9090")
    return set(re.findall(r"alert: (\w+)", rules))


def dashboard():
    for panel in json.loads((EXAMPLES / "monitoring/dashboard.json").read_text())["panels"]:
        for target in panel["targets"]:
            wait(f"the panel '{panel['title']}' has data", lambda: query(target["expr"].replace("$scope", "demo")))
    ok("each query of the dashboard has data")


def fires(*names):
    for name in names:
        wait(f"{name} fires", lambda: "Matriarch" + name in firing())
        fired.add("Matriarch" + name)
        ok(f"Matriarch{name} fires")


def alerts(hosts):
    fires("ConfigurationNotInEffect")  # The manual has changed max_connections.
    leader = hosts.healthy()
    replicas = [number for number in MEMBERS if number != leader]
    segments = []
    for _ in range(4):
        hosts.sql("insert into orders values (1)")
        segments.append(hosts.sql("select pg_walfile_name(pg_switch_wal())"))
    wait("the last segment is archived", lambda: list(pathlib.Path("wal").rglob(f"{segments[-1]}.zst")))
    next(pathlib.Path("wal").rglob(f"{segments[1]}.zst")).unlink()
    fires("ArchiveIncomplete")
    hosts.shell("matriarch edit-config -s partner.urls=http://127.0.0.9:8008")
    fires("PartnerSite")
    hosts.shell("matriarch edit-config -s backup.jobs.full.schedule='0 3 * * *' -s backup.jobs.full.command=/bin/false")
    fires("BackupJobFails")
    hosts.shell("matriarch pause --wait")
    fires("LongPause")
    postmaster = int(pathlib.Path(f"pg{replicas[0]}/demo/postmaster.pid").read_text().split()[0])
    os.kill(postmaster, signal.SIGSTOP)
    try:
        fires("Stalled")
    finally:
        os.kill(postmaster, signal.SIGCONT)
    hosts.sql("select pg_wal_replay_pause()", f"127.0.0.{replicas[0]}")
    hosts.sql("select pg_create_physical_replication_slot('forgotten', true)")
    os.chmod("wal", 0)
    for _ in range(12):
        hosts.sql("insert into orders values (1); select pg_switch_wal()")
    fires("ReplicaLags", "SlotHoldsWAL", "ArchiveBehind")
    os.chmod("wal", 0o700)
    hosts.shell(f"$PG_BIN/pg_ctl stop -D pg{replicas[0]}/demo")
    fires("PostgresDown")
    hosts.shell(
        "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=pg1 -days 10 -keyout own.key -out own.crt\n"
        'echo "ctl: {certfile: $PWD/own.crt, keyfile: $PWD/own.key}" >>pg1.yml\n'
        "matriarch reload\nmatriarch resume --wait\nmatriarch edit-config -s failsafe_majority=false -s failsafe_mode=false")
    fires("CertificateEnds")
    for number in replicas:
        hosts.stop(f"pg{number}")
    fires("AgentDown", "NoReplicaStreams")
    hosts.stop("store")
    fires("LeaseAtRisk", "NoLeader")


def main():
    os.umask(0o077)
    hosts = Hosts(blocks("first-cluster.md", "yaml")[0])
    names = start_prometheus(hosts)
    first_cluster(hosts)
    dashboard()
    wait("no alert fires in a healthy cluster", lambda: not firing())
    ok("no alert fires in a healthy cluster")
    # The commands of the page on performance are the benchmarks, and check_recipes.py follows the procedures.
    elsewhere = {"first-cluster.md", "performance.md", "members.md", "passwords.md", "security.md", "tls.md"}
    for page in sorted({path.name for path in DOCS.glob("*.md")} - elsewhere):
        for script in blocks(page, "sh"):
            run(hosts, script)
    alerts(hosts)
    assert fired == names, f"never fired: {names - fired}"
    print(f"{len(passed)} passed, 0 failed")


main()
