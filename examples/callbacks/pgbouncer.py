#!/usr/bin/python3 -I
"""Pauses pgbouncer before each planned stop of the primary and resumes it afterwards, so that clients wait a moment
instead of getting errors. After a failover, it makes pgbouncer connect anew. With --config it also frees the clients
that are in the middle of a query on the old host, by closing all connections of that database.

In each member's file, with your pgbouncer servers (repeat --pgbouncer) and databases (repeat --database, or omit it
for all):

  postgresql:
    hold_clients: >-
      /usr/local/bin/pgbouncer.py --pgbouncer 'host=10.0.0.21 port=6432 user=admin' --database app hold
    release_clients: >-
      /usr/local/bin/pgbouncer.py --pgbouncer 'host=10.0.0.21 port=6432 user=admin' --database app release
    callbacks:
      on_start: &resume >-
        /usr/local/bin/pgbouncer.py --pgbouncer 'host=10.0.0.21 port=6432 user=admin' --database app
        --confirm http://127.0.0.1:8008/primary
      on_role_change: *resume
      retries: 5

pgbouncer finds the new primary in one of two ways:
- `host` in its [databases] is an address that moves with the primary: a virtual one, or HAProxy. That takes a
  moment, so give release_clients and the callbacks the option --probe with a login at that address.
- It has one configuration file for each member, which differ in `host`, and all commands have the option
  --config /etc/pgbouncer/{member}.ini. When pgbouncer restarts, it reads its usual file again: then run the callback's
  command by hand on the primary, with `--member NAME resume` at the end.

pgbouncer needs `pool_mode = transaction`: otherwise a pause waits for the end of all sessions. Clients must still reach
it after the switchover, so it cannot be behind an address that moves. The user must be in its `admin_users`, with the
password in ~postgres/.pgpass.
Needs Python 3.6 and psql. With Patroni, run the command with `pause` by hand before `patronictl switchover`."""
import argparse
import glob
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import syslog
import threading
import time

# Clients wait while this runs. Debian's /usr/bin/psql is a script that takes longer to start than psql to do its work.
PSQL = "psql"
if os.path.realpath(shutil.which(PSQL) or "").endswith("/pg_wrapper"):
    PSQL = max(glob.glob("/usr/lib/postgresql/*/bin/psql"), default=PSQL)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pgbouncer", required=True, action="append", metavar="CONNECTION",
                        help="a connection string without dbname and password; can be repeated")
    parser.add_argument("--database", action="append", default=[], metavar="NAME",
                        help="a name in pgbouncer's [databases]; can be repeated (default: all)")
    parser.add_argument("--wait", type=float, default=10, metavar="SECONDS",
                        help="how long a pause waits for open transactions; after that a switchover is refused "
                        "(default: %(default)s)")
    parser.add_argument("--limit", type=float, default=30, metavar="SECONDS",
                        help="how long a pause lasts if nobody becomes primary (default: %(default)s)")
    parser.add_argument("--config", metavar="FILE",
                        help="the file that pgbouncer reads from now on; {member} stands for the new primary's name")
    parser.add_argument("--member", metavar="NAME", help="this member's name; only Patroni does not tell it")
    parser.add_argument("--confirm", metavar="URL", help="resume only if this URL answers 200 within 10 s")
    parser.add_argument("--probe", action="append", default=[], metavar="CONNECTION",
                        help="before resuming, wait up to 5 s until this login reaches a primary; "
                        "can be repeated; one with the host of a pgbouncer is only for that server")
    parser.add_argument("event", nargs="+", help="ACTION ROLE SCOPE, which the agent adds; hold or release, for those "
                        "hooks; or pause or resume, by hand")
    options = parser.parse_args()
    if re.search(r"\bpassword\s*=", " ".join(options.pgbouncer + options.probe)):
        parser.error("everybody on this host can see the command line: put the password into ~/.pgpass")

    if options.event in (["pause"], ["hold"]):
        return pause(options)
    if options.event == ["release"]:
        options.member = json.loads(sys.stdin.readline() or "{}").get("primary")
        if not options.member:
            return report(on_all(options, lambda server: insist(3, server, *on_databases("RESUME", options))))
    elif options.event != ["resume"]:
        if len(options.event) != 3:
            parser.error("expected ACTION ROLE SCOPE, hold, release, pause or resume")
        action, role, _ = options.event
        if role not in ("primary", "master") or action in ("on_stop", "on_reload"):
            return
    if options.config and "{member}" in options.config:
        if not options.member and "MATRIARCH_EVENT_ID" in os.environ:
            options.member = json.loads(sys.stdin.readline() or "{}").get("member")
        if not options.member:
            parser.error("--config has {member}, so --member is needed")
        options.config = options.config.replace("{member}", options.member)
    if options.confirm and not confirmed(options.confirm):
        sys.exit("{} does not answer 200, so pgbouncer stays as it is".format(options.confirm))
    report_unless_down(options, "not resumed", on_all(options, lambda server: resume(options, server)))


def report_unless_down(options: argparse.Namespace, outcome: str, failures: list) -> None:
    """A server that is down has no clients. A callback that is repeated for it could end the others' next pause."""
    if len(failures) == len(options.pgbouncer) or not all(isinstance(one, ConnectionError) for one in failures):
        report(failures)
    for failure in failures:
        print("{}: {}".format(outcome, failure), file=sys.stderr)


def probes_for(options: argparse.Namespace, server: str) -> list:
    def host(connection: str) -> list:
        return re.findall(r"\bhost\s*=\s*(\S+)", connection)

    own = [probe for probe in options.probe if host(probe) == host(server)]
    return own or options.probe


def omit_unreachable(options: argparse.Namespace) -> None:
    """Before the pause, so that the other servers' clients do not wait for a timeout."""
    reached = []

    def reach(server: str) -> None:
        ask(server, "SHOW VERSION")
        reached.append(server)

    report_unless_down(options, "not paused", on_all(options, reach))
    options.pgbouncer = reached


def wait_until_reachable(targets: list) -> None:
    """After one failed connection, pgbouncer rejects its clients' queries for `server_login_retry`."""
    deadline = time.monotonic() + 5
    for target in targets:
        # Twice, because a load balancer may still alternate between the old primary and the new one.
        command = [PSQL, "-X", "-q", "-w", "-d", target + " target_session_attrs=read-write connect_timeout=2",
                   "-c", "\\connect"]
        while True:
            result = subprocess.run(command, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, universal_newlines=True)
            if result.returncode == 0:
                break
            if time.monotonic() > deadline:
                print("no primary at {}: {}".format(target, result.stderr.strip()), file=sys.stderr)
                return
            time.sleep(0.02)


def pause(options):
    """Returns when no transaction is open. From then on clients wait."""
    if len(options.pgbouncer) > 1:
        omit_unreachable(options)
    # The watch begins before the pause, so that it survives whatever happens to this process.
    reader, writer = os.pipe()
    if os.fork() == 0:
        os.setsid()
        os.close(writer)
        nothing = os.open(os.devnull, os.O_RDWR)
        for stream in range(3):
            os.dup2(nothing, stream)
        watch(options, reader)
        os._exit(0)
    os.close(reader)
    failures = on_all(options, lambda server: pause_databases(options, server))
    unreachable = [failure for failure in failures if isinstance(failure, ConnectionError)]
    # The clients of a server that is down do not wait for it.
    if len(unreachable) == len(options.pgbouncer):
        os.write(writer, b"nothing")
    elif options.event == ["hold"] and len(unreachable) < len(failures):
        # A restart goes on, and should abort only the open transactions. The agent releases the others in any case.
        os.write(writer, b"paused")
    report_unless_down(options, "not paused", failures)
    os.write(writer, b"paused")


def pause_databases(options: argparse.Namespace, server: str) -> None:
    """All at once, so that a long transaction in one does not leave the others open."""
    for error in on_each(on_databases("PAUSE", options), lambda command: ask(server, command, within=options.wait)):
        raise error


def watch(options, reader):
    """Ends a pause that failed, or that nobody else ends in time."""
    deadline = time.monotonic() + options.limit
    told = os.read(reader, 100)
    if told == b"nothing":
        return
    if not told:
        deadline = 0
    on_all(options, lambda server: end_pause(options, server, deadline))


def end_pause(options, server, deadline):
    while time.monotonic() < deadline:
        time.sleep(0.5)
        if not is_paused(options, server):
            return
    syslog.syslog(syslog.LOG_WARNING, "pgbouncer at {}: no new primary, so the pause ends".format(server))
    insist(600, server, *on_databases("RESUME", options))


def show(server, what):
    lines = [line.split("|") for line in ask(server, "SHOW " + what).splitlines()]
    return [dict(zip(lines[0], line)) for line in lines[1:]]


def is_paused(options, server):
    try:
        if not options.database:
            # Before 1.19 there is no SHOW STATE. This always fails, and the reason tells whether all are paused.
            ask(server, "PAUSE pgbouncer")
            return True
        rows = show(server, "DATABASES")
    except (OSError, RuntimeError) as error:
        return "cannot pause admin" not in str(error)
    return any(row.get("paused") == "1" for row in rows if row["name"] in options.database)


def resume(options, server):
    wait_until_reachable(probes_for(options, server))
    commands = []
    if options.config:
        commands = ["SET conffile = '{}'".format(options.config.replace("'", "''")), "RELOAD"]
    if may_lead_elsewhere(options, server):
        commands += on_databases("RECONNECT", options)
    # A stopping agent waits for a release. The watch of the pause keeps trying.
    insist(3 if options.event == ["release"] else 30, server, *commands, *on_databases("RESUME", options))
    for name in stranded(options, server) if options.config else []:
        # RECONNECT waits for the end of a query, and a lost host never ends one.
        insist(30, server, 'KILL "{}"'.format(name), 'RESUME "{}"'.format(name))


def may_lead_elsewhere(options: argparse.Namespace, server: str) -> bool:
    """Whether pgbouncer may have connections to a host that is gone.

    A needless RECONNECT can interrupt a login, after which pgbouncer rejects queries for `server_login_retry`."""
    if options.event == ["release"]:
        return False
    try:
        data = os.environ["MATRIARCH_DATA_DIR"]
        # Every backend of this member works in its data directory.
        return not all(os.path.samefile("/proc/{}/cwd".format(row["remote_pid"]), data)
                       for row in show(server, "SERVERS")
                       if is_chosen(row["database"], options) and row["state"] != "new")
    except (KeyError, OSError, RuntimeError):
        return True


def stranded(options, server):
    """The databases with a query on another server than the one that they lead to now."""
    busy = [row for row in show(server, "SERVERS") if row["state"] == "active" and row["close_needed"] == "1"]
    names = []
    for database in show(server, "DATABASES") if busy else []:
        if not is_chosen(database["name"], options):
            continue
        try:
            addresses = {entry[4][0] for entry in socket.getaddrinfo(database["host"], None)}
        except (OSError, UnicodeError):
            continue
        if any(row["database"] == database["name"] and (row["addr"] not in addresses or row["port"] != database["port"])
               for row in busy):
            names.append(database["name"])
    return names


def insist(limit, server, *commands):
    """Repeats commands that fail, because clients wait until they succeed."""
    deadline = time.monotonic() + limit
    while True:
        try:
            return ask(server, *commands)
        except (OSError, RuntimeError):
            if time.monotonic() > deadline:
                raise
            time.sleep(0.5)


def on_all(options, work):
    """Does something on all servers at the same time. Returns the errors."""
    return on_each(options.pgbouncer, work)


def on_each(items, work):
    errors = []

    def run(item):
        try:
            work(item)
        except Exception as error:
            errors.append(error)

    threads = [threading.Thread(target=run, args=(item,)) for item in items]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return errors


def report(failures):
    if failures:
        sys.exit("\n".join(map(str, failures)))


def on_databases(command, options):
    return ['{} "{}"'.format(command, name) for name in options.database] or [command]


def is_chosen(database: str, options: argparse.Namespace) -> bool:
    return not options.database or database in options.database


def ask(server, *commands, within=5):
    """Runs commands on the admin console and returns the output."""
    arguments = [PSQL, "-X", "-A", "-P", "footer=off", "-q", "-w", "-d", server + " dbname=pgbouncer"]
    for command in commands:
        arguments += ["-c", command]
    try:
        result = subprocess.run(
            arguments, env=dict(os.environ, PGCONNECT_TIMEOUT="3", LC_ALL="C"), stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, timeout=within, universal_newlines=True)
    except subprocess.TimeoutExpired:
        raise RuntimeError("pgbouncer at {}: {}: not done within {:g} s; is a transaction open?".format(
            server, commands[0], within)) from None
    # psql ends with 2 if it has no connection.
    if result.returncode == 2:
        raise ConnectionError("pgbouncer at {}: {}".format(server, result.stderr.strip()))
    errors = [line for line in result.stderr.splitlines()
              if "ERROR:" in line and not re.search("is not paused|already suspended/paused", line)]
    if errors:
        raise RuntimeError("pgbouncer at {}: {}".format(server, "; ".join(errors)))
    return result.stdout


def confirmed(url):
    """Whether the URL answers 200. Right after a promotion that may take a moment."""
    # These take long to load.
    import http.client
    import ssl
    import urllib.request

    # The certificate is for the host's name, not for 127.0.0.1.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    opener = urllib.request.build_opener(
        urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    deadline = time.monotonic() + 10
    while True:
        try:
            opener.open(url, timeout=2).close()
            return True
        except (OSError, http.client.HTTPException):
            if time.monotonic() > deadline:
                return False
            time.sleep(0.02)


if __name__ == "__main__":
    main()
