"""Patroni's outcomes, each with what it depends on."""

import ast
import functools
import hashlib
import inspect
import json
import pathlib

PATRONI_VERSION = "5.0.0"
HERE = pathlib.Path(__file__).resolve().parent
FILE = HERE / "patroni.jsonl"
# They build the cluster, apply each fault and observe the outcome.
HARNESS = ("hosts.py", "trial.py")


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
    """A function's code, and the constants and functions of its module that it uses."""
    yield (text := code(inspect.getsource(function)))
    for name in sorted({node.id for node in ast.walk(ast.parse(text)) if isinstance(node, ast.Name)}):
        value = function.__globals__.get(name)
        if isinstance(value, int | str | tuple | dict):
            yield f"{name} = {value!r}"
        elif inspect.isfunction(value) and value.__module__ == function.__module__ and value is not function:
            yield from parts(value)


def conditions(fault):
    definition = [*(code((HERE / name).read_text()) for name in HARNESS), *parts(fault.act),
                  repr(fault.arguments), repr(fault.setup)]
    return {"patroni": PATRONI_VERSION, "definition": hashlib.sha256("\n".join(definition).encode()).hexdigest()[:12]}


def is_stale(fault, records, **more_conditions):
    return not (conditions(fault) | more_conditions).items() <= records.get(fault.name, {}).items()


def load():
    return {record["fault"]: record for record in map(json.loads, FILE.read_text().splitlines())}


def save(records, names):
    FILE.write_text("".join(json.dumps(records[name]) + "\n" for name in names if name in records))
