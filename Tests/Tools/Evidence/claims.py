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
          "On ZooKeeper, Patroni and Matriarch replace each other in one cluster, member by member, while clients "
          "write. On etcd, they also do so all at once, with permanent slots and two sites. "
          "The commands are compared with the real `patronictl`. With asynchronous replication, Matriarch gets "
          "the same faults as Patroni did in a recorded run. It may do more harm only where "
          "[the manual](features.md#where-matriarch-interrupts-more) gives the reason.",
          ("long", "exchange", "exchange-17", "peer")),
    Claim("Stores, bootstrap methods, replica methods and callbacks are plugins",
          "A separate package adds plugins of each kind, and runs a cluster with them. The built-in stores and "
          "methods pass the conformance tests that are offered to such packages.",
          ("short", "long")),
    Claim("the ZooKeeper plugin supports TLS, Kerberos and shared ensembles",
          "The plugin runs against real servers with TLS, and with a chroot, quotas and restricted parent nodes. Whole "
          "clusters run with TLS, and with a real KDC.",
          ("short", "long", "ansible-13", "kerberos", "packages")),
    Claim("scripts are called with Patroni's arguments",
          "Callbacks, bootstrap scripts and replica scripts record their arguments, which the tests compare with fixed "
          "lists.",
          ("short",)),
    Claim("creates a cluster of three members with ZooKeeper, HAProxy and TLS",
          "The playbook runs on new hosts, and a client without TLS or credentials must be refused. The soak and most "
          "faults below use the playbook's settings for replication and failover, but not the playbook itself. The "
          "faults run without TLS and HAProxy.",
          ("ansible-13", "ansible")),
    Claim("A failover takes a few seconds",
          "The soak fails if writes through HAProxy stop for more than 3 s in a switchover, or 5 s after the loss of "
          "the leader's host. It allows more if ZooKeeper's leader is lost too, if the standbys have much WAL to "
          "replay, or after a recent failover. The times themselves are [a measurement](performance.md#downtime), "
          "which no step checks.",
          ("soak",)),
    Claim("An automatic failover loses no acknowledged commit",
          "Clients write to a cluster in quorum mode while processes, hosts, disks, networks and the store fail. One "
          "acknowledged row that the last primary lacks fails the step. Most of these faults have a lease of 4 s, and "
          "the soak has the default of 30 s. On etcd and Consul, the core includes only the faults of the store. The "
          "simulator checks the same in each synchronous run, except after a manual failover or promotion, a restore "
          "from a snapshot, or turning `synchronous_mode` off.",
          (*(f"faults-zookeeper-{part}" for part in FAULT_PARTS), "faults-etcd-store", "faults-consul-store", "soak",
           "seeds-first", "seeds", "planted")),
    Claim("A separate guard process stops the primary before its lease expires",
          "The leader's agent, its guard or both are killed or suspended, and its host is cut off. A step fails if "
          "two members acknowledge new writes at the same time. Some of these faults also run with asynchronous "
          "replication, where only fencing prevents that. If the store is down and failsafe mode is off, the primary "
          "must acknowledge nothing after its lease has expired. A frozen host is only measured, except in a takeover. "
          "So is a guard that is suspended together with the postmaster.",
          ("faults-zookeeper-processes", "faults-zookeeper-hosts", "faults-zookeeper-store", "async-zookeeper",
           "async-etcd", "async-consul")),
    Claim("A primary that has been unable to commit for 20 s is replaced",
          "The soak freezes the leader's disk with the default timeout, and requires a write within 28 s on a direct "
          "connection. The other kinds of stalls have a timeout of 3 s. Short stalls and an overload must cause no "
          "failover.",
          ("soak", "faults-zookeeper-stalls")),
    Claim("The primary keeps running while ZooKeeper is down",
          "ZooKeeper is suspended, cut off or emptied, or it is killed and stays down for up to ten minutes. With "
          "failsafe mode, PostgreSQL must not restart, and writes must not stop for 2 s.",
          ("faults-zookeeper-store", "faults-zookeeper-hosts", "soak")),
    Claim("for PostgreSQL 13 to 19",
          "Each version gets the tests that depend on it: bootstrap, switchover, crashes, `pg_rewind`, slots and "
          "synchronous replication. The faults, the soak and nearly all of the two suites use PostgreSQL 15.",
          tuple(f"version-{version}" for version in VERSIONS)),
    Claim("The packages run on Debian 12 and 13, and with the glibc of RHEL 9",
          "The package is installed, upgraded and removed on Debian 12. Its programs fail over on Debian 13, and with "
          "glibc 2.34.",
          ("package-life", "packages", "ansible-13")),
]
