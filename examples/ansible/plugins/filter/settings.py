"""Filters for the dynamic configuration, and for what follows from it."""

import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

KERNEL_RETRANSMISSIONS = 15


def timings_to_set(current: Mapping[str, Any], own: Mapping[str, Any], is_requested: bool) -> dict[str, Any]:
    """Those of the playbook's timings that overwrite no operator's choice.

    The playbook sets them together. So if a synchronous cluster lacks only some, an operator has removed them.
    """
    missing = [name for name in own if current.get(name) is None]
    is_synchronous = str(current.get("synchronous_mode")).lower() in ("quorum", "true", "on", "yes")
    are_new = is_requested or len(missing) == len(own) or not is_synchronous
    return {name: own[name] for name in missing if are_new}


def timings_to_remove(current: Mapping[str, Any], own: Mapping[str, Any]) -> dict[str, None]:
    return {name: None for name, value in own.items() if str(current.get(name)) == str(value)}


def leaves(tree: Mapping[str, Any], path: str = "") -> Iterator[tuple[str, str]]:
    for name, value in tree.items():
        if isinstance(value, Mapping) and value:
            yield from leaves(value, f"{path}{name}.")
        elif value is not None and value != {}:
            yield f"{path}{name}", value if isinstance(value, str) and value else json.dumps(value)


def changed_settings(before: Mapping[str, Any], after: Mapping[str, Any]) -> list[str]:
    old, new = dict(leaves(before)), dict(leaves(after))
    return [f"{name}: from {old.get(name, '(not set)')} to {new.get(name, '(not set)')}"
            for name in sorted(old.keys() | new.keys()) if old.get(name) != new.get(name)]


def retransmissions(outages: Iterable[Any], least: int) -> int:
    """How often TCP must retransmit, so that a connection survives each outage. These are seconds, or None.

    The first interval is 0.2 s, and each further one is twice as long, up to 120 s.
    """
    try:
        longest = max((float(outage) for outage in outages if outage is not None), default=0)
    except (TypeError, ValueError):
        return KERNEL_RETRANSMISSIONS
    return next((count for count in range(least, KERNEL_RETRANSMISSIONS)
                 if sum(min(0.2 * 2**number, 120) for number in range(count)) > longest), KERNEL_RETRANSMISSIONS)


class FilterModule:
    def filters(self) -> dict[str, Callable[..., Any]]:
        return {"timings_to_set": timings_to_set, "timings_to_remove": timings_to_remove,
                "changed_settings": changed_settings, "retransmissions": retransmissions}
