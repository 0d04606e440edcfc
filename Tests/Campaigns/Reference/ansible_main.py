"""The test of the Ansible collection: runs the steps that the command line asks for. Started by reference.sh."""

import collections
import functools
import sys
import time

import ansible_changes as changes
import ansible_fleet as fleet
import ansible_instances as instances
import ansible_operator as operator
import ansible_patroni as patroni
import ansible_plugins as plugins
import ansible_pools as pools
import ansible_proxies as proxies
import ansible_release as release
import ansible_sessions as sessions
import ansible_site as site
import ansible_starts as starts
import ansible_stores as stores
import ansible_systems as systems
import ansible_timings as timings
import downtime
import hosts
import measurement
import options
from command_line import begin, select


def upgrade_from_repository():
    """The cluster was installed from the package file."""
    site.write_inventory(site.with_repository(site.inventory()))
    return changes.upgrade_package()


Step = collections.namedtuple("Step", "name run")
# The steps up to "fleet-store-lost" need the cluster of "create", those named after "fleet" also its clusters, and
# those after "etcd" need its cluster or store.
STEPS = [
    Step("other-data", starts.refuse_other_data),
    Step("create", starts.create),
    Step("stranger", starts.keep_secrets),
    Step("power-cut", timings.measure),
    Step("calm", timings.stay_calm),
    Step("again", changes.run_again),
    Step("refusals", changes.refuse_changes),
    Step("lockout", changes.refuse_lockout),
    Step("databases", changes.create_databases),
    Step("operator", operator.keep_values),
    Step("failure", operator.report_failure),
    Step("proxies", operator.change_proxies),
    Step("address", proxies.move_address),
    Step("pgbouncer", proxies.add_pgbouncer),
    Step("pgbouncer-hold", proxies.hold_clients),
    Step("hanging", proxies.leave_hanging_proxy),
    Step("sessions", sessions.keep_sessions),
    Step("pools", pools.measure),
    Step("pgbouncer-off", proxies.remove_pgbouncer),
    Step("move", stores.move_to_etcd),
    Step("move-back", stores.move_back),
    Step("add", changes.add_member),
    Step("parameter", changes.change_parameter),
    Step("package", upgrade_from_repository),
    Step("downgrade", changes.downgrade_package),
    Step("credentials", changes.rotate_credentials),
    Step("remove", changes.remove_member),
    Step("lost", changes.forget_lost_member),
    Step("replace", changes.replace_store_host),
    Step("fleet", fleet.create),
    Step("fleet-refusals", fleet.refuse),
    Step("fleet-patch", fleet.patch),
    Step("fleet-store-lost", fleet.lose_store),
    Step("patroni", patroni.replace),
    Step("patroni-unit", patroni.keep_unit),
    Step("patroni-ubuntu", systems.replace_on_ubuntu),
    Step("patroni-redhat", systems.replace_on_red_hat),
    Step("released", starts.upgrade_collection),
    Step("instances", instances.share_hosts),
    Step("postgresql", starts.create_with_newer_postgresql),
    Step("etcd", starts.create_with_etcd),
    Step("etcd-power-cut", timings.measure),
    Step("etcd-calm", timings.stay_calm),
    Step("etcd-replace", changes.replace_store_host),
    Step("site", starts.create_with_site_store),
]
# These need the package of examples/custom-plugins, so they run only when named. `extras plugins` does that.
PLUGIN_STEPS = [
    Step("plugin-create", plugins.create),
    Step("plugin-failover", plugins.fail_over),
    Step("plugin-keep", plugins.keep_plugins),
]
# Those of --ansible-upgrade. Each needs the cluster of the one before it.
RELEASE_STEPS = [
    Step("previous-create", release.create),
    Step("upgrade", release.upgrade),
    Step("upgraded-failover", release.fail_over),
    Step("downgrade", release.downgrade),
    Step("downgraded-failover", release.fail_over),
]


def measuring_steps(chosen):
    """For each store, a new cluster and the rows that the table of downtimes lacks."""
    due = [row for row, _ in measurement.due(downtime.PLAYBOOK, chosen)]
    for store, create in (("zookeeper", starts.create), ("etcd", starts.create_with_etcd)):
        if rows := [row for row in due if row.startswith(f"playbook-{store}-")]:
            yield Step(store, create)
            yield from (Step(row, functools.partial(timings.record, row)) for row in rows)


def select_steps(chosen):
    if chosen.measure:
        return list(measuring_steps(chosen))
    if chosen.ansible_upgrade:
        return select(RELEASE_STEPS, chosen.only)
    return select(STEPS + PLUGIN_STEPS, chosen.only) if chosen.only else STEPS


def main():
    chosen = options.parse()
    if not (steps := select_steps(chosen)):
        measurement.report()
        return 0
    begin()
    try:
        if not chosen.resume:
            site.boot()
        if not chosen.ansible_upgrade:
            site.install_collection()
        with site.serve_repository():
            for step in steps:
                start = time.monotonic()
                print(f"ok: {step.name}: {step.run()} ({time.monotonic() - start:.0f} s)")
        return 0
    except hosts.Failure as failure:
        print(f"FAILED: {failure}")
        return 1
    finally:
        print(f"Logs: {hosts.save_logs('end', hosts=site.EVERY_HOST + [host for host in site.FURTHER if host.init()])}")
        if chosen.measure:
            measurement.report()


sys.exit(main())
