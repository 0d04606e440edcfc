#!/usr/bin/env python3
"""Checks that the members of a cluster, its WAL archive and its oldest backup have the same, undamaged data.

Run it as an unprivileged user while no client writes. It connects as a superuser, and uses libpq's environment
variables. It needs only Python's standard library, so it can be copied to a host or be read from standard input. A
compressed backup also needs tar and zstd.

Exit status: 0 if all checks pass, 1 if one fails, 2 if the arguments are wrong.
"""

import argparse
import dataclasses
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import time

# The text of a row must not depend on a server's settings, and no index must be involved in reading it.
SESSION = (
    "enable_indexscan=off enable_indexonlyscan=off enable_bitmapscan=off max_parallel_workers_per_gather=0 jit=off "
    "timezone=UTC datestyle=ISO intervalstyle=postgres extra_float_digits=3 bytea_output=hex lc_monetary=C "
    "search_path=pg_catalog synchronous_commit=local statement_timeout=0 lock_timeout=20s maintenance_work_mem=1MB "
    r"default_transaction_isolation=read\ committed client_min_messages=warning")
# VACUUM changes some catalogs in place, so their rows are identified by position and creating transaction. The
# statistics are left out, because autovacuum may replace them at any time.
CATALOGS = ("oid < 16384 and relname !~ '^pg_statistic(_ext_data)?$'", "ctid::text || xmin::text")
TABLES = ("oid >= 16384", "row(t.*)::text")
CHECKSUMS = r"""
select format('select %L', oid::regclass),
       format($$select count(*) || ' rows, checksum ' || left(md5(coalesce(sum(hashtextextended({1}, 0)), 0)::text), 12)
                from only %s t$$, oid::regclass)
from pg_class where relkind in ('r', 'm') and relpersistence = 'p' and relispopulated and {0} \gexec
"""
LIMITS = ("max_connections", "max_prepared_transactions", "max_locks_per_transaction", "max_replication_slots")


class Failure(Exception):
    """A check cannot go on."""


def run(*command, **options):
    options.setdefault("input", "")
    return subprocess.run(list(map(str, command)), text=True, errors="replace", capture_output=True, **options)


def require(*command, **options):
    result = run(*command, **options)
    if result.returncode:
        raise Failure(f"{os.path.basename(command[0])}: {(result.stderr or result.stdout).strip()[-800:]}")
    return result.stdout


def position(text):
    high, low = text.split("/")
    return int(high, 16) << 32 | int(low, 16)


def lsn(number):
    return f"{number >> 32:X}/{number & 0xFFFFFFFF:X}"


def parse_history(text):
    """The ancestors in a history file, each with the position at which it ends."""
    return [(int(timeline), position(end)) for timeline, end in re.findall(r"^\s*(\d+)\s+(\w+/\w+)", text, re.M)]


@dataclasses.dataclass
class Server:
    name: str
    conninfo: str
    programs: pathlib.Path

    def client(self, program, database, *arguments, **options):
        quoted = database.replace("\\", "\\\\").replace("'", "\\'")
        settings = re.sub(r"(\w+=)", r"-c \1", SESSION)
        return run(self.programs / program, "-w", *arguments, f"{self.conninfo} dbname='{quoted}'",
                   env={"PGCONNECT_TIMEOUT": "10", **os.environ, "PGOPTIONS": settings}, **options)

    def psql(self, script, database):
        return self.client("psql", database, "-XqAt", "-v", "ON_ERROR_STOP=1", input=script)

    def query(self, script, database="postgres"):
        result = self.psql(script, database)
        if result.returncode:
            raise Failure(f"{self.name}, database {database}: {result.stderr.strip()}")
        return result.stdout.strip()

    def databases(self):
        return self.query("select datname from pg_database where datallowconn and datconnlimit <> -2").splitlines()


class Audit:
    """`members` maps names to connection strings. The other arguments are those of the command's options."""

    def __init__(self, programs, members, restore_command=None, backups=None, backup_command=None, timeout=60):
        self.programs = pathlib.Path(programs)
        self.members = [Server(name, conninfo, self.programs) for name, conninfo in members.items()]
        self.restore_command, self.backups, self.backup_command = restore_command, backups, backup_command
        self.timeout = timeout
        self.failures, self.notes = [], []

    def run(self, directory=None):
        """Returns whether all checks pass. `failures` and `notes` have the details."""
        with tempfile.TemporaryDirectory(prefix="audit.", dir=directory) as work:
            self.work = pathlib.Path(work).resolve()
            try:
                self.mark()
                self.check_archive(self.check_members())
            except Failure as failure:
                self.failures.append(str(failure))
        return not self.failures

    def wait(self, what, condition):
        deadline = time.monotonic() + self.timeout
        while not condition():
            if time.monotonic() > deadline:
                raise Failure(f"not within {self.timeout:g} s: {what()}")
            time.sleep(0.1)

    # The members

    def mark(self):
        """Finds the primary, and creates the restore point at which all copies of the data are compared."""
        self.standbys = [member for member in self.members if member.query("select pg_is_in_recovery()") == "t"]
        primaries = [member for member in self.members if member not in self.standbys]
        if len(primaries) != 1:
            raise Failure(f"there must be one primary, but there are: {[member.name for member in primaries]}")
        self.primary, self.point = primaries[0], f"audit {time.time_ns()}"
        end, file, size, identifier, self.archive_mode = self.primary.query(f"""
            select point, pg_walfile_name(point), bytes_per_wal_segment, system_identifier,
                   current_setting('archive_mode')
            from pg_create_restore_point('{self.point}') point, pg_control_init(), pg_control_system()""").split("|")
        self.end, self.timeline, self.segment_size = position(end), int(file[:8], 16), int(size)
        self.identifier = int(identifier) % 2 ** 64
        self.wait_for_replay()

    def wait_for_replay(self):
        # The commit writes out all WAL before it.
        end = self.primary.query("select pg_logical_emit_message(true, 'audit', '')")
        for standby in self.standbys:
            # The position alone could be one of an abandoned history.
            query = f"""select pg_last_wal_replay_lsn() >= '{end}' and exists (
                select from pg_stat_wal_receiver where received_tli = {self.timeline})"""
            self.wait(lambda name=standby.name: f"{name} replays up to {end} on timeline {self.timeline}",
                      lambda standby=standby, query=query: standby.psql(query, "postgres").stdout == "t\n")

    def checksums(self, server, *kinds):
        """The checksum of each table, by database and table. That of a database that cannot be read is missing."""
        found = {}
        for database in server.databases():
            result = server.psql("".join(CHECKSUMS.format(*kind) for kind in kinds), database)
            lines = result.stdout.splitlines()
            if result.returncode:
                table = f", table {lines[-1]}" if len(lines) % 2 else ""
                self.failures.append(f"{server.name}, database {database}{table}: {result.stderr.strip()}")
            found[database] = None if result.returncode else dict(zip(lines[::2], lines[1::2], strict=True))
        return found

    def compare(self, name, found, expected):
        primary = f"the primary {self.primary.name}"
        for database in sorted(found.keys() ^ expected.keys()):
            self.failures.append(f"{name}, database {database}: only {name if database in found else primary} has it")
        for database in sorted(found.keys() & expected.keys()):
            own, other = found[database], expected[database]
            for table in sorted(own.keys() | other.keys()) if own and other else []:
                if own.get(table) != other.get(table):
                    self.failures.append(f"{name}, database {database}, table {table}: {own.get(table, 'no table')}, "
                                         f"but {primary} has {other.get(table, 'no table')}")

    def check_members(self):
        """Returns the primary's checksums.

        A primary that reads a page may log it in full, which repairs the standbys. So its catalogs are read after the
        standbys' checksums, and its tables also after amcheck has run on the standbys.
        """
        found = {standby.name: self.checksums(standby, CATALOGS, TABLES) for standby in self.standbys}
        catalogs = self.checksums(self.primary, CATALOGS)
        for database in self.primary.query("select datname from pg_database where datconnlimit = -2").splitlines():
            self.failures.append(f"{self.primary.name}, database {database}: it is invalid")
        databases, added = self.install_amcheck([name for name in catalogs if catalogs[name]])
        try:
            for standby in self.standbys:
                self.amcheck(standby, [name for name in databases if found[standby.name].get(name)])
            tables = self.checksums(self.primary, TABLES)
            self.amcheck(self.primary, databases)
        finally:
            for database in added:
                self.primary.query("drop extension amcheck", database)
        expected = {name: None if own is None or tables.get(name) is None else own | tables[name]
                    for name, own in catalogs.items()}
        for name, checksums in found.items():
            self.compare(name, checksums, expected)
        self.notes.append(f"compared {sum(len(own or ()) for own in tables.values())} tables and the catalogs of "
                          f"{len(expected)} databases on {', '.join(member.name for member in self.members)}")
        return expected

    def install_amcheck(self, databases):
        """Returns the databases that have the extension, and those of them that did not have it before."""
        if not self.primary.query("select 1 from pg_available_extensions where name = 'amcheck'"):
            self.notes.append("omitted: amcheck, because this installation of PostgreSQL lacks the extension")
            return [], []
        if not (self.programs / "pg_amcheck").exists():
            self.notes.append("omitted: amcheck of tables, because there is no pg_amcheck; indexes are checked")
        added = [name for name in databases
                 if not self.primary.query("select 1 from pg_extension where extname = 'amcheck'", name)]
        for database in added:
            self.primary.query("create extension amcheck schema pg_catalog", database)
        if added:
            self.wait_for_replay()
        return databases, added

    def amcheck(self, server, databases):
        for database in databases:
            if (self.programs / "pg_amcheck").exists():
                result = server.client("pg_amcheck", database, "--heapallindexed")
            else:
                result = server.psql(r"""
                    select format('select %s.bt_index_check(%s, true)', extnamespace::regnamespace, c.oid)
                    from pg_extension, pg_class c join pg_index on indexrelid = c.oid join pg_am a on a.oid = relam
                    where extname = 'amcheck' and amname = 'btree' and relkind = 'i' and relpersistence = 'p'
                      and indisvalid \gexec""", database)
            if result.returncode:
                text = " ".join((result.stdout + result.stderr).split())
                self.failures.append(f"{server.name}, database {database}: amcheck: {text[:800]}")

    # The archive

    def check_archive(self, expected):
        commands = (member.query("show restore_command") for member in [*self.standbys, self.primary])
        if self.restore_command is None:
            self.restore_command = next(filter(None, commands), None)
            # A standby's command stands behind the agent's filter, which applies only to that standby.
            if self.restore_command and self.restore_command.startswith("while read -r _from _to "):
                self.restore_command = self.restore_command.partition("'; ")[2]
        if self.archive_mode == "off" or not self.restore_command:
            if self.backups or self.backup_command:
                raise Failure("backups were specified, but archive_mode is off or there is no restore_command")
            self.notes.append("the checks of the archive and of a backup do not apply: the cluster has no archive")
            return
        self.primary.query("select pg_switch_wal()")
        # A restore_command may identify the cluster by the data directory into which it writes.
        self.wal = self.work / "archive/pg_wal"
        self.wal.mkdir(parents=True)
        (self.wal.parent / "global").mkdir()
        for file in ("global/pg_control", "PG_VERSION"):
            content = self.primary.query(f"select encode(pg_read_binary_file('{file}'), 'hex')")
            (self.wal.parent / file).write_bytes(bytes.fromhex(content))
        self.ancestors = []
        if self.timeline > 1:
            name = f"{self.timeline:08X}.history"
            self.ancestors = parse_history(self.primary.query(f"select pg_read_file('pg_wal/{name}')"))
            self.fetch_in_time(name)
            if parse_history((self.wal / name).read_text()) != self.ancestors:
                raise Failure(f"the archive's {name} differs from that of {self.primary.name}")
        start, backup = self.oldest_backup()
        locations = self.read_wal(start)
        if not backup:
            self.notes.append("the recovery does not apply: no backup of the current history was specified")
            return
        self.recover(backup, locations, expected)

    def fetch(self, name):
        """Returns whether the archive has the file. A segment must be complete, and belong to this cluster."""
        path = self.wal / name
        words = {"%f": name, "%p": str(path), "%r": "0" * 24, "%%": "%"}
        result = run("sh", "-c", re.sub("%[fpr%]", lambda match: words[match[0]], self.restore_command),
                     cwd=self.wal.parent)
        self.obstacle = result.stderr.strip()[-400:] or f"restore_command ends with status {result.returncode}"
        if result.returncode or not path.exists():
            return False
        if name.endswith(".history"):
            return True
        with path.open("rb") as file:
            identifier = int.from_bytes(file.read(32)[24:], sys.byteorder)
        self.obstacle = f"it has {path.stat().st_size} bytes and the system identifier {identifier}"
        if (path.stat().st_size, identifier) == (self.segment_size, self.identifier):
            return True
        path.unlink()
        return False

    def fetch_in_time(self, name):
        self.wait(lambda: f"the archive has {name} ({self.obstacle})", lambda: self.fetch(name))

    def segment(self, number, timeline=None):
        """A segment's name. That in which a timeline begins is taken from the new timeline, as in a recovery."""
        # A recovery can stop before its timeline begins, so the positions in a history need not ascend.
        timelines = [own for own, _ in self.ancestors] + [self.timeline]
        beginnings = [0] + [end for _, end in self.ancestors]
        newest = max(own for own, start in zip(timelines, beginnings, strict=True)
                     if start // self.segment_size <= number)
        high, low = divmod(number, 2 ** 32 // self.segment_size)
        return f"{timeline or newest:08X}{high:08X}{low:08X}"

    def read_wal(self, start):
        """Reads the WAL from `start` on, and the segments that precede it without a gap.

        Returns the locations of the tablespaces that are created after `start`.
        """
        last = (self.end - 1) // self.segment_size
        first = last if start is None else start // self.segment_size
        for number in range(last, first - 1, -1):
            self.fetch_in_time(self.segment(number))
        while first > 1 and self.fetch(self.segment(first - 1)):
            first -= 1
        # pg_waldump reads only one timeline, which it takes from the names of the files.
        joined = self.work / "joined"
        joined.mkdir()
        for number in range(first, last + 1):
            os.link(self.wal / self.segment(number), joined / self.segment(number, 1))
        result = run(self.programs / "pg_waldump", "--path", joined, "--rmgr=Tablespace",
                     "--start", lsn(first * self.segment_size), "--end", lsn(self.end))
        if result.returncode:
            places = re.findall(r"\b[0-9A-F]+/[0-9A-F]+\b", result.stderr)
            near = f" near {self.segment(position(places[-1]) // self.segment_size)}" if places else ""
            raise Failure(f"the archive is damaged{near}: {result.stderr.strip()}")
        self.notes.append(f"pg_waldump read the archive from {self.segment(first)} to {self.segment(last)}")
        created = re.findall(r'lsn: (\w+/\w+),.* desc: CREATE \d+ "(/.*)"$', result.stdout, re.M)
        return [location for place, location in created if position(place) >= (start or 0)]

    # The oldest backup

    def oldest_backup(self):
        """The start and the directory of the oldest full backup on the current history, or twice None."""
        if self.backup_command:
            directory = self.work / "backup/data"
            directory.mkdir(0o700, parents=True)
            require("sh", "-c", self.backup_command.replace("%d", str(directory)), cwd=self.work)
        elif not self.backups:
            return None, None
        ends, usable = dict(self.ancestors) | {self.timeline: self.end}, []
        for place, below, files in os.walk(self.work / "backup" if self.backup_command else self.backups):
            if "data.tar.zst" in files and "backup.json" in files:
                record = json.loads(pathlib.Path(place, "backup.json").read_text())["compressed"]
                is_ours = int(record["system_identifier"]) == self.identifier
                if is_ours and position(record["end_lsn"]) <= ends.get(record["timeline"], 0):
                    usable.append((position(record["start_lsn"]), pathlib.Path(place, "data.tar.zst")))
            if "backup_label" not in files:
                continue
            below.clear()
            backup = pathlib.Path(place)
            label, control = (backup / "backup_label").read_text(), backup / "global/pg_control"
            # pg_basebackup copies the control file last. A major upgrade changes the system identifier.
            if not control.exists() or int.from_bytes(control.read_bytes()[:8], sys.byteorder) != self.identifier:
                continue
            start, timeline = re.search(r"START WAL LOCATION: (\S+) \(file (\w{8})", label).groups()
            ranges = [{"Timeline": int(timeline, 16), "End-LSN": start}]
            if "backup_manifest" in files:
                ranges = json.loads((backup / "backup_manifest").read_text())["WAL-Ranges"]
            if "INCREMENTAL" not in label and all(
                    position(part["End-LSN"]) <= ends.get(part["Timeline"], 0) for part in ranges):
                usable.append((position(start), backup))
        if not usable:
            raise Failure("none of the backups is a full backup of this cluster's current history")
        start, backup = min(usable)
        if backup.is_file():
            (unpacked := self.work / backup.parent.name).mkdir(0o700)
            require("tar", "--zstd", "-xf", backup, "-C", unpacked)
            return start, unpacked
        return start, backup

    def isolation(self, locations):
        """The beginning of a command that hides these directories, which may be a member's, behind empty ones."""
        covers = set()
        for location in map(pathlib.Path, map(os.path.realpath, locations)):
            covers.add(cover := next(path for path in (location, *location.parents) if path.is_dir()))
            if self.work.is_relative_to(cover) or self.programs.resolve().is_relative_to(cover):
                raise Failure(f"the recovery needs the directory {location} for a tablespace: create it")
            (self.work / "covers" / location.relative_to("/")).mkdir(parents=True, exist_ok=True)
        mounts = [shlex.join(["mount", "--bind", f"{self.work}/covers{cover}", str(cover)]) for cover in sorted(covers)]
        script = " && ".join([*mounts, 'exec "$@"'])
        return ["unshare", "--map-current-user", "--keep-caps", "--mount", "sh", "-c", script, "sh"] if covers else []

    def recover(self, backup, locations, expected):
        data, log = self.work / "data", self.work / "recovery.log"
        # Without the backup's own WAL, so that all of it must come from the archive.
        omitted = shutil.ignore_patterns("pg_wal", "*.signal", "postmaster.*", "tablespace_map", "postgresql*.conf")
        shutil.copytree(backup, data, symlinks=True, ignore=omitted)
        data.chmod(0o700)
        (data / "pg_wal").mkdir()
        for link in filter(pathlib.Path.is_symlink, list((data / "pg_tblspc").iterdir())):
            link.unlink()
            link.symlink_to(shutil.copytree(backup / "pg_tblspc" / link.name, self.work / "tablespaces" / link.name))
        user, *limits = self.primary.query(
            "select session_user;" + "".join(f"show {name};" for name in LIMITS)).splitlines()
        settings = {name: max(int(value), 100) for name, value in zip(LIMITS, limits, strict=True)} | {
            "listen_addresses": "", "unix_socket_directories": self.work, "port": 5432, "shared_buffers": "16MB",
            "fsync": "off", "autovacuum": "off", "hot_standby": "off", "max_logical_replication_workers": 0,
            "wal_init_zero": "off", "wal_recycle": "off", "restore_command": f'ln "{self.wal}/%f" %p',
            "recovery_target_name": self.point, "recovery_target_timeline": self.timeline,
            "recovery_target_action": "promote", "min_wal_size": "2GB", "max_wal_size": "1TB",
            "checkpoint_timeout": "1d"}
        (data / "postgresql.conf").write_text("".join(f"{name} = '{value}'\n" for name, value in settings.items()))
        (data / "pg_hba.conf").write_text("local all all trust\n")
        (data / "recovery.signal").touch()
        name = f"the recovery of {backup}"
        server = Server(name, f"host='{self.work}' port=5432 user='{user}'", self.programs)
        with log.open("w") as output:
            process = subprocess.Popen([*self.isolation(locations), self.programs / "postgres", "-D", data],
                                       stdin=subprocess.DEVNULL, stdout=output, stderr=output, cwd=self.work)

        def last_words():
            lines = [line for line in log.read_text().splitlines() if not re.search("system is|Hot standby|^ln:", line)]
            return " | ".join(lines[-8:])

        try:
            self.wait(lambda: f"{name} ends: {last_words()}", lambda: process.poll() is not None or server.psql(
                "select pg_is_in_recovery()", "postgres").stdout == "f\n")
            if process.poll() is not None:
                raise Failure(f"{name} fails: {last_words()}")
            self.compare(name, self.checksums(server, CATALOGS, TABLES), expected)
            self.notes.append(f"compared {name}")
        finally:
            run(self.programs / "pg_ctl", "stop", "--no-wait", "--mode=immediate", "-D", data)
            process.terminate()
            process.wait()


def main():
    parser = argparse.ArgumentParser(prog="audit.py", description=__doc__)
    add = parser.add_argument
    add("members", nargs="+", metavar="NAME=CONNINFO", help="for example 'pg1=host=10.0.0.1 user=postgres'")
    add("--pg-bin", required=True, metavar="DIR", help="the directory with PostgreSQL's programs")
    add("--restore-command", metavar="COMMAND",
        help="fetches the WAL file %%f to %%p (default: the members' setting; empty: there is no archive)")
    add("--backups", metavar="DIR", help="a directory with base backups, plain or of wal_archive, at any depth")
    add("--backup-command", metavar="COMMAND", help="instead: restores the oldest backup into the directory %%d")
    add("--dir", help="where the WAL and the recovered data are kept meanwhile (default: TMPDIR)")
    add("--timeout", type=float, default=60, metavar="SECONDS", help="for replay, archiving and the recovery (60)")
    options = parser.parse_args()
    if os.geteuid() == 0 or not all("=" in member for member in options.members):
        parser.error("run it as an unprivileged user, and specify each member as NAME=CONNINFO")
    audit = Audit(options.pg_bin, dict(member.split("=", 1) for member in options.members), options.restore_command,
                  options.backups, options.backup_command, options.timeout)
    passed = audit.run(options.dir)
    print(*(f"FAILED: {failure}" for failure in audit.failures), *audit.notes, sep="\n")
    print("The audit has passed." if passed else "The audit has failed.")
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())
