"""What the programs of the campaigns have in common."""

import fnmatch
import os
import pathlib
import random
import signal
import sys

from machine import ROOT


def begin():
    """Prints each line at once, and lets SIGTERM clean up as an interrupt does."""
    sys.stdout.reconfigure(line_buffering=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(130))


def path(text):
    return pathlib.Path(text).resolve()


def select(catalogue, patterns):
    """The names, or the entries with a `name`, that match one of the patterns of --only. Without patterns, all do."""
    entries = [(getattr(one, "name", one), one) for one in catalogue]
    names, patterns = [name for name, _ in entries], patterns or ["*"]
    for pattern in patterns:
        if not fnmatch.filter(names, pattern):
            print(f"error: {pattern} is none of {', '.join(names)}", file=sys.stderr)
            sys.exit(2)
    return [one for name, one in entries if any(fnmatch.fnmatch(name, pattern) for pattern in patterns)]


def parse_with_common_options(parser):
    """Begins a campaign on local_cluster.py."""
    add, variable = parser.add_argument, os.environ.get
    add("--bin", type=path, default=variable("MATRIARCH_BIN"), metavar="DIR", help="has matriarch and matriarch-guard")
    add("--pg-bin", type=path, default=variable("MATRIARCH_PG_BIN"), metavar="DIR", help="has PostgreSQL's programs")
    add("--seed", type=int, default=variable("MATRIARCH_FIRST_SEED") or random.randrange(10 ** 6))
    add("--account", default=variable("MATRIARCH_ACCOUNT", "matriarch"), help="the user that runs the cluster")
    add("--dir", type=path, help="where the clusters are created (default: TMPDIR)")
    add("--logs", type=path, default=ROOT / ".build/audit-logs", metavar="DIR",
        help="gets the logs of a failure (default: .build/audit-logs)")
    add("--keep", action="store_true", help="also keep the data of a cluster that has failed")
    options = parser.parse_args()
    if not (options.bin and options.pg_bin and os.geteuid() == 0):
        parser.error("it needs --bin, --pg-bin and root")
    begin()
    return options
