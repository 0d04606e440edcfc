"""Measures what the table of downtimes lacks, and records each result at once, so that a run can be resumed."""

import datetime
import functools
import hashlib
import importlib.metadata
import math
import os
import pathlib
import platform
import re
import subprocess
import sys
import tempfile
import types

import downtime
import manual
from command_line import select
from hosts import MEMBERS
from machine import ROOT

# Debian's packages, and the names of their programs in a result.
PACKAGES = {"matriarch": downtime.OURS, "postgresql-15": "PostgreSQL", "zookeeper": "ZooKeeper", "etcd-server": "etcd",
            "haproxy": "HAProxy", "pgbouncer": "pgbouncer"}


def git(*arguments):
    return subprocess.check_output(["git", *arguments], cwd=ROOT, text=True).strip()


@functools.cache
def commit():
    own = [f":!{file.relative_to(ROOT)}" for file in (downtime.PAGE, downtime.RESULTS)]
    if git("status", "--porcelain", "--untracked-files=no", "--", ".", *own):
        print("error: the results name a commit, so commit your changes first", file=sys.stderr)
        sys.exit(2)
    return git("rev-parse", "HEAD")


@functools.cache
def program():
    """The checksum of the agent. Unlike that of the package, it does not change with the manual."""
    with tempfile.TemporaryDirectory() as tree:
        subprocess.run(["dpkg-deb", "--extract", os.environ["MATRIARCH_PACKAGE"], tree], check=True)
        return hashlib.sha256(pathlib.Path(tree, "usr/bin/matriarch").read_bytes()).hexdigest()


def machine():
    model = re.search(r"^model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text(), re.M)
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2 ** 30
    return f"{os.cpu_count()} processors ({model[1] if model else platform.machine()}) and {memory:.0f} GB of memory"


def versions(agent, proxy, bin_dir):
    query = "dpkg-query -W -f '${Package} ${Version}\\n' " + " ".join(PACKAGES)
    found = dict(re.findall(r"^(\S+) (\d\S*)$", MEMBERS[0].output(query) + proxy.output(query), re.M))
    known = {name: found[package] for package, name in PACKAGES.items() if package in found}
    if bin_dir != manual.BIN:
        known["PostgreSQL"] = MEMBERS[0].output(f"{bin_dir}/postgres --version").split()[2]
    if agent == downtime.PATRONI:
        known[agent] = importlib.metadata.version("patroni")
    return known | {"Linux": platform.release()}


def results():
    """Those of this program. The first new result replaces all of another one."""
    return [result for result in downtime.load() if result["program"] == program()]


def due(lines, chosen):
    """The row and the agent of each result that these lines lack, among the rows of --only."""
    commit()
    rows = [types.SimpleNamespace(name=line.row) for line in downtime.PLAYBOOK + downtime.BY_HAND]
    names = {row.name for row in select(rows, chosen.only)}
    return [(row, agent) for row, agent in downtime.missing(results(), lines) if row in names]


def one_round(gaps, error=""):
    gaps = {path: None if seconds == math.inf else round(seconds, 3) for path, seconds in gaps.items()}
    return {"gaps": gaps} | ({"error": error} if error else {})


def record(row, agent, rounds, proxy, limit=None, bin_dir=manual.BIN):
    """`proxy` is the host of HAProxy. After `limit` seconds without a write, a round was given up."""
    downtime.save([*results(), {
        "row": row, "agent": agent, "rounds": rounds, "limit": limit,
        "date": datetime.datetime.now(datetime.UTC).isoformat(timespec="seconds"), "commit": commit(),
        "program": program(), "versions": versions(agent, proxy, bin_dir), "machine": machine(),
        "load": round(os.getloadavg()[1], 1)}])


def report():
    lacking = downtime.missing(results(), downtime.PLAYBOOK + downtime.BY_HAND)
    files = " and ".join(str(file.relative_to(ROOT)) for file in (downtime.RESULTS, downtime.PAGE))
    print(f"The table lacks {len(lacking)} results. The command continues with them when you repeat it." if lacking
          else f"The table is complete. Commit {files}.")
