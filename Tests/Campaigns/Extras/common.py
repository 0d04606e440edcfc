"""What the tests of the manual add to the reference hosts: an operator's shell and a count of checks."""

import json
import os
import re
import shlex
import urllib.request

import manual
import waiting
import yaml
from cluster import FILE, Cluster, Variant, merge
from hosts import ALL, APPLICATION, MEMBERS, SHARE, Failure, on_each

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


def get(url):
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=5) as answer:
        return json.load(answer)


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
    return CLUSTER.wait_until_whole(120)
