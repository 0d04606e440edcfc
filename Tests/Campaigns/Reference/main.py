"""Sets up the hosts, runs what the command line asks for, and saves the logs. Started by reference.sh."""

import functools
import importlib
import pathlib
import sys

import acts
import agent_upgrade
import benchmark
import check
import costs
import diagnosis
import downtime
import hosts
import measurement
import options
import restore
import patch_day
import planned
import rows
import site_setup
import soak
import stalls
from command_line import begin, select


def main():
    chosen = options.parse()
    run, occasion = check.run, "end"
    if chosen.restore:
        run = restore.run
    for is_chosen, runner, catalogue in (
        (chosen.soak, soak, acts.catalogue(chosen.profile != "plain")), (chosen.benchmark, benchmark, rows.ROWS),
        (chosen.stalls, benchmark, stalls.ROWS), (chosen.costs, costs, costs.COSTS),
    ):
        if is_chosen:
            run = functools.partial(runner.run, select(catalogue, chosen.only))
    if chosen.script:
        script = pathlib.Path(chosen.script)
        sys.path.append(str(script.parent))
        run, occasion = importlib.import_module(script.stem).run, script.stem.removeprefix("check_")
    if chosen.upgrade_agent:
        run = agent_upgrade.run
    if chosen.diagnose:
        run = diagnosis.run
    if chosen.planned:
        run = planned.run
    if chosen.patch_day:
        run = patch_day.run
    if chosen.measure:
        if not (due := measurement.due(downtime.BY_HAND, chosen)):
            return 0
        run = functools.partial(benchmark.record, due)
    begin()
    try:
        if chosen.soak or chosen.diagnose or chosen.stalls:
            hosts.on_each(hosts.MEMBERS, lambda host: host.add_disk())
        site_setup.install(chosen.upgrade_agent, keeps_logs=bool(chosen.script))
        return 0 if run(chosen) else 1
    except hosts.Failure as failure:
        print(f"FAILED: {failure}")
        return 1
    finally:
        print(f"Logs: {hosts.save_logs(occasion)}")


sys.exit(main())
