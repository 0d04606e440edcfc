"""Follows the manual on a real cluster, runs the dashboard's queries, and fires each alert. Started by extras.sh.

With MATRIARCH_RECORD=1, the output that the tutorial shows is written into the page instead of being compared.
"""

import json
import os
import re
import urllib.parse

import database
import manual
from cluster import others, try_without_credentials
from common import CLUSTER, WORK, begin, configure, end, healthy, ok, shell, wait, write
from hosts import APPLICATION, FILE, MEMBERS, SHARE
from machine import ROOT
from network import document

DOCS, EXAMPLES, WAL = ROOT / "docs", ROOT / "examples", SHARE / "wal"
TUTORIAL = DOCS / "tutorial/first-cluster.md"
CUT = "[..."
fired = set()


def blocks(page, language):
    """A page's blocks of code, except those below a comment that says why they are not run."""
    return re.findall(rf"(?<!-->\n)(?<!-->\n   )```{language}\n(.*?)```", manual.page(page), re.S)


def follow(script, host=MEMBERS[0]):
    # The shell is that of postgres already, and sudo would swallow the answers to later questions.
    output = shell(script.replace("sudo -u postgres ", ""), host)
    print(output, end="")
    ok("; ".join(line.split("#")[0].strip() for line in script.splitlines()))
    return output


def shapes(lines, compared):
    """The lines that match, without their order, times, sizes, LSNs, members' numbers and the layout of tables."""
    varying = r"pg\d( or pg\d)*|\w+/[0-9A-F]+\b|\d[\d.]*( (ms|s|min|bytes|kB|MB|GB)\b)?|unknown"
    masked = (re.sub(varying, "#", line) for line in lines if re.search(compared, line))
    return {" ".join(re.sub(r"[-+|]", " ", line).split()) for line in masked}


def show(script, output, shown="", compared=""):
    """Below the script, the tutorial has the lines that match `shown`. Those that match `compared` must be current."""
    lines = [line.rstrip() for line in output.splitlines()]
    kept = [line for line in lines if re.search(shown, line)]
    parts = rf"(.*```sh\n{re.escape(script)}```\n\n```text\n)(.*?)(```.*)"
    before, block, after = re.fullmatch(parts, TUTORIAL.read_text(), re.S).groups()
    found = shapes(kept, compared)
    assert found, f"the output of '{script.strip()}' has none of the expected lines"
    if os.environ.get("MATRIARCH_RECORD") == "1":
        cut = [f"{CUT} {len(lines) - len(kept)} of {len(lines)} lines are omitted]"] if kept != lines else []
        TUTORIAL.write_text(before + "\n".join([*kept, *cut, after]))
        return
    recorded = shapes((line for line in block.splitlines() if not line.startswith(CUT)), compared)
    assert recorded == found, (f"{TUTORIAL.name} has {recorded - found} where the output has {found - recorded}; "
                               "run MATRIARCH_RECORD=1 Tests/run.sh extras manual")


def sql(statement, host=APPLICATION):
    """Through HAProxy, unless a member is named."""
    port = 5000 if host is APPLICATION else 5432
    rows = database.sql(host, statement, database="postgres", port=port, connect_timeout=30)
    return rows and rows[0][0]


def first_cluster():
    scripts = blocks(TUTORIAL.name, "sh")
    doctor, listing, connect, backup, rehearsal, schedule, planned, question, explain, history = scripts
    configure()
    # The clock is this machine's.
    show(doctor, follow(doctor), shown=r"^warning +(?!clock)\w")
    CLUSTER.start()
    healthy()
    show(listing, follow(listing), shown=r"^[+|]")

    def leads_to_primary():
        return all(sql("select not pg_is_in_recovery()") for _ in MEMBERS)

    wait("HAProxy finds the primary", leads_to_primary)
    fires("NoRecentBackup")
    follow(connect, APPLICATION)
    ok(try_without_credentials(proxies=[(APPLICATION.address, port) for port in (5000, 5001, 6432)]))
    # The lines of progress depend on the machine's speed, so only the results are compared.
    show(backup, follow(backup), compared="complete")
    show(rehearsal, follow(rehearsal), compared="^recovered|^ |would be ready")
    follow(schedule)
    # The table below this line catches the standbys at a random moment of their return.
    show(planned, follow(planned), shown="switched over")
    leader = healthy()
    show(question, follow(question.replace("pg1", leader.name)), shown=r"^\S.*\bwould ")
    leader.cut_power()
    wait("HAProxy finds the next primary", leads_to_primary)
    assert sql("select count(*) from orders") == 1000
    survivor = others(leader)[0]
    wait("the history has the failover", lambda: "failover" in shell(history, survivor))
    # The course of an election varies from run to run, so only the steps of the promotion are compared.
    show(explain, follow(explain, survivor), shown=r"\[(race\.acquire|lease\.|promote\.)", compared=r"\[promote\.")
    show(history, follow(history, survivor))
    leader.switch_on()
    healthy()


def query(expression):
    url = f"http://{APPLICATION.address}:9090/api/v1/query?" + urllib.parse.urlencode({"query": expression})
    return document(url)["data"]["result"]


def firing():
    return {row["metric"]["alertname"] for row in query('ALERTS{alertstate="firing"}')}


def start_prometheus():
    """With the rules as they are, but without their waits, and with 64 MB for their sizes."""
    rules = (EXAMPLES / "monitoring/alerts.yml").read_text()
    write("alerts.yml", rules)
    shell("promtool check rules alerts.yml", APPLICATION)
    write("alerts.yml", re.sub(r"\d+ \* 2\^20", "64 * 2^20", re.sub(r" *for: .*\n", "", rules)).replace("5s", "1s"))
    # The tutorial's cluster has no TLS.
    job = blocks("monitoring.md", "yaml")[0].replace("5s", "2s").replace("https:", "http:")
    job = re.sub(r" *tls_config: &.*\n", "", job).replace("tls_config: *main", "refresh_interval: 2s")
    write("prometheus.yml", job)
    APPLICATION.start_job("scraper", "prometheus", f"--config.file={WORK}/prometheus.yml",
                          f"--storage.tsdb.path={WORK}/metrics")
    in_monitoring_py = {"MatriarchArchiveLate", "MatriarchStoreUnusable", "MatriarchNotDiscovered"}
    return set(re.findall(r"alert: (\w+)", rules)) - in_monitoring_py


def dashboard():
    for panel in json.loads((EXAMPLES / "monitoring/dashboard.json").read_text())["panels"]:
        for target in panel["targets"]:
            expression = target["expr"].replace("$scope", "demo").replace("$job", "matriarch-main")
            wait(f"the panel '{panel['title']}' has data", lambda expression=expression: query(expression))
    ok("each query of the dashboard has data")


def fires(*names):
    for name in names:
        wait(f"{name} fires", lambda name=name: "Matriarch" + name in firing())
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
    # PostgreSQL keeps the WAL since its last checkpoint anyway, so that does not count for a slot.
    sql("checkpoint")
    fires("ReplicaLags", "SlotHoldsWAL", "ArchiveBehind")
    WAL.chmod(0o700)
    shell(f"{manual.BIN}/pg_ctl stop -D {manual.DATA}", replicas[0])
    fires("PostgresDown")
    shell(
        "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=pg1 -days 10 -keyout own.key -out own.crt\n"
        f'echo "ctl: {{certfile: $PWD/own.crt, keyfile: $PWD/own.key}}" >>{FILE}\n'
        "matriarch reload\nmatriarch resume --wait\n"
        "matriarch edit-config -s failsafe_majority=false -s failsafe_mode=false")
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
    # commands.md has only synopses, performance.md has the benchmarks, and the files beside this one follow the others.
    elsewhere = {TUTORIAL.name, "commands.md", "performance.md", "members.md", "passwords.md", "security.md", "tls.md",
                 "adopt.md", "standbys.md", "two-hosts.md", "firewall.md"}
    for page in sorted({path.name for path in DOCS.glob("*/*.md")} - elsewhere):
        if scripts := blocks(page, "sh"):
            healthy()  # The previous page may have changed the leader.
            for script in scripts:
                follow(script)
    alerts()
    assert fired == names, f"never fired: {names - fired}"
    return end()
