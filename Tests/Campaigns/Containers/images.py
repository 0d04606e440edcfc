"""Runs each variant of the image as a cluster of one, and replaces its container."""

import dataclasses

from engine import Container, is_shut_down, remove_everything, run
from waiting import Failure, require, wait

# What the image's own file lacks.
VARIABLES = {
    "SCOPE": "image", "NAME": "pg1", "EMBEDDED_PATH": "/var/lib/postgresql/store.db",
    "RESTAPI_CONNECT_ADDRESS": "pg1:8008", "POSTGRESQL_CONNECT_ADDRESS": "pg1:5432",
    "SUPERUSER_USERNAME": "postgres", "SUPERUSER_PASSWORD": "secret",
    "REPLICATION_USERNAME": "replicator", "REPLICATION_PASSWORD": "secret",
}
DEFAULTS = ["--volume=data:/var/lib/postgresql", *(f"--env=MATRIARCH_{key}={text}" for key, text in VARIABLES.items())]
OWN_FILE = """
scope: image
name: pg1
log: {copy_postgresql: false}
restapi: {listen: '127.0.0.1:8009'}
embedded: {path: /data/store.db}
bootstrap: {dcs: {ttl: 30}, pg_hba: [local all all peer, host all all all md5, host replication all all md5]}
postgresql:
  listen: 127.0.0.1:5432
  data_dir: /data/pgdata
  pgpass: /data/pgpass
  authentication:
    superuser: {username: postgres, password: secret}
    replication: {username: replicator, password: secret}
"""


@dataclasses.dataclass
class Variant:
    title: str
    image: str
    version: int
    options: list[str]
    has_own_file: bool = False


def variants(file):
    own = ["--volume=data:/data:U"]
    return [
        Variant("the image with variables alone", "matriarch", 15, DEFAULTS),
        Variant("the image behind tini, on the official image's layout", "on-official", 17, [*DEFAULTS, "--init"]),
        Variant("the image with a version that its base lacks", "with-17", 17, DEFAULTS),
        Variant("the image with a file and a volume of the site's own", "matriarch", 15,
                [*own, f"--volume={file}:/etc/matriarch/matriarch.yml:ro"], has_own_file=True),
        Variant("an image whose entry point calls patroni", "linked", 15,
                [*own, f"--volume={file}:/site.yml:ro"], has_own_file=True),
    ]


def run_once(variant, sql):
    """Returns the result of the statements, from a new container."""
    member = Container("pg1")
    run("podman", "run", "--detach", "--name=pg1", "--hostname=pg1", "--read-only", "--cap-drop=all", *variant.options,
        f"localhost/{variant.image}")
    try:
        result = wait("PostgreSQL accepts writes", lambda: member.exec("psql", "-Atqc", sql), 120, tolerates=Failure)
        require(member.exec("psql", "-Atc", "show server_version").startswith(f"{variant.version}."), "another version")
        require(member.exec("id", "-u") == "999", "postgres has another ID than in the official image")
        if not variant.has_own_file:
            member.exec("pg_controldata")
        member.exec("test", "-e", "/dev/shm/matriarch.alive")
        require(member.is_healthy(), "the health check fails")
        data = member.volume("/data" if variant.has_own_file else "/var/lib/postgresql") / "pgdata"
        run("podman", "stop", "pg1")
        require(member.facts()["State"]["ExitCode"] == 0 and is_shut_down(data), "no clean shutdown")
        require(data.with_suffix(".matriarch").is_dir(), "state_dir is not in the volume")
        has_log = "database system is shut down" in member.output()
        require(has_log != variant.has_own_file, f"the output {'has' if has_log else 'lacks'} PostgreSQL's log")
    except Failure as failure:
        raise Failure(f"{variant.title}: {failure}\n{member.output()[-4000:]}") from failure
    run("podman", "rm", "--volumes", "pg1")
    return result


def check(directory):
    file = directory / "own.yml"
    file.write_text(OWN_FILE)
    for variant in variants(file):
        run_once(variant, "create table kept as select 'row' as text; select 1")
        row = run_once(variant, "insert into kept select text from kept returning text")
        require(row == "row", f"{variant.title}: the second container lacks the data")
        if not variant.has_own_file:
            locale = "create temporary table t (); select datcollate from pg_database where datname = 'postgres'"
            require(run_once(variant, locale) == "en_US.UTF-8", f"{variant.title}: another locale")
        remove_everything()
        print(f"passed: {variant.title} keeps its data in a new container, and stops cleanly")
