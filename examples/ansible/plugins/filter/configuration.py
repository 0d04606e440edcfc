"""Filters that derive parts of a member's configuration."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from ansible.errors import AnsibleError
from ansible.parsing.utils.yaml import from_yaml

STORES = ("zookeeper", "etcd3", "consul")
SECRETS = "/etc/matriarch/secrets/"


def each_in(values: Iterable[str], pattern: str) -> list[str]:
    return [pattern.format(value) for value in values]


def parsed_file(text: str) -> Mapping[str, Any]:
    """A file that is missing or broken counts as empty, so that the playbook can replace it."""
    try:
        tree = from_yaml(text)
    except AnsibleError:
        return {}
    return tree if isinstance(tree, Mapping) else {}


def store_section(configuration: Mapping[str, Any], plugin: str = "") -> dict[str, Any]:
    """`plugin` is the name of a store that the site has added to the program."""
    return {name: value for name, value in configuration.items() if name in (*STORES, plugin)}


def with_store(configuration: Mapping[str, Any], section: Mapping[str, Any], plugin: str = "") -> dict[str, Any]:
    """Puts the section in the place of the present store's."""
    result: dict[str, Any] = {}
    for name, value in configuration.items():
        result.update(section if name in (*STORES, plugin) else {name: value})
    return result


def operator_settings(configuration: Mapping[str, Any], plugin: str, tls: str, credentials: str,
                      secrets: Mapping[str, str]) -> Any:
    """What commands need of a member's configuration, with the control node's files in place of the member's.

    `tls` and `credentials` are directories, and `secrets` has the text of each of the member's secrets.
    """
    member = configuration["name"]
    files = {"/etc/matriarch/ca.crt": f"{tls}/ca.crt", "/etc/matriarch/member.crt": f"{tls}/{member}.crt",
             "/etc/matriarch/member.key": f"{tls}/{member}.key"}
    files.update({SECRETS + name: f"{credentials}/{name}" for name in secrets})
    texts = {SECRETS + name: text for name, text in secrets.items()}

    def moved(value: Any) -> Any:
        if not isinstance(value, Mapping):
            return files.get(value, value) if isinstance(value, str) else value
        if list(value) == ["file"] and value["file"] in texts:
            return texts[value["file"]]
        return {name: moved(inner) for name, inner in value.items()}

    return moved({
        **{name: configuration[name] for name in ("scope", "namespace") if name in configuration},
        **store_section(configuration, plugin),
        # For an outage of the store. A certfile means that the member uses TLS.
        "restapi": {name: configuration["restapi"][name] for name in ("connect_address", "certfile")},
        "ctl": {"authentication": configuration["restapi"]["authentication"], **configuration["ctl"]}})


def memory_parameters(kilobytes: int, connections: int) -> dict[str, str]:
    # Rounded, so that the few megabytes that another kernel reserves cause no restart.
    quarter = max(128, round(kilobytes / 1024 / 4 / 128) * 128)
    megabytes = {
        "shared_buffers": quarter,
        "effective_cache_size": quarter * 3,
        "maintenance_work_mem": min(max(64, quarter // 4), 1024),
        # A query can use it several times.
        "work_mem": min(max(4, quarter // max(connections, 1) // 4), 64),
    }
    return {name: f"{value}MB" for name, value in megabytes.items()}


class FilterModule:
    def filters(self) -> dict[str, Callable[..., Any]]:
        return {"each_in": each_in, "parsed_file": parsed_file, "store_section": store_section,
                "with_store": with_store, "operator_settings": operator_settings,
                "memory_parameters": memory_parameters}
