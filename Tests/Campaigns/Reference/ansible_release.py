"""From the previous release to this one and back, with Ansible. Each step returns what it has shown."""

import contextlib
import functools
import hashlib
import os
import pathlib
import re
import subprocess
import tempfile

import ansible_cluster as cluster
import ansible_site as site
import ansible_timings as timings
import manual
from ansible_site import Run, require
from hosts import MEMBERS, WORK, wait

ROWS = "select writer || number from writes"


def previous_package():
    return os.environ["MATRIARCH_PREVIOUS_PACKAGE"]


@functools.cache
def new_package():
    """Until the version is raised for a release, apt would take this package for the one that it has already."""
    package, previous = os.environ["MATRIARCH_PACKAGE"], site.version_of(previous_package())
    if subprocess.run(["dpkg", "--compare-versions", site.version_of(package), "gt", previous], check=False).returncode:
        return site.repack(f"{previous}+next", WORK)
    return package


@functools.cache
def checksums(package):
    with tempfile.TemporaryDirectory() as tree:
        subprocess.run(["dpkg-deb", "--extract", package, tree], check=True)
        return {program.name: hashlib.sha256(program.read_bytes()).hexdigest()
                for program in pathlib.Path(tree, "usr/bin").iterdir()}


def require_programs(agent, guard):
    """Each member must run the agent of one package, and the guard of another or the same."""
    processes = {
        "matriarch": (agent, "$(systemctl show -p MainPID --value matriarch)"),
        "matriarch-guard": (guard, "$(ps -o ppid= -p $(head -n 1 /var/lib/postgresql/main/postmaster.pid) | xargs)")}
    for host in MEMBERS:
        for name, (package, process) in processes.items():
            running = host.run(f"sha256sum </proc/{process}/exe").split()[0]
            require(running == checksums(package)[name], f"{host.name} does not run {name} of {package}")


def start_times():
    return [cluster.psql(host, "select pg_postmaster_start_time()") for host in MEMBERS]


def rows(host):
    return set(cluster.psql(host, ROWS, database="app").split())


@contextlib.contextmanager
def writing(**expectations):
    """Afterwards, each member must have this client's commits, and those of all earlier steps."""
    earlier = rows(cluster.leader())
    with cluster.writing(**expectations) as client:
        yield client
    timings.settle()
    present = rows(cluster.leader())
    require(earlier <= present, f"{len(earlier - present)} commits of earlier steps are lost")
    for host in MEMBERS:
        wait(f"{host.name} has the leader's rows", lambda host=host: present <= rows(host), every=1)


def replace_guards(page, package):
    """Runs the rolling restart that a page of the manual prescribes."""
    command = re.search(r"`(matriarch restart --switchover[^`]*)`", manual.page(page))[1]
    with writing(switchovers=1) as client:
        MEMBERS[0].as_postgres(f"{command} --force", seconds=900)
    require_programs(agent=package, guard=package)
    return f"`{command}` replaces the guards; {client.summary}"


def create():
    """The collection and the tutorial's inventory are those of the previous package."""
    site.install_collection(previous_package())
    tutorial = (site.HOME / "unpacked/usr/share/doc/matriarch/docs/tutorial/first-cluster.md").read_text()
    inventory = re.search(r"^```ini\n(\[matriarch_members].*?)^```", tutorial, re.S | re.M)[1]
    site.write_inventory(inventory + f"matriarch_backup_directory={site.ARCHIVE}\n")
    Run()
    cluster.create_table()
    require_programs(agent=previous_package(), guard=previous_package())
    return f"the collection, the inventory and the package of {site.version_of(previous_package())} create a cluster"


def upgrade():
    site.provide_package(new_package())
    before = start_times()
    with writing(switchovers=0, allows_errors=False) as client:
        Run(command=f"(\n{manual.block('upgrades.md', 'With Ansible', 'sh')})")
    require(start_times() == before, "PostgreSQL was restarted")
    require_programs(agent=new_package(), guard=previous_package())
    guards = replace_guards("upgrades.md", new_package())
    Run().require_no_change()
    return (f"all agents run {site.version_of(new_package())}, and the client got no error; {client.summary}; "
            f"{guards}; a second run has changed=0")


def fail_over():
    earlier = rows(cluster.leader())
    timings.lose_leader()
    require(earlier <= rows(cluster.leader()), "commits of earlier steps are lost")
    return "the cluster survives a power cut of the leader's host, and no commit is lost"


def downgrade():
    """The control node keeps the newer collection."""
    site.provide_package(previous_package())
    before = start_times()
    with writing(switchovers=0, allows_errors=False) as client:
        refused = Run(refusal="because the inventory names the older")
        refused.require_no_change()
        Run(refused.permission())
    require(start_times() == before, "PostgreSQL was restarted")
    require_programs(agent=previous_package(), guard=new_package())
    guards = replace_guards("downgrade.md", previous_package())
    Run().require_no_change()
    return (f"all agents run {site.version_of(previous_package())} again, and the client got no error; "
            f"{client.summary}; {guards}; a second run has changed=0")
