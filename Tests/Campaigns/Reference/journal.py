"""What an operator sees in the journal and in `systemctl status`."""

import collections
import json
import re

from hosts import FILE, MEMBERS, Failure, wait

FAILED_RELOAD = "the last reload failed"
PRIORITIES = {"DEBUG": "7", "INFO": "6", "WARNING": "4", "ERROR": "3", "CRITICAL": "2"}


def reload_broken_file(host, other):
    """A reload with an error fails and is shown, the agent keeps running, and the next reload clears it."""

    def shown():
        return [FAILED_RELOAD in host.output("systemctl status --lines=0 matriarch"),
                FAILED_RELOAD in other.as_postgres("matriarch list")]

    agent = host.run("systemctl show --property=MainPID matriarch")
    host.run(f"cp -p {FILE} /tmp/good.yml; echo 'log: {{level: LOUD}}' >>{FILE}")
    try:
        host.run("if systemctl reload matriarch; then echo 'the reload succeeded'; exit 1; fi")
    finally:
        host.run(f"cp -p /tmp/good.yml {FILE}")
    wait("systemctl status and matriarch list show the failed reload", lambda: all(shown()))
    if "reload failed" not in host.run("journalctl -u matriarch -p warning"):
        raise Failure("journalctl -p warning does not show the failed reload")
    host.run("systemctl reload matriarch")
    wait("the failed reload is no longer shown", lambda: not any(shown()))
    if host.run("systemctl show --property=MainPID matriarch") != agent:
        raise Failure("a reload has restarted the agent")
    print("ok: a failed reload is shown until a reload succeeds")


def check_lines():
    """Each line of Matriarch's programs begins with its level, and has that level's priority."""
    counts = collections.Counter()
    for host in MEMBERS:
        for line in host.run("journalctl --all -o json --identifier=matriarch").splitlines():
            entry = json.loads(line)
            level = re.match(r"(\w+): ", entry["MESSAGE"])
            if not level or PRIORITIES.get(level[1].upper()) != entry["PRIORITY"]:
                raise Failure(f"h{host.number}: a line with priority {entry['PRIORITY']}: {entry['MESSAGE']}")
            counts[level[1].upper()] += 1
    if not counts:
        raise Failure("the journals have no line of the agents")
    print("ok: the journals have", ", ".join(f"{count} {level}" for level, count in counts.most_common()))
