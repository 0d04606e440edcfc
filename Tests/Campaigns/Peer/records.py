"""The peers and their outcomes, each with what it depends on."""

import ast
import dataclasses
import functools
import hashlib
import inspect
import json
import pathlib

from catalogue import FAULTS
from planned import OPERATIONS

PATRONI_VERSION = "5.0.0"
HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[2]
# They build the cluster, apply each fault and observe the outcome.
HARNESS = ("hosts.py", "trial.py")


@dataclasses.dataclass(frozen=True)
class Peer:
    # Its word after --record, in its records and in their file's name.
    key: str
    name: str
    version: str
    faults: dict
    # The text that may have a table of excuses, and what messages call it.
    page: str
    page_name: str

    @property
    def file(self):
        return HERE / f"{self.key}.jsonl"


def last_release(change_log):
    """It has the second section of the change log, and the first one has the excuses."""
    newest, previous = change_log.split("\n## ")[1:3]
    version = previous.split()[0]
    return Peer("release", version, version, FAULTS | OPERATIONS, newest, "the change log")


PATRONI = Peer("patroni", "Patroni", PATRONI_VERSION, FAULTS, (ROOT / "docs/reference/features.md").read_text(),
               "the manual")
RELEASE = last_release((ROOT / "CHANGELOG.md").read_text())
PEERS = {peer.key: peer for peer in (PATRONI, RELEASE)}


@functools.cache
def code(source):
    """The source without its layout, comments, documentation and decorators, which register other faults too."""
    tree = ast.parse(source)
    for node in ast.walk(tree):
        if isinstance(node, ast.Module | ast.ClassDef | ast.FunctionDef) and ast.get_docstring(node):
            node.body = node.body[1:]
    for node in tree.body:
        if isinstance(node, ast.FunctionDef):
            node.decorator_list = []
    return ast.unparse(tree)


def parts(function):
    """A function's code, and the constants and functions of the catalogue that it uses."""
    yield (text := code(inspect.getsource(function)))
    for name in sorted({node.id for node in ast.walk(ast.parse(text)) if isinstance(node, ast.Name)}):
        value = function.__globals__.get(name)
        if isinstance(value, int | str | tuple | dict):
            yield f"{name} = {value!r}"
        elif inspect.isfunction(value) and value.__module__ == "catalogue" and value is not function:
            yield from parts(value)


def conditions(peer, fault):
    files = [*HARNESS, *["planned.py"] * (fault.name in OPERATIONS)]
    definition = [*(code((HERE / name).read_text()) for name in files), *parts(fault.act),
                  repr(fault.arguments), repr(fault.setup)]
    return {peer.key: peer.version, "definition": hashlib.sha256("\n".join(definition).encode()).hexdigest()[:12]}


def is_stale(peer, fault, records, **more_conditions):
    return not (conditions(peer, fault) | more_conditions).items() <= records.get(fault.name, {}).items()


def load(peer):
    lines = peer.file.read_text().splitlines() if peer.file.exists() else []
    return {record["fault"]: record for record in map(json.loads, lines)}


def save(peer, records):
    peer.file.write_text("".join(json.dumps(records[name]) + "\n" for name in peer.faults if name in records))
