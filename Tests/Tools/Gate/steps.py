"""The steps of the gate, and those of the extended suite."""

from typing import NamedTuple

# As the tests name them.
STORES = ("zooKeeper", "etcd", "consul")
# `Fault.Part` of the fault campaign. gate_test.py compares the two.
FAULT_PARTS = ("operators", "processes", "store", "hosts", "stalls")
TEN_MINUTES = ("store-lost-600-failsafe", "majority-ten-minutes")
# The simulator's kinds of scenarios, and the seeds of each in the gate. One with two sites takes ten times as long.
SEEDS = {"": 2000, "--sites": 50} | {f"--{mode}": 250 for mode in (
    "takeovers", "majorities", "handovers", "restores", "backups", "logical", "lasting", "residual", "emptied")}
BUILD_PACKAGES = """ROOT=$PWD && source Tests/setup.sh && ensure_installed 'rpm|command -v rpmbuild' &&
examples/packages/build.sh "$PACKAGES"
"""


class Step(NamedTuple):
    name: str
    # For bash, in the repository's directory. It gets a seed in MATRIARCH_FIRST_SEED, the directory with the packages
    # in PACKAGES, and the .deb in MATRIARCH_PACKAGE.
    command: str
    # Planned for a step of the gate, on two processors.
    minutes: int = 0
    needs_packages: bool = True


def run(name, arguments, minutes=0):
    return Step(name, f"Tests/run.sh {arguments}", minutes)


def simulate(name, times, minutes=0):
    """Goes on after a failure, so that one run finds all seeds that fail."""
    commands = [f"{mode} --count {count * times}".strip() for mode, count in SEEDS.items()]
    commands += ["schedules", "explore --faults 1 --slots 3"]
    lines = "".join(f"Tests/run.sh simulate {command} || status=1; " for command in commands)
    return Step(name, f"status=0; {lines}exit $status", minutes, needs_packages=False)


def with_version_17(command):
    return f"Tests/run.sh versions 17 --filter ParameterCheck && {command}"


# What finds a fault of the product soonest comes first, because a repair voids all that has passed.
GATE = [
    simulate("seeds", 1, 24),
    Step("planted", "Tests/run.sh planted", 10, needs_packages=False),
    run("peer", "peer", 24),
    run("faults-default", "faults --cluster default", 10),
    run("faults-playbook", "faults --cluster playbook", 15),
    *(run(f"store-{store.lower()}",
          f"faults --part store --store {store} --profile plain --except {' --except '.join(TEN_MINUTES)}", 20)
      for store in STORES),
    run("upgrade", "upgrade", 6),
    run("soak", "extras hosts --soak 600", 32),
    run("long", "long", 28),
    Step("package", 'examples/packages/check.sh "$MATRIARCH_PACKAGE"', 9),
    Step("short", ".ci/run", 22),
]

EXTENDED = [
    run("ansible", "extras hosts --ansible"),
    run("ansible-upgrade", "extras hosts --ansible-upgrade"),
    Step("ansible-13", "MATRIARCH_SUITE=trixie Tests/run.sh extras hosts --ansible --only create --only again"),
    # The gate's packages can have the manual of an earlier commit, so these two build their own.
    Step("release", "Tests/run.sh extras release", needs_packages=False),
    Step("plugins", "Tests/run.sh extras plugins", needs_packages=False),
    run("packages", 'extras packages "$PACKAGES"'),
    run("containers", 'extras containers "$PACKAGES"'),
    Step("versions", "MATRIARCH_STORES=one Tests/run.sh versions"),
    # The new version must not be of an earlier date: pg_upgrade fails if the old one has a more recent minor release's
    # catalog options.
    Step("major-upgrade", with_version_17(
        "MATRIARCH_PG_BIN_NEW=$PWD/.build/postgresql/17/bin Tests/run.sh versions 16 --filter MajorVersionTests")),
    Step("zookeeper-3.9", "Tests/run.sh all --zookeeper 3.9 --filter 'ZooKeeper|SharedEnsemble' && "
                          "Tests/run.sh faults --cluster patroni --zookeeper 3.9"),
    simulate("more-seeds", 10),
    run("faults-async", "faults --cluster patroni --store etcd --store consul"),
    *(run(f"faults-{part}", f"faults --part {part}{''.join(f' --store {store}' for store in STORES)}")
      for part in FAULT_PARTS),
    Step("exchange", "Tests/run.sh exchange && Tests/run.sh exchange --cross-site remote_only"),
    Step("exchange-17", with_version_17("MATRIARCH_PG_BIN=$PWD/.build/postgresql/17/bin Tests/run.sh exchange")),
    run("migration", "system --filter MigrationTests"),
    *(run(name, name) for name in ("audit", "archive", "crashes", "bounded", "normal", "reverts", "backups")),
    run("reverts-async", "reverts --asynchronous --archive wal_archive"),
    run("sites", 'sites --seed "$MATRIARCH_FIRST_SEED"'),
    *(run(name.replace("_", "-"), f"extras {name}") for name in (
        "manual", "recipes", "adopt", "standbys", "two_hosts", "firewall", "examples", "kerberos", "page", "site")),
    *(run(f"hosts-{name}", f"extras hosts --{name}") for name in ("manual", "restore", "diagnose", "patch-day")),
    run("long-soak", "extras hosts --soak 7200"),
    run("planned", 'extras hosts --planned 100 --seed "$MATRIARCH_FIRST_SEED"'),
    Step("fuzz", "Tests/run.sh fuzz --seconds 60", needs_packages=False),
    *(Step(f"sanitize-{kind}", f"Tests/run.sh sanitize {kind}", needs_packages=False)
      for kind in ("thread", "address")),
]
