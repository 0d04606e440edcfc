"""The steps of the Ansible test with three clusters on one ensemble. Each returns what it has shown."""

import json
import os
import re
import tempfile

import ansible_site as site
import manual
from ansible_neighbours import Cluster, writing
from ansible_site import FURTHER, SPARE, Run, require
from hosts import APPLICATION, MEMBERS, on_each, wait

PAGE = "ansible-clusters.md"
INVENTORY = manual.block(PAGE, "Adding a cluster", "ini")
PLAYBOOK = manual.block(PAGE, "Adding a cluster", "sh").strip()
PATCH = manual.block(PAGE, "Patching all clusters", "sh").strip()
# For the test's client. Three clusters can overload this machine, and that is no reason for a failover.
TAKEOVER_AFTER = "15s"
VARIABLES = f"""matriarch_client_networks=["{APPLICATION.address}/32"]
matriarch_dynamic_settings={{"takeover_after": "{TAKEOVER_AFTER}"}}
"""
MAIN = Cluster("main", MEMBERS, entrance=f"host={site.VIRTUAL_ADDRESS} port=5000")
BILLING = Cluster("billing", [SPARE, FURTHER[0]])
SHOP = Cluster("shop", FURTHER[1:])
CLUSTERS = [MAIN, BILLING, SHOP]
FILES = site.HOME / ".config/matriarch/clusters"


def inventory_of(cluster):
    addresses = (host.address for host in cluster.hosts)
    text = re.sub(r"(?<=ansible_host=).*", lambda _: next(addresses), INVENTORY)
    return text.replace("billing", cluster.name) + VARIABLES


def write_inventory(directory, text):
    site.as_admin(f"mkdir -p {directory}\ncat >{directory}/inventory.ini", text=text)


def run(directory, options="", **expected):
    return Run(options, PLAYBOOK.replace("billing", directory), **expected)


def servers():
    return on_each(MEMBERS, lambda host: host.run("systemctl show -p MainPID zookeeper"))


def root_of(cluster):
    return "/service/main" if cluster is MAIN else f"/matriarch-{cluster.name}/service/{cluster.name}"


def as_cluster(cluster, *commands):
    """What ZooKeeper answers to a client with this cluster's password."""
    login = "addauth digest " + cluster.hosts[0].run("cat /etc/matriarch/secrets/store")
    return MEMBERS[2].run("/usr/local/sbin/zookeeper-cli 2>&1 || true", text=login + "\n".join(commands) + "\n")


def require_separation():
    for one in CLUSTERS:
        others = [root_of(other) for other in CLUSTERS if other is not one]
        attempts = [f"{verb} {root}/config" for root in others for verb in ("get", "delete")]
        answer = as_cluster(one, f"get {root_of(one)}/config", *attempts)
        is_separate = answer.count("failsafe_mode") == 1 and answer.count("Insufficient permission") == len(attempts)
        require(is_separate, f"{one.name} must have access only to its own keys: {answer}")


def await_health(clusters):
    for one in clusters:
        site.as_admin(f"matriarch wait --cluster {one.name}", seconds=400)


def require_all_listed():
    await_health(CLUSTERS)
    listing = site.as_admin("matriarch list --all || test $? = 1")
    require(all(re.search(rf"\| {one.name} ", listing) for one in CLUSTERS), f"a cluster is not listed: {listing}")


def add_empty(host):
    if not host.init():
        site.add(host)
    elif "yes" in host.output("test -e /etc/ansible/facts.d && echo yes"):
        host.cut_power()
        site.replace(host)


def run_with_foreign_file():
    file = FILES / "billing.yml"
    own = file.read_text()
    file.write_text("scope: mine\n")
    again = run("billing", "--diff")
    is_kept = file.read_text() == "scope: mine\n"
    file.write_text(own)
    again.require_no_change()
    require(is_kept and "was not written for this" in again.report(), "a foreign operator's file was overwritten")


def create():
    on_each(BILLING.hosts + SHOP.hosts, add_empty)
    MEMBERS[0].as_postgres(f"matriarch edit-config -s takeover_after={TAKEOVER_AFTER} --force")
    MAIN.create_table()
    before = servers(), MAIN.start_times()
    with writing([MAIN], switchovers=0) as summaries:
        for one in (BILLING, SHOP):
            write_inventory(one.name, inventory_of(one))
            run(one.name, "--diff")
            one.create_table()
        run_with_foreign_file()
    require((servers(), MAIN.start_times()) == before, "ZooKeeper or the first cluster was restarted")
    require_separation()
    modes = {path.name: path.stat().st_mode & 0o777 for path in FILES.iterdir()}
    require(modes == {f"{one.name}.yml": 0o600 for one in CLUSTERS}, f"the operator's files are {modes}")
    APPLICATION.run("apt-get install /mnt/share/matriarch.deb", seconds=600)
    require_all_listed()
    for one in CLUSTERS:
        site.as_admin(f"matriarch reload --cluster {one.name} --force")
    return f"two clusters have joined the ensemble without a restart, and a second run has changed=0; {summaries[0]}"


def refuse():
    def refuses(text, refusal):
        write_inventory("other", text)
        run("other", refusal=refusal).require_no_change()

    # Its only member is the control node, which belongs to no cluster.
    fresh = re.sub(r"(?m)^billing1.*\nbilling2.*", f"app ansible_host={APPLICATION.address}", INVENTORY)
    other = fresh.replace("billing", "other")
    own_store = re.sub("matriarch_shared.*\n", "", other) + "[matriarch_zookeeper]\n" + "".join(
        f"{host.name} ansible_host={host.address}\n" for host in MEMBERS)
    try:
        refuses(inventory_of(BILLING).replace("name=billing", "name=other"), "billing1 belongs to the cluster billing")
        refuses(own_store, "replace the group matriarch_zookeeper")
        refuses(fresh, "shows that a cluster of this name exists")
        refuses(other.replace("../credentials/main", "../shop/credentials/shop"), ":2281 is not accepted")
        refuses(re.sub("shared_zookeeper=.*", f'shared_zookeeper=["{SPARE.address}"]', other), "No server of")
    finally:
        site.as_admin("rm -rf other")
    Run(command="ansible-playbook -i missing.ini matriarch.postgresql.patch", refusal="The inventory cannot be read")
    return ("another cluster's members, ensemble, name and authority, an address without ZooKeeper and a missing "
            "inventory are refused")


def is_patched(host, version):
    """Whether the running agent and guard are those of this package."""
    guard = "$(pgrep -o -x matriarch-guard)"
    agent = "$(systemctl show -p MainPID --value matriarch)"
    return all(host.output(f"tail -c 40 /proc/{process}/exe").endswith(version) for process in (agent, guard))


def patch():
    version = site.version_of(os.environ["MATRIARCH_PACKAGE"]) + "+patch"
    with tempfile.TemporaryDirectory() as directory:
        site.provide_package(site.repack(version, directory, ("matriarch", "matriarch-guard")))
    standby = next(host for host in SHOP.hosts if host is not SHOP.primary())
    with writing(CLUSTERS, switchovers=1) as summaries:
        standby.run("systemctl stop matriarch")
        Run(command=PATCH, refusal="Refuse to patch a cluster that is not healthy")
        installed = [host for one in CLUSTERS for host in one.hosts if version in host.run("dpkg-query -W matriarch")]
        require(installed == BILLING.hosts, f"the package is on {[host.name for host in installed]}")
        restarted = BILLING.start_times()
        standby.run("systemctl start matriarch")
        await_health([SHOP])
        Run(command=PATCH)
    require(BILLING.start_times() == restarted, "a cluster that was patched has restarted again")
    outdated = [host.name for one in CLUSTERS for host in one.hosts if not is_patched(host, version)]
    require(not outdated, f"old programs run on {outdated}")
    require_all_listed()
    site.provide_package(os.environ["MATRIARCH_PACKAGE"])
    return f"the command stops at an unhealthy cluster, and then patches the rest; {'; '.join(summaries)}"


def has_keys(cluster):
    answer = as_cluster(cluster, f"ls {root_of(cluster)}", f"ls {root_of(cluster)}/members")
    return all(name in answer for name in ("leader", "initialize", "sync")) and len(re.findall(
        r"\b(pg|billing|shop)\d\b", answer)) >= len(cluster.hosts)


def empty_store(order):
    """Deletes ZooKeeper's data. A firewall on each member admits the clusters one after another."""
    def settings():
        return [json.loads(site.as_admin(f"matriarch show-config --cluster {one.name} -f json")) for one in CLUSTERS]

    # By the user, so that the test's own client can still connect.
    block = """nft 'add table ip away; add chain ip away out { type filter hook output priority 0; };
        add rule ip away out meta skuid postgres tcp dport 2281 reject with tcp reset'"""
    before = settings()
    on_each(MEMBERS, lambda host: host.run("systemctl stop zookeeper"))
    on_each([host for one in order for host in one.hosts], lambda host: host.run(block))
    on_each(MEMBERS, lambda host: host.run("rm -r /var/lib/zookeeper/version-2\nsystemctl start zookeeper"))
    wait("an empty ensemble", lambda: "[zookeeper]" in as_cluster(MAIN, "ls /"), 240, every=2)
    for one in order:
        on_each(one.hosts, lambda host: host.run("nft delete table ip away"))
        wait(f"{one.name} writes its keys", lambda one=one: has_keys(one), 240, every=5)
    require_all_listed()
    require(settings() == before, "a cluster's settings have changed")


def lose_store():
    on_each([host for one in CLUSTERS for host in one.hosts],
            lambda host: host.run("apt-get -y install --no-install-recommends nftables", seconds=300))
    with writing(CLUSTERS, switchovers=0) as summaries:
        empty_store(CLUSTERS)
        empty_store(CLUSTERS[::-1])
    require_separation()
    # This needs the new keys.
    for one in CLUSTERS:
        site.as_admin(f"matriarch switchover --cluster {one.name} --force")
    require_all_listed()
    return f"all clusters return unaided in both orders, and can switch over; {'; '.join(summaries)}"
