"""A failover with the packaged programs of another system. Started by systems.sh.

The hosts see that system's files as /mnt/system, which is the root directory of the members and the commands.
MATRIARCH_SYSTEM_PG_BIN is where it has PostgreSQL, and MATRIARCH_SYSTEM_GLIBC is the version of its glibc.
"""

import os
import pathlib
import re
import secrets
import shlex

import manual
from cluster import others
from common import CLUSTER, configure, edit, healthy, ok, wait
from database import sql, value
from hosts import FILE, MEMBERS

SYSTEM = pathlib.Path(os.environ["MATRIARCH_SYSTEM"])
PG_BIN, GLIBC = os.environ["MATRIARCH_SYSTEM_PG_BIN"], os.environ["MATRIARCH_SYSTEM_GLIBC"]
HOME = "/var/lib/postgresql"
# All that the programs see of the host. The system's own /tmp may hold the path at which its programs were installed.
SHARED = ["/etc/matriarch", HOME, manual.ARCHIVE]
INSIDE = ["RootDirectory=/mnt/system", "MountAPIVFS=yes", "BindReadOnlyPaths=/etc/passwd",
          f"BindPaths={' '.join(SHARED)}", f"Environment=TMPDIR={HOME}"]


def inside(*command):
    properties = [f"--property={one}" for one in INSIDE]
    MEMBERS[0].run(shlex.join(["systemd-run", "--pipe", "--uid=postgres", *properties, *command]), seconds=300)


def check_libraries():
    absent = [file for name in ("libzookeeper*", "libsodium*") for file in (SYSTEM / "usr").rglob(name)]
    assert not absent, f"the system has {absent}"
    for host in MEMBERS:
        agent = host.run("systemctl show --value --property=MainPID matriarch")
        guard = host.run(f"ps -o ppid= -p $(head -n 1 {manual.DATA}/postmaster.pid)")
        for program, pid in (("matriarch", int(agent)), ("matriarch-guard", int(guard))):
            host.run(f"test /proc/{pid}/root -ef /mnt/system")
            files = set(re.findall(r"(?m) (/\S+\.so\S*|/\S+/bin/\S+)$", host.run(f"cat /proc/{pid}/maps")))
            assert f"/usr/bin/{program}" in files and all((SYSTEM / file[1:]).exists() for file in files), files
            [libc] = [SYSTEM / file[1:] for file in files if file.endswith("/libc.so.6")]
            version = re.search(rb"stable release version (\d+\.\d+)", libc.read_bytes())[1].decode()
            assert version == GLIBC, f"{program} has mapped {libc}, which is glibc {version}"
    ok(f"all agents and guards have mapped glibc {GLIBC}; the system has neither ZooKeeper's client nor libsodium")


def fail_over(old):
    sql(old, "create table orders as select generate_series(1, 1000)", database="postgres")
    old.cut_power()
    new = wait("another member is promoted", lambda: next(
        (host for host in others(old) if value(host, "select not pg_is_in_recovery()")), None))
    sql(new, "insert into orders values (0)", database="postgres")
    old.switch_on()
    wait("the old leader has all rows", lambda: value(old, "select count(*) from orders") == 1001)
    assert healthy() is new
    ok(f"failover from {old.name} to {new.name} with PostgreSQL {value(new, 'show server_version')}; no row is lost")


def run(options):
    for path in ("/proc", "/sys", "/dev", "/run", *SHARED):
        (SYSTEM / path[1:]).mkdir(parents=True, exist_ok=True)
    configure(manual.FIRST_FILE.replace(manual.BIN, PG_BIN))
    edit("bootstrap: {dcs: {ttl: 15, loop_wait: 2, retry_timeout: 5}}")
    edit(f"postgresql: {{parameters: {{unix_socket_directories: {HOME}}}}}")
    edit("wal_archive: {encryption_key_file: /etc/matriarch/key}")
    key = secrets.token_hex(32)
    for host in MEMBERS:
        host.write("/etc/matriarch/key", key, "postgres", "600")
        host.write("/etc/systemd/system/matriarch.service.d/system.conf", "\n".join(["[Service]", *INSIDE, ""]))
    inside("/usr/bin/matriarch", "demo", "--check")
    ok("the demo finds PostgreSQL's directory by itself, and passes its check with the system's SQLite")
    CLUSTER.start()
    leader = healthy()
    check_libraries()
    fail_over(leader)
    inside("/usr/bin/matriarch", "backup", "create", "-c", FILE)
    ok("an encrypted backup is taken and verified")
    return True
