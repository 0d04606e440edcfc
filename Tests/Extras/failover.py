"""A failover with the packaged programs of another system. Started by systems.sh, as root, in the cluster's directory.

    failover.py ROOT GLIBC_VERSION

The members run in the root file system ROOT. ZooKeeper and the client are those of this machine.
"""

import os
import pathlib
import re
import secrets
import subprocess
import sys

from hosts import MEMBERS, Hosts, get, ok, wait

ROOT, GLIBC = pathlib.Path(sys.argv[1]), sys.argv[2]
UID, GID = re.search(r"(?m)^postgres:x:(\d+):(\d+)", (ROOT / "etc/passwd").read_text()).groups()
INSIDE = ["unshare", f"--root={ROOT}", f"--wd={pathlib.Path.cwd()}", f"--setuid={UID}", f"--setgid={GID}"]


class PackagedHosts(Hosts):
    def start_member(self, number):
        self.start(f"pg{number}", *INSIDE, "/usr/bin/matriarch", "run", f"pg{number}.yml")


def inside(*command):
    done = subprocess.run([*INSIDE, *command], capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout


def parent(pid):
    return re.search(r"PPid:\s*(\d+)", pathlib.Path(f"/proc/{pid}/status").read_text())[1]


def check_libraries(hosts):
    absent = [file for name in ("libzookeeper*", "libsodium*") for file in (ROOT / "usr").rglob(name)]
    assert not absent, f"the system has {absent}"
    for number in MEMBERS:
        guard = parent(pathlib.Path(f"pg{number}/demo/postmaster.pid").read_text().split()[0])
        for program, pid in (("matriarch", hosts.processes[f"pg{number}"].pid), ("matriarch-guard", guard)):
            files = set(re.findall(r"(?m) (/\S+\.so\S*|/\S+/bin/\S+)$", pathlib.Path(f"/proc/{pid}/maps").read_text()))
            assert f"{ROOT}/usr/bin/{program}" in files and all(file.startswith(f"{ROOT}/") for file in files), files
            [libc] = [file for file in files if file.endswith("/libc.so.6")]
            version = re.search(rb"stable release version (\d+\.\d+)", pathlib.Path(libc).read_bytes())[1].decode()
            assert version == GLIBC, f"{program} has mapped {libc}, which is glibc {version}"
    ok(f"all agents and guards have mapped glibc {version}; the system has neither ZooKeeper's client nor libsodium")


def fail_over(hosts, old):
    hosts.sql("create table orders as select generate_series(1, 1000)", f"127.0.0.{old}")
    hosts.switch_off(old)

    def successor():
        members = get(f"http://127.0.0.{old % 3 + 1}:8008/cluster")["members"]
        return next((one["host"] for one in members if one["role"] == "leader" and one["name"] != f"pg{old}"), None)

    new = wait("another member leads", successor)
    wait("it is promoted", lambda: hosts.sql("select pg_is_in_recovery()", new) == "f")
    hosts.sql("insert into orders values (0)", new)
    hosts.start_member(old)
    wait("the old leader has all rows", lambda: hosts.sql("select count(*) from orders", f"127.0.0.{old}") == "1001")
    assert f"127.0.0.{hosts.healthy()}" == new
    ok(f"failover from pg{old} to pg{new[-1]} with PostgreSQL {hosts.sql('show server_version', new)}; no row is lost")


def main():
    os.umask(0o077)
    inside("/usr/bin/matriarch", "demo", "--check")
    ok("the demo finds PostgreSQL's directory by itself, and passes its check with the system's SQLite")
    text = re.search(r"```yaml\n(.*?)```", pathlib.Path("first-cluster.md").read_text(), re.S)[1]
    text = text.replace("/mnt/wal}", "/mnt/wal, encryption_key_file: /etc/matriarch/key}")
    hosts = PackagedHosts(text.replace("  dcs:\n", "  dcs:\n    ttl: 15\n    loop_wait: 2\n    retry_timeout: 5\n"))
    hosts.write("key", secrets.token_hex(32))
    hosts.shell(f"chown -R {UID}:{GID} .")
    hosts.start_store()
    for number in MEMBERS:
        hosts.start_member(number)
    leader = hosts.healthy()
    check_libraries(hosts)
    fail_over(hosts, leader)
    inside("/usr/bin/matriarch", "backup", "create", "-c", "pg1.yml")
    ok("an encrypted backup is taken and verified")


main()
