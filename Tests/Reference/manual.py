"""The commands and files of the manual, read from its pages."""

import re

import yaml
from hosts import ROOT, Failure


def block(page, heading, language, containing=""):
    """The first block of code below a heading that has this text."""
    text = (ROOT / "docs" / page).read_text()
    section = re.search(rf"^## (?:\d\. )?{re.escape(heading)}\n(.*?)(?=^## |\Z)", text, re.S | re.M)
    for kind, code in re.findall(r"^```(\w*)\n(.*?)^```", section[1] if section else "", re.S | re.M):
        if kind == language and containing in code:
            return code
    raise Failure(f"docs/{page} has no block with '{containing}' below '{heading}'")


def commands(heading, containing=""):
    return block("first-cluster.md", heading, "sh", containing)


def member_file(host):
    """The agent's file, with this host's name and address."""
    text = block("first-cluster.md", "Write the file", "yaml")
    return yaml.safe_load(re.sub(r"\b10\.0\.0\.1\b", host.address, text).replace("pg1", host.name))


def example(path):
    return (ROOT / "examples" / path).read_text()


_FILE = yaml.safe_load(block("first-cluster.md", "Write the file", "yaml"))
PASSWORD = _FILE["postgresql"]["authentication"]["superuser"]["password"]
REPLICATOR = "user={username} password={password}".format(**_FILE["postgresql"]["authentication"]["replication"])
DATA = _FILE["postgresql"]["data_dir"]
BIN = _FILE["postgresql"]["bin_dir"]
ARCHIVE = _FILE["wal_archive"]["directory"]
# For servers without Matriarch.
COPY_TO_ARCHIVE = f"cp %p {ARCHIVE}/%f.$$ && sync {ARCHIVE}/%f.$$ && mv {ARCHIVE}/%f.$$ {ARCHIVE}/%f"
# The file leaves these at their defaults.
TTL = 30
STALL_TIMEOUT = 20
OPERATOR = "{username}:{password}".format(**_FILE["restapi"]["authentication"])
