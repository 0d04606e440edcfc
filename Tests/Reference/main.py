"""Sets up the hosts, runs what the command line asks for, and saves the logs. Started by run.sh."""

import functools
import signal
import sys

import acts
import agent_upgrade
import benchmark
import check
import diagnosis
import hosts
import options
import restore
import patch_day
import rows
import site_setup
import soak


def main():
    chosen = options.parse()
    run = check.run
    if chosen.restore:
        run = restore.run
    if chosen.soak or chosen.benchmark:
        selection = options.select(acts.ACTS if chosen.soak else rows.ROWS, chosen.only or ["*"])
        run = functools.partial(soak.run if chosen.soak else benchmark.run, selection)
    if chosen.upgrade_agent:
        run = agent_upgrade.run
    if chosen.diagnose:
        run = diagnosis.run
    if chosen.patch_day:
        run = patch_day.run
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(130))
    try:
        if chosen.soak or chosen.diagnose:
            hosts.on_each(hosts.MEMBERS, lambda host: host.add_disk())
        site_setup.install(chosen.upgrade_agent)
        return 0 if run(chosen) else 1
    except hosts.Failure as failure:
        print(f"FAILED: {failure}")
        return 1
    finally:
        print(f"Logs: {hosts.save_logs('end')}")


sys.exit(main())
