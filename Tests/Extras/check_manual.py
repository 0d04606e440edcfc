"""Follows the manual on a real cluster, runs the dashboard's queries, and fires each alert. Started by run.sh."""

import json
import re
import urllib.parse

import database
import manual
from cluster import FILE, others
from common import CLUSTER, WORK, begin, configure, end, get, healthy, ok, shell, wait, write
from hosts import APPLICATION, MEMBERS, ROOT, SHARE

DOCS, EXAMPLES, WAL = ROOT / "docs", ROOT / "examples", SHARE / "wal"
fired = set()


def blocks(page, language):
    """A page's blocks of code, except those below a comment that says why they are not run."""
    return re.findall(rf"(?<!-->\n)```{language}\n(.*?)```", (DOCS / page).read_text(), re.S)


def follow(script, host=MEMBERS[0]):
    # The shell is that of postgres already, and sudo would swallow the answers to later questions.
    print(shell(script.replace("sudo -u postgres ", ""), host), end="")
    ok("; ".join(line.split("#")[0].strip() for line in script.splitlines()))


def sql(statement, host=APPLICATION):
    """Through HAProxy, unless a member is named."""
    rows = database.sql(host, statement, database="postgres", port=5000 if host is APPLICATION else 5432, connect_timeout=30)
    return rows and rows[0][0]


def first_cluster():
    doctor, listing, connect, backups, planned, question, afterwards = blocks("first-cluster.md", "sh")
    configure()
    follow(doctor)
    CLUSTER.start()
    healthy()
    follow(listing)

    def leads_to_primary():
        return all(sql("select not pg_is_in_recovery()") for _ in MEMBERS)

    wait("HAProxy finds the primary", leads_to_primary)
    fires("NoRecentBackup")
    follow(connect, APPLICATION)
    follow(backups)
    follow(planned)
    leader = healthy()
    follow(question.replace("pg1", leader.name))
    leader.cut_power()
    wait("HAProxy finds the next primary", leads_to_primary)
    assert sql("select count(*) from orders") == 1000
    follow(afterwards, others(leader)[0])
    leader.switch_on()
    healthy()


def query(expression):
    return get(f"http://{APPLICATION.address}:9090/api/v1/query?" + urllib.parse.urlencode({"query": expression}))["data"]["result"]


def firing():
    return {row["metric"]["alertname"] for row in query('ALERTS{alertstate="firing"}')}


def start_prometheus():
    """With the rules as they are, but without their waits, and with 64 MB for their sizes."""
    rules = (EXAMPLES / "monitoring/alerts.yml").read_text()
    write("alerts.yml", rules)
    shell("promtool check rules alerts.yml", APPLICATION)
    write("alerts.yml", re.sub(r"\d+ \* 2\^20", "64 * 2^20", re.sub(r" *for: .*\n", "", rules)).replace("5s", "1s"))
    write("prometheus.yml", blocks("monitoring.md", "yaml")[0].replace("5s", "2s"))
    APPLICATION.start_job("scraper", "prometheus", f"--config.file={WORK}/prometheus.yml", f"--storage.tsdb.path={WORK}/metrics")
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


def alerts():
    fires("ConfigurationNotInEffect")  # The manual has changed max_connections.
    replicas = others(healthy())
    segments = []
    for _ in range(4):
        sql("insert into orders values (1)")
        segments.append(sql("select pg_walfile_name(pg_switch_wal())"))
    wait("the last segment is archived", lambda: list(WAL.rglob(f"{segments[-1]}.zst")))
    next(WAL.rglob(f"{segments[1]}.zst")).unlink()
    fires("ArchiveIncomplete")
    shell("matriarch edit-config -s partner.urls=http://127.0.0.9:8008")
    fires("PartnerSite")
    shell("matriarch edit-config -s backup.jobs.full.schedule='0 3 * * *' -s backup.jobs.full.command=/bin/false")
    fires("BackupJobFails")
    shell("matriarch pause --wait")
    fires("LongPause")
    postmaster = f"$(head -n 1 {manual.DATA}/postmaster.pid)"
    replicas[0].run(f"kill -STOP {postmaster}")
    fires("Stalled")
    replicas[0].run(f"kill -CONT {postmaster}")
    sql("select pg_wal_replay_pause()", replicas[0])
    sql("select pg_create_physical_replication_slot('forgotten', true)")
    WAL.chmod(0)
    for _ in range(12):
        sql("insert into orders values (1); select pg_switch_wal()")
    fires("ReplicaLags", "SlotHoldsWAL", "ArchiveBehind")
    WAL.chmod(0o700)
    shell(f"{manual.BIN}/pg_ctl stop -D {manual.DATA}", replicas[0])
    fires("PostgresDown")
    shell(
        "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=pg1 -days 10 -keyout own.key -out own.crt\n"
        f'echo "ctl: {{certfile: $PWD/own.crt, keyfile: $PWD/own.key}}" >>{FILE}\n'
        "matriarch reload\nmatriarch resume --wait\nmatriarch edit-config -s failsafe_majority=false -s failsafe_mode=false")
    fires("CertificateEnds")
    for host in replicas:
        host.run("systemctl stop matriarch")
    fires("AgentDown", "NoReplicaStreams")
    for host in MEMBERS:
        host.run("systemctl stop zookeeper")
    fires("LeaseAtRisk", "NoLeader")


def run(options):
    begin()
    names = start_prometheus()
    first_cluster()
    dashboard()
    wait("no alert fires in a healthy cluster", lambda: not firing())
    ok("no alert fires in a healthy cluster")
    # The commands of the page on performance are the benchmarks, and check_recipes.py follows the procedures.
    elsewhere = {"first-cluster.md", "performance.md", "members.md", "passwords.md", "security.md", "tls.md"}
    for page in sorted({path.name for path in DOCS.glob("*.md")} - elsewhere):
        for script in blocks(page, "sh"):
            follow(script)
    alerts()
    assert fired == names, f"never fired: {names - fired}"
    return end()
