"""The realm EXAMPLE.COM with short tickets, and the ensemble's settings that require them."""

import ensemble
import manual
from common import WORK, shell, wait
from hosts import ALL, APPLICATION, MEMBERS, on_each

TICKET_SECONDS = 20
NAMES = "".join(f"{host.store_address} zk{host.number}.example.com zk{host.number}\n" for host in MEMBERS)
KRB5 = f"""[libdefaults]
default_realm = EXAMPLE.COM
dns_lookup_kdc = false
[realms]
EXAMPLE.COM = {{
  kdc = {APPLICATION.address}:8888
  kdc_listen = {APPLICATION.address}:8888
  kdc_tcp_listen = {APPLICATION.address}:8888
  database_name = {WORK}/principals
  key_stash_file = {WORK}/stash
  max_life = {TICKET_SECONDS}s
  max_renewable_life = 1h
  default_principal_flags = +preauth
}}
"""


def create():
    """The KDC runs on the application's host."""
    on_each(ALL, lambda host: host.run("cat >>/etc/hosts", text=NAMES))
    on_each(ALL, lambda host: host.write("/etc/krb5.conf", KRB5))
    administer("kdb5_util create -s -P unused")
    for host in MEMBERS:
        add(f"zookeeper/zk{host.number}.example.com", f"zk{host.number}.keytab")
    add("matriarch", "matriarch.keytab")
    start()


def administer(commands):
    shell(f"export KRB5_KDC_PROFILE=/etc/krb5.conf PATH=$PATH:/usr/sbin; {commands}", APPLICATION)


def add(principal, keytab):
    administer(f"kadmin.local addprinc -randkey {principal}; kadmin.local ktadd -k {keytab} {principal}")


def start():
    APPLICATION.start_job("kdc", "env", "KRB5_KDC_PROFILE=/etc/krb5.conf", "krb5kdc", "-n")
    wait("the KDC answers", lambda: shell("kinit -k -t matriarch.keytab -c probe matriarch; echo yes"))


def secure_ensemble():
    """With the example's lines for zoo.cfg, and TLS on port 2281."""
    example = manual.example("zookeeper-kerberos.yml").splitlines()
    lines = [line[4:] for line in example if line.startswith("#   ") and "=" in line] + [
        "secureClientPort=2281", "ssl.clientAuth=none", "ssl.keyStore.location=/etc/zookeeper/zk.pem",
        "serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory", ""]
    shell("openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=zk -keyout zk.key -out zk.crt; cat zk.key zk.crt >zk.pem")

    def secure(host):
        name = f"zk{host.number}"
        ensemble.enable_netty(host)
        host.write("/etc/zookeeper/jaas.conf", jaas(
            "Server", f"zookeeper/{name}.example.com", f"/etc/zookeeper/{name}.keytab", "isInitiator=false"))
        host.run(f"""install -o zookeeper -m 600 {WORK}/zk.pem {WORK}/{name}.keytab /etc/zookeeper/
            echo 'JAVA_OPTS="$JAVA_OPTS -Djava.security.auth.login.config=/etc/zookeeper/jaas.conf"' >>/etc/default/zookeeper
            cat >>/etc/zookeeper/conf/zoo.cfg
            systemctl restart zookeeper""", text="\n".join(lines))

    on_each(MEMBERS, secure)
    wait("the ensemble serves", ensemble.is_whole)


def jaas(section, principal, keytab, more=""):
    return f"""{section} {{
    com.sun.security.auth.module.Krb5LoginModule required
    useKeyTab=true storeKey=true {more}
    keyTab="{keytab}"
    principal="{principal}@EXAMPLE.COM";
}};
"""
