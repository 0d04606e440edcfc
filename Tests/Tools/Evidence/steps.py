"""The steps that produce the evidence for a release, their inputs, and the figures that their output gives."""

import re
from typing import NamedTuple

from inputs import Inputs

VERSIONS = range(13, 20)
# The names that the tests use, and those for people.
STORES = {"zooKeeper": "ZooKeeper", "etcd": "etcd", "consul": "Consul"}
# `Fault.Part` of the fault campaign. evidence_test.py compares the two.
FAULT_PARTS = ("operators", "processes", "store", "hosts", "stalls")
# The first step is the one that is repeated after a late repair.
SEEDS = {"seeds-first": 2000, "seeds": 18000}
SOAK_SEEDS = range(1, 5)
# A run with two sites takes ten times as long as the others.
SEEDS_OF_MODES = {
    "takeovers": 2000, "majorities": 2000, "handovers": 2000, "restores": 2000, "backups": 2000, "sites": 200,
    "logical": 2000, "lasting": 2000, "residual": 2000, "emptied": 2000}
BUILD_PACKAGES = """ROOT=$PWD && source Tests/setup.sh && ensure_installed 'rpm|command -v rpmbuild' &&
examples/packages/build.sh "$PACKAGES"
"""

# The core: the steps that every release must pass on one product, and the minutes that are planned for each on two
# processors. The plan follows the recorded times, with a margin for the faults in the playbook's cluster.
CORE_MINUTES = {
    "short": 20, "long": 26, "planted": 14,
    "seeds-first": 11, "seeds": 93, "seeds-takeovers": 16, "seeds-majorities": 10, "seeds-handovers": 4,
    "seeds-restores": 7, "seeds-backups": 13, "seeds-sites": 2, "seeds-logical": 9, "seeds-lasting": 5,
    "seeds-residual": 11, "seeds-emptied": 2, "seeds-schedules": 3,
    "faults-zookeeper-operators": 19, "faults-zookeeper-processes": 22, "faults-zookeeper-store": 40,
    "faults-zookeeper-hosts": 23, "faults-zookeeper-stalls": 22, "faults-etcd-store": 40, "faults-consul-store": 44,
    "async-zookeeper": 9, "async-etcd": 9, "async-consul": 9, "faults-3.9": 9,
    "peer": 35,
    "soak": 35, "crashes": 9, "restores": 9, "migration": 9, "sites": 10,
    "version-13": 6, "version-18": 7, "version-19": 9, "version-upgrade": 2,
    "upgrade": 13, "packages": 16, "package-life": 8, "manual": 10, "ansible-13": 20, "ansible-upgrade": 30,
}
AFTER_ANY_REPAIR = ("short", "planted", "seeds-first")
AFTER_A_REPAIR_THAT_GUARDS_DATA = (*(f"faults-zookeeper-{part}" for part in FAULT_PARTS), "soak")


def pages(*names):
    return tuple(f"docs/*/{name}.md" for name in names)


# The inputs say what a step does not read, so a file that nobody has thought of repeats the step.
COLLECTION = ("examples/ansible/*", "Tests/Campaigns/Reference/ansible_*")
ANSIBLE_PAGES = ("ansible", "ansible-clusters", "several-on-one-host", "patroni", "replace-host")
SIMULATOR, MUTATIONS = "Tests/Campaigns/Simulator/*", "Tests/Campaigns/Mutations/*"
FAULT_CAMPAIGN = "Tests/Campaigns/FaultCampaign/*"
SWIFT_CAMPAIGNS = ("Tests/*Tests/*.swift", FAULT_CAMPAIGN, "Tests/Campaigns/Fuzzing/*")
RULE_MODULES = ("CLeaseGuard", "CVersion", "ClusterModel", "HighAvailability", "Simulation")
CODE = Inputs(has_version=False).without(
    "*.md", "docs/*", ".github/*", "Tests/Tools/Evidence/*", "Tests/Tools/Lint/*", *COLLECTION, SIMULATOR, MUTATIONS)
ON_HOSTS = ("Tests/Campaigns/Reference/*", "Tests/Campaigns/Extras/*", "Tests/Support/Python/Systemd/*",
            "Tests/Campaigns/Containers/*", "examples/containers/*", ".mkdocs.yml")
LOCAL = CODE.without(*ON_HOSTS, "examples/packages/*")
LOCAL_CAMPAIGN = LOCAL.without(*SWIFT_CAMPAIGNS)
FAULTS = CODE.without("Tests/*Tests/*.swift", "Tests/Campaigns/Fuzzing/*", *ON_HOSTS)
# The comparison with Patroni reads the table of intentional differences.
PEER_FILES = ("Tests/Campaigns/Peer/*.py", "Tests/Campaigns/Peer/*.jsonl", *pages("features"))
# `core` of Package.swift without its tests. evidence_test.py compares the two.
RULES = LOCAL_CAMPAIGN.without(
    "Sources/*", "Plugins/*", "examples/*", "Tests/Campaigns/*", "Tests/Support/*", "Tests/Tools/*", "Tests/lanes.sh",
).including(SIMULATOR, *(f"Sources/{name}/*.{suffix}" for name in RULE_MODULES for suffix in ("swift", "c", "h")))
# The tests on hosts take their commands and files from the manual.
HOSTS = CODE.without(*SWIFT_CAMPAIGNS, "Tests/Campaigns/Sites/*").including(
    *pages("tls"),
    code_of=pages("first-cluster", "zookeeper", "load-balancers", "restore", "minor-upgrade", "upgrades"))
SOAK = HOSTS.including(*pages("failures"))
RECIPES = HOSTS.including(*pages("members", "passwords", "security", "restart"))
# Each of these pages has a test of its own.
TASKS = {name: HOSTS.including(code_of=pages(name.replace("_", "-")))
         for name in ("adopt", "standbys", "two_hosts", "firewall")}
ANSIBLE = HOSTS.including(*COLLECTION, code_of=pages(*ANSIBLE_PAGES))._replace(has_version=True)
ANSIBLE_UPGRADE = ANSIBLE.including(code_of=pages("downgrade"))
MANUAL = HOSTS.including("docs/*", "CHANGELOG.md")._replace(has_version=True)

FINAL_CHECKS = "Tests/Support/Python/final_checks/*"
AUDIT, EXTRAS, REFERENCE = (f"Tests/Campaigns/{name}" for name in ("Audit", "Extras", "Reference"))
# A step's own files: those of its inputs that are its test, or the part of the product that it is about. A change of
# one makes the step due. A step of the core needs none, because every change of the product makes it due.
OWN_FILES = {
    "short": ("*",),
    "peer": PEER_FILES,
    "manual": ("docs/*", f"{EXTRAS}/check_manual.py", f"{EXTRAS}/monitoring.*", f"{EXTRAS}/alerts_test.yml"),
    **{f"version-{version}": ("Sources/PostgresControl/*", "Tests/Tools/Versions/*") for version in range(14, 18)},
    "zookeeper-3.9": ("Plugins/ZooKeeperStore/*", "Tests/StoreTests/*ZooKeeper*"),
    "archive": ("Plugins/WALArchive/*", "Sources/AgentRuntime/Archive/*", "Sources/PostgresControl/WAL/*",
                f"{AUDIT}/archiv*"),
    "bounded": ("Sources/HighAvailability/Replication/*", f"{AUDIT}/checkpoints.py", FINAL_CHECKS),
    **dict.fromkeys(("exchange", "exchange-17"), (
        "Sources/HighAvailability/Replication/*", "Sources/ClusterStore/*", f"{AUDIT}/exchange.py")),
    "normal": (f"{AUDIT}/repairs.py", FINAL_CHECKS),
    **dict.fromkeys(("reverts", "reverts-async"), (
        "Sources/PostgresControl/Rewind/*", f"{AUDIT}/reverts.py", FINAL_CHECKS)),
    "backups": ("Sources/HighAvailability/Maintenance/Backups/*", "Sources/OperatorCLI/Backup/*", "examples/backups/*",
                f"{AUDIT}/backups.py"),
    "recipes": (*pages("members", "passwords", "security", "restart", "tls"), f"{EXTRAS}/check_recipes.py"),
    **{name.replace("_", "-"): (*pages(name.replace("_", "-")), f"{EXTRAS}/check_{name}.py") for name in TASKS},
    "examples": (*(f"examples/{store}.yml" for store in ("etcd", "consul", "zookeeper")), f"{EXTRAS}/check_examples.py",
                 "Tests/Support/Python/stranger.py"),
    "kerberos": ("Plugins/ZooKeeperStore/*Kerberos*", "Plugins/ZooKeeperStore/*/SASL/*", "examples/*kerberos*",
                 f"{EXTRAS}/check_kerberos.py", f"{EXTRAS}/realm.py"),
    "page": ("Sources/*/Page/*", f"{EXTRAS}/check_page.py", f"{EXTRAS}/chromium.py"),
    "site": ("docs/*", ".mkdocs.yml", "examples/packages/manual*", f"{EXTRAS}/manual_site.py", f"{EXTRAS}/chromium.py"),
    "release": ("examples/packages/*", f"{EXTRAS}/release.sh"),
    "plugins": ("Sources/PluginInterfaces/*", "examples/custom-plugins/*", "*/plugins.sh"),
    "containers": (*pages("containers"), "examples/containers/*", "*/Containerfile", "Tests/Campaigns/Containers/*"),
    "hosts": (*pages("first-cluster", "zookeeper", "load-balancers"), f"{REFERENCE}/check.py"),
    "hosts-restore": (*pages("restore"), "Sources/PostgresControl/Restore/*", f"{REFERENCE}/restore.py"),
    "hosts-diagnose": ("Sources/ClusterReports/*", f"{REFERENCE}/diagnosis.py"),
    "hosts-patch-day": (*pages("minor-upgrade"), f"{REFERENCE}/patch_day.py"),
    "ansible": (*COLLECTION, *pages(*ANSIBLE_PAGES)),
    **{f"soak-{seed}": (f"{REFERENCE}/soak.py", f"{REFERENCE}/acts.py") for seed in SOAK_SEEDS},
    "planned": ("examples/callbacks/*", f"{REFERENCE}/planned.py"),
    **{f"faults-{store.lower()}-{part}": (f"Plugins/{store.capitalize()}Store/*", FAULT_CAMPAIGN)
       for store in ("etcd", "consul") for part in FAULT_PARTS if part != "store"},
    "fuzz": ("Tests/Campaigns/Fuzzing/*", "Sources/ConfigurationTree/*", "Sources/NetworkClients/*"),
    **dict.fromkeys(("sanitize-thread", "sanitize-address"), ("Tests/Tools/Sanitizers/*", "*.c", "*.h")),
}
FAILURE_LINES = 12


class Step(NamedTuple):
    name: str
    title: str
    # For bash, in the repository's directory.
    command: str
    inputs: Inputs = Inputs()
    # It judges durations, so nothing runs beside it.
    measures_time: bool = False
    # Only one step at a time has the hosts with systemd.
    needs_hosts: bool = False
    # The command gets a directory with the packages of its inputs in PACKAGES, and the .deb in MATRIARCH_PACKAGE.
    needs_packages: bool = False
    is_core: bool = False
    own_files: tuple = ("*",)

    @property
    def own_inputs(self):
        return self.inputs._replace(within=self.own_files)


def faults(name, title, options):
    """The campaign takes the agent and its guard from the package."""
    return Step(name, title, f"Tests/run.sh faults {options}", FAULTS, measures_time=True, needs_packages=True)


def on_hosts(name, title, arguments, inputs=HOSTS, measures_time=True):
    command = f"Tests/run.sh extras {arguments}"
    return Step(name, title, command, inputs, measures_time, needs_hosts=True, needs_packages=True)


# The most important ones come first.
CATALOGUE = [
    Step("short", "The short suite", ".ci/run", measures_time=True),
    Step("long", "The other system tests, and faults on real clusters", "Tests/run.sh long", LOCAL, measures_time=True),
    Step("planted", "Planted faults in the rules", "Tests/run.sh planted", RULES.including(MUTATIONS)),
    *(Step(name, "Simulated clusters with random faults", f"Tests/run.sh simulate --count {count}", RULES)
      for name, count in SEEDS.items()),
    *(Step(f"seeds-{mode}", f"Simulated clusters: {mode}", f"Tests/run.sh simulate --{mode} --count {count}", RULES)
      for mode, count in SEEDS_OF_MODES.items()),
    Step("seeds-schedules", "Simulated clusters: fixed sequences of faults",
         "Tests/run.sh simulate schedules && Tests/run.sh simulate explore --faults 1 --slots 3", RULES),
    *(Step(f"version-{version}", f"PostgreSQL {version}", f"MATRIARCH_STORES=one Tests/run.sh versions {version}",
           LOCAL) for version in VERSIONS),
    # The new version must not be of an earlier date: pg_upgrade fails if the old one has a more recent minor release's
    # catalog options.
    Step("version-upgrade", "A major upgrade from PostgreSQL 16 to 17",
         "Tests/run.sh versions 17 --filter ParameterCheck && "
         "MATRIARCH_PG_BIN_NEW=$PWD/.build/postgresql/17/bin Tests/run.sh versions 16 --filter MajorVersionTests",
         LOCAL),
    Step("zookeeper-3.9", "ZooKeeper 3.9", "Tests/run.sh all --zookeeper 3.9 --filter 'ZooKeeper|SharedEnsemble'",
         LOCAL, measures_time=True),
    *(faults(f"async-{store.lower()}", f"The short list of faults with Patroni's defaults, on {title}",
             f"--cluster patroni --store {store}") for store, title in STORES.items()),
    faults("faults-3.9", "The short list of faults with Patroni's defaults, on ZooKeeper 3.9",
           "--cluster patroni --zookeeper 3.9"),
    Step("peer", "Never worse than Patroni: the same faults with its defaults", "Tests/run.sh peer",
         FAULTS.without(FAULT_CAMPAIGN).including(*PEER_FILES), measures_time=True, needs_packages=True),
    Step("exchange", "From Patroni to Matriarch and back, with slots, sites and quorum mode",
         "Tests/run.sh exchange && Tests/run.sh exchange --cross-site remote_only", LOCAL_CAMPAIGN),
    Step("exchange-17", "From Patroni to Matriarch and back, where PostgreSQL itself can copy slots",
         "Tests/run.sh versions 17 --filter ParameterCheck && "
         "MATRIARCH_PG_BIN=$PWD/.build/postgresql/17/bin Tests/run.sh exchange", LOCAL_CAMPAIGN),
    Step("migration", "Moving a cluster to another store", "Tests/run.sh system --filter MigrationTests", LOCAL,
         measures_time=True),
    Step("restores", "Random restores in place", "Tests/run.sh audit", LOCAL_CAMPAIGN),
    Step("archive", "The WAL archive after changes of leader", "Tests/run.sh archive", LOCAL_CAMPAIGN),
    Step("crashes", "Crashes and lost hosts without a WAL archive", "Tests/run.sh crashes", LOCAL_CAMPAIGN),
    Step("bounded", "Retained WAL, `state_dir` and keys during thousands of checkpoints", "Tests/run.sh bounded",
         LOCAL_CAMPAIGN),
    Step("normal", "The return to normal after repaired faults", "Tests/run.sh normal", LOCAL_CAMPAIGN),
    Step("reverts", "Members, store and archive reverted to a snapshot", "Tests/run.sh reverts", LOCAL_CAMPAIGN),
    Step("reverts-async", "Reverts with asynchronous replication and `wal_archive`",
         "Tests/run.sh reverts --asynchronous --archive wal_archive", LOCAL_CAMPAIGN),
    Step("upgrade", "Upgrade from the previous release of Matriarch, and downgrade", "Tests/run.sh upgrade",
         LOCAL._replace(has_version=True), measures_time=True),
    Step("backups", "Scheduled backups with pgBackRest and S3", "Tests/run.sh backups", LOCAL_CAMPAIGN),
    Step("sites", "Two data centres", "Tests/run.sh sites", LOCAL_CAMPAIGN, measures_time=True),
    on_hosts("manual", "The manual's commands", "manual", MANUAL, measures_time=False),
    on_hosts("recipes", "The procedures for members, passwords and TLS", "recipes", RECIPES),
    *(on_hosts(name.replace("_", "-"), title, name, TASKS[name], measures_time=False) for name, title in (
        ("adopt", "Putting a running PostgreSQL under Matriarch"),
        ("standbys", "Delayed, cascading and reporting standbys"),
        ("two_hosts", "The failures of a cluster with two database hosts"),
        ("firewall", "A cluster behind the manual's firewall rules"))),
    on_hosts("examples", "The stores' examples, against a host without credentials", "examples", measures_time=False),
    on_hosts("kerberos", "ZooKeeper with Kerberos", "kerberos", measures_time=False),
    on_hosts("page", "The web page", "page", measures_time=False),
    Step("site", "The manual in a browser", "Tests/run.sh extras site", MANUAL),
    on_hosts("packages", "The packages, with a failover and a backup on Debian 13 and on RHEL 9's glibc",
             "packages \"$PACKAGES\"", MANUAL.including(*COLLECTION), measures_time=False),
    Step("release", "A complete release, and a second build with the same bytes", "Tests/run.sh extras release",
         MANUAL.including(*COLLECTION), needs_hosts=True),
    Step("plugins", "The guide to plugins, from a git URL to a failover", "Tests/run.sh extras plugins",
         ANSIBLE.including(code_of=("*/PluginsOfYourOwn.md",)), needs_hosts=True),
    on_hosts("containers", "The image, the Compose file, and 100 deployments under load", 'containers "$PACKAGES"',
             HOSTS.including(code_of=pages("containers"))),
    Step("package-life", "Installation, upgrade and removal of the .deb in a new Debian 12",
         'examples/packages/check.sh "$MATRIARCH_PACKAGE"', HOSTS, needs_packages=True),
    on_hosts("hosts", "The first cluster on hosts with systemd", "hosts --manual"),
    on_hosts("hosts-restore", "A restore in place and its undo, under load", "hosts --restore"),
    on_hosts("hosts-diagnose", "What `list` reports about twelve faults", "hosts --diagnose"),
    on_hosts("hosts-patch-day", "A minor upgrade of PostgreSQL, under load", "hosts --patch-day"),
    on_hosts("ansible", "The Ansible collection", "hosts --ansible", ANSIBLE),
    Step("ansible-13", "A new cluster with Ansible on Debian 13",
         "MATRIARCH_SUITE=trixie Tests/run.sh extras hosts --ansible --only create --only again", ANSIBLE,
         needs_hosts=True, needs_packages=True),
    on_hosts("ansible-upgrade", "Upgrade from the previous release with Ansible, and downgrade, under load",
             "hosts --ansible-upgrade", ANSIBLE_UPGRADE),
    on_hosts("soak", "30 minutes of random faults with the production profile",
             "hosts --soak 1800 --profile production", SOAK),
    *(on_hosts(f"soak-{seed}", f"30 minutes of random faults with the production profile, seed {seed}",
               f"hosts --soak 1800 --profile production --seed {seed}", SOAK) for seed in SOAK_SEEDS),
    on_hosts("planned", "100 planned operations behind pgbouncer", "hosts --planned 100"),
    *(faults(f"faults-{store.lower()}-{part}", f"Faults on {title}: {part}",
             f"--cluster playbook --part {part} --store {store}")
      for store, title in STORES.items() for part in FAULT_PARTS),
    Step("fuzz", "Fuzzing of every decoder", "Tests/run.sh fuzz --seconds 60", LOCAL.without("Tests/*Tests/*.swift")),
    # Some of these tests compare the manual with the code. The short suite repeats them when the manual changes.
    *(Step(f"sanitize-{kind}", f"The tests without {left_out}, under the {kind} sanitizer",
           f"Tests/run.sh sanitize {kind}", LOCAL.including(SIMULATOR), measures_time=True)
      for kind, left_out in (("thread", "real or simulated clusters"), ("address", "real clusters"))),
]
STEPS = [step._replace(is_core=step.name in CORE_MINUTES, own_files=OWN_FILES.get(step.name, ())) for step in CATALOGUE]


def distinct_tests(output):
    """The names of the Swift tests that have passed."""
    return set(re.findall(r"(?m)^\S+ +Test (?!run with |case )(.*?)(?: with \d+ test cases?)? passed after ", output))


def what_failed(output):
    """A few lines about a failure, for those who lack the log. They are committed, so paths and URLs are cut."""
    _, found, summary = output.rpartition("\nWhat failed:\n")
    lines = [line.strip() for line in summary.splitlines() if line.strip()]
    if not found:
        first = next((number for number, line in enumerate(lines) if "FAILED" in line), -FAILURE_LINES)
        lines = lines[first:]
    lines = lines[:FAILURE_LINES]
    return [re.sub(r"\w+://\S+|(?<![\w.])(?:/[^\s/]+)+/", "…/", line[:1000])[:300] for line in lines]


def figures(output):
    """What a step has done, according to its output."""

    def find(pattern):
        return re.findall(pattern, output, re.M)

    def total(*patterns):
        return sum(int(number) for pattern in patterns for number in find(pattern))

    # A run of tests may contain others, and prints its own result last. The simulator's campaigns count as seeds.
    is_simulation = find(r"^\d+ runs (?:in|of) ") and not find(r"^Tested: ")
    runs = [] if is_simulation else re.split(r"(?m)^Sanitizer: ", output)
    closing = [last for run in runs for last in re.findall(r"(?m)^ *(\d+) passed, (\d+) failed", run)[-1:]]
    # The summary repeats the lines of the faults that have failed.
    output = output.rpartition("\nWhat failed:")[0] or output
    planted = find(r"^(\d+) of (\d+) planted faults found")[-1:]
    injected = find(r"^ *(PASSED|FAILED|MEASURED) ([^\s,]+),")
    modes = find(r"(\d+) of (\d+) faults ran in a synchronous mode")
    releases = find(r"^PostgreSQL (\d[\w.]*) \(/")
    return {
        "distinct tests": len(distinct_tests(output)),
        "failed tests": sum(int(failed) for _, failed in closing),
        "seeds": total(r"^(\d+) runs in "),
        "new seeds": "".join(find(r"^Seeds? (\d+(?: to \d+)?)\. ")[:1]),
        "planted faults found": sum(int(found) for found, _ in planted),
        "planted faults": sum(int(count) for _, count in planted),
        "injected faults": len(injected),
        **{f"{outcome.lower()} faults": sorted({name for found, name in injected if found == outcome})
           for outcome in ("PASSED", "FAILED", "MEASURED")},
        "synchronous faults": sum(int(synchronous) for synchronous, _ in modes),
        "faults with a known mode": sum(int(count) for _, count in modes),
        "faults not run": total(r" measured only, (\d+) not run"),
        "commits": total(
            r" \d+ lost of (\d+),", r"(\d+) commits, (?:\d+|none) lost", r"(\d+) commits (?:were )?acknowledged"),
        "audits": len(find(r"The audit has passed|the audit passes|^ok: the audit: |^ +\d+  ok +\d+ s  ")),
        "release": "".join(releases[:1]),
        "releases": sorted(set(releases)),
    }
