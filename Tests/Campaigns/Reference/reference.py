"""The reference cluster in use: steps 2 to 5 of the manual, the application, and the judgement at the end."""

import dataclasses
import json
import re
import shlex

import application
import manual
import production
import production_site
from cluster import Cluster, Variant
from database import sql, value
from hosts import APPLICATION, FILE, MEMBERS, Failure, wait
from machine import AUDIT


def build(has_profile=False, is_like_playbook=False, before_reports=lambda cluster: None):
    """Returns the cluster, and the ledger of its writers. `before_reports` is called while nothing holds up replay."""
    variant = production_site.VARIANT if has_profile else Variant()
    cluster = Cluster(dataclasses.replace(variant, is_like_playbook=is_like_playbook))
    if has_profile:
        production_site.install()
    cluster.write_files()
    MEMBERS[0].as_postgres(manual.commands("Write the file", f"doctor {FILE}"))
    cluster.start()
    cluster.create_tables()
    print(MEMBERS[0].as_postgres(manual.commands("Start", "matriarch list")), end="")
    if has_profile:
        production_site.start(cluster.settle())
        ledger = application.start_writers()
    else:
        application.subscribe(cluster)
        ledger = application.start_writers()
        application.wait_for_copies_of_slot(cluster)
    leader = application.settle(cluster, ledger)
    APPLICATION.as_postgres(manual.commands("Connect through a load balancer"))
    if not has_profile:
        leader.as_postgres(manual.all_commands("Make backups"))
    before_reports(cluster)
    if has_profile:
        production_site.start_clients()
    application.start_reports()
    print("ok: the cluster has a backup, writers on four paths, "
          f"{'the production profile' if has_profile else 'a subscriber'}, and reports on the standbys")
    return cluster, ledger


def make_ready(cluster, leader):
    """Before an act: each standby has a complete copy of the slot, and a report that holds up replay."""
    if not cluster.variant.has_profile and not application.is_slot_copied(cluster):
        # After a change of leader, the copies become complete only while replay goes on.
        application.stop_reports()
        try:
            application.wait_for_copies_of_slot(cluster)
        finally:
            application.start_reports()
    application.wait_until_replay_is_held(leader)


def rows_from_archive(leader, has_profile=False):
    """Recovers the oldest backup to the end of the archive, and counts the writers' rows there."""
    segment = sql(leader, "select pg_walfile_name(pg_switch_wal())")[0][0]
    query = f"select count(*) = 0 from pg_ls_archive_statusdir() where name ~ 'ready$' and name <= '{segment}.ready'"
    wait("the last segment is archived", lambda: value(leader, query), 120)
    # The profile's staging_command chooses the oldest backup itself.
    oldest = ""
    if not has_profile:
        backups = json.loads(leader.as_postgres("matriarch backup list --format json"))
        oldest = min(backup["backup"] for backup in backups if backup["state"] == "complete")
    answer = leader.as_postgres(
        f"matriarch backup rehearse {oldest} --database app --sql \"select 'rows=' || count(*) from writes\"",
        seconds=900)
    return int(re.search(r"rows=(\d+)", answer)[1])


def audit(leader, has_profile=False):
    """Runs the audit on the leader's host, and returns whether it passes. No client may write meanwhile."""
    archive = production.audit_options(production_site.DIRECTORY) if has_profile else ["--backups", manual.ARCHIVE]
    command = ["env", f"PGPASSWORD={manual.PASSWORD}", "python3", "-", "--pg-bin", manual.BIN, "--dir", "/var/tmp",
               "--timeout", "900", *archive,
               *(f"{host.name}=host={host.address} user=postgres" for host in MEMBERS)]
    try:
        script = AUDIT.read_text()
        output = leader.as_postgres(shlex.join(command), text=script, seconds=3600)
    except Failure as failure:
        print(f"FAILED: the audit: {failure}")
        return False
    print("ok: the audit: " + "; ".join(output.splitlines()[:-1]))
    return True


def judge(cluster, ledger):
    """Ends the application, prints what it was told beside what the servers have, and returns whether they agree."""
    application.stop_reports()
    application.stop_writers()
    leader = cluster.settle()
    if has_profile := cluster.variant.has_profile:
        production_site.stop(leader)
    print(f"{len(ledger.acknowledged())} commits were acknowledged")
    # First, because reading the primary can repair the standbys.
    is_sound = audit(leader, has_profile)
    rows = sql(leader, "select count(*) from writes")[0][0]
    return all([
        is_sound,
        verdict(application.missing(leader, ledger), "lost commits"),
        verdict(ledger.doubles(), "double acknowledgements"),
        has_profile or verdict(application.missing_at_subscriber(ledger), "commits that the subscriber lacks"),
        verdict(rows - rows_from_archive(leader, has_profile), "rows that a recovery from the archive lacks"),
    ])


def verdict(count, what):
    print(f"{'FAILED' if count else 'ok'}: {count} {what}")
    return not count
