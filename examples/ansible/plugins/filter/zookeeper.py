"""The filter that turns ZooKeeper's `user:password` into the identity that an access control list has for it."""

import base64
import hashlib
from collections.abc import Callable


def zookeeper_identity(credentials: str) -> str:
    digest = base64.b64encode(hashlib.sha1(credentials.encode()).digest()).decode()
    return f"digest:{credentials.partition(':')[0]}:{digest}"


class FilterModule:
    def filters(self) -> dict[str, Callable[[str], str]]:
        return {"zookeeper_identity": zookeeper_identity}
