"""The step of the Ansible test that loses each part in front of the database, and measures three kinds of pools."""

import collections
import contextlib
import itertools
import os
import re
import shlex
import shutil
import statistics
import sys
import time

import ansible_cluster as cluster
import ansible_proxies as proxies
import ansible_site as site
import ansible_timings as timings
import manual
from ansible_site import PROXIES, SPARE, require
from hosts import SHARE, Failure, wait

PAGE, SECTION = "load-balancers.md", "Connection strings"
DRIVERS = ("libpq", "jdbc", "psycopg")
PSYCOPG = ("psycopg==3.2.9", "psycopg-pool==3.2.6")
THREADS = 3
NOTES = SHARE / "pools"
ROUNDS = int(os.environ.get("MATRIARCH_ROUNDS", timings.ROUNDS))
ONLY_FAULTS = re.compile(os.environ.get("MATRIARCH_FAULTS", ""))
JARS = ":".join(f"/usr/share/java/{name}.jar" for name in ("HikariCP", "postgresql", "slf4j-api", "slf4j-nop"))
ADDRESS, POOLER, BOTH = "virtual address", "virtual address, pgbouncer", "both proxies"


def targets(first):
    """The manual's strings for each way to connect. The list of proxies begins with `first`."""
    def hosts(text):
        return text if first is PROXIES[0] else text.replace(".6", ".X").replace(".7", ".6").replace(".X", ".7")

    libpq = manual.block(PAGE, SECTION, "text", "keepalives_idle").splitlines()
    jdbc = manual.block(PAGE, SECTION, "text", "jdbc:").splitlines()
    for drivers, (address, both), login in (
            (("libpq", "psycopg"), libpq[:2], " user=app password=app sslmode=require"),
            (("jdbc",), jdbc[:2], "&user=app&password=app&sslmode=require&prepareThreshold=0")):
        ways = {ADDRESS: address, POOLER: address.replace("5000", "6432"), BOTH: hosts(both)}
        yield from ((driver, way, text + login) for driver in drivers for way, text in ways.items())


def note_file(driver, way):
    return f"{driver}-{way.replace(',', '').replace(' ', '-')}"


@contextlib.contextmanager
def installed():
    """Java has a host of its own, because it needs the manual's kernel parameters."""
    # Debian 12's psycopg does not get past an unreachable first host.
    site.outside(sys.executable, "-m", "pip", "install", "-q", "--upgrade", "--target", SHARE / "psycopg", *PSYCOPG)
    site.APPLICATION.write("/usr/local/bin/pool.py", (site.HERE / "pool.py").read_text(), mode="755")
    SPARE.run("apt-get -y install --no-install-recommends default-jdk-headless libhikaricp-java "
              "libpostgresql-jdbc-java", seconds=900)
    SPARE.write("/opt/pool/Pool.java", (site.HERE / "Pool.java").read_text())
    SPARE.run(f"javac -cp {JARS} /opt/pool/Pool.java", seconds=300)
    parameters = manual.block(PAGE, SECTION, "ini")
    before = SPARE.run("sysctl " + " ".join(line.split()[0] for line in parameters.splitlines()))
    SPARE.run("sysctl -p -", text=parameters)
    try:
        yield
    finally:
        SPARE.run("sysctl -p -", text=before)


@contextlib.contextmanager
def running(first):
    shutil.rmtree(NOTES, ignore_errors=True)
    NOTES.mkdir()
    NOTES.chmod(0o777)
    java = ["java", "-Xmx64m", "-XX:TieredStopAtLevel=1", "-cp", f"{JARS}:/opt/pool", "Pool"]
    try:
        for driver, way, target in targets(first):
            name = note_file(driver, way)
            if driver == "jdbc":
                java += [f"/mnt/share/pools/{name}", target]
            else:
                site.APPLICATION.start_job(f"pool-{name}", "env", "PYTHONPATH=/mnt/share/psycopg", "pool.py", driver,
                                           f"/mnt/share/pools/{name}", target)
        SPARE.run("systemd-run --quiet --collect --unit=pool -p KillSignal=SIGKILL " + shlex.join(java))
        yield
    finally:
        site.APPLICATION.stop_job("'pool-*'")
        SPARE.stop_job("pool")


def commits(driver, way):
    """The start and the end of each thread's commits."""
    path, found = NOTES / note_file(driver, way), [[] for _ in range(THREADS)]
    text = path.read_text() if path.exists() else ""
    for thread, began, ended in map(str.split, text[:text.rfind("\n") + 1].splitlines()):
        found[int(thread)].append((float(began), float(ended)))
    return found


def await_steady(since):
    """Waits until each thread has made several commits that began after `since`, the last ones without a pause."""
    def stuck():
        return [(driver, way) for driver in DRIVERS for way in (ADDRESS, POOLER, BOTH)
                if not all(len(own) > 5 and own[-5][0] > max(since, time.monotonic() - 4)
                           for own in commits(driver, way))]

    with contextlib.suppress(Failure):
        return wait("all threads commit", lambda: not stuck(), 90, every=1)
    raise Failure(f"after 90 s, threads of these pools still do not commit: {stuck()}")


def longest_gap(driver, way, since):
    return max(later[1] - earlier[1] for own in commits(driver, way) for earlier, later in itertools.pairwise(own)
               if later[1] > since)


@contextlib.contextmanager
def proxy_host():
    lost = proxies.active()
    lost.cut_power()
    yield
    proxies.bring_back(lost)


def killed(unit):
    @contextlib.contextmanager
    def fault():
        host = proxies.active()
        host.run(f"systemctl kill --signal=KILL {unit}")
        yield
        wait(f"systemd restarts {unit}", lambda: host.output(f"systemctl is-active {unit}").strip() == "active")

    return fault


@contextlib.contextmanager
def keepalived_restart():
    proxies.active().run("systemctl restart keepalived")
    yield


@contextlib.contextmanager
def primary_host():
    leader = cluster.leader()
    leader.cut_power()
    yield
    leader.switch_on()
    wait(f"{leader.name} rejoins", lambda: leader.name in cluster.members(), every=1)
    timings.renew_agents()


@contextlib.contextmanager
def primary_host_after_reload():
    """With the kernel's default, so that no timeout ends the sessions of the former process."""
    for host in PROXIES:
        host.run("sysctl net.ipv4.tcp_retries2=15 && systemctl reload haproxy")
        wait("the former process of HAProxy is stopping", lambda host=host: "# old workers" in host.output(
            "python3 -c " + shlex.quote(SHOW_PROCESSES)) or host is not proxies.active())
    try:
        with primary_host():
            yield
    finally:
        for host in PROXIES:
            host.run("sysctl -p /etc/sysctl.d/50-matriarch.conf")


SHOW_PROCESSES = """import socket
link = socket.socket(socket.AF_UNIX)
link.connect("/run/haproxy-master.sock")
link.sendall(b"show proc\\n")
link.shutdown(socket.SHUT_WR)
print(link.makefile().read())"""

# The bounds are those of the manual, in seconds, for the ways to connect that a fault concerns.
FAULTS = {
    "power cut of the proxy": (proxy_host, {ADDRESS: 10, POOLER: 10, BOTH: 50}),
    "HAProxy is killed": (killed("haproxy"), {ADDRESS: 10, POOLER: 10, BOTH: 10}),
    "pgbouncer is killed": (killed("pgbouncer"), {POOLER: 10}),
    "keepalived is killed": (killed("keepalived"), {ADDRESS: 10, POOLER: 10}),
    "keepalived restarts": (keepalived_restart, {ADDRESS: 10, POOLER: 10}),
    "power cut of the primary": (primary_host, {ADDRESS: 30, POOLER: 30, BOTH: 30}),
    "the same after a reload of HAProxy": (primary_host_after_reload, {ADDRESS: 30, POOLER: 30, BOTH: 30}),
}


def try_once(fault, ways):
    """Returns the longest time for which a thread made no commit, for each way and driver."""
    with running(proxies.active()):
        await_steady(0)
        began = time.monotonic()
        with fault():
            # Some faults take effect only when the address has moved.
            await_steady(time.monotonic() + 3)
            return {(way, driver): longest_gap(driver, way, began) for way in ways for driver in DRIVERS}


def measure():
    rows, late = [], []
    with installed():
        for name, (fault, bounds) in FAULTS.items():
            if not ONLY_FAULTS.search(name):
                continue
            gaps = collections.defaultdict(list)
            for _ in range(ROUNDS):
                for key, gap in try_once(fault, bounds).items():
                    gaps[key].append(gap)
            for way, bound in bounds.items():
                cells = [gaps[way, driver] for driver in DRIVERS]
                rows.append(f"| {name} | {way} | " + " | ".join(
                    f"{statistics.median(some):.1f} ({min(some):.1f} to {max(some):.1f})" for some in cells) + " |")
                print(rows[-1])
                late += [rows[-1]] if max(map(max, cells)) > bound else []
    require(rows, "MATRIARCH_FAULTS matches no fault")
    require(not late, "these exceed the manual's bounds:\n" + "\n".join(late))
    return f"all threads of all pools commit again within the manual's bounds, in {len(rows)} rows"
