"""The step with two clusters on the same hosts, in the units matriarch@NAME. It uses the hosts of the Ansible test."""

import os
import tempfile

import ansible_site as site
import ansible_starts as starts
import manual
import yaml
from ansible_neighbours import Cluster, writing
from ansible_site import require
from hosts import MEMBERS, on_each

PAGE = "several-on-one-host.md"
DIFFERENCES = manual.block(PAGE, "The files", "yaml")
START, LOOK, UPGRADE = (code for _, code in manual.blocks(PAGE, "Starting"))
HOSTS, STORE = MEMBERS[:2], MEMBERS[2]
CLUSTERS = [Cluster("billing", HOSTS, 5433), Cluster("web-shop", HOSTS, 5434)]
INSTALL = "apt-get -y install --no-install-recommends"


def file_of(cluster, host):
    """The tutorial's file, with the page's differences."""
    file = manual.member_file(host)
    text = DIFFERENCES.replace("5433", str(cluster.port)).replace("8009", str(8009 + cluster.port - 5433))
    for name, value in yaml.safe_load(manual.for_host(host, text.replace("billing", cluster.name))).items():
        file[name] = file[name] | value if isinstance(value, dict) else value
    file["zookeeper"]["hosts"] = [f"{STORE.address}:2181"]
    file["postgresql"]["bin_dir"] = host.run("ls -d /usr/lib/postgresql/*/bin").split()[-1]
    file["postgresql"]["pg_hba"] = ["local all postgres peer", *file["bootstrap"].pop("pg_hba")]
    file["bootstrap"]["dcs"]["takeover_after"] = "10s"
    return yaml.safe_dump(file)


def for_each_agent(commands):
    """Runs the page's commands, and returns their outputs."""
    return [host.run(f"cd /root\n{commands.replace('billing', one.name)}") for one in CLUSTERS for host in HOSTS]


def await_health():
    for one in CLUSTERS:
        HOSTS[0].as_postgres(f"matriarch wait --cluster {one.name} pg1 pg2", seconds=400)


def start():
    STORE.stop_job("store")
    HOSTS[0].run(f"rm -rf {site.ARCHIVE}/billing {site.ARCHIVE}/web-shop")
    STORE.run(f"""{INSTALL} zookeeper
        systemd-run --collect --unit=store -p PrivateTmp=true java -Xmx256m -Dzookeeper.admin.enableServer=false \\
            -cp /usr/share/java/zookeeper.jar org.apache.zookeeper.server.ZooKeeperServerMain 2181 /tmp/store""",
              seconds=600)
    on_each(HOSTS, lambda host: host.run(f"""mkdir -p /etc/postgresql-common/createcluster.d
        echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.d/test.conf
        {INSTALL} /mnt/share/matriarch.deb postgresql
        systemd-analyze verify /usr/lib/systemd/system/matriarch@.service
        chown postgres {site.ARCHIVE}""", seconds=600))
    for one in CLUSTERS:
        for host in HOSTS:
            host.write(f"/root/{one.name}.yml", file_of(one, host))
    for_each_agent(START)
    await_health()
    for one in CLUSTERS:
        one.create_table()


def upgrade():
    version = HOSTS[0].run("dpkg-query -W -f '${Version}' matriarch") + "+1"
    with tempfile.TemporaryDirectory() as directory:
        site.provide_package(site.repack(version, directory))
    before = [one.start_times() for one in CLUSTERS]
    for output in on_each(HOSTS, lambda host: host.run(f"{INSTALL} /mnt/share/matriarch.deb", seconds=600)):
        require(all(f"matriarch@{one.name}.service still runs" in output for one in CLUSTERS), f"apt says: {output}")
    for_each_agent(UPGRADE)
    running = for_each_agent("tail -c 40 /proc/$(systemctl show -p MainPID --value matriarch@billing)/exe")
    require(all(end.endswith(version) for end in running), "an old agent is running")
    require([one.start_times() for one in CLUSTERS] == before, "PostgreSQL was restarted")


def share_hosts():
    starts.erase()
    site.provide_package(os.environ["MATRIARCH_PACKAGE"])
    start()
    with writing(CLUSTERS, switchovers=None) as summaries:
        upgrade()
        for host in HOSTS:
            await_health()
            host.reboot()
        await_health()
    for_each_agent(LOOK)
    require(all(for_each_agent("journalctl --quiet --identifier matriarch@billing")), "an agent's lines lack its name")
    for host in HOSTS:
        host.run("apt-get -y purge matriarch", seconds=600)
        left = host.output("pgrep -a -u postgres 'postgres|matri'; find /etc/systemd/system -name 'matriarch@*'")
        require(not left, f"the package's removal has left {left}")
    STORE.stop_job("store")
    return f"two clusters survive new agents and a reboot of each host; {'; '.join(summaries)}"
