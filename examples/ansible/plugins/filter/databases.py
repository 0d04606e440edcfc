"""Filters for the roles and databases of the inventory."""

import base64
import contextlib
import hashlib
import hmac
import importlib
import re
from collections.abc import Callable
from typing import Any

ITERATIONS = 4096


def is_installed(collection: str) -> bool:
    try:
        importlib.import_module(f"ansible_collections.{collection}")
    except ImportError:
        return False
    return True


def scram_secret(password: str, seed: str) -> str:
    """What PostgreSQL stores for a password, which so cannot reach its log. The same seed gives the same result."""
    # A value from Ansible Vault is no str yet.
    password = str(password)
    if re.fullmatch(r"SCRAM-SHA-256\$\d+:\S+\$\S+:\S+|md5[0-9a-f]{32}|", password):
        return password
    rules = importlib.import_module("ansible_collections.community.postgresql.plugins.module_utils.saslprep")
    # PostgreSQL also takes a password as it is if it cannot be normalized.
    with contextlib.suppress(ValueError):
        password = rules.saslprep(password)
    salt = hashlib.sha256(seed.encode()).digest()[:16]
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, ITERATIONS)
    stored_key = hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest()
    server_key = hmac.digest(salted, b"Server Key", "sha256")
    parts = (base64.b64encode(part).decode() for part in (salt, stored_key, server_key))
    return "SCRAM-SHA-256${}:{}${}:{}".format(ITERATIONS, *parts)


class FilterModule:
    def filters(self) -> dict[str, Callable[..., Any]]:
        return {"is_installed": is_installed, "scram_secret": scram_secret}
