"""The steps of the Ansible test that act on the running cluster. Each returns what it has shown."""

import re

import ansible_cluster as cluster
import ansible_site as site
import ansible_timings as timings
import manual
from ansible_site import SPARE, Run, require
from hosts import APPLICATION, MEMBERS, WORK, wait

SPARE_LINE = f"{SPARE.name} ansible_host={SPARE.address}\n"


def present():
    names = cluster.members()
    return [host for host in site.EVERY_HOST if host.name in names]


def start_times():
    return [cluster.psql(host, "select pg_postmaster_start_time()") for host in present()]


def run_again():
    with cluster.writing(switchovers=0) as client:
        Run("--diff -vvv").require_no_change()
        Run("--check --diff").require_no_change()
        brief = Run(command=f"ANSIBLE_STDOUT_CALLBACK=matriarch.postgresql.brief {site.PLAYBOOK}").output
        require(len(brief.splitlines()) < 100 and "\nTo connect" in brief and "callback" not in brief, brief)
    return f"changed=0, also with --check; {client.summary}"


def refuse_changes():
    inventory = site.inventory()
    Run("-e matriarch_name=other", refusal="which this playbook cannot change").require_no_change()
    Run("-e matriarch_store_directory=/srv", refusal="does not move it to /srv/zookeeper").require_no_change()
    Run("-e matriarch_credentials_directory=/home/admin/lost", refusal="does not contain the cred").require_no_change()
    Run("""-e '{"matriarch_secrets": {"store": "other"}}'""", refusal="store's password differs").require_no_change()
    for variables, meant in (("matriarch_paramters: {}", "matriarch_parameters"),
                             ("matriarch_parameters: {max_conections: 9}", "max_connections"),
                             ("matriarch_dynamic_settings: {takeover_afer: 1}", "takeover_after")):
        Run(f"-e '{{{variables}}}'", refusal=f"did you mean {meant}?").require_no_change()
    Run(f"-e matriarch_virtual_address={SPARE.address}", refusal="already has the address").require_no_change()
    Run("--limit pg1", refusal="without --limit").require_no_change()
    site.write_inventory(inventory.replace("pg3 ansible_host=10.0.0.3\n", "").replace(
        "pg[1:3]", "pg[1:2]\npg3 ansible_host=10.0.0.3"))
    try:
        Run(refusal="not in the inventory: pg3").require_no_change()
    finally:
        site.write_inventory(inventory)
    MEMBERS[0].as_postgres("matriarch pause --wait")
    try:
        Run(refusal="The cluster is paused").require_no_change()
    finally:
        MEMBERS[0].as_postgres("matriarch resume --wait")
    return ("another name or store directory, lost credentials, another store password, three typos, an address in "
            "use, --limit, a forgotten member and a pause are refused")


def list_spare():
    inventory = site.inventory().replace("[matriarch_removed]\n", "").replace(SPARE_LINE, "")
    site.write_inventory(inventory.replace("[matriarch_zookeeper]", SPARE_LINE + "[matriarch_zookeeper]"))


def add_member():
    list_spare()
    with cluster.writing(switchovers=0) as client:
        Run("--diff")
        wait("it joins the quorum", lambda: cluster.members()[SPARE.name]["Role"] == "Quorum Standby", every=1)
    address = f"psql '{cluster.through_proxy(5001)}' -Atc 'select inet_server_addr()'"
    wait("HAProxy leads to the new member", lambda: APPLICATION.output(address).strip() == SPARE.address)
    require(not (found := cluster.warnings([SPARE])), f"doctor reports {found}")
    return f"{SPARE.name} is a quorum standby behind HAProxy; {client.summary}"


def change_parameter():
    def values():
        return {cluster.psql(host, "show max_connections", "show work_mem") for host in present()}

    site.set_variables(manual.block("ansible.md", "Changing the cluster", "yaml"))
    before = values()
    with cluster.writing(switchovers=1) as client:
        check = Run("--check")
        require("max_connections: 200" in check.output and values() == before, "--check must only show the change")
        Run("--diff")
    require(values() == {"200\n16MB"}, f"the parameters are {values()}")
    site.set_variables("{}")
    Run(refusal="matriarch_parameters is not defined").require_no_change()
    site.set_variables("matriarch_parameters: {max_connections: 200}\nmatriarch_rack: 7\n")
    with cluster.writing(switchovers=0):
        require("does not know matriarch_rack" in Run(command=site.SETTINGS).output, "the variable causes no warning")
    fitted = MEMBERS[0].run("sed -n 's/^    work_mem: //p' /etc/matriarch/matriarch.yml").strip()
    require(values() == {f"200\n{fitted}"}, f"after the removal of work_mem, the parameters are {values()}")
    return f"max_connections is raised on all members, and a removed parameter is reset; {client.summary}"


def upgrade_package():
    version = site.publish_next_version()
    site.write_inventory(re.sub("matriarch_version=.*\n", "", site.inventory()).replace(
        "[all:vars]\n", f"[all:vars]\nmatriarch_version={version}\n"))
    if cluster.leader() is not MEMBERS[0]:
        MEMBERS[0].as_postgres("matriarch switchover --candidate pg1 --force\nmatriarch wait")
    before = start_times()
    with cluster.writing(switchovers=0) as client:
        order = re.findall(r"keeps running] \*+\nchanged: \[(\w+)", Run("--diff").output)
    require(len(order) == len(before) and order[-1] == "pg1", f"the leader pg1 must be last: {order}")
    for host in present():
        running = host.run("tail -c 40 /proc/$(systemctl show -p MainPID --value matriarch)/exe")
        require(running.endswith(version), f"{host.name} runs the old agent")
    require(start_times() == before, "PostgreSQL was restarted")
    return f"all agents run the package {version}, and PostgreSQL was not restarted; {client.summary}"


def downgrade_package():
    """The members run a newer package than the file that the inventory names."""
    site.write_inventory(re.sub("matriarch_version=.*\n", "", re.sub(
        "matriarch_repository=.*", "matriarch_package_file=matriarch.deb", site.inventory())))
    refused = Run(refusal="because the inventory names the older")
    refused.require_no_change()
    with cluster.writing(switchovers=0) as client:
        Run(refused.permission())
    version = site.as_admin("dpkg-deb --field matriarch.deb Version").strip()
    for host in present():
        require(host.run("dpkg-query -W -f '${Version}' matriarch") == version, f"{host.name} has the newer package")
    return f"a downgrade is refused, and happens with {refused.permission()}; {client.summary}"


def refuse_lockout():
    inventory = site.inventory()
    plain = re.sub("matriarch_virtual_(address|source)=.*\n", "", inventory)
    try:
        site.write_inventory(plain.replace("[matriarch_haproxy]", "[matriarch_haprox]"))
        Run(refusal="did you mean matriarch_haproxy?").require_no_change()
        site.write_inventory(plain.replace("[matriarch_haproxy]", "[proxies]"))
        refused = Run("-e matriarch_allow_removal=name:IP:10.0.0.7", refusal="hostssl all all 10.0.0.6/32")
    finally:
        site.write_inventory(inventory)
    refused.require_no_change()
    require(f"the name IP:{site.VIRTUAL_ADDRESS}" in refused.output, "the refusal omits the certificates")
    return f"a misspelled and a missing group of proxies are refused; the latter would need {refused.permission()}"


def create_databases():
    def catalog():
        return cluster.psql(cluster.leader(), "select datcollate from pg_database where datname = 'archive'",
                            "select rolcreatedb from pg_roles where rolname = 'deploy'",
                            "select extname from pg_extension where extname = 'pg_trgm'", database="app").split()

    def reads():
        login = f"PGPASSWORD='{password}' psql -w -h {cluster.leader().address} app reports"
        return APPLICATION.output(f"{login} -Atc 'table greetings'") == "hello\n"

    password = "pa\u0308ss w:rd"
    variables = manual.block("ansible.md", "Databases, roles and extensions", "yaml")
    site.set_variables(f"{variables}vault_reports_password: '{password}'\n")
    with cluster.writing(switchovers=0, allows_errors=False):
        require(Run("--check", site.SETTINGS).changed > 0 and not catalog(), "--check must only report the changes")
        first = Run(command=site.SETTINGS)
        require(catalog() == ["C", "t", "pg_trgm"] and reads(), f"the catalog has {catalog()}, or reports cannot read")
        again = Run("--diff -vvv", site.SETTINGS)
        again.require_no_change()
        require("w:rd" not in again.output, "a role's password is in the output")
        site.set_variables(variables + "  - hostssl app app 10.9.0.0/24 scram-sha256\nvault_reports_password: other\n")
        Run(command=site.SETTINGS, refusal="PostgreSQL rejects pg_hba.conf").require_no_change()
        site.set_variables("matriarch_roles: [{name: app, password: null}]")
        Run(command=site.SETTINGS, refusal="a text that is not empty").require_no_change()
        site.set_variables("{}")
        Run(Run(command=site.SETTINGS, refusal="hostssl app reports").permission(), site.SETTINGS)
    require(catalog() == ["C", "t", "pg_trgm"] and not reads(), "only the pg_hba rule may be gone")
    return (f"two roles, a database, an extension and a rule in {first.seconds:.0f} s and "
            f"{len(first.output.splitlines())} lines; none is dropped when it is no longer listed")


def rotate_credentials():
    def accepts(user, password):
        script = f"PGPASSWORD=$(cat) psql -w -h {site.VIRTUAL_ADDRESS} -p 5000 postgres {user} -c ''"
        return APPLICATION.run(f"{script} 2>/dev/null && echo yes || true", text=password).strip() == "yes"

    roles = {"postgres": site.CREDENTIALS / "superuser", "replicator": site.CREDENTIALS / "replication"}
    old = {role: file.read_text() for role, file in roles.items()}
    before, store = start_times(), MEMBERS[0].run("systemctl show -p MainPID zookeeper")
    site.as_admin(manual.block("ansible.md", "Passwords and certificates", "sh"))
    require(Run("--check").changed > 0 and not roles["postgres"].exists(), "--check must only report the changes")
    with cluster.writing(switchovers=0) as client:
        Run("--diff -vvv")
        for role, file in roles.items():
            require(accepts(role, file.read_text()) and not accepts(role, old[role]), f"{role} has its old password")
        # Each standby must reconnect with the new password, and each agent must accept the new one for the API.
        cluster.psql(cluster.leader(), "select pg_terminate_backend(pid, 5000) from pg_stat_replication")
        count = str(len(present()) - 1)
        streaming = "select count(*) from pg_stat_replication where state = 'streaming'"
        wait("the standbys reconnect", lambda: cluster.psql(cluster.leader(), streaming) == count, every=1)
        MEMBERS[0].as_postgres("matriarch reload --force")
    for host in present():
        certificate = (site.CREDENTIALS / f"{host.name}.crt").read_text()
        for port in ("8008", "5432 -starttls postgres"):
            require(certificate in host.output(f"openssl s_client -connect {host.address}:{port}"),
                    f"{host.name} has its old certificate on port {port}")
    require(MEMBERS[0].run("systemctl show -p MainPID zookeeper") != store, "ZooKeeper has its old certificate")
    require(start_times() == before, "PostgreSQL was restarted")
    return f"three passwords and all certificates are replaced; {client.summary}"


def remove_member():
    """Removes the leader, which is the hardest case."""
    if cluster.leader() is not SPARE:
        cluster.leader().as_postgres(f"matriarch switchover --candidate {SPARE.name} --force")
    cluster.members()
    site.write_inventory(site.inventory().replace(SPARE_LINE, "") + "[matriarch_removed]\n" + SPARE_LINE)
    with cluster.writing(switchovers=1) as client:
        Run("--diff")
    require(present() == MEMBERS, "the member is still listed")
    slots = f"select count(*) from pg_replication_slots where slot_name = '{SPARE.name}'"
    wait("its slots are dropped", lambda: all(cluster.psql(host, slots) == "0" for host in MEMBERS), every=1)
    require(SPARE.address not in site.PROXIES[0].run("cat /etc/haproxy/haproxy.cfg"), "HAProxy still has the member")
    SPARE.run("test -e /var/lib/postgresql/main/PG_VERSION -a ! -e /etc/matriarch/secrets")
    require(not (found := cluster.warnings()), f"doctor reports {found}")
    Run().require_no_change()
    return f"the leader {SPARE.name} is removed and keeps its data; {client.summary}; a second run has changed=0"


def forget_lost_member():
    """The removed member returns with its old data, and then its host is lost."""
    list_spare()
    with cluster.writing(switchovers=0) as client:
        Run()
        require(SPARE in present(), f"{SPARE.name} has not rejoined")
        SPARE.cut_power()
        try:
            wait("it is missing", lambda: "is missing" in MEMBERS[0].as_postgres("matriarch list"), 120, every=2)
            site.write_inventory(site.inventory().replace(SPARE_LINE, ""))
            Run()
        finally:
            # Later steps need the host, but its agent must not start again.
            (WORK / f"h{SPARE.number}/upper/etc/systemd/system/multi-user.target.wants/matriarch.service").unlink()
            SPARE.switch_on()
    require(present() == MEMBERS, "the member is still listed")
    require(not (found := cluster.warnings()), f"doctor reports {found}")
    return f"{SPARE.name} rejoined, lost its power, and is removed by deleting its line; {client.summary}"


def replace_store_host():
    """The leader is lost with its server of the store. It is the first host, on which Ansible runs one-time tasks."""
    lost, survivor, _ = MEMBERS
    timings.settle()
    if cluster.leader() is not lost:
        timings.switch_over(lost)
    with cluster.writing(switchovers=1) as client:
        lost.cut_power()
        wait("it is missing", lambda: "is missing" in survivor.as_postgres("matriarch list || true"), 120, every=2)
        site.replace(lost)
        if "[matriarch_etcd]" in site.inventory():
            (_, register), (_, join) = manual.blocks("replace-host.md", "With Ansible")
            survivor.run(register, text=(site.CREDENTIALS / "etcd_root").read_text().strip() + "\n")
            lost.run(join)
        # An installation that fails must be repeatable, and the other members must still be consulted.
        lost.write("/etc/apt/apt.conf.d/fail", 'DPkg::Pre-Invoke {"false";};\n')
        Run(refusal="DPkg::Pre-Invoke")
        lost.run("rm /etc/apt/apt.conf.d/fail")
        survivor.as_postgres("matriarch pause --wait")
        Run(refusal="The cluster is paused")
        survivor.as_postgres("matriarch resume --wait")
        Run()
        timings.settle()
    # This failover needs the new host's votes, both in the store and in the election.
    require(cluster.leader() is not lost, "the empty host has become the leader")
    timings.lose_leader()
    return f"an empty host has replaced {lost.name}, and the cluster survives the loss of another; {client.summary}"
