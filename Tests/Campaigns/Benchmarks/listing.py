"""How long `matriarch list --all` takes with named clusters on one ensemble. README.md describes the method."""

import argparse
import contextlib
import json
import os
import resource
import socket
import statistics
import subprocess
import time

from fleet import Fleet, free_ports, start
from kazoo.client import KazooClient
from kazoo.security import make_digest_acl
from waiting import Failure, wait

NAMES = ("pg1", "pg2", "pg3")
POSITION = 50_000_000_000


def status(name):
    """As large as a real member's."""
    is_leader = name == NAMES[0]
    parameters = {f"parameter_number_{n}": {"value": "1024", "source": "agent"} for n in range(45)}
    return {"state": "running", "role": "primary" if is_leader else "replica", "server_version": 150020, "timeline": 1,
            **({} if is_leader else {"replication_state": "streaming"}),
            "x_matriarch": {"fence": "guarded", "version": "0.5.0"}, "details": {"parameters": parameters}}


def serve_members(stack, directory, ports, uses_tls):
    """HAProxy answers for the members of all clusters, and wants a password for their decisions."""
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                    "-subj", "/CN=member", "-addext", "subjectAltName=IP:127.0.0.1", "-out", "ca.crt",
                    "-keyout", "ca.crt.key"], cwd=directory, check=True, capture_output=True)
    lines = ["global", "maxconn 4000", "defaults", "mode http", "timeout client 30s"]
    for name, port in zip(NAMES, ports, strict=True):
        (directory / name).write_text(json.dumps(status(name)))
        lines += [f"frontend {name}", f"bind 127.0.0.1:{port}" + (f" ssl crt {directory}/ca.crt" if uses_tls else ""),
                  f"http-request return content-type application/json file {directory / name} if {{ path /patroni }}",
                  "http-request return status 401 unless { req.hdr(authorization) -m found }",
                  "http-request return content-type application/json string {}"]
    (directory / "haproxy.cfg").write_text("\n".join(lines) + "\n")
    start(stack, ["haproxy", "-q", "-f", directory / "haproxy.cfg"], directory / "haproxy.log")

    def listens():
        with socket.socket() as connection:
            return connection.connect_ex(("127.0.0.1", ports[-1])) == 0
    wait("HAProxy listens", listens, 30)


def add_cluster(client, directory, hosts, scope, urls):
    """Its keys, which only its own password opens, and its file."""
    keys = {"initialize": "7400000000000000000", "config": '{"synchronous_mode":"quorum"}', "leader": NAMES[0],
            "status": json.dumps({"optime": POSITION}), "sync": '{"leader":"pg1","sync_standby":"pg2,pg3","quorum":1}',
            "members": ""}
    for name, url in zip(NAMES, urls, strict=True):
        member = {**status(name), "details": None, "api_url": url, "xlog_location": POSITION}
        keys[f"members/{name}"] = json.dumps(member)
    transaction = client.transaction()
    acl = [make_digest_acl(scope, "secret", all=True), make_digest_acl("owner", "secret", all=True)]
    transaction.create(f"/service/{scope}", acl=acl)
    for key, value in keys.items():
        transaction.create(f"/service/{scope}/{key}", value.encode(), acl=acl)
    transaction.commit()
    (directory / "clusters" / f"{scope}.yml").write_text(json.dumps({
        "scope": scope, "zookeeper": {"hosts": hosts, "auth_data": {"digest": f"{scope}:secret"}},
        "ctl": {"authentication": {"username": "operator", "password": {"file": f"{directory}/password"}},
                "cacert": f"{directory}/ca.crt"}}))


def measure(title, program, directory, summary, rounds):
    seconds, processor = [], []
    for _ in range(rounds):
        before, began = resource.getrusage(resource.RUSAGE_CHILDREN), time.monotonic()
        result = subprocess.run([program, "list", "--all"], capture_output=True, text=True, timeout=120, check=False,
                                env={**os.environ, "MATRIARCH_CLUSTERS": str(directory / "clusters")})
        seconds.append(time.monotonic() - began)
        after = resource.getrusage(resource.RUSAGE_CHILDREN)
        processor.append(after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime)
        if not result.stdout.endswith(summary + "\n"):
            raise Failure(f"{title}: a wrong result: {result.stdout[-1500:]}{result.stderr[-500:]}")
    print(f"{title}: median {statistics.median(seconds):.2f} s, at most {max(seconds):.2f} s, "
          f"{statistics.median(processor):.2f} s of processor time, load average {os.getloadavg()[0]:.1f}")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", required=True, help="matriarch")
    parser.add_argument("--clusters", type=int, default=200)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--no-tls", action="store_true", help="for a build whose TLS library is not optimized")
    options = parser.parse_args()
    count, scheme = options.clusters, "http" if options.no_tls else "https"
    with contextlib.ExitStack() as stack:
        ensemble = Fleet(stack, "default", options.program)
        directory = ensemble.log.parent
        (directory / "clusters").mkdir()
        (directory / "password").write_text("secret")
        ports = free_ports(3)
        serve_members(stack, directory, ports, not options.no_tls)
        client = KazooClient(ensemble.hosts, auth_data=[("digest", "owner:secret")])
        client.start(60)
        stack.callback(client.stop)
        client.create("/service")
        for number in range(count):
            add_cluster(client, directory, ensemble.hosts, f"c{number}",
                        [f"{scheme}://127.0.0.1:{port}/patroni" for port in ports])
        measure(f"{count} clusters", options.program, directory, f": {count} ok", options.rounds)
        # It accepts connections, and never answers.
        silent = stack.enter_context(socket.create_server(("127.0.0.1", 0), backlog=1000)).getsockname()[1]
        add_cluster(client, directory, ensemble.hosts, "a-members", [f"{scheme}://127.0.0.1:{silent}/patroni"] * 3)
        measure("and one whose members hang", options.program, directory, f": 1 warning, {count} ok", options.rounds)
        add_cluster(client, directory, f"127.0.0.1:{silent}", "a-store", [""] * 3)
        measure("and one whose store hangs", options.program, directory, f": 1 unknown, 1 warning, {count} ok",
                options.rounds)


if __name__ == "__main__":
    main()
