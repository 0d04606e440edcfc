"""The same cluster with Patroni as its agent."""

import manual
from cluster import Cluster
from hosts import FILE, MEMBERS, on_each

# As in Patroni's own example.
UNIT = f"""[Unit]
After=network.target
[Service]
User=postgres
ExecStart=/opt/patroni/bin/python3 -m patroni {FILE}
ExecReload=/bin/kill -HUP $MAINPID
KillMode=process
TimeoutSec=30
[Install]
WantedBy=multi-user.target
"""
# As in Matriarch's unit. Otherwise a reboot can stop ZooKeeper's leader before Patroni has released the leader key.
AFTER_STORE = """[Unit]
After=zookeeper.service etcd.service consul.service
"""


class PatroniCluster(Cluster):
    title = "Patroni"
    unit = "patroni"

    def file(self, host):
        file = super().file(host)
        dynamic = file["bootstrap"]["dcs"]
        del dynamic["takeover_after"]
        # The lease is the same, but Patroni looks at the store as often as it can.
        dynamic.setdefault("loop_wait", 1)
        if file.pop("wal_archive", None):
            dynamic["postgresql"]["parameters"] |= {"archive_mode": "on", "archive_command": manual.COPY_TO_ARCHIVE}
            dynamic["postgresql"]["recovery_conf"] = {"restore_command": f"cp {manual.ARCHIVE}/%f %p"}
        file["postgresql"]["basebackup"] = {"checkpoint": "fast"}
        return file

    def start(self):
        for host in MEMBERS:
            host.write("/etc/systemd/system/patroni.service", UNIT + AFTER_STORE)
        on_each(MEMBERS, lambda host: host.run("systemctl enable --now patroni"))

    def forget_takeovers(self):
        pass

    def decisions(self, since):
        return []
