"""The command line. It needs only the standard library, so that run.sh can check it before anything is built."""

import argparse


def parse():
    parser = argparse.ArgumentParser(prog="Tests/run.sh extras hosts", allow_abbrev=False)
    parser.add_argument("--trace", action="store_true", help="print the agents' decisions after each act")
    parser.add_argument("--keep", action="store_true", help="leave the hosts running at the end")
    return parser.parse_args()


if __name__ == "__main__":
    parse()
