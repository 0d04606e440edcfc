"""The command line. It needs only the standard library, so that reference.sh can check it before anything is built."""

import argparse
import os


def positive(text):
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)


def existing_file(text):
    if not os.path.isfile(text):
        raise argparse.ArgumentTypeError(f"no such file: {text}")
    return os.path.abspath(text)


def parse():
    parser = argparse.ArgumentParser(prog="Tests/run.sh extras hosts", allow_abbrev=False)
    parser.add_argument("--trace", action="store_true", help="print the agents' decisions after each act")
    parser.add_argument("--keep", action="store_true", help="leave the hosts running at the end")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--patch-day", action="store_true", help="a minor update of PostgreSQL, judged by a client")
    mode.add_argument("--soak", type=positive, metavar="SECONDS", help="random acts for so long, each at least once")
    mode.add_argument("--planned", type=positive, metavar="COUNT",
                      help="so many planned operations behind pgbouncer; takes --seed, --no-matriarch and --no-patroni")
    mode.add_argument("--benchmark", action="store_true", help="measure each row of the table")
    mode.add_argument("--measure", action="store_true",
                      help="measure what the manual's table of downtimes lacks, and write the results and the table")
    mode.add_argument("--stalls", action="store_true", help="the same for a primary that cannot commit")
    mode.add_argument("--costs", action="store_true", help="measure an idle cluster, and `list --all`, on each store")
    mode.add_argument("--script", type=existing_file, metavar="FILE",
                      help="call this Python file's run(options) when the hosts are ready; "
                           "Tests/Campaigns/Extras has such files")
    mode.add_argument("--diagnose", action="store_true", help="twelve ordinary faults, and what `list` says about each")
    mode.add_argument("--restore", action="store_true", help="restore a dropped table in place, and undo that")
    mode.add_argument("--upgrade-agent", type=existing_file, metavar="PACKAGE",
                      help="begin with this .deb of the previous release, and upgrade the agents")
    mode.add_argument("--ansible", action="store_true", help="only the test of the Ansible collection")
    mode.add_argument("--ansible-upgrade", action="store_true",
                      help="upgrade a cluster of the previous release with Ansible, and downgrade it")
    mode.add_argument("--manual", action="store_true", help="only the test of the manual steps")
    parser.add_argument("--only", action="append", metavar="NAME",
                        help="this act, row or step; may be repeated, or have *")
    ansible = parser.add_argument_group("with --ansible or --ansible-upgrade")
    ansible.add_argument("--resume", action="store_true", help="use the hosts that a run with --keep has left running")
    soak = parser.add_argument_group("with --soak")
    soak.add_argument("--seed", type=int, metavar="N", help="repeats the order of an earlier run")
    soak.add_argument("--profile", choices=("production", "plain"),
                      help="production (the default): see Tests/Support/Profile; "
                           "plain: the manual's cluster and a subscriber")
    benchmark = parser.add_argument_group("with --benchmark, --stalls or --costs")
    benchmark.add_argument("--rounds", type=positive, default=3, metavar="N", help="rounds of each cell (3)")
    benchmark.add_argument("--patroni-rounds", type=positive, default=3, metavar="N", help="those of Patroni (3)")
    benchmark.add_argument("--limit", type=positive, default=40, metavar="SECONDS",
                           help="give up on a cell after so long without a write (40)")
    benchmark.add_argument("--idle-seconds", type=positive, default=120, metavar="SECONDS",
                           help="how long an idle cluster rests, and is then measured (120)")
    for name in ("matriarch", "patroni", "floor"):
        benchmark.add_argument(f"--no-{name}", action="store_true", help="leave this column out")
    options = parser.parse_args()
    selective = ("soak", "benchmark", "measure", "stalls", "costs", "script", "ansible", "ansible-upgrade")
    if options.only and not any(getattr(options, name.replace("-", "_")) for name in selective):
        parser.error(f"--only needs one of --{', --'.join(selective)}")
    if options.profile and not options.soak:
        parser.error("--profile needs --soak")
    if options.resume and not (options.ansible or options.ansible_upgrade):
        parser.error("--resume needs --ansible or --ansible-upgrade")
    return options


if __name__ == "__main__":
    parse()
