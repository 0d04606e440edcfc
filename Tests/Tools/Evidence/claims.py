"""What the README claims, and which steps test each claim. evidence_test.py compares the quotations with the README."""

from typing import NamedTuple

from steps import FAULT_PARTS, VERSIONS


class Claim(NamedTuple):
    # In the README's words.
    quotation: str
    # What the steps do, and where that falls short of the claim.
    test: str
    steps: tuple


CLAIMS = [
    Claim("Matriarch is a drop-in replacement for Patroni",
          "Patroni and Matriarch replace each other in one cluster, member by member, while clients write. The "
          "commands are compared with the real `patronictl`. The same faults hit both agents, and Matriarch may do "
          "more harm only where [the manual](features.md#where-matriarch-interrupts-more) gives the reason.",
          ("long", "peer")),
    Claim("Stores, bootstrap methods, replica methods and callbacks are plugins",
          "A package of its own adds plugins of each kind, and runs a cluster with them. The built-in stores and "
          "methods pass the conformance tests that are offered to such packages.",
          ("short", "long")),
    Claim("the ZooKeeper plugin supports TLS, Kerberos and shared ensembles",
          "The plugin and whole clusters run against real servers with TLS, a real KDC, and other tenants.",
          ("short", "long")),
    Claim("scripts are called with Patroni's arguments",
          "Callbacks, bootstrap scripts and replica scripts record their arguments, which the tests compare.",
          ("short", "long")),
    Claim("A failover takes a few seconds",
          "The soak fails if a failover or a switchover stops writes for longer than its bound, which is about twice "
          "the usual time. The times themselves are [a measurement](performance.md#downtime), and no step.",
          ("soak",)),
    Claim("An automatic failover loses no acknowledged commit",
          "Clients write to a cluster with the playbook's quorum mode while processes, hosts, disks, networks and the "
          "store fail. One acknowledged row that the last primary lacks fails the step. On etcd and Consul, only the "
          "faults of the store have run with these settings. The simulator checks the same in each synchronous run.",
          (*(f"faults-zookeeper-{part}" for part in FAULT_PARTS), "faults-etcd-store", "faults-consul-store", "soak",
           "seeds-first", "seeds", "planted")),
    Claim("A separate guard process stops the primary before its lease expires",
          "The leader's agent, its guard or both are killed or suspended, and its host is cut off. A step fails if "
          "the old primary acknowledges a write after its successor has, also with asynchronous replication. A frozen "
          "host is only measured.",
          ("faults-zookeeper-processes", "faults-zookeeper-hosts", "async-zookeeper", "async-etcd", "async-consul")),
    Claim("A primary that has been unable to commit for 20 s is replaced",
          "The soak freezes the leader's disk with the default timeout, and requires a write within 28 s. The other "
          "kinds of stalls have a timeout of 3 s. Short stalls and an overload must cause no failover.",
          ("soak", "faults-zookeeper-stalls")),
    Claim("The primary keeps running while ZooKeeper is down",
          "ZooKeeper is killed, suspended, cut off or emptied, for up to ten minutes. With the playbook's settings, "
          "PostgreSQL must not restart, and no write may wait for 2 s.",
          ("faults-zookeeper-store", "soak")),
    Claim("for PostgreSQL 13 to 19",
          "Each version gets the tests that depend on it: bootstrap, switchover, crashes, `pg_rewind`, slots and "
          "synchronous replication. The faults, the soak and the two suites use PostgreSQL 15.",
          tuple(f"version-{version}" for version in VERSIONS)),
    Claim("The packages run on Debian 12 and 13, and with the glibc of RHEL 9",
          "The package is installed, upgraded and removed on Debian 12. Its programs fail over on Debian 13, and with "
          "glibc 2.34.",
          ("package-life", "packages", "ansible-13")),
]
