"""What is installed once: the package, the shared disk, the ensemble, and the application's host."""

import os
import re
import shutil

import ensemble
import manual
from hosts import ALL, APPLICATION, LOGS, SHARE, on_each, wait


def install(package=None, keeps_logs=False):
    """Installs the package under test, unless another one is given."""
    if not keeps_logs:
        shutil.rmtree(LOGS, ignore_errors=True)
    for directory in ("wal", "ledger"):
        (SHARE / directory).mkdir(parents=True)
    SHARE.chmod(0o755)
    shutil.copyfile(package or os.environ["MATRIARCH_PACKAGE"], SHARE / "matriarch.deb")
    on_each(ALL, lambda host: host.switch_on())
    on_each(ALL, lambda host: host.install_client())
    on_each(ALL, lambda host: application() if host is APPLICATION else member(host))
    wait("the ensemble serves", ensemble.is_whole)
    print("ok: three hosts have the package and ZooKeeper, a fourth has HAProxy and pgbouncer")


def member(host):
    ensemble.install(host)
    install_package(host)


def install_package(host):
    host.write("/etc/apt/apt.conf.d/yes", 'APT::Get::Assume-Yes "true";\n')
    host.run("cd /mnt/share\n" + manual.commands("Install"))
    host.run(f"""mkdir {manual.ARCHIVE}
        echo '/mnt/share/wal {manual.ARCHIVE} none bind' >>/etc/fstab
        systemctl daemon-reload
        mount {manual.ARCHIVE}
        chown postgres: {manual.ARCHIVE}""")
    profile = manual.commands("Write the file", "export").splitlines()[0]
    host.write("~postgres/.profile", profile + "\n", "postgres")


def application():
    host = APPLICATION
    for name in ("haproxy.cfg", "haproxy-reload.lua"):
        host.write(f"/etc/haproxy/{name}", manual.example(f"clients/{name}"))
    host.write("/etc/pgbouncer/pgbouncer.ini", manual.example("clients/pgbouncer.ini"))
    host.write("/etc/pgbouncer/userlist.txt", f'"postgres" "{manual.PASSWORD}"\n', "postgres", "600")
    # The file offers this setting to applications that send no bulk data, which is true of the writer.
    services = re.sub(r"^#(?=tcp_user_timeout=)", "", manual.example("clients/pg_service.conf"), flags=re.M)
    host.write("~postgres/.pg_service.conf", services, "postgres")
    host.write("~postgres/.pgpass", f"*:*:*:postgres:{manual.PASSWORD}\n", "postgres", "600")
    # Debian's own cluster is the subscriber.
    host.write("/etc/postgresql/15/main/conf.d/subscriber.conf",
               "listen_addresses = '*'\nwal_retrieve_retry_interval = 500ms\nfsync = off\n")
    host.run("""chown postgres: /mnt/share/ledger
        echo 'host all all 10.0.0.0/24 scram-sha-256' >>/etc/postgresql/15/main/pg_hba.conf
        systemctl restart haproxy pgbouncer postgresql@15-main""")
    host.as_postgres(f"psql -c \"alter role postgres password '{manual.PASSWORD}'\" -c 'create database app'")
