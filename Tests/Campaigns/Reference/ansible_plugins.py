"""The steps of the Ansible test for the package of examples/custom-plugins. Each returns what it has shown."""

import re

import ansible_cluster as cluster
import ansible_site as site
import ansible_timings as timings
from ansible_site import Run, require
from hosts import MEMBERS, SHARE, on_each
from machine import ROOT

GUIDE = ROOT / "Sources/PluginInterfaces/PluginInterfaces.docc/PluginsOfYourOwn.md"
SHARED = "/mnt/shared"
# A later release without the plugins.
STOCK_VERSION = "99.0.0"


def from_guide(language, containing):
    [block] = [code for code in re.findall(rf"(?ms)^```{language}\n(.*?)^```", GUIDE.read_text()) if containing in code]
    return block


def installed():
    return {host.run("dpkg-query -W -f '${Version}' matriarch") for host in MEMBERS}


def create():
    (SHARE / "shared").mkdir()
    on_each(MEMBERS, lambda host: host.run(f"""mkdir {SHARED}
        echo '/mnt/share/shared {SHARED} none bind' >>/etc/fstab
        systemctl daemon-reload
        mount {SHARED}"""))
    MEMBERS[0].run(from_guide("sh", "install -d"))
    site.write_inventory(re.sub(r"\[matriarch_zookeeper]\n.*\n", "", site.INVENTORY))
    site.set_variables(from_guide("yaml", "matriarch_store_plugin"))
    require("WARNING: the playbook does not know" not in Run("--diff").output, "the playbook warns about the plugin")
    for host in MEMBERS:
        swift = host.output("find /usr /opt -name 'libswift*' -o -name swift -type f")
        require(not swift, f"{host.name} has Swift: {swift}")
        require(not host.output("command -v java etcd"), f"{host.name} has another store")
    timings.settle()
    output = MEMBERS[0].as_postgres(from_guide("sh", "--dcs-url"))
    for text in ("directory", "nightly", "schema", "journal", "mounts", "Leader"):
        require(text in output, f"the guide's commands do not print {text}:\n{output}")
    cluster.create_table()
    Run().require_no_change()
    return f"the playbook has installed {installed()} on hosts without Swift, and the cluster uses the plugin's store"


def fail_over():
    timings.switchover()
    gap = timings.lose_leader()
    return f"a switchover and a power cut of the leader lose no commit; writes stopped for {gap:.1f} s"


def keep_plugins():
    before = installed()
    for package in site.REPOSITORY.glob("apt/*.deb"):
        package.unlink()
    site.publish_next_version(STOCK_VERSION)
    url = "http://{}:{}/apt".format(*site.REPOSITORY_ADDRESS)
    offer = MEMBERS[0].run(f"""echo 'deb [signed-by=/mnt/share/repository/matriarch.asc] {url} ./' \\
            >/etc/apt/sources.list.d/matriarch.list
        apt-get update && apt-get -y dist-upgrade && apt-get -y install matriarch && apt-cache policy matriarch""")
    require(STOCK_VERSION in offer, f"apt does not know the later release:\n{offer}")
    require(installed() == before, f"apt has replaced the package: {installed()}")
    inventory = site.inventory()
    site.write_inventory(site.with_repository(inventory) + f"matriarch_version={STOCK_VERSION}\n")
    Run(refusal="the plugins of Matriarch").require_no_change()
    site.write_inventory(inventory)
    site.set_variables("matriarch_settings: {etcd3: {host: '10.0.0.5:2379'}}")
    Run(refusal="a store of your own plugin").require_no_change()
    site.set_variables(from_guide("yaml", "matriarch_store_plugin"))
    return (f"apt keeps {before} although a repository offers {STOCK_VERSION}; the playbook refuses to replace the "
            "package or the store")
