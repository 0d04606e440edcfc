"""What the tests of the manual add to the reference hosts: an operator's shell and a count of checks."""

import contextlib
import json
import os
import re
import shlex
import time

import application
import manual
import waiting
import yaml
from cluster import Cluster, Variant
from hosts import ALL, APPLICATION, FILE, MEMBERS, SHARE, Failure, on_each
from ledger import Ledger
from members import merge

CLUSTER = Cluster(Variant())
# The working directory of the operator on every host, and of the test.
WORK = "/mnt/share/work"
passed = []


def begin():
    """The manual calls a member's file pg1.yml, and its reader may use sudo."""
    on_each(ALL, lambda host: host.write("/etc/sudoers.d/postgres", "postgres ALL=(ALL) NOPASSWD: ALL\n", mode="440"))
    APPLICATION.run(f"install -d -o postgres {WORK}; ln -s {FILE} {WORK}/pg1.yml")
    os.chdir(SHARE / "work")


def ok(what):
    passed.append(what)
    print(f"ok: {what}")


def end():
    print(f"{len(passed)} passed, 0 failed")
    return True


def wait(what, condition, seconds=120):
    """Like an operator, it repeats a command, a request or a check that fails."""
    return waiting.wait(what, condition, seconds, every=0.5, tolerates=(OSError, AssertionError, Failure))


def shell(script, host=MEMBERS[0], fails=False, answers=None):
    """Runs commands as postgres. Without `answers`, they have a terminal, and each question is answered with yes."""
    command = f"setsid -w bash -ec {shlex.quote(script)}"
    if answers is None:
        command = f"PAGER=cat script -qec {shlex.quote(f'set -e; {script}')} /dev/null"
    if fails:
        command = f"if {command}; then echo 'It should have failed.'; exit 1; fi"
    output = host.as_postgres(f"cd {WORK}; umask 077\n{command}", text="y\n" * 9 if answers is None else answers,
                              seconds=300)
    return re.sub(r"(?m)^y\n", "", output)


def write(name, text):
    APPLICATION.write(f"{WORK}/{name}", text, "postgres", "600")


def configure(text=manual.FIRST_FILE, hosts=MEMBERS):
    """Writes the members' files after that of the first."""
    on_each(hosts, lambda host: host.write(FILE, manual.for_host(host, text), "postgres", "600"))


def edit(fragment, hosts=MEMBERS):
    """Merges YAML into the members' files."""
    on_each(hosts, lambda host: host.write(FILE, yaml.safe_dump(
        merge(yaml.safe_load(host.run(f"cat {FILE}")), yaml.safe_load(fragment))), "postgres", "600"))


def healthy():
    return CLUSTER.settle(120)


def code(page, heading):
    """The code blocks below a heading. Callers unpack them, so a new block cannot go unnoticed."""
    return [text for _, text in manual.blocks(page, heading)]


def listed(host=MEMBERS[0]):
    """The rows of `matriarch list`, by the members' names."""
    return {row["Member"]: row for row in json.loads(shell("matriarch list --format json 2>/dev/null", host))}


def await_roles(roles, host=MEMBERS[0]):
    """Waits until these hosts have these roles, and the standbys among them stream."""
    wanted = {one.name: (role, "running" if role == "Leader" else "streaming") for one, role in roles.items()}

    def are_listed():
        found = {name: (row["Role"], row["State"]) for name, row in listed(host).items() if name in wanted}
        assert found == wanted, found
        return True

    wait(f"the members are {wanted}", are_listed)


def await_quorum():
    """Like `healthy`, but without a login to PostgreSQL."""
    wanted = [("Leader", "running"), *[("Quorum Standby", "streaming")] * 2]
    wait("one member leads, and two stream",
         lambda: sorted((row["Role"], row["State"]) for row in listed().values()) == wanted)


class Writer:
    """A client on the application's host that inserts rows all the time."""

    def __init__(self):
        self.ledger = Ledger()

    def commits(self):
        """Waits until commits that begin from now on are acknowledged, and returns the last of them."""
        now = time.monotonic()
        wait("the client commits", lambda: sum(write.sent > now for write in self.ledger.writes("client")) >= 3)
        return self.ledger.writes("client")[-1]

    def errors(self):
        return self.ledger.errors("client")

    def assert_nothing_lost(self, primary):
        self.commits()
        assert not application.missing(primary, self.ledger), "acknowledged commits are lost"


def any_primary(hosts):
    """A connection string that finds the primary among these hosts, and soon gives up on one that is lost."""
    return (f"host={','.join(host.address for host in hosts)} target_session_attrs=read-write connect_timeout=5 "
            "keepalives_idle=2 keepalives_interval=1 tcp_user_timeout=5000")


@contextlib.contextmanager
def writing(target):
    writer = Writer()
    with application.writer("client", f"{target} dbname=app user=postgres password={manual.PASSWORD}"):
        writer.commits()
        yield writer
