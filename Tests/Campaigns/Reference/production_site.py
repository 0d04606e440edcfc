"""The production profile of Tests/Support/Profile on the reference cluster."""

import json
import shlex

import manual
import production
from cluster import Variant
from hosts import ALL, APPLICATION, MEMBERS, Failure, on_each, wait

# Like pgBackRest's default directories, it is not on the disk of the data.
DIRECTORY = "/var/lib/profile"
TABLESPACE = "/var/lib/postgresql/tablespace"
SCRIPT = f"{DIRECTORY}/profile.sh"
VARIANT = Variant(archive=False, settings=json.dumps(production.settings(DIRECTORY)), has_profile=True)


def conninfo(host):
    return f"host={host.address} user=postgres dbname=postgres password={manual.PASSWORD} connect_timeout=2"


def perform(host, *words):
    host.as_postgres(shlex.join(["env", f"PGPASSWORD={manual.PASSWORD}", SCRIPT, *words]), seconds=300)


def insist(what, host, verb, seconds):
    """Repeats a verb of the script until it succeeds."""
    complaints = []

    def succeeds():
        try:
            perform(host, verb, conninfo(host))
        except Failure as failure:
            complaints.append(failure)
            return False
        return True

    try:
        wait(what, succeeds, seconds, every=1)
    except Failure as failure:
        raise Failure(f"{failure}: {complaints[-1]}") from None


def install():
    files = production.files(profile=DIRECTORY, repository=manual.ARCHIVE, data=manual.DATA, port=5432,
                             sockets="/run/postgresql")

    def copy(host):
        host.run(f"install -d -o postgres -m 700 {DIRECTORY} {TABLESPACE}")
        for name, text in files.items():
            host.write(f"{DIRECTORY}/{name}", text, "postgres", "700")

    on_each(ALL, copy)


def start(leader):
    perform(leader, "create", conninfo(leader), TABLESPACE)
    on_each(MEMBERS, lambda host: perform(host, "alter-system", conninfo(host)))
    back_up(leader)


def start_clients():
    for host in MEMBERS:
        APPLICATION.start_job(f"profile-{host.name}", SCRIPT, "client", conninfo(host))


def back_up(leader):
    perform(leader, "back-up")


def is_at_work():
    """Prints and returns whether all members show that."""
    try:
        for host in MEMBERS:
            # pg_cron runs its job once a minute.
            insist(f"the profile is at work on {host.name}", host, "check", 120)
    except Failure as failure:
        print(f"FAILED: {failure}")
        return False
    print("ok: each member has the profile's settings, and what its load and its job have written")
    return True


def stop(leader):
    for host in MEMBERS:
        APPLICATION.stop_job(f"profile-{host.name}")
    insist("the profile's writes end", leader, "rest", 60)
