"""A cluster on an ensemble that requires Kerberos. Started by extras.sh."""

import dataclasses
import re
import time

import ensemble
import manual
import realm
import yaml
from cluster import ENSEMBLE, try_without_credentials
from common import WORK, begin, configure, end, ok, shell, wait, write
from database import sql
from hosts import APPLICATION, MEMBERS, on_each
from network import document
from realm import TICKET_SECONDS, jaas

EXAMPLE = manual.with_passwords(manual.example("zookeeper-kerberos.yml"))
_FILE = yaml.safe_load(EXAMPLE)
OPERATOR = "{username}:{password}".format(**_FILE["restapi"]["authentication"])
PASSWORD = _FILE["postgresql"]["authentication"]["superuser"]["password"]
FIRST = MEMBERS[0]
HOSTS = "hosts: [zk1.example.com, zk2.example.com, zk3.example.com]"
KEYTAB = "sasl: {keytab: matriarch.keytab}"


def log(host):
    return host.run("journalctl --unit matriarch --output cat")


def variant(section):
    """The first member's file with another section for ZooKeeper."""
    return re.sub(r"(?m)^zookeeper:\n( .*\n)+", f"zookeeper: {{{section}{', acl: creator' * (section != HOSTS)}}}\n", EXAMPLE)


def doctor(section, before=""):
    write("other.yml", variant(section))
    return " ".join(shell(f"{before} matriarch doctor --timeout 10 other.yml || true", answers="").split())


def says(what, output, *words):
    assert all(word in output for word in words), f"{what}: {words} are not in: {output}"
    ok(f"{what}: {words[0]}")


def healthy():
    members = document(f"http://{FIRST.address}:8008/cluster")["members"]
    standbys = [one for one in members if one["role"] == "quorum_standby" and one["state"] == "streaming"]
    return len(standbys) == 2 and next((MEMBERS[int(one["name"][2]) - 1] for one in members if one["role"] == "leader"), None)


def term():
    """Changes with each new lease, and with each start of the primary."""
    leader = wait("one member leads, and two stream", healthy)
    status = wait("its agent knows the server", lambda: "postmaster_start_time" in (
        answer := document(f"http://{leader.address}:8008/patroni")) and answer)
    return leader, status["postmaster_start_time"], status["timeline"], status["x_matriarch"]["term"]


def ways():
    write("jaas.conf", jaas("Client", "matriarch", f"{WORK}/matriarch.keytab"))
    three = [f"authenticated to zk{host.number}" for host in MEMBERS] + ["as matriarch@EXAMPLE.COM"]
    says("a JAAS file", doctor(f"{HOSTS}, jaas_file: jaas.conf"), *three)
    says("short names", doctor(f"hosts: [zk1, zk2, zk3], {KEYTAB}"), *three)
    says("TLS", doctor(f"hosts: [zk1:2281, zk2:2281, zk3:2281], use_ssl: true, cacert: zk.crt, {KEYTAB}"), *three)
    kinit = "export KRB5CCNAME=mine; kinit -k -t matriarch.keytab matriarch;"
    says("the default cache", doctor(f"{HOSTS}, use_sasl: true", kinit), *three)


def mistakes():
    def tried(what, section, *words, before=""):
        says(what, doctor(section, before), *words)

    shell("kinit -k -t matriarch.keytab -l 2s -c short matriarch")
    tried("no login", HOSTS, "requires a login with SASL")
    tried("no ticket", f"{HOSTS}, use_sasl: true", "there is no ticket in", "run kinit")
    tried("an expired ticket", f"{HOSTS}, sasl: {{ticket_cache: short}}", "has expired; run kinit")
    tried("a wrong principal", f"{HOSTS}, sasl: {{keytab: matriarch.keytab, principal: pg}}",
          "has no key of pg@EXAMPLE.COM", "matriarch@EXAMPLE.COM")
    tried("a wrong service", f"{HOSTS}, sasl: {{keytab: matriarch.keytab, service: zk}}",
          "the KDC does not know zk/zk1.example.com@EXAMPLE.COM")
    tried("another server's principal", f"hosts: [zk1], sasl: {{keytab: matriarch.keytab, service: zookeeper/zk2.example.com}}",
          "the server refused the ticket")
    FIRST.run("sed -i /example.com/d /etc/hosts")
    tried("no reverse name", f"hosts: [10.0.0.11], {KEYTAB}", "10.0.0.11 has no reverse name")
    FIRST.run("cat >>/etc/hosts", text=realm.NAMES)
    realm.add("solr", "solr.keytab")
    tried("another program's principal", f"{HOSTS}, sasl: {{keytab: solr.keytab}}", "access list does not allow this")
    realm.administer("kadmin.local ktadd -k newer.keytab solr")
    tried("an old key", f"{HOSTS}, sasl: {{keytab: solr.keytab}}", "is out of date")
    own = f"{HOSTS}, sasl: {{keytab: newer.keytab}}"
    tried("an unreadable keytab", own, "with mode 0600", before="chmod 0 newer.keytab;")
    tried("an open keytab", own, "every user of this host can read", before="chmod 644 newer.keytab;")
    # By default Kerberos makes up for a wrong clock.
    write("strict.conf", realm.KRB5.replace("[realms]", "kdc_timesync = 0\n[realms]"))
    tried("a wrong clock", f"{HOSTS}, {KEYTAB}", "clocks of this host and of the KDC differ",
          before="KRB5_CONFIG=strict.conf FAKETIME=+1h FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_ONLY_CMDS=matriarch "
          "FAKETIME_SHARED='/none /none' LD_PRELOAD=$(echo /usr/lib/*/faketime/libfaketimeMT.so.1)")


def without_ticket():
    configure(variant(f"{HOSTS}, sasl: {{ticket_cache: {WORK}/cache}}"), [FIRST])
    FIRST.run("systemctl start --no-block matriarch")
    wait("the member says why", lambda: f"there is no ticket in {WORK}/cache; run kinit" in log(FIRST))
    last = ensemble.statistic(FIRST, "Zxid")
    assert re.fullmatch(r"0x(0|\w+0{8})", last), last
    FIRST.run(f"test ! -e {manual.DATA}/PG_VERSION")
    ok("a member without a ticket changes nothing, and says why")
    shell("kinit -k -t matriarch.keytab -r 1h -c cache matriarch")
    wait("it leads once it has one", lambda: document(f"http://{FIRST.address}:8008/primary"))


def access_lists():
    """As ZooKeeper's own client sees them."""
    write("jaas.conf", jaas("Client", "matriarch", "matriarch.keytab"))

    def client(commands):
        return shell("java -Djava.security.auth.login.config=jaas.conf -cp /usr/share/java/zookeeper.jar "
                     "org.apache.zookeeper.ZooKeeperMain -server zk1.example.com 2>/dev/null", answers=commands)

    nodes = re.findall(r"(?m)^/service/demo\S*", client("ls -R /service/demo\n"))
    lists = re.findall(r"(?m)^'(.*)", client("".join(f"getAcl {node}\n" for node in nodes)))
    assert len(nodes) > 8 and lists == ["sasl,'matriarch@EXAMPLE.COM"] * len(nodes), (nodes, lists)
    ok(f"all {len(nodes)} nodes belong to the principal")


def wrong_reload():
    before = term()
    configure(variant(f"{HOSTS}, sasl: {{keytab: {WORK}/matriarch.keytab, service: zk}}"), [FIRST])
    says("a reload with a wrong login", " ".join(shell("matriarch reload pg1 --force", fails=True).split()),
         "the old credentials remain in use")
    configure(EXAMPLE, [FIRST])
    assert term() == before


def roll():
    for host in MEMBERS:
        host.run("systemctl restart zookeeper")
        wait("the ensemble serves", ensemble.is_whole)


def outage():
    before = term()
    APPLICATION.stop_job("kdc")
    until, writes = time.monotonic() + TICKET_SECONDS * 2 + 5, 0
    while time.monotonic() < until:
        sql(before[0], "insert into orders values (1)", database="postgres", password=PASSWORD)
        writes += 1
        time.sleep(0.5)
    assert term() == before and "cannot get new Kerberos tickets: no KDC is reachable" in log(before[0])
    ok(f"the KDC was away for two lives of a ticket: same term, {writes} of {writes} writes")
    shell(f"matriarch switchover --force --url http://{OPERATOR}@10.0.0.1:8008")
    after = term()
    assert after[0] != before[0]
    ok("a switchover without the KDC")
    realm.start()
    for host in MEMBERS:
        wait("there are tickets again", lambda: "tickets for all servers" in log(host).rpartition("cannot get new")[2])
    roll()
    assert term() == after
    ok("with new tickets, each server restarts: same term")


def run(options):
    begin()
    realm.create()
    realm.secure_ensemble()
    configure(EXAMPLE)
    on_each(MEMBERS, lambda host: host.run(f"install -o postgres -m 600 {WORK}/matriarch.keytab /etc/matriarch/"))
    without_ticket()
    on_each(MEMBERS[1:], lambda host: host.run("systemctl start matriarch"))
    before = term()
    sql(FIRST, "create table orders (n int)", database="postgres", password=PASSWORD)
    access_lists()
    ok(try_without_credentials(dataclasses.replace(ENSEMBLE, hangs_up=True)))
    ways()
    mistakes()
    says("the agent renews the cache", shell("matriarch doctor pg1.yml || true"), "authenticated to zk1")

    configure(EXAMPLE, [FIRST])
    FIRST.run("systemctl kill --kill-whom=main --signal=KILL matriarch")
    assert term() == before
    ok("three members from the example; a killed agent resumes its session")
    wrong_reload()
    shell("matriarch edit-config -s ttl=15 -s loop_wait=2 -s retry_timeout=5 --force")
    shell("matriarch store backup -o keys.json; grep -q initialize keys.json; matriarch store restore keys.json")
    ok("edit-config, store backup and store restore")
    write("new.yml", f"zookeeper: {{{HOSTS}, chroot: /new, acl: creator, sasl: {{keytab: {WORK}/matriarch.keytab}}}}\n")
    shell("matriarch store migrate --to new.yml --force --allow-plain-http")
    assert term()[:3] == before[:3]
    ok("store migrate")
    outage()
    return end()
