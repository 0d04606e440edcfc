"""Runs a cluster and two proxies behind the manual's rule sets, and then takes rules away. Started by extras.sh."""

import contextlib

import ensemble
import manual
from cluster import others
from common import CLUSTER, begin, code, configure, end, healthy, ok, shell, wait, writing
from database import sql, value
from hosts import APPLICATION, MEMBERS, Host, on_each

PAGE = "firewall.md"
PROXIES = [Host(6), Host(7)]
VIRTUAL_ADDRESS = "10.0.0.100"
# The Ansible collection also sends its advertisements to each peer's own address.
KEEPALIVED = """vrrp_instance test {{
    interface eth0
    virtual_router_id 100
    unicast_peer {{
        {peer}
    }}
    virtual_ipaddress {{
        {address}/32
    }}
}}
"""


def load(host, rules):
    [commands] = code(PAGE, "Loading the rules")
    host.write("/etc/nftables.conf", rules)
    host.run(commands)


def connects(host, address, port):
    return "open" in host.output(f"timeout 3 bash -c '</dev/tcp/{address}/{port}' 2>/dev/null && echo open")


def forbidden():
    """Connections that the rules must prevent, each to a port on which a server listens."""
    store = ensemble.leader()
    return [
        *((APPLICATION, store.address, port) for port in (5432, 8008)),
        *((host, store.store_address, port) for host in (APPLICATION, PROXIES[0]) for port in (2181, 2888, 3888)),
        (store, PROXIES[0].address, 5000),
    ]


def holders():
    _, show = code(PAGE, "Checking the rules")
    return [host for host in PROXIES if VIRTUAL_ADDRESS in host.run(show)]


def start_proxies():
    for host, peer in (PROXIES, reversed(PROXIES)):
        for name in ("haproxy.cfg", "haproxy-reload.lua"):
            host.write(f"/etc/haproxy/{name}", manual.example(f"clients/{name}"))
        host.write("/etc/keepalived/keepalived.conf", KEEPALIVED.format(peer=peer.address, address=VIRTUAL_ADDRESS))
        host.run("systemctl restart haproxy keepalived")


@contextlib.contextmanager
def blocked(hosts, match):
    """Drops packets before the page's rules see them, also those of open connections."""
    on_each(hosts, lambda host: host.run(f"nft insert rule inet filter input iif eth0 {match} drop"))
    yield
    on_each(hosts, lambda host: host.run("systemctl reload nftables"))


def doctor(host):
    """Its warnings and errors."""
    command, _ = code(PAGE, "Checking the rules")
    return shell(f"{command.strip()} --quiet || true", host)


def behind_rules():
    """Every connection is made after the rules are in force."""
    on_each(MEMBERS, lambda host: host.run("systemctl restart zookeeper"))
    wait("the ensemble serves", ensemble.is_whole)
    start_proxies()
    configure()
    CLUSTER.start()
    CLUSTER.create_tables()
    command, _ = code(PAGE, "Checking the rules")
    for host in MEMBERS:
        shell(command, host)
    ok("the ensemble and the cluster start behind the rules, and doctor has no error on any member")
    with writing(f"host={VIRTUAL_ADDRESS} port=5000 connect_timeout=5") as writer:
        shell("matriarch switchover --force")
        leader = healthy()
        writer.assert_nothing_lost(leader)
        leader.cut_power()
        successor = wait("a standby is promoted", lambda: next(
            (host for host in others(leader) if value(host, "select not pg_is_in_recovery()")), None))
        writer.assert_nothing_lost(successor)
        leader.switch_on()
        healthy()
    assert "policy drop" in leader.run("nft list ruleset"), "the rules are gone after a boot"
    assert len(holders()) == 1
    ok("a client writes through the virtual address during a switchover and a failover")


def others_are_kept_out():
    attempts = forbidden()
    assert not any(on_each(attempts, lambda attempt: connects(*attempt)))
    on_each([*MEMBERS, *PROXIES], lambda host: host.run("systemctl stop nftables"))
    assert all(on_each(attempts, lambda attempt: connects(*attempt))), "a port is closed even without the rules"
    on_each([*MEMBERS, *PROXIES], lambda host: host.run("systemctl start nftables"))
    ok(f"the rules prevent {len(attempts)} connections that succeed without them")


def missing_rules():
    leader = healthy()
    standby, other = others(leader)
    for port in (5432, 8008):
        assert other.name not in doctor(standby)
        with blocked([other], f"ip saddr {standby.address} tcp dport {port}"):
            report = doctor(standby)
            assert other.name in report, report
        ok(f"doctor finds that port {port} is blocked between two standbys")
    with blocked([standby], f"ip saddr {leader.address} tcp dport 8008"):
        wait("commits no longer wait for the standby",
             lambda: standby.name not in sql(leader, "show synchronous_standby_names")[0][0])
        shell(f"matriarch switchover --candidate {standby.name} --force", leader, fails=True)
    assert healthy() is leader
    ok("while the leader cannot reach a standby's port 8008, that standby is not synchronous, and gets no switchover")
    with blocked(PROXIES, "ip protocol vrrp"):
        wait("both proxies take the address", lambda: len(holders()) == 2)
    wait("one proxy gives the address up", lambda: len(holders()) == 1)
    ok("without VRRP, both proxies take the virtual address")


def run(options):
    begin()
    [member], [proxy] = code(PAGE, "Rules for a member"), code(PAGE, "Rules for a proxy")
    on_each(PROXIES, lambda host: host.switch_on())
    on_each(MEMBERS, lambda host: load(host, member))
    on_each(PROXIES, lambda host: load(host, proxy))
    behind_rules()
    others_are_kept_out()
    missing_rules()
    return end()
