"""Puts a running primary and two standbys under Matriarch while a client writes, and gives them back.
Started by extras.sh.

`debian` is the layout of pg_createcluster, with replication slots and an archive. `plain` has its configuration in the
data directory, a unit of its own, and synchronous replication.
"""

import re
import secrets

import cluster
import manual
from command_line import select
from common import any_primary, await_roles, begin, code, edit, end, listed, ok, shell, wait, writing
from database import sql, value
from hosts import MEMBERS, on_each

PAGE = "adopt.md"
PRIMARY, *STANDBYS = MEMBERS
PASSWORD_TWICE = f"{manual.PASSWORD}\n" * 2
NEW_PASSWORDS = {"operator, password: ": f"p{secrets.token_hex(16)}", "matriarch:": f"p{secrets.token_hex(16)}"}


class Debian:
    name = "debian"
    data, configuration, unit = "/var/lib/postgresql/15/main", "/etc/postgresql/15/main", "postgresql@15-main"
    role, standby = "replicator", "Quorum Standby"
    settings = f"wal_level = logical\narchive_mode = on\narchive_command = '{manual.COPY_TO_ARCHIVE}'\n"
    old_slots = ("standby2", "standby3")
    # Those of clients that are not connected.
    other_slots = ("receiver", "subscriber")

    def initialize(self, host):
        host.run("pg_createcluster 15 main; systemctl daemon-reload; systemctl enable postgresql")

    def copy_options(self, host):
        return f"-d 'password={manual.PASSWORD}' --create-slot --slot standby{host.number}"

    def adapt(self, script):
        return script

    def free_unit_name(self, host):
        """The unit's file belongs to a package, so it is not in the way of `systemctl mask`."""

    def remove(self, host):
        host.run("pg_dropcluster --stop 15 main")


class Plain:
    name = "plain"
    data = configuration = "/var/lib/postgresql/plain"
    unit = "database"
    # A server with its own synchronous_standby_names gets no synchronous mode.
    role, standby = "old_standby", "Replica"
    settings = "synchronous_standby_names = 'FIRST 1 (pg2, pg3)'\n"
    old_slots = other_slots = ()
    file = f"/etc/systemd/system/{unit}.service"

    def initialize(self, host):
        host.as_postgres(f"{manual.BIN}/initdb --no-sync --auth-local=peer --auth-host=scram-sha-256 {self.data}")
        host.write(self.file, f"[Service]\nType=notify\nUser=postgres\nExecStart={manual.BIN}/postgres -D {self.data}\n"
                              "KillMode=mixed\nKillSignal=SIGINT\nRestart=always\n"
                              "[Install]\nWantedBy=multi-user.target\n")
        host.run(f"systemctl enable {self.unit}")

    def copy_options(self, host):
        return f"-d 'password={manual.PASSWORD} application_name={host.name}'"

    def adapt(self, script):
        """What the page tells the reader to substitute, to omit and to add."""
        script = re.sub(r".*start\.conf\n", "", script)
        put_back = f"sudo mv /root/old.service {self.file}\nsudo systemctl daemon-reload\n"
        script = re.sub(r"(.* unmask .*\n)", rf"\1{put_back}", script)
        for name in ("data", "configuration", "unit"):
            script = script.replace(getattr(Debian, name), getattr(self, name))
        return script

    def free_unit_name(self, host):
        host.run(f"mv {self.file} /root/old.service")

    def remove(self, host):
        host.run(f"systemctl disable --now {self.unit}; rm -r {self.file} {self.data}")


def local(host, query):
    """Through the socket, because the superuser has no password at first."""
    return host.as_postgres("psql -XAtq -v ON_ERROR_STOP=1", text=query).strip()


def create(layout):
    """The servers as they are before the page begins."""
    def prepare(host):
        layout.initialize(host)
        host.run(f"cat >>{layout.configuration}/postgresql.conf",
                 text=f"listen_addresses = '*'\nmax_connections = 120\n{layout.settings}")
        host.run(f"cat >>{layout.configuration}/pg_hba.conf", text="".join(
            f"host replication {layout.role} {standby.address}/32 scram-sha-256\n" for standby in STANDBYS
        ) + "host app all 10.0.0.0/24 scram-sha-256\n")

    on_each(MEMBERS, prepare)
    PRIMARY.run(f"systemctl start {layout.unit}")
    local(PRIMARY, f"""set synchronous_commit = local;
        create user {layout.role} replication password '{manual.PASSWORD}';
        create database app;
        alter system set work_mem = '7MB';
        select pg_reload_conf();
        \\c app
        set synchronous_commit = local;
        create table writes (writer text, number bigint);""")
    if layout.other_slots:
        local(PRIMARY, "select pg_create_physical_replication_slot('receiver', true), "
                       "pg_create_logical_replication_slot('subscriber', 'pgoutput')")
    for host in STANDBYS:
        host.as_postgres(f"""rm -r {layout.data}
            pg_basebackup -h {PRIMARY.address} -U {layout.role} {layout.copy_options(host)} -D {layout.data} -RNc fast
            touch {layout.data}/not-copied""")
        host.run(f"systemctl start {layout.unit}")
    await_streams()


def await_streams():
    wait("both standbys stream",
         lambda: local(PRIMARY, "select count(*) from pg_stat_replication where state = 'streaming'") == "2")


def follow(layout, script, host=PRIMARY, **options):
    return shell(layout.adapt(script).replace("pg1", host.name), host, **options)


def start_times():
    return [local(host, "select pg_postmaster_start_time()") for host in MEMBERS]


def units(layout):
    """The unit in whose control group each postmaster is."""
    return {host.run(f"ps -o unit:50= -p $(head -n 1 {layout.data}/postmaster.pid)").strip() for host in MEMBERS}


def slots(host):
    return set(local(host, "select slot_name from pg_replication_slots").split())


def settings(host):
    """All but those that the page says the agent changes, and those that only name the agent's files and address."""
    rows = local(host, "select name, setting from pg_settings").splitlines()
    changed = "wal_log_hints|cluster_name|wal_keep_size|primary_conninfo|primary_slot_name|synchronous_standby_names"
    return {row for row in rows if not re.match(rf"({changed})\|", row)}


def adopt(layout, host):
    install, rules, reload = code(PAGE, "Install")
    generate, values, check = code(PAGE, "Write the file")
    mask, start_conf = code(PAGE, "Disable the old service")
    start, listing = code(PAGE, "Start the agent")
    follow(layout, "cd /mnt/share\n" + install, host)
    host.run(f"cat >>{layout.configuration}/pg_hba.conf", text=rules)
    follow(layout, reload + generate, host)
    for place, password in NEW_PASSWORDS.items():
        values = values.replace(f"{place}change-me", place + password)
    edit(manual.for_host(host, values).replace("change-me", manual.PASSWORD), [host])
    follow(layout, check, host)
    layout.free_unit_name(host)
    follow(layout, mask + start_conf + start, host)
    await_roles({host: "Leader" if host is PRIMARY else layout.standby})
    assert "adopted" in follow(layout, listing, host)


def adopt_all(layout, writer):
    before, parameters = start_times(), on_each(MEMBERS, settings)
    names = local(PRIMARY, "show synchronous_standby_names")
    for host in MEMBERS:
        adopt(layout, host)
        writer.commits()
    wait("the standbys use their members' slots", lambda: local(
        PRIMARY, "select string_agg(slot_name, ' ' order by slot_name) from pg_replication_slots where active")
        == "pg2 pg3")
    assert start_times() == before, "a server has restarted"
    assert units(layout) == {f"{layout.unit}.service"}, units(layout)
    assert slots(PRIMARY) >= {*layout.old_slots, *layout.other_slots}, slots(PRIMARY)
    wait("commits wait for the expected standbys",
         lambda: local(PRIMARY, "show synchronous_standby_names") == (names or 'ANY 1 ("pg2","pg3")'))
    for host, old in zip(MEMBERS, parameters, strict=True):
        assert settings(host) == old, f"{host.name}: {settings(host) ^ old}"
        assert "primary_conninfo" not in host.run(f"cat {layout.data}/postgresql.auto.conf")
    ok(f"{layout.name}: three servers are adopted without a restart, with their settings and slots")
    return parameters


def check_cluster(layout, writer):
    doctor, list_slots, drop, synchronous = code(PAGE, "Check the cluster")
    for host in MEMBERS:
        follow(layout, doctor, host)
    output = follow(layout, list_slots)
    for name in layout.old_slots:
        assert re.search(rf"{name} *\| physical *\| f", output), output
        follow(layout, drop.replace("standby2", name))
    follow(layout, synchronous)
    await_roles(dict.fromkeys(STANDBYS, "Quorum Standby"))
    writer.commits()
    assert not writer.errors(), writer.errors()[:3]
    ok(f"{layout.name}: doctor has no error, commits wait for a quorum, and the client has had no error")


def restart(layout, parameters):
    [command] = code(PAGE, "Restart PostgreSQL")
    follow(layout, command)
    await_roles({PRIMARY: "Leader", **dict.fromkeys(STANDBYS, "Quorum Standby")})
    wait("all members are guarded, and no restart is pending", lambda: all(
        row["Fence"] == "guarded" and not row.get("Pending restart") for row in listed().values()))
    assert units(layout) == {"matriarch.service"}, units(layout)
    for host, old in zip(MEMBERS, parameters, strict=True):
        host.run(f"cmp ~postgres/before-matriarch/postgresql.conf {layout.configuration}/postgresql.base.conf")
        assert local(host, "show wal_log_hints") == "on"
        assert settings(host) == old, f"{host.name}: {settings(host) ^ old}"
    assert slots(PRIMARY) >= set(layout.other_slots)
    ok(f"{layout.name}: after the restart, the servers run in the agent's unit with their old settings")


def fail_over_and_back(layout, writer):
    """The boot also shows that the old unit no longer starts PostgreSQL."""
    PRIMARY.cut_power()
    leader = wait("a standby is promoted", lambda: next(
        (host for host in STANDBYS if value(host, "select not pg_is_in_recovery()")), None))
    writer.assert_nothing_lost(leader)
    PRIMARY.switch_on()
    await_roles(dict.fromkeys(cluster.others(leader), "Quorum Standby"))
    assert units(layout) == {"matriarch.service"}, units(layout)
    assert "[clone." not in PRIMARY.run("journalctl --unit matriarch"), "the former primary was copied"
    shell(f"matriarch switchover --candidate {PRIMARY.name} --force")
    await_roles({PRIMARY: "Leader", **dict.fromkeys(STANDBYS, "Quorum Standby")})
    for host in STANDBYS:
        host.run(f"test -f {layout.data}/not-copied")
    ok(f"{layout.name}: a failover loses no commit, and no member has been copied")


def go_back(layout, writer):
    pause, stop, give_back, drop, remove = code(PAGE, "Going back")
    follow(layout, pause)
    for host in MEMBERS:
        follow(layout, stop, host)
    for host in (*STANDBYS, PRIMARY):
        follow(layout, give_back, host)
    for host in MEMBERS:
        follow(layout, drop, host)
    wait("the keys are deleted", lambda: follow(layout, remove, answers="demo\nYes I am aware\n"))
    await_streams()
    writer.assert_nothing_lost(PRIMARY)
    assert units(layout) == {f"{layout.unit}.service"}, units(layout)
    assert [slots(host) - set(layout.other_slots) for host in MEMBERS] == [{"pg2", "pg3"}, set(), set()]
    assert sql(PRIMARY, "show work_mem") == [("7MB",)]
    ok(f"{layout.name}: the old unit runs the servers again, and the standbys stream")


def run(options):
    begin()
    password, new_role = code(PAGE, "Prepare the roles")
    for layout in select([Debian(), Plain()], options.only):
        create(layout)
        follow(layout, password, answers=PASSWORD_TWICE)
        if layout.role not in new_role:
            follow(layout, new_role, answers=PASSWORD_TWICE)
        with writing(any_primary(MEMBERS)) as writer:
            parameters = adopt_all(layout, writer)
            check_cluster(layout, writer)
            restart(layout, parameters)
            ok(f"{layout.name}: {cluster.try_without_credentials()}")
            fail_over_and_back(layout, writer)
            go_back(layout, writer)
        on_each(MEMBERS, layout.remove)
        on_each(MEMBERS, lambda host: host.run("rm -r ~postgres/before-matriarch"))
    return end()
