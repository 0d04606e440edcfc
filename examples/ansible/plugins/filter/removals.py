"""The filter that works out what a run would take away from a host."""

import dataclasses
import ipaddress
import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any

# The name by which the operator allows a removal, and its description.
Removal = tuple[str, str]
KINDS = ("local", "host", "hostssl", "hostnossl", "hostgssenc", "hostnogssenc")
METHODS = ("trust", "scram-sha-256", "md5", "password", "gss", "ident", "peer", "ldap", "radius", "cert", "pam",
           "oauth")
SERVICES = {"archive": "the archiving of WAL into {}", "address": "the virtual address {}",
            "pgbouncer": "pgbouncer on port {}"}


def network(text: str) -> "ipaddress.IPv4Network | ipaddress.IPv6Network | None":
    try:
        return ipaddress.ip_network(text, strict=False)
    except ValueError:
        return None


@dataclasses.dataclass(frozen=True)
class Rule:
    """A line of pg_hba.conf. Group names, files and patterns include only themselves."""

    kind: str
    databases: str
    users: str
    address: str
    method: str
    options: tuple[str, ...]

    @classmethod
    def parse(cls, line: str) -> "Rule":
        fields = re.findall(r'(?:"[^"]*"|,\s*|[^\s"])+', re.sub(r'#[^"]*$', "", line))
        if fields[:1] == ["local"]:
            fields.insert(3, "")
        elif len(fields) > 5 and network(fields[4]):
            fields[3:5] = ["/".join(fields[3:5])]
        kind, databases, users, address, method = (fields + [""] * 5)[:5]
        return cls(kind, databases, users, address, method, tuple(fields[5:]))

    def __str__(self) -> str:
        """Without the options, which can contain a password."""
        return " ".join(filter(None, (self.kind, self.databases, self.users, self.address, self.method)))

    def includes(self, other: "Rule") -> bool:
        """Whether this rule matches every connection that the other one matches."""
        return (has_kind(self.kind, other.kind) and has_address(self.address, other.address)
                and all(has_name(self.databases, name) for name in names(other.databases))
                and all(has_name(self.users, name) for name in names(other.users)))

    def may_overlap(self, other: "Rule") -> bool:
        ours, theirs = network(self.address), network(other.address)
        return ((has_kind(self.kind, other.kind) or has_kind(other.kind, self.kind))
                and (ours is None or theirs is None or ours.overlaps(theirs))
                and may_share_name(self.databases, other.databases) and may_share_name(self.users, other.users))

    def admits_anybody(self) -> bool:
        """False for `reject`, and for a typo that the operator is correcting."""
        has_valid_address = "/" not in self.address or network(self.address) is not None
        return self.kind.startswith("include") or self.kind in KINDS and self.method in METHODS and has_valid_address

    def admits_like(self, other: "Rule") -> bool:
        return (self.method, self.options) == (other.method, other.options)


def names(field: str) -> list[str]:
    return re.split(r",\s*", field)


def has_name(field: str, name: str) -> bool:
    return name in names(field) or "all" in names(field) and name != "replication"


def may_share_name(one: str, other: str) -> bool:
    if any(re.match(r'[+@/"]|same(user|role|group)$', name) for name in names(one) + names(other)):
        return True
    return any(has_name(one, name) for name in names(other)) or any(has_name(other, name) for name in names(one))


def has_kind(outer: str, inner: str) -> bool:
    return outer == inner or outer == "host" and inner.startswith("host")


def has_address(outer: str, inner: str) -> bool:
    wide, narrow = network(outer), network(inner)
    if wide is None or narrow is None:
        return outer in (inner, "all")
    return wide.overlaps(narrow) and wide.prefixlen <= narrow.prefixlen


def lost_access(before: list[Rule], after: list[Rule], members: list[str]) -> Iterator[Removal]:
    """PostgreSQL uses the first rule that matches, so a rule is also lost if a different one gets ahead of it."""
    for position, rule in enumerate(before):
        earlier = before[:position]
        if not rule.admits_anybody() or any(other.includes(rule) for other in earlier):
            continue
        if is_of_former_member(rule, before, members):
            continue
        heir = next((index for index, other in enumerate(after) if other.includes(rule)), None)
        if heir is None or not after[heir].admits_like(rule):
            yield f"access:{rule}", f"the access by the pg_hba rule '{rule}'"
            continue
        for other in after[:heir]:
            if other not in earlier and other.may_overlap(rule) and not other.admits_like(rule):
                yield f"access:{other}", f"the present way to log in for the clients that match the new rule '{other}'"


def is_of_former_member(rule: Rule, rules: list[Rule], members: list[str]) -> bool:
    """A member's rules leave with it. Whether it may leave is checked elsewhere."""
    pair = [Rule.parse(f"hostssl {who} {rule.address} scram-sha-256") for who in ("replication replicator", "all all")]
    if rule not in pair and "matriarch_pooler" not in names(rule.users):
        return False
    address, _, length = rule.address.partition("/")
    return length == "32" and address not in members and all(one in rules for one in pair)


def certificate_names(text: str) -> set[str]:
    """Reads both what openssl prints and what it accepts."""
    found = set()
    for kind, name in re.findall(r"\b(DNS|IP)(?: Address)?: *([^\s,]+)", text):
        address = network(name)
        found.add(f"{kind}:{address.network_address if address else name.lower()}")
    return found


def hosts_in(text: str) -> list[str]:
    """The hosts of a list of addresses or URLs, without their ports and paths."""
    bracketed = r"\[[\da-fA-F]*:[\da-fA-F]*:[\w:.%]*\]"
    rest = re.sub(rf"\w+://|{bracketed}|:\d+|/[\w/]*", "", text)
    return re.findall(bracketed, text) + re.findall(r"[\w.-]+", rest)


def servers_of(sections: Mapping[str, Any]) -> set[tuple[str, str]]:
    """The kind of store with each host that its section names."""
    return {(kind, host) for kind, section in sections.items() for key in ("host", "hosts", "url", "proxy", "srv")
            for host in hosts_in(str((section or {}).get(key, "")))}


def rules_of(host: Mapping[str, Any]) -> list[Rule]:
    return [rule for rule in map(Rule.parse, map(str, host["pg_hba"] or [])) if rule.kind]


def lost_package(installed: str, wanted: str) -> Removal:
    """Only a package with a site's own plugins has an epoch."""
    name = f"downgrade:{installed}:{wanted}"
    if ":" in installed and ":" not in wanted:
        return name, f"the plugins of Matriarch {installed}, because the inventory names {wanted}, which lacks them"
    return name, f"Matriarch {installed}, because the inventory names the older {wanted}"


def lost_store(present: Mapping[str, Any], wanted: Mapping[str, Any]) -> list[Removal]:
    hint = "(the playbook migrate_store moves a cluster)"
    if present.get("has_file") and not present["store"]:
        return [("store:plugin", f"a store of your own plugin, which matriarch_store_plugin does not name {hint}")]
    # Only the plugin knows which of its settings select the servers.
    if (plugin := wanted.get("store_plugin")) in present["store"] and present["store"] != wanted["store"]:
        return [(f"store:{plugin}", f"the store {plugin}, unless its changed section still means the same one {hint}")]
    before, after = servers_of(present["store"]), servers_of(wanted["store"])
    return [(f"store:{kind}", f"all servers of the store {kind} {hint}")
            for kind in present["store"] if kind not in wanted["store"] or before and not before & after]


def removals(present: Mapping[str, Any], wanted: Mapping[str, Any], members: list[str]) -> list[dict[str, str]]:
    """Compares only what `wanted` has, because a run leaves the rest alone."""
    found: list[Removal] = []
    if "version" in wanted and present.get("is_newer"):
        found.append(lost_package(present["version"], wanted["version"]))
    if "pg_hba" in wanted:
        found += lost_access(rules_of(present), rules_of(wanted), members)
    if "names" in wanted:
        lost = certificate_names(present.get("names", "")) - certificate_names(wanted["names"])
        found += [(f"name:{name}", f"the name {name} in the certificates") for name in sorted(lost)]
    if wanted.get("store"):
        found += lost_store(present, wanted)
    for service, text in SERVICES.items():
        if service in wanted and present.get(service) and str(present[service]) != str(wanted[service]):
            found.append((f"{service}:{present[service]}", text.format(present[service])))
    # A name needs no quotes on a command line.
    return [{"name": re.sub(r"[^\w./+@-]+", ":", name), "text": text} for name, text in dict.fromkeys(found)]


class FilterModule:
    def filters(self) -> dict[str, Callable[..., list[dict[str, str]]]]:
        return {"removals": removals}
