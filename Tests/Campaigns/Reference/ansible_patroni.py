"""The steps of the Ansible test that begin with a cluster of Patroni. Each returns what it has shown."""

import json
import os
import re

import ansible_cluster as cluster
import ansible_site as site
import manual
import yaml
from ansible_site import Run, require
from ansible_starts import erase
from hosts import APPLICATION, MEMBERS, on_each, wait
from patroni_cluster import UNIT

FILE = "/etc/patroni/config.yml"
PLAYBOOK = manual.block("ansible.md", "Replacing Patroni", "sh").strip()
INVENTORY = re.sub(r"(?s)\[matriarch_zookeeper].*(?=\[all:vars])", "", site.PLAIN_INVENTORY)
TARGET = f"host={','.join(host.address for host in MEMBERS)} {cluster.LOGIN} target_session_attrs=read-write"
# What the drop-in must have in common with matriarch.service.
PROPERTIES = ("Type,KillMode,KillSignal,OOMPolicy,TimeoutStartUSec,TimeoutStopUSec,Restart,RestartUSec,WatchdogSignal,"
              "LimitMEMLOCK,OOMScoreAdjust,LimitNICE,StartLimitIntervalUSec")


def prepare(host):
    """Installs PostgreSQL, and returns the content of Patroni's file."""
    file = manual.member_file(host)
    del file["wal_archive"], file["zookeeper"]
    file["name"] = f"node{host.number}"
    file["etcd3"] = {"hosts": [f"{APPLICATION.address}:2379"]}
    file["bootstrap"]["dcs"]["loop_wait"] = 2
    file["postgresql"]["basebackup"] = {"checkpoint": "fast"}
    host.run("""mkdir -p /etc/postgresql-common/createcluster.d
        echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.d/none.conf
        apt-get -y install postgresql""", seconds=900)
    file["postgresql"]["bin_dir"] = host.run("echo /usr/lib/postgresql/*/bin").strip()
    return file


def start_from_pip(host, file, path=FILE, settings="", argument=None):
    """Installs the commands where pip puts them, and a unit of the site's own."""
    host.write(path, yaml.safe_dump(file), "postgres", "600")
    python = "/opt/patroni/bin/python3"
    if os.environ.get("MATRIARCH_SUITE") == "trixie":
        # Patroni's environment is made for this machine's Python, so the compiled modules must be the host's.
        modules = host.run("echo /opt/patroni/lib/*/site-packages").strip()
        python = f"env PYTHONPATH=/usr/lib/python3/dist-packages:{modules} {python}"
    for name in ("patroni", "patronictl"):
        host.write(f"/usr/local/bin/{name}", f'#!/bin/sh\nexec {python} /opt/patroni/bin/{name} "$@"\n', mode="755")
    unit = re.sub(r"ExecStart=.*", f"{settings}ExecStart=/usr/local/bin/patroni {argument or path}", UNIT)
    host.write("/etc/systemd/system/patroni.service", unit)
    host.run("systemctl daemon-reload\nsystemctl enable --now patroni")


def create(start=lambda host: start_from_pip(host, prepare(host))):
    """A new cluster of Patroni on etcd, and its inventory."""
    erase()
    APPLICATION.run("apt-get install etcd-server", seconds=600)
    url = f"http://{APPLICATION.address}:2379"
    APPLICATION.write("/etc/default/etcd", f"ETCD_LISTEN_CLIENT_URLS={url}\nETCD_ADVERTISE_CLIENT_URLS={url}\n")
    APPLICATION.run("systemctl restart etcd")
    on_each(MEMBERS, start)
    settle()
    cluster.create_table()
    site.write_inventory(INVENTORY)


def settle():
    """Waits until both standbys stream, and the store has a synchronous one. Returns the leader."""
    def is_whole():
        leader = cluster.leader()
        states = cluster.psql(leader, "select sync_state from pg_stat_replication where state = 'streaming'").split()
        listed = leader.output("shopt -s extglob\npatronictl -c /etc/patroni/@(config|patroni).yml list")
        roles = re.findall(r"(Leader|Replica|Sync Standby|Quorum Standby) *\| (?:running|streaming)", listed)
        return len(states) == 2 and len(roles) == 3 and any("Standby" in role for role in roles) and leader

    return wait("the standbys stream", is_whole, 240, every=2)


def standbys():
    leader = settle()
    return [host for host in MEMBERS if host is not leader]


def runs_matriarch(host, unit="patroni"):
    return "matriarch" in host.run(f"readlink /proc/$(systemctl show -p MainPID --value {unit})/exe")


def postmaster(host):
    return host.run("pgrep -o -x postgres")


def state(host):
    """Changes if Patroni or PostgreSQL restarts, or if anything about the units changes."""
    return postmaster(host) + host.run("""systemctl show -p MainPID -p UnitFileState -p DropInPaths patroni
        find /etc/systemd/system /usr/local/sbin -name '*matriarch*' -o -name 'patroni*' | sort""")


def require_return_to_patroni(unit="matriarch"):
    """Matriarch cannot start on the first standby. Patroni returns there, and the other members notice nothing."""
    first = standbys()[0]
    # This sorts after the drop-in of a kept unit, and lets Patroni start.
    broken = f"/etc/systemd/system/{unit}.service.d/zzz-broken.conf"
    fails = "test ! -e /usr/local/sbin/patroni" if unit == "patroni" else "false"
    first.write(broken, f"[Service]\nExecStartPre=/bin/sh -c '{fails}'\n")
    first.run("systemctl daemon-reload")
    before = {host: state(host) for host in MEMBERS}
    Run(command=PLAYBOOK, refusal="runs Patroni again")
    settle()
    changed = [host.name for host in MEMBERS if state(host) != before[host]]
    require(changed == [first.name], f"after a failure on {first.name}, these hosts have changed: {changed}")
    files = [re.findall(r"(?m)^(?:/|Unit|Drop).*", text) for text in (before[first], state(first))]
    require(files[0] == files[1] and not runs_matriarch(first), f"{first.name} is not as before: {files}")
    first.run(f"rm {broken}\nsystemctl daemon-reload")


def require_replaced(unit="matriarch"):
    agents = cluster.leader().as_postgres("matriarch version -c /etc/matriarch/matriarch.yml")
    require(len(re.findall(r"node\d: Matriarch", agents)) == 3, f"the agents are: {agents}")
    expected = ["enabled", "masked", "active"] if unit == "patroni" else ["disabled", "enabled", "inactive"]
    for host in MEMBERS:
        states = host.output("systemctl is-enabled patroni matriarch; systemctl is-active patroni").split()
        states = ["inactive" if one == "failed" else one for one in states]
        require(states == expected and runs_matriarch(host, unit), f"the units of {host.name}: {states}")
    Run(command=PLAYBOOK).require_no_change()


def replace():
    create()
    with cluster.writing(switchovers=1, target=TARGET) as client:
        Run("--check", PLAYBOOK)
        require_return_to_patroni()
        Run("--diff", PLAYBOOK)
    require_replaced()
    return ("a member whose agent failed returned to Patroni, and the others were untouched; then Matriarch replaced "
            f"all three; {client.summary}; a second run has changed=0")


# ---------------------------------------------------------------------------------------------------- keeping the unit

PACKAGED = MEMBERS[0]


def start_either_kind(host):
    """One member has Debian's package with its unit, and the others have Patroni from pip."""
    file = prepare(host)
    # The Patroni of Debian 12 has no quorum mode, and its check requires a role for pg_rewind.
    file["postgresql"]["authentication"]["rewind"] = {"username": "rewinder", "password": manual.PASSWORD}
    file["bootstrap"]["dcs"]["synchronous_mode"] = True
    if host is not PACKAGED:
        return start_from_pip(host, file)
    host.run("apt-get -y install --no-install-recommends patroni needrestart", seconds=900)
    host.write(FILE, yaml.safe_dump(file), "postgres", "600")
    return host.run("systemctl enable --now patroni")


def switch_over():
    """With the patronictl of the leader's host."""
    leader = settle()
    rows = json.loads(leader.as_postgres(f"patronictl -c {FILE} list -f json"))
    candidate = next(row["Member"] for row in rows if row["Role"] == "Sync Standby")
    leader.as_postgres(f"patronictl -c {FILE} switchover --leader node{leader.number} --candidate {candidate} --force")
    wait("another leader", lambda: settle() is not leader, 120)


def call_as_the_site_does(is_matriarch, also=lambda: None):
    """The same calls in each phase, with one switchover. Meanwhile a member of each kind is a standby."""
    switches_first = settle() is PACKAGED
    if switches_first:
        switch_over()
    for host in standbys():
        call_on_standby(host, is_matriarch)
    also()
    if not switches_first:
        switch_over()


def call_on_standby(host, is_matriarch):
    host.run("systemctl stop patroni")
    require(host.output("systemctl is-active patroni").strip() != "active", "the stopped unit is active")
    require(not host.output("pgrep -x postgres"), f"PostgreSQL runs on {host.name} after systemctl stop")
    # Patroni objects to ports that are in use.
    host.run(f"sudo -u postgres patroni --validate-config {FILE}")
    host.run(f"sed 's/listen: .*:8008/listen: 10.0.0.1:port/' {FILE} >/tmp/bad.yml")
    status = host.output("sudo -u postgres patroni --validate-config /tmp/bad.yml >/dev/null 2>&1; echo $?").strip()
    require(status == "1", f"patroni --validate-config has the status {status} for a bad file")
    answers = host.run("readlink -f $(sudo -u postgres sh -c 'command -v patroni')")
    require(("matriarch" in answers) == is_matriarch, f"the command patroni is {answers}")
    host.run("systemctl start patroni")
    settle()
    before = postmaster(host)
    host.run("systemctl restart patroni")
    settle()
    require(postmaster(host) != before, "systemctl restart has not restarted PostgreSQL")
    before, mark = state(host), os.urandom(4).hex()
    host.run(f"sed -i '/^tags:/d' {FILE}\necho 'tags: {{mark: m{mark}}}' >>{FILE}\nsystemctl reload patroni")
    wait("patronictl shows the tag", lambda: mark in host.as_postgres(f"patronictl -c {FILE} list"), every=1)
    host.run("systemctl is-active patroni")
    require(state(host) == before, "systemctl reload has restarted something")
    require(runs_matriarch(host) == is_matriarch, f"the unit of {host.name} runs the wrong program")


def on_one_after_another(commands, but=None):
    """The standbys, a switchover, and the former leader."""
    leader = settle()
    for host in [*standbys(), leader]:
        if host is leader:
            switch_over()
        if host is not but:
            host.run(commands)
            settle()


def refuse_second_unit(host):
    before = state(host)
    answer = host.output("systemctl start matriarch")
    require("masked" in answer, f"systemctl start matriarch: {answer}")
    host.run("systemctl unmask matriarch")
    ours, kept = (host.run(f"systemctl show -p {PROPERTIES} {unit}") for unit in ("matriarch", "patroni"))
    require(ours == kept, f"the drop-in lacks {set(ours.split()) - set(kept.split())}")
    host.run("! systemctl start matriarch || exit 1\nsystemctl mask --now matriarch")
    log = host.run("journalctl -u matriarch -o cat")
    require("another agent" in log, f"the second agent's log: {log[-1000:]}")
    require(state(host) == before, "the second unit has disturbed the first")


def upgrade_packages(host):
    """Matriarch's package must name the agent that it has not reached. Patroni's must not bring Patroni back."""
    version = site.publish_next_version()
    before = state(host)
    output = host.run(f"NEEDRESTART_MODE=a apt-get -y install /mnt/share/repository/apt/matriarch_{version}.deb",
                      seconds=300)
    require(state(host) == before, f"the upgrade has restarted the agent: {output}")
    require(re.search(r"(?s)deferred.*restart patroni\.service", output), f"needrestart misses the agent: {output}")
    require(advice := re.search(r"patroni\.service still runs the old.*\n *(sudo .*)", output), f"no advice: {output}")
    upgraded = host.run(advice[1])
    require("was upgraded" in upgraded and state(host) == before, f"{advice[1]}: {upgraded}")
    host.run("systemctl reload patroni\napt-get -y install --reinstall patroni", seconds=300)
    settle()
    require(runs_matriarch(host), "Patroni's package has brought Patroni back")
    require(postmaster(host) not in before, "the manual says that Patroni's package restarts the unit")


def remove_package(host, command="dpkg --remove matriarch"):
    output = host.run(command)
    require("Stopping patroni.service" in output and "To run Patroni" in output, f"the removal says: {output}")
    require(not host.output("pgrep -x postgres"), "PostgreSQL runs without the package")
    answer = host.output("systemctl start patroni")
    require("Assertion failed" in answer, f"systemctl start without the package: {answer}")


def keep_unit():
    create(start_either_kind)
    there = manual.block("patroni.md", "Keeping the unit", "sh")
    back = manual.block("patroni.md", "Going back", "sh", "zz-matriarch")
    link = manual.block("patroni.md", "Prepare every host", "sh").splitlines()[0]
    on_each(MEMBERS, lambda host: host.run(f"apt-get -y install /mnt/share/matriarch.deb\n{link}", seconds=300))
    with cluster.writing(switchovers=5, target=TARGET) as client:
        call_as_the_site_does(is_matriarch=False)
        on_one_after_another(there)
        call_as_the_site_does(is_matriarch=True, also=lambda: upgrade_packages(PACKAGED))
        refuse_second_unit(settle())
        remove_package(emptied := standbys()[0])
        emptied.run(back)
        on_one_after_another(back, but=emptied)
        call_as_the_site_does(is_matriarch=False)
    return ("Patroni, Matriarch and Patroni again answer the same calls in the unit patroni; a second unit is refused; "
            f"Matriarch stays through upgrades of both packages; its removal stops the unit; {client.summary}")
