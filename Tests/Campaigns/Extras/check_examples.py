"""Creates a cluster from each of examples/{etcd,consul,zookeeper}.yml, and tries it without credentials.
Started by extras.sh.

The stores are set up as the examples' comments say. They require no client certificate, so that the example's password
or token alone must protect the keys.
"""

import json
import re
import secrets

import cluster
import ensemble
import manual
import stores
import stranger
import yaml
from command_line import select
from common import CLUSTER, WORK, await_quorum, begin, code, configure, edit, end, ok, shell, wait
from hosts import MEMBERS, on_each

FIRST = MEMBERS[0]


def commented(text, pattern):
    """The indented lines of an example's comments that match."""
    return re.findall(rf"(?m)^ *#   ({pattern})", text)


class Etcd:
    name = "etcd"
    store = stranger.Store("etcd", [FIRST.store_address], 2379, has_tls=True)

    def prepare(self, text):
        url = f"https://{stores.address('etcd', FIRST)}"
        FIRST.run(f"install -D -o etcd -m 600 -t /etc/etcd {WORK}/store1.crt {WORK}/store1.key")
        FIRST.write("/etc/default/etcd", f"ETCD_LISTEN_CLIENT_URLS={url}\nETCD_ADVERTISE_CLIENT_URLS={url}\n"
                                         "ETCD_CERT_FILE=/etc/etcd/store1.crt\nETCD_KEY_FILE=/etc/etcd/store1.key\n")
        FIRST.run("systemctl start etcd")
        password = yaml.safe_load(text)["etcd3"]["password"]
        users = "\n".join(commented(text, "etcdctl .*")).replace(
            "user add matriarch", f"user add matriarch:{password}")
        shell(f"""export ETCDCTL_ENDPOINTS={url} ETCDCTL_CACERT=ca.crt
            {users}
            etcdctl user add root:{secrets.token_hex(16)}
            etcdctl user grant-role root root
            etcdctl auth enable""")
        return {"etcd3": {"hosts": [stores.address("etcd", FIRST)]}}


class Consul:
    name = "consul"
    store = stranger.Store("consul", [FIRST.store_address], 8501, has_tls=True)

    def prepare(self, text):
        management = secrets.token_hex(16)
        FIRST.write("/etc/consul.d/closed.json", json.dumps({
            "ports": {"https": 8501}, "cert_file": f"{WORK}/store1.crt", "key_file": f"{WORK}/store1.key",
            "acl": {"enabled": True, "default_policy": "deny", "tokens": {"master": management}}}))
        stores.launch_consul(FIRST)
        login = f"export CONSUL_HTTP_ADDR={stores.address('consul', FIRST)} CONSUL_HTTP_TOKEN={management}\n"
        rules = "\n".join(commented(text, r"\w+_prefix .*"))
        wait("Consul accepts the policy",
             lambda: shell(login + "consul acl policy create -name matriarch -rules -", answers=rules))
        token = re.search(r"SecretID: *(\S+)", shell(login + "consul acl token create -policy-name matriarch"))[1]
        return {"consul": {"url": f"https://{FIRST.store_address}:8501", "token": token}}


class ZooKeeper:
    name = "zookeeper"
    store = stranger.Store("zookeeper", [host.store_address for host in MEMBERS], 2281, has_tls=True)

    def prepare(self, text):
        def secure(host):
            ensemble.enable_netty(host)
            host.run(f"""cd {WORK}
                cat store{host.number}.key store{host.number}.crt >/etc/zookeeper/server.pem
                install -m 644 ca.crt /etc/zookeeper/ca.pem
                cat >>/etc/zookeeper/conf/zoo.cfg
                systemctl restart zookeeper""", text="\n".join([*lines, "ssl.clientAuth=want", ""]))

        lines = commented(text, r"[a-z][\w.]+=\S+")
        on_each(MEMBERS, secure)
        wait("the ensemble serves", ensemble.is_whole)
        return {}


def install_certificates(host, section):
    """Under the names that the example has for them."""
    for setting, source in (("cacert", "ca.crt"), ("cert", f"{host.name}.crt"), ("key", f"{host.name}.key")):
        host.run(f"install -o postgres -m 600 {WORK}/{source} {manual.for_host(host, section[setting])}")


def run(options):
    begin()
    authority, issue, _ = code("tls.md", "Certificates")
    shell(authority + issue)
    for example in select([Etcd(), Consul(), ZooKeeper()], options.only):
        cluster.erase()
        stores.stop(FIRST)
        text = manual.with_passwords(manual.example(f"{example.name}.yml"))
        file = yaml.safe_load(text)
        for host in MEMBERS:
            install_certificates(host, file.get("etcd3") or file[example.name])
        site = example.prepare(text)
        configure(text)
        edit(json.dumps({**site, "postgresql": {"parameters": {"shared_buffers": "64MB"}}}))
        CLUSTER.start()
        await_quorum()
        ok(f"{example.name}.yml: {cluster.try_without_credentials(example.store)}")
    return end()
