"""The manual's scrape configuration and the rules, both unchanged, with a real Prometheus and agents that use TLS.

extras.sh starts it as an ordinary user, in an empty directory and a network namespace with the manual's addresses.
There are two clusters with the same scope. Each has its own authority, made by the playbook's script.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import time
import urllib.parse
from pathlib import Path

import machine
import network
import waiting
from machine import ROOT

WORK = Path.cwd()
MATRIARCH, PG_BIN = sys.argv[1:3]
JAVA = ["java", "-Xmx128m", "-XX:+UseSerialGC", "-cp",
        ":".join(f"/usr/share/java/{jar}" for jar in ("zookeeper.jar", "zookeeper-jute.jar", "slf4j-api.jar", "*"))]
# The manual names the first three addresses of a cluster, so Prometheus has to discover the fourth.
ADDRESSES = {"pg1": "10.0.0.1", "pg2": "10.0.0.2", "pg4": "10.0.0.4", "other": "10.0.1.1"}
processes = {}


def run(*command):
    return machine.output(command, 300, stderr=subprocess.PIPE)


def start(name, *command):
    with open(f"{name}.log", "a") as log:
        processes[name] = subprocess.Popen(command, stdout=log, stderr=log)


def stop(name):
    process = processes.pop(name)
    process.terminate()
    process.wait(60)


def wait(what, condition):
    waiting.wait(what, condition, 300, every=2, tolerates=(OSError, waiting.Failure))
    print(f"ok: {what}", flush=True)


def start_member(name, cluster="main"):
    address, credentials = ADDRESSES[name], WORK / "credentials" / cluster
    run("sh", ROOT / "examples/ansible/roles/prepare/files/credentials.sh", credentials, "certificate", cluster, name,
        f"IP:{address}")
    shutil.copy(credentials / "ca.crt", f"{cluster}-ca.crt")
    (WORK / f"{cluster}-archive").mkdir(exist_ok=True)
    keys = {"certfile": f"{credentials}/{name}.crt", "keyfile": f"{credentials}/{name}.key"}
    store = {"zookeeper": {"hosts": "127.0.0.1:2181"}} if cluster == "main" else {"embedded": {"path": f"{WORK}/db"}}
    Path(f"{name}.yml").write_text(json.dumps({
        "scope": "main", "name": name, **store,
        "restapi": {"listen": f"{address}:8008", "connect_address": f"{address}:8008", **keys,
                    "cafile": f"{credentials}/ca.crt", "protect_decisions": True,
                    "authentication": {"username": "operator", "password": "secret"}},
        "ctl": {"cacert": f"{credentials}/ca.crt", **keys},
        "wal_archive": {"directory": f"{WORK}/{cluster}-archive"},
        "bootstrap": {"dcs": {"failsafe_mode": True, "postgresql": {"parameters": {"archive_timeout": "20s"}}}},
        "postgresql": {
            "listen": f"{address}:5432", "connect_address": f"{address}:5432", "data_dir": f"{WORK}/{name}",
            "bin_dir": PG_BIN, "pgpass": f"{WORK}/{name}.pgpass",
            "authentication": {"superuser": {"username": "postgres", "password": "secret"},
                               "replication": {"username": "replicator", "password": "secret"}},
            "parameters": {"unix_socket_directories": "", "shared_buffers": "16MB"},
            "pg_hba": [f"host {what} all 10.0.0.0/16 scram-sha-256" for what in ("all", "replication")]}}))
    start(name, MATRIARCH, "run", f"{WORK}/{name}.yml")


def sql(name, statement):
    return run(f"{PG_BIN}/psql", "-XAtc", statement, f"host={ADDRESSES[name]} user=postgres password=secret")


def start_zookeeper(port=2181):
    Path("zoo.cfg").write_text(
        f"tickTime=2000\ndataDir={WORK}/zookeeper\nclientPort={port}\nadmin.enableServer=false\n")
    start("zookeeper", *JAVA, "org.apache.zookeeper.server.quorum.QuorumPeerMain", "zoo.cfg")


def empty_zookeeper(*first):
    """The server loses its data. The command runs before the members reach it again."""
    stop("zookeeper")
    shutil.rmtree("zookeeper")
    if first:
        start_zookeeper(2182)
        wait("another client is first",
             lambda: run(*JAVA, "org.apache.zookeeper.ZooKeeperMain", "-server", "127.0.0.1:2182", *first))
        stop("zookeeper")
    start_zookeeper()


def start_prometheus():
    [text] = re.findall(r"```yaml\n(rule_files.*?)```", (ROOT / "docs/tasks/monitoring.md").read_text(), re.S)
    second = text[text.index("  - job_name"):].replace("main", "other").replace("10.0.0.", "10.0.1.")
    Path("prometheus.yml").write_text(text + second)
    shutil.copy(ROOT / "examples/monitoring/alerts.yml", WORK)
    start("prometheus", "prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=metrics",
          "--web.listen-address=127.0.0.1:9090")


def query(expression):
    url = "http://127.0.0.1:9090/api/v1/query?" + urllib.parse.urlencode({"query": expression})
    return network.document(url, 30)["data"]["result"]


def labels(expression, label):
    return sorted(row["metric"][label] for row in query(expression))


def targets(*names):
    return sorted(f"{ADDRESSES[name]}:8008" for name in names)


def alert(name):
    return f'ALERTS{{alertname="Matriarch{name}", alertstate="firing"}}'


def discovery():
    start_zookeeper()
    start_member("pg1")
    start_member("other", "other")
    wait("both primaries run", lambda: sql("pg1", "select 1") and sql("other", "select 1"))
    start_member("pg2")
    start_member("pg4")
    wait("the standbys stream", lambda: sql("pg1", "select count(*) from pg_stat_replication") == "2\n"
         and sql("pg2", "select 1") and sql("pg4", "select 1"))
    start_prometheus()
    wait("each member is scraped once", lambda: labels("up == 1", "instance") == targets(*ADDRESSES))
    assert not query('{exported_scope!=""}')


def overview():
    for name in ("pg1", "other"):
        run(MATRIARCH, "backup", "create", "-c", f"{name}.yml")
    table = json.loads((ROOT / "examples/monitoring/dashboard.json").read_text())["panels"][0]
    titles = table["transformations"][-1]["options"]["renameByName"]
    for target in table["targets"]:
        title = titles[f"Value #{target['refId']}"]
        # The other cluster has no standby.
        jobs = ["matriarch-main"] + ([] if title == "Replay lag" else ["matriarch-other"])
        wait(f"the dashboard's column '{title}' has a row for each cluster",
             lambda target=target, jobs=jobs: labels(target["expr"], "job") == jobs)


def lost_member_and_archive():
    stop("pg4")
    run("chmod", "-R", "a-w", "other-archive")
    sql("other", "create table quiet ()")
    wait("one commit makes an unwritable archive late",
         lambda: labels(alert("ArchiveLate"), "job") == ["matriarch-other"])
    run("chmod", "-R", "u+w", "other-archive")
    wait("a missing member is reported", lambda: labels(alert("AgentDown"), "instance") == targets("pg4"))
    run(MATRIARCH, "remove-member", "-c", "pg1.yml", "pg4")
    wait("a removed member is forgotten", lambda: labels("up", "instance") == targets("pg1", "pg2", "other"))
    wait("both alerts end", lambda: not query(f"{alert('ArchiveLate')} or {alert('AgentDown')}"))


def lockout():
    empty_zookeeper("create", "/service", "", "digest:other:AAAAAAAAAAAAAAAAAAAAAAAAAAA=:cdrwa")
    wait("a cluster that is locked out is reported",
         lambda: labels(alert("StoreUnusable"), "job") == ["matriarch-main"])
    assert "pg1" in labels("matriarch_store_refuses == 1", "name")
    stop("prometheus")
    since = time.time()
    start_prometheus()
    wait("the members are discovered without the store",
         lambda: labels(f"timestamp(up) > {since} and up == 1", "instance") == targets("pg1", "pg2", "other"))
    empty_zookeeper()
    wait("the cause of the alert ends", lambda: not query(
        "patroni_failsafe_mode_is_active == 1 or matriarch_store_refuses == 1"))


def main():
    os.umask(0o077)
    print(run("promtool", "test", "rules", Path(__file__).with_name("alerts_test.yml")))
    try:
        discovery()
        overview()
        lost_member_and_archive()
        lockout()
        assert labels(f"max_over_time({alert('ArchiveLate')}[1h])", "job") == ["matriarch-other"]
        print("ok: the archive of an idle cluster was never late")
    finally:
        for name in reversed(list(processes)):
            stop(name)


if __name__ == "__main__":
    main()
