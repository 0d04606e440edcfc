"""The steps of the Ansible test that begin with hosts without Matriarch. Each returns what it has shown."""

import json
import os
import re
import subprocess
import time

import ansible_cluster as cluster
import ansible_site as site
import ansible_timings as timings
import manual
import stranger
from ansible_site import Run, require
from hosts import APPLICATION, MEMBERS, SHARE, on_each, wait
from machine import ROOT

STORE_FILES = "/var/lib/zookeeper/version-2 /etc/zookeeper/conf/zoo.cfg /var/lib/etcd/* /etc/default/etcd /etc/etcd"


def refuse_other_data():
    """Also runs --check on the empty hosts."""
    def is_untouched():
        search = "ls -d /etc/ansible/facts.d /etc/matriarch 2>/dev/null"
        traces = on_each(site.EVERY_HOST, lambda host: host.output(search))
        return not any(traces) and not (site.HOME / "credentials").exists()

    site.write_inventory(site.INVENTORY)
    require(Run("--check").changed > 0 and is_untouched(), "--check must report changes, and make none")
    MEMBERS[1].write("/var/lib/postgresql/14/main/PG_VERSION", "14\n")
    Run(refusal="/var/lib/postgresql/14/main/PG_VERSION")
    require(is_untouched(), "a host was changed before the refusal")
    MEMBERS[1].run("rm -r /var/lib/postgresql")
    return "--check changes nothing on empty hosts; a host with another database is refused before any change"


def create():
    inventory = site.INVENTORY + f"matriarch_backup_directory={site.ARCHIVE}\n"
    site.write_inventory(inventory)
    start = time.monotonic()
    end = Run("--diff").report()
    require(re.search(r"pg\d: Matriarch \d.*Quorum Standby", end), f"the run ends without the versions: {end}")
    minutes = (time.monotonic() - start) / 60
    roles = sorted(row["Role"] for row in cluster.members().values())
    require(roles == ["Leader", "Quorum Standby", "Quorum Standby"], f"the roles are {roles}")
    site.as_admin(manual.commands(site.SECTION, "psql"))
    printed = re.search(r'"(PGPASSWORD=.* user=app .*)"', end)[1]
    require(site.as_admin(printed + " -Atc 'table greetings'") == "hello\n", "the tutorial's row is missing")
    require(cluster.psql(cluster.leader(), "show shared_buffers") != "128MB", "the memory settings are the defaults")
    require_secured()
    require_shared_memory_after_logout()
    cluster.create_table()
    require(not (found := cluster.warnings()), f"doctor reports {found}")
    typed = len(inventory.splitlines()), len(site.SETUP.splitlines()) + 1
    return (f"from empty hosts to a secured cluster with backups in {minutes:.1f} minutes, with {typed[0]} lines of "
            f"inventory and {typed[1]} commands; doctor has no warning{cluster.exceptions()}")


def require_secured():
    """What a client without credentials gets from the cluster that the test has just made."""
    primary = cluster.leader()
    plain = APPLICATION.output(f"psql -w 'host={site.VIRTUAL_ADDRESS} port=5000 user=postgres sslmode=disable' -c ''")
    require("no encryption" in plain, f"PostgreSQL without TLS: {plain}")
    on_each(MEMBERS, lambda host: host.run("grep -x '  verify_host: true' /etc/matriarch/matriarch.yml"))
    require(":2181 " not in primary.run("ss -ltn"), "ZooKeeper has a port without TLS")
    node = primary.output("/usr/local/sbin/zookeeper-cli get /service/main/config")
    require("Insufficient permission" in node, f"ZooKeeper without a password: {node}")
    acl = primary.run("""password=$(cat /etc/matriarch/secrets/store)
        printf 'addauth digest %s\\ngetAcl /service/main/config\\n' "$password" |
        /usr/local/sbin/zookeeper-cli""")
    require("'digest," in acl and "'x509," not in acl, "a certificate gives access to ZooKeeper without the password")


def try_without_credentials(kind="zookeeper", port=2281):
    addresses = [host.address for host in MEMBERS]
    return stranger.check(stranger.Target(
        "main", addresses, stranger.Store(kind, addresses, port, has_tls=True, hangs_up=True), MEMBERS[0].as_postgres,
        site.secrets(), has_tls=True, proxies=[(site.VIRTUAL_ADDRESS, 5000), (site.VIRTUAL_ADDRESS, 5001)]))


def keep_secrets():
    """If the playbook got a mask for a value, it would set that value in each run."""
    shown = try_without_credentials()
    settings, _ = stranger.planted_settings()
    callbacks = settings["postgresql"]["callbacks"]
    variables = json.dumps({"matriarch_dynamic_settings": {"postgresql": {"callbacks": callbacks}}})
    require(Run(f"-e '{variables}'", site.SETTINGS).changed > 0, "the playbook has not set the callback")
    Run(f"-e '{variables}'", site.SETTINGS).require_no_change()
    MEMBERS[0].as_postgres("matriarch edit-config --apply - --force", text="postgresql: {callbacks: null}")
    # The members' files have the callback too, in bootstrap.dcs.
    Run(command=site.SETTINGS)
    return f"{shown}; the playbook reads the real value of a command"


def require_shared_memory_after_logout():
    """To logind, the end of lingering is the same as the end of a user's last session."""
    host = cluster.leader()
    files = set(host.run("ls /dev/shm/PostgreSQL.*").split())
    # The logind of Debian 13 requires a caller in one of the host's control groups.
    host.run("systemd-run --wait --pipe loginctl enable-linger postgres")
    wait("logind has postgres", lambda: "lingering" in host.output("loginctl show-user postgres"))
    host.run("systemd-run --wait --pipe loginctl disable-linger postgres")
    wait("logind forgets postgres", lambda: "postgres" not in host.run("loginctl list-users"))
    require(files <= set(host.output("ls /dev/shm/PostgreSQL.*").split()), "logind has removed the shared memory")


def erase(keep_store=False):
    """Removes the cluster and Matriarch from all hosts. Debian's packages stay, which saves time."""
    units = "matriarch patroni haproxy keepalived pgbouncer" + ("" if keep_store else " zookeeper etcd")
    store = "" if keep_store else STORE_FILES
    on_each(site.EVERY_HOST + site.FURTHER, lambda host: host.output(f"""
        for unit in {units}; do
            systemctl disable $unit
            systemctl stop --no-block $unit
            systemctl kill --signal=KILL $unit
        done
        for process in $(pgrep -u postgres); do kill -KILL $process; done
        for unit in {units}; do systemctl stop $unit; done
        ip address flush to {site.VIRTUAL_ADDRESS}/32
        ipcrm --all
        dpkg --purge matriarch patroni needrestart
        systemctl unmask matriarch
        rm -rf /etc/systemd/system/patroni.service* /usr/local/sbin/patroni /usr/local/bin/patroni*
        systemctl reset-failed
        systemctl daemon-reload
        rm -rf /etc/ansible/facts.d /etc/matriarch /etc/patroni /var/lib/postgresql/* /run/postgresql/.s.PGSQL.* {store}
        rm -f /etc/sysctl.d/50-matriarch.conf && sysctl net.ipv4.tcp_retries2=15
        rm -f /etc/apt/sources.list.d/matriarch.list /etc/keepalived/keepalived.conf /etc/pgbouncer/pgbouncer.ini
        : >/etc/haproxy/haproxy.cfg"""))
    site.as_admin("rm -rf credentials .config/matriarch")
    site.set_variables("{}")


def upgrade_collection():
    """A cluster of the previous release's collection, whose control node has only ansible-core."""
    release = os.environ["PREVIOUS_RELEASE"]
    erase()
    site.write_inventory(site.PLAIN_INVENTORY)
    subprocess.run(["git", "archive", "-o", SHARE / "released.tar", release, "examples/ansible"], cwd=ROOT, check=True)
    site.as_admin("tar xf /mnt/share/released.tar\nansible-galaxy collection install --force ./examples/ansible")
    Run()
    cluster.create_table()
    unchanged = "cat /etc/matriarch/matriarch.yml"
    before = [host.run(unchanged) for host in MEMBERS]
    steps = manual.block("upgrades.md", "With Ansible", "sh").strip()
    with cluster.writing(switchovers=0, allows_errors=False) as client:
        run = Run(command=f"export ANSIBLE_COLLECTIONS_SCAN_SYS_PATH=false\n{steps}")
    after = [host.run(unchanged) for host in MEMBERS]
    require(after == before, f"the members' files have changed: {run.report()}")
    on_each(MEMBERS, lambda host: host.run("ss -ltn | grep ':2181 '"))
    require("the store's server restarted" not in run.report(), f"the summary is: {run.report()}")
    APPLICATION.run("test ! -e /etc/keepalived -a ! -e /etc/pgbouncer")
    return f"the cluster and the inventory of {release} work, and get no optional parts; {client.summary}"


def require_working_cluster():
    """Debian 12 and 13 have releases of etcd that `doctor` rightly warns about."""
    found = {finding for finding in cluster.warnings() if not re.search(r"3\.4\.23|3\.5\.16", finding)}
    require(not found, f"doctor reports {found}")
    cluster.create_table()
    with cluster.writing(switchovers=0) as client:
        Run().require_no_change()
    return (f"doctor warns only about etcd's release{cluster.exceptions()}; a second run has changed=0; "
            f"{client.summary}")


def create_with_newer_postgresql():
    erase()
    on_each(MEMBERS, lambda host: host.run("apt-get -y purge postgresql-[0-9][0-9]", seconds=300))
    site.publish(site.wrap_postgresql())
    site.write_inventory(site.INVENTORY)
    site.as_admin("cp /mnt/share/repository/matriarch.asc postgresql.asc")
    variables = manual.block("ansible.md", "A newer PostgreSQL", "yaml")
    site.set_variables(re.sub(r"https://.*", "http://{}:{}/apt ./".format(*site.REPOSITORY_ADDRESS), variables))
    Run("--diff")
    version = cluster.psql(cluster.leader(), "show server_version")
    require(version.startswith(f"{site.NEWER_POSTGRESQL}."), f"the cluster has PostgreSQL {version}")
    cluster.create_table()
    gap = timings.lose_leader()
    Run().require_no_change()
    on_each(MEMBERS, lambda host: host.run("rm /etc/apt/sources.list.d/matriarch-postgresql.list"))
    erase()
    on_each(MEMBERS, lambda host: host.run(f"dpkg --purge postgresql-{site.NEWER_POSTGRESQL}"))
    return f"PostgreSQL {version} from the site's repository; a failover takes {gap:.1f} s; a second run has changed=0"


def create_with_etcd():
    erase()
    site.write_inventory(site.with_repository(site.INVENTORY.replace("matriarch_zookeeper", "matriarch_etcd")))
    Run("--diff")
    key = MEMBERS[0].output(f"{cluster.etcdctl(MEMBERS[0])} get /service/main/config")
    require("Error: etcdserver: permission denied" in key, f"etcd without a password: {key}")
    shown = try_without_credentials("etcd", 2379)
    return f"a cluster on etcd, from a signed repository; {require_working_cluster()}; {shown}"


def create_with_site_store():
    """The etcd and the certificates of the previous step stand for those of the site."""
    site.as_admin("rm -rf site\ncp -r credentials/main site\nrm site/ca.key")
    erase(keep_store=True)
    login = "ETCDCTL_USER=matriarch:$(cat /etc/etcd/store.password)"
    MEMBERS[0].run(f"{login} {cluster.etcdctl(MEMBERS[0])} del --prefix /service/main/")
    site.write_inventory(re.sub(r"\[matriarch_zookeeper]\n.*\n", "", site.INVENTORY))
    variables = manual.block("ansible.md", "The site's store and certificates", "yaml")
    variables = re.sub(r"10\.0\.0\.1(\d)", r"10.0.0.\1", variables)
    site.set_variables(f"{variables}vault_etcd_password: '{(site.HOME / 'site/store').read_text().strip()}'\n")
    Run("--diff")
    require(not list(site.CREDENTIALS.glob("*.crt")), "the playbook has issued certificates")
    return f"a cluster on the site's store, with its certificates; {require_working_cluster()}"
