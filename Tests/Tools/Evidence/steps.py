"""The steps that produce the evidence for a release, and the figures that their output gives."""

import re
from typing import NamedTuple

VERSIONS = range(13, 20)
# The names that the tests use, and those for people.
STORES = {"zooKeeper": "ZooKeeper", "etcd": "etcd", "consul": "Consul"}


class Step(NamedTuple):
    name: str
    title: str
    # For bash, in the repository's directory.
    command: str


def steps(seeds):
    """All steps, the most important ones first."""
    simulate = "Tests/run.sh simulate"
    package = "MATRIARCH_PACKAGE=$(echo $PWD/.build/evidence/packages/*.deb) Tests/run.sh extras hosts"
    modes = ("takeovers", "majorities", "handovers", "restores", "backups", "sites", "logical", "lasting")
    return [
        Step("short", "The short suite", ".ci/run"),
        Step("long", "The other system tests, and faults on real clusters", "Tests/run.sh long"),
        Step("planted", "Planted faults in the rules", "Tests/run.sh planted"),
        Step("seeds", "Simulated clusters with random faults", f"{simulate} --count {seeds}"),
        *(Step(f"seeds-{mode}", f"Simulated clusters: {mode}", f"{simulate} --{mode} --count {max(1, seeds // 10)}")
          for mode in modes),
        Step("seeds-schedules", "Simulated clusters: fixed sequences of faults",
             f"{simulate} schedules && {simulate} explore --faults 1 --slots 3"),
        *(Step(f"version-{version}", f"PostgreSQL {version}", f"MATRIARCH_STORES=one Tests/run.sh versions {version}")
          for version in VERSIONS),
        Step("version-upgrade", "A major upgrade to PostgreSQL 17",
             "Tests/run.sh versions 17 --filter ParameterCheck && "
             "MATRIARCH_PG_BIN_NEW=$PWD/.build/postgresql/17/bin Tests/run.sh system --filter MajorVersionTests"),
        Step("zookeeper-3.9", "ZooKeeper 3.9", "Tests/run.sh all --zookeeper 3.9 --filter 'ZooKeeper|SharedEnsemble'"),
        Step("restores", "Random restores in place", "Tests/run.sh audit"),
        Step("archive", "The WAL archive after changes of leader", "Tests/run.sh archive"),
        Step("crashes", "Crashes and lost hosts without a WAL archive", "Tests/run.sh crashes"),
        Step("upgrade", "Upgrade from the previous release of Matriarch, and downgrade", "Tests/run.sh upgrade"),
        Step("backups", "Scheduled backups with pgBackRest and S3", "Tests/run.sh backups"),
        Step("sites", "Two data centres", "Tests/run.sh sites"),
        *(Step(name, title, f"Tests/run.sh extras {name}") for name, title in (
            ("manual", "The manual's commands"), ("recipes", "The procedures for members, passwords and TLS"),
            ("kerberos", "ZooKeeper with Kerberos"), ("page", "The web page"), ("site", "The manual in a browser"))),
        Step("packages", "The packages, also on other systems",
             "examples/packages/build.sh .build/evidence/packages && "
             "Tests/run.sh extras packages .build/evidence/packages"),
        Step("hosts", "The first cluster on hosts with systemd", f"{package} --manual"),
        Step("ansible", "The Ansible collection", f"{package} --ansible"),
        *(Step(f"faults-{store.lower()}", f"Every fault on {title}", f"Tests/run.sh faults --full --store {store}")
          for store, title in STORES.items()),
    ]


def figures(output):
    """What a step has done, according to its output."""

    def find(pattern):
        return re.findall(pattern, output, re.M)

    def total(*patterns):
        return sum(int(number) for pattern in patterns for number in find(pattern))

    # A run of tests may contain others, and prints its own result last. The simulator's campaigns count as seeds.
    is_simulation = find(r"^\d+ runs (?:in|of) ") and not find(r"^Tested: ")
    closing = [] if is_simulation else find(r"^ *(\d+) passed, (\d+) failed")[-1:]
    # The summary repeats the lines of the faults that have failed.
    output = output.rpartition("\nWhat failed:")[0] or output
    planted = find(r"^(\d+) of (\d+) planted faults found")[-1:]
    return {
        "tests": sum(int(passed) for passed, _ in closing),
        "failed tests": sum(int(failed) for _, failed in closing),
        "seeds": total(r"^(\d+) runs in "),
        "planted faults found": sum(int(found) for found, _ in planted),
        "planted faults": sum(int(count) for _, count in planted),
        "injected faults": len(find(r"^ *(?:PASSED|FAILED|MEASURED) ")),
        "faults not run": total(r" measured only, (\d+) not run"),
        "commits": total(r" \d+ lost of (\d+),", r"(\d+) commits, \d+ lost", r"^(\d+) commits were acknowledged"),
        "audits": len(find(r"The audit has passed|the audit passes|^ok: the audit: |^ +\d+  ok +\d+ s  ")),
        "release": "".join(find(r"^PostgreSQL (\d[\w.]*) \(/")[:1]),
        "stores": sorted(set(find(r"Test case passing 1 argument store → \.(\w+) "))),
        "other systems": {
            glibc: version for glibc, version in
            find(r"^ok: all agents and guards have mapped glibc ([\d.]+);.*\nok: failover .* with PostgreSQL (\d+)")},
    }
