"""The commands and files of the manual, read from its pages."""

import pathlib
import re
import subprocess
import tempfile

import yaml
from machine import ROOT, Failure


def page(name):
    """The page of this name, in whichever part of the manual it is."""
    [path] = (ROOT / "docs").glob(f"*/{name}")
    return path.read_text()


def blocks(name, heading):
    """The language and the text of each block of code below a heading."""
    section = re.search(rf"^## (?:\d\. )?{re.escape(heading)}\n(.*?)(?=^## |\Z)", page(name), re.S | re.M)
    return re.findall(r"^```(\w*)\n(.*?)^```", section[1] if section else "", re.S | re.M)


def block(name, heading, language, containing=""):
    """The first block of code below a heading that has this text."""
    for kind, code in blocks(name, heading):
        if kind == language and containing in code:
            return code
    raise Failure(f"docs/{name} has no block with '{containing}' below '{heading}'")


def commands(heading, containing=""):
    return block("first-cluster.md", heading, "sh", containing)


def all_commands(heading):
    return "".join(code for kind, code in blocks("first-cluster.md", heading) if kind == "sh")


def for_host(host, text):
    """The first member's file, with this host's name and address."""
    return re.sub(r"\b10\.0\.0\.1\b", host.address, text).replace("pg1", host.name)


def member_file(host):
    return yaml.safe_load(for_host(host, FIRST_FILE))


def example(path):
    return (ROOT / "examples" / path).read_text()


def with_passwords(text):
    """A configuration file after the tutorial's commands that replace its placeholders."""
    with tempfile.TemporaryDirectory() as directory:
        file = pathlib.Path(directory, "matriarch.yml")
        file.write_text(text)
        subprocess.run(["bash", "-ec", commands("Write the file", "change-me")], cwd=directory, check=True, timeout=60)
        return file.read_text()


FIRST_FILE = with_passwords(block("first-cluster.md", "Write the file", "yaml"))
_FILE = yaml.safe_load(FIRST_FILE)
PASSWORD = _FILE["postgresql"]["authentication"]["superuser"]["password"]
REPLICATOR = "user={username} password={password}".format(**_FILE["postgresql"]["authentication"]["replication"])
STORE_LOGIN = _FILE["zookeeper"]["auth_data"]["digest"]
DATA = _FILE["postgresql"]["data_dir"]
BIN = _FILE["postgresql"]["bin_dir"]
ARCHIVE = _FILE["wal_archive"]["directory"]
# For servers without Matriarch.
COPY_TO_ARCHIVE = f"cp %p {ARCHIVE}/%f.$$ && sync {ARCHIVE}/%f.$$ && mv {ARCHIVE}/%f.$$ {ARCHIVE}/%f"
# The file leaves these at their defaults.
TTL = 30
STALL_TIMEOUT = 20
OPERATOR = "{username}:{password}".format(**_FILE["restapi"]["authentication"])
