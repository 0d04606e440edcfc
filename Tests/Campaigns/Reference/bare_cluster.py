"""The floor: the same servers without an agent, with asynchronous replication."""

import os
import pathlib
import select
import signal
import subprocess

import manual
from cluster import Cluster
from database import sql, value
from hosts import MEMBERS, Failure, on_each, wait


def postmaster(host):
    """The number that the host's postmaster has on this machine, and its data directory as seen from here."""
    init = host.init()
    data = pathlib.Path(f"/proc/{init}/root{manual.DATA}")
    inside = (data / "postmaster.pid").read_text().split()[0]
    for child in subprocess.check_output(["pgrep", "-x", "postgres", "-P", str(init)], text=True).split():
        if f"NSpid:\t{child}\t{inside}\n" in pathlib.Path(f"/proc/{child}/status").read_text():
            return int(child), data
    raise Failure(f"h{host.number} has no postmaster")


class BareCluster(Cluster):
    title = "floor"

    def create(self):
        settings = {
            "listen_addresses": "*", "wal_level": "logical", "wal_log_hints": "on", "wal_keep_size": "128MB",
            "wal_retrieve_retry_interval": "200ms", **dict(self.variant.parameters),
            "primary_conninfo": f"host={','.join(host.address for host in MEMBERS)} user=postgres "
                                f"password={manual.PASSWORD} target_session_attrs=read-write"}
        if self.variant.archive:
            settings |= {"archive_mode": "on", "archive_command": manual.COPY_TO_ARCHIVE}
        first, *standbys = MEMBERS
        first.as_postgres(
            f"""{self.variant.bin_dir}/initdb -N -k -E UTF8 --pwfile=<(echo {manual.PASSWORD}) {manual.DATA}
            printf 'host %s all 10.0.0.0/24 scram-sha-256\\n' all replication >>{manual.DATA}/pg_hba.conf
            cat >>{manual.DATA}/postgresql.conf""",
            text="".join(f"{name} = '{setting}'\n" for name, setting in settings.items()))
        self.start_server(first)
        wait("the first server starts", lambda: value(first, "select 1"))
        on_each(standbys, lambda host: host.as_postgres(
            f"PGPASSWORD={manual.PASSWORD} pg_basebackup -c fast -h {first.address} -D {manual.DATA}"))
        on_each(standbys, self.start_standby)
        self.create_tables()

    def start_server(self, host):
        host.stop_job("bare")
        host.start_job("bare", f"{self.variant.bin_dir}/postgres", "-D", manual.DATA, f"--cluster_name={host.name}")

    def start_standby(self, host):
        host.as_postgres(f"touch {manual.DATA}/standby.signal")
        self.start_server(host)

    def is_listed(self, leader):
        return True

    def switch_over(self, leader, candidate, seconds=60):
        """A checkpoint, a fast shutdown, and the signal to promote as soon as the postmaster has ended."""
        (old, _), (new, data) = postmaster(leader), postmaster(candidate)
        sql(leader, "checkpoint")
        process = os.pidfd_open(old)
        try:
            signal.pidfd_send_signal(process, signal.SIGINT)
            if not select.select([process], [], [], seconds)[0]:
                raise Failure(f"{leader.name} does not stop")
        finally:
            os.close(process)
        (data / "promote").touch()
        os.kill(new, signal.SIGUSR1)
        wait("the promotion", lambda: value(candidate, "select not pg_is_in_recovery()"), every=0.5)
        self.start_standby(leader)

    def decisions(self, since):
        return []
