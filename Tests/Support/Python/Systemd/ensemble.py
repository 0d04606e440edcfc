"""The ZooKeeper ensemble of docs/tasks/zookeeper.md, on the members' hosts."""

import contextlib
import re

import manual
from hosts import MEMBERS, wait
from kazoo.client import KazooClient
from network import zookeeper_status

# Three servers share a small machine with everything else.
JAVA = "-Xmx128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1"


def install(host):
    host.write("/etc/default/zookeeper", f'JAVA_OPTS="{JAVA}"\n')
    host.run(
        f"""cd /etc/zookeeper/conf
        echo {host.number} >myid
        sed -i /^dataDir=/d zoo.cfg
        cat >>zoo.cfg
        systemctl enable zookeeper
        systemctl restart zookeeper""",
        text=manual.block("zookeeper.md", "A new ensemble", "", "server.1"))


def statistic(host, name):
    """A value of the command `srvr`; None if the server does not serve."""
    return zookeeper_status(host.store_address, 2181, 1).get(name)


def mode(host):
    """'leader', 'follower' or None."""
    return statistic(host, "Mode")


def is_whole():
    return sorted(str(mode(host)) for host in MEMBERS) == ["follower", "follower", "leader"]


def leader():
    return wait("ZooKeeper has a leader", lambda: next((host for host in MEMBERS if mode(host) == "leader"), None))


@contextlib.contextmanager
def session():
    """With the members' password."""
    client = KazooClient(f"{leader().store_address}:2181", auth_data=[("digest", manual.STORE_LOGIN)])
    client.start()
    try:
        yield client
    finally:
        client.stop()
        client.close()


def clear():
    """Removes the keys of all clusters."""
    with session() as client:
        client.delete("/service", recursive=True)


def enable_netty(host):
    """What docs/tasks/tls.md prescribes for Debian 12, before TLS can be turned on."""
    jars = re.search(r"append `(:\S+)` to `CLASSPATH`", manual.page("tls.md"))[1]
    host.run(f"echo 'CLASSPATH=$CLASSPATH{jars}' >>/etc/zookeeper/conf/environment")
