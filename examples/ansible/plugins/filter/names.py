"""Filters that find misspelled names in the inventory."""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

PREFIX = "matriarch_"
GROUPS = [PREFIX + name for name in ("members", "zookeeper", "etcd", "haproxy", "removed")]
ROLES = ("superuser", "replication", "rewind")
# An unknown `name`, its `path` in the inventory, and the `nearest` known name; "" if none is near.
Unknown = dict[str, str]


def distance(left: str, right: str) -> int:
    """The number of insertions, deletions, replacements and swaps of adjacent characters."""
    rows = [list(range(len(right) + 1))]
    for i, one in enumerate(left, 1):
        row = [i]
        for j, other in enumerate(right, 1):
            row.append(min(rows[-1][j] + 1, row[-1] + 1, rows[-1][j - 1] + (one != other)))
            if i > 1 and j > 1 and (one, other) == (right[j - 2], left[i - 2]):
                row[j] = min(row[j], rows[-2][j - 2] + 1)
        rows.append(row)
    return rows[-1][-1]


def nearest(name: str, known: Iterable[str]) -> str:
    """A short name may differ by one edit, and a longer one by two."""
    wanted = name.lower().replace("-", "_")
    near = [(distance(wanted, other), other) for other in known if abs(len(other) - len(wanted)) <= 2]
    near = [(edits, other) for edits, other in near if edits <= (2 if len(other.removeprefix(PREFIX)) > 6 else 1)]
    return min(near)[1] if near else ""


def unknown_variables(names: Iterable[str], public: list[str], internal: list[str]) -> list[Unknown]:
    found = [(name, nearest(name, public)) for name in names if name not in public + internal]
    return [{"name": name, "path": name, "nearest": near} for name, near in found if near or name.startswith(PREFIX)]


def unknown_groups(names: list[str]) -> list[Unknown]:
    absent = [group for group in GROUPS if group not in names]
    found = [(name, nearest(name, absent)) for name in names if name not in GROUPS]
    return [{"name": name, "path": f"The group {name}", "nearest": near} for name, near in found if near]


def walk(tree: Mapping[Any, Any], path: str, rows: list[list[str]], parameters: list[str]) -> Iterator[Unknown]:
    """`rows` has the rest of each known setting below `path`. In those, `*` stands for any name."""
    are_parameters = re.search(r"(^matriarch_parameters|\.postgresql\.parameters\w*)\.$", path) is not None
    known = parameters if are_parameters else [row[0] for row in rows if row[0] != "*"]
    # A null removes a setting, perhaps a misspelled one.
    for key, value in (item for item in tree.items() if item[1] is not None):
        name = str(key).lower() if are_parameters else str(key)
        is_section = isinstance(value, Mapping)
        near = "" if name in known else nearest(name, known)
        wanted = name if name in known else "*"
        below = [row[1:] for row in rows if row[0] == wanted]
        is_free = not are_parameters and ([] in below or bool(below) and is_section)
        if near or name not in known and not is_free:
            yield {"name": str(key), "path": f"{path}{key}", "nearest": near}
        elif is_section and any(below):
            yield from walk(value, f"{path}{key}.", [row for row in below if row], parameters)


def unknown_settings(tree: Mapping[Any, Any], variable: str, settings: list[str],
                     parameters: list[str]) -> list[Unknown]:
    # The reference has `*` in place of these names.
    spelled = [setting.replace("authentication.*", f"authentication.{role}") for setting in settings for role in ROLES]
    spelled += [f"postgresql.recovery_conf.{name}" for name in parameters]
    spelled += [f"bootstrap.dcs.{setting}" for setting in spelled]
    return list(walk(tree, f"{variable}.", [setting.split(".") for setting in set(spelled)], parameters))


def wrong_entries(entries: Iterable[Any], variable: str, keys: list[str]) -> list[str]:
    """What is wrong with a list of roles or databases. No value but a name is shown, because it may be a password."""
    found = []
    for number, entry in enumerate(entries, 1):
        if not isinstance(entry, Mapping):
            found.append(f"Entry {number} of {variable} must have the form {{name: NAME}}.")
            continue
        place = f"the entry {entry.get('name') or number} of {variable}"
        for key in (str(key) for key in entry if key not in keys):
            if near := nearest(key, keys):
                found.append(f"{key} in {place} is unknown; did you mean {near}?")
            else:
                # After a mistake in YAML's punctuation, the key can be a part of a password.
                found.append(f"A key in {place} is unknown; the keys are {', '.join(keys)}.")
        if entry.get("name") in (None, ""):
            found.append(f"Entry {number} of {variable} has no name.")
    return found


class FilterModule:
    def filters(self) -> dict[str, Callable[..., list[Any]]]:
        return {"unknown_variables": unknown_variables, "unknown_settings": unknown_settings,
                "unknown_groups": unknown_groups, "wrong_entries": wrong_entries}
