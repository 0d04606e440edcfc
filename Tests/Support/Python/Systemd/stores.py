"""One server of etcd or Consul, on any host. ensemble.py has ZooKeeper."""

import json

import network
from hosts import wait

PORTS = {"etcd": 2379, "consul": 8500}
# Debian 12 has no package of Consul, so reference.sh lends the hosts this machine's program.
CONSUL_UNIT = """[Service]
User=postgres
ExecStart=/usr/local/bin/consul agent -config-dir=/etc/consul.d
"""


def address(kind, host):
    return f"{host.store_address}:{PORTS[kind]}"


def section(kind, host):
    """The store's part of an agent's file."""
    return {"etcd3" if kind == "etcd" else kind: {"host": address(kind, host)}}


def call(kind, host, path, body=None, method=None):
    """The text of the server's answer; None after an error."""
    status, text = network.ask(method or ("POST" if body else "GET"), f"http://{address(kind, host)}{path}", body, 10)
    return text if status == 200 else None


def start(kind, host):
    """Starts the server without data. Consul logs each request."""
    stop(host)
    if kind == "etcd":
        host.write("/etc/default/etcd", "".join(
            f"ETCD_{name}_CLIENT_URLS=http://{address(kind, host)}\n" for name in ("LISTEN", "ADVERTISE")))
        host.run("systemctl start etcd")
        return
    launch_consul(host)
    wait("Consul serves", lambda: call(kind, host, "/v1/kv/probe", 1, "PUT"))


def launch_consul(host):
    host.write("/etc/consul.d/server.json", json.dumps({
        "server": True, "bootstrap": True, "data_dir": "/var/tmp/consul", "log_level": "debug",
        "bind_addr": host.store_address, "client_addr": host.store_address, "disable_update_check": True,
        "performance": {"raft_multiplier": 1}}))
    host.write("/etc/systemd/system/consul.service", CONSUL_UNIT)
    host.run("systemctl start consul")


def stop(host):
    host.output("systemctl stop etcd consul; rm -rf /var/lib/etcd/default /var/tmp/consul")
