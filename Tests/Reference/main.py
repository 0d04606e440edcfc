"""Sets up the hosts, runs what the command line asks for, and saves the logs. Started by run.sh."""

import signal
import sys

import check
import hosts
import options
import site_setup


def main():
    chosen = options.parse()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(130))
    try:
        site_setup.install()
        return 0 if check.run(chosen) else 1
    except hosts.Failure as failure:
        print(f"FAILED: {failure}")
        return 1
    finally:
        print(f"Logs: {hosts.save_logs('end')}")


sys.exit(main())
