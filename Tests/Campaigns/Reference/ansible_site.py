"""What a user of the Ansible collection has: empty hosts with ssh, a control node, and the package."""

import contextlib
import functools
import http.server
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import tempfile
import threading
import time

import manual
from hosts import ALL, APPLICATION, LOGS, SHARE, WORK, Host, on_each
from machine import ROOT
from waiting import require

HERE = pathlib.Path(__file__).resolve().parent
SPARE = Host(5)
PROXIES = [Host(6), Host(7)]
# Only the steps with three clusters switch these on.
FURTHER = [Host(8), Host(9), Host(10)]
VIRTUAL_ADDRESS = "10.0.0.100"
EVERY_HOST = [*ALL, SPARE, *PROXIES]
# The application's host is also the control node. This is the home directory of its user.
HOME = WORK / f"h{APPLICATION.number}/upper/home/admin"
CREDENTIALS = HOME / "credentials/main"
REPOSITORY = SHARE / "repository"
REPOSITORY_ADDRESS = ("10.0.0.254", 8080)
ARCHIVE = "/mnt/wal"
NEWER_POSTGRESQL = 18

SECTION = "With Ansible"
SETUP = manual.commands(SECTION, "ansible-galaxy")
INVENTORY = manual.block("first-cluster.md", SECTION, "ini")
PLAYBOOK = manual.commands(SECTION, "ansible-playbook").strip()
SETTINGS = manual.block("ansible.md", "Changing the cluster", "sh").strip()
# Without a virtual address, pgbouncer or databases.
PLAIN_INVENTORY = """[matriarch_members]
pg1 ansible_host=10.0.0.1
pg2 ansible_host=10.0.0.2
pg3 ansible_host=10.0.0.3
[matriarch_zookeeper]
pg[1:3]
[matriarch_haproxy]
app ansible_host=10.0.0.4
[all:vars]
matriarch_package_file=matriarch.deb
"""


def as_admin(script, **options):
    return APPLICATION.run("sudo -u admin -H bash -ec " + shlex.quote(f"cd\n{script}"), **options)


def boot_empty(host):
    host.switch_on()
    host.run(f"""useradd --create-home --shell /bin/bash admin
        echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
        mkdir {ARCHIVE}
        echo '/mnt/share/wal {ARCHIVE} none bind' >>/etc/fstab
        systemctl daemon-reload
        mount {ARCHIVE}""")


def replace(host):
    """Puts an empty host in the place of one that is off."""
    for layer in ("upper", "work"):
        shutil.rmtree(WORK / f"h{host.number}" / layer)
    add(host)


def add(host):
    """Boots an empty host that the control node can log in to."""
    boot_empty(host)
    host.write("/home/admin/.ssh/authorized_keys", (HOME / ".ssh/id_ed25519.pub").read_text(), "admin")
    as_admin(f"ssh-keyscan -t ed25519 {host.address} >>.ssh/known_hosts 2>/dev/null")


def boot():
    shutil.rmtree(LOGS, ignore_errors=True)
    for directory in ("wal", "ledger"):
        (SHARE / directory).mkdir(parents=True)
    SHARE.chmod(0o755)
    (SHARE / "wal").chmod(0o755)
    publish(os.environ["MATRIARCH_PACKAGE"])
    on_each(EVERY_HOST, boot_empty)
    addresses = " ".join(host.address for host in EVERY_HOST)
    key = as_admin(f"""ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519
        ssh-keyscan -t ed25519 {addresses} >.ssh/known_hosts 2>/dev/null
        cat .ssh/id_ed25519.pub""")
    on_each(EVERY_HOST, lambda host: host.write("/home/admin/.ssh/authorized_keys", key, "admin"))
    APPLICATION.install_client()
    APPLICATION.write("/etc/apt/apt.conf.d/yes", 'APT::Get::Assume-Yes "true";\n')
    APPLICATION.run("""useradd --system --create-home postgres
        chown postgres: /mnt/share/ledger
        apt-get install postgresql-client""", seconds=600)


def provide_package(package):
    """Puts it beside the inventory."""
    shutil.copyfile(package, SHARE / "matriarch.deb")
    (SHARE / "matriarch.deb").chmod(0o644)
    as_admin("cp /mnt/share/matriarch.deb .")


def install_collection(package=None):
    """From the package, which is all that the reader of the tutorial has."""
    provide_package(package or os.environ["MATRIARCH_PACKAGE"])
    as_admin(f"rm -rf .ansible/collections unpacked\n{SETUP}", seconds=600)


def publish(package):
    """Adds a package to the repository. The first call creates the signing key."""
    keys, signer = SHARE / "gnupg", "packages@example.com"
    environment = os.environ | {"GNUPGHOME": str(keys), "MATRIARCH_SIGNING_KEY": signer}
    commands = [["bash", ROOT / "examples/packages/repository.sh", REPOSITORY, package]]
    if not keys.exists():
        keys.mkdir(mode=0o700)
        commands.insert(0, ["gpg", "--batch", "--passphrase=", "--quick-generate-key", signer, "ed25519"])
    try:
        for command in commands:
            result = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=300, check=False)
            require(result.returncode == 0, f"the repository could not be made: {result.stderr}")
    finally:
        subprocess.run(["gpgconf", "--kill", "gpg-agent"], env=environment, check=False)


def version_of(package):
    return subprocess.check_output(["dpkg-deb", "--field", package, "Version"], text=True).strip()


def repack(version, directory, programs=("matriarch",)):
    """Returns a package with the same programs and this version, which also ends the files of these programs."""
    package = pathlib.Path(directory, f"matriarch_{version}.deb")
    with tempfile.TemporaryDirectory() as scratch:
        tree = pathlib.Path(scratch, "tree")
        subprocess.run(["dpkg-deb", "--raw-extract", os.environ["MATRIARCH_PACKAGE"], tree], check=True)
        control = tree / "DEBIAN/control"
        control.write_text(re.sub(r"(?m)^Version: .*", f"Version: {version}", control.read_text()))
        for name in programs:
            with open(tree / "usr/bin" / name, "a") as program:
                program.write(version)
        subprocess.run(["dpkg-deb", "-Znone", "--build", tree, package], check=True, stdout=subprocess.DEVNULL)
    return package


def publish_next_version(version=None):
    """Publishes the same programs under this or a higher version, and returns that."""
    version = version or f"{version_of(os.environ['MATRIARCH_PACKAGE'])}+{len(list(REPOSITORY.glob('apt/*.deb')))}"
    with tempfile.TemporaryDirectory() as directory:
        publish(repack(version, directory))
    return version


def outside(*command):
    """Runs a command on this machine's own network. That of the hosts does not reach the package indexes."""
    subprocess.run(["nsenter", f"--net=/proc/{os.getppid()}/ns/net", *command], check=True, timeout=900)


def wrap_postgresql():
    """Returns a package with conda-forge's PostgreSQL, under the name and in the place that Debian's would have."""
    name, place = f"postgresql-{NEWER_POSTGRESQL}", f"/usr/lib/postgresql/{NEWER_POSTGRESQL}"
    package = WORK / f"{name}.deb"
    if package.exists():
        return package
    require(shutil.which("micromamba"), "this step needs micromamba, to install PostgreSQL from conda-forge")
    with tempfile.TemporaryDirectory() as tree:
        os.chmod(tree, 0o755)
        outside("micromamba", "create", "-q", "-y", "-p", tree + place, "--relocate-prefix", place, "-c", "conda-forge",
                f"postgresql={NEWER_POSTGRESQL}")
        # It would look for the server's socket in /tmp.
        os.remove(f"{tree}{place}/bin/psql")
        os.mkdir(f"{tree}/DEBIAN", 0o755)
        pathlib.Path(tree, "DEBIAN/control").write_text(
            f"Package: {name}\nVersion: {NEWER_POSTGRESQL}\nArchitecture: all\nMaintainer: none\n"
            "Depends: postgresql-common, postgresql-client\nDescription: PostgreSQL for a test\n")
        subprocess.run(["dpkg-deb", "-Znone", "--build", tree, package], check=True, stdout=subprocess.DEVNULL)
    return package


class QuietHandler(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


@contextlib.contextmanager
def serve_repository():
    with http.server.ThreadingHTTPServer(
            REPOSITORY_ADDRESS, functools.partial(QuietHandler, directory=REPOSITORY)) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()


def with_repository(text):
    """An inventory with the test's repository in place of the package file. The key is put beside it."""
    as_admin("cp /mnt/share/repository/matriarch.asc .")
    return re.sub("package_file=.*", "repository=http://{}:{}".format(*REPOSITORY_ADDRESS), text)


def inventory():
    return (HOME / "inventory.ini").read_text()


def write_inventory(text):
    APPLICATION.write("/home/admin/inventory.ini", text, "admin")


def set_variables(text):
    """Writes the variables of all hosts, as YAML."""
    APPLICATION.write("/home/admin/group_vars/all.yml", text, "admin")


def secrets():
    """The generated passwords, and a line of each private key."""
    names = ("superuser", "replication", "api", "store", "etcd_root", "pooler", "app", "deploy")
    files = [*CREDENTIALS.rglob("*"), *HOME.glob("site/*"), *HOME.glob("*/credentials/*/*")]
    passwords = {file.read_text().strip() for file in files if file.name in names}
    return passwords | {file.read_text().splitlines()[2] for file in files if file.name.endswith((".key", "_key"))}


@contextlib.contextmanager
def command_lines(hosts):
    """Yields a set that receives the command lines of the hosts' processes, sampled five times a second."""
    seen, done = set(), threading.Event()
    places = [pathlib.Path(f"/proc/{host.init()}/root/proc") for host in hosts]

    def sample():
        while not done.wait(0.2):
            for process in (place / name for place in places for name in os.listdir(place) if name.isdigit()):
                with contextlib.suppress(OSError):
                    seen.add((process / "cmdline").read_text(errors="replace"))

    sampler = threading.Thread(target=sample)
    sampler.start()
    try:
        yield seen
    finally:
        done.set()
        sampler.join()


class Run:
    """One run of a playbook. It fails if a secret appears in the output, a process list or a journal."""

    def __init__(self, options="", command=PLAYBOOK, refusal=None):
        before = secrets()
        running = [host for host in EVERY_HOST + FURTHER if host.init()]
        start = time.monotonic()
        with command_lines(running) as lines:
            as_admin(f"{command} {options} >playbook.log 2>&1 && echo 0 >status || echo 1 >status", seconds=1800)
        self.seconds = time.monotonic() - start
        self.output = (HOME / "playbook.log").read_text()
        LOGS.mkdir(exist_ok=True)
        with open(LOGS / "playbooks.log", "a") as log:
            print(f"$ {command} {options}  # {self.seconds:.0f} s\n{self.output}", file=log)
        journals = "".join(on_each(running, lambda host: host.run("journalctl --output cat")))
        for place, text in (("the output", self.output), ("a process list", "".join(lines)), ("a journal", journals)):
            require(not any(secret in text for secret in before | secrets()), f"a secret is in {place}")
        has_failed = (HOME / "status").read_text().strip() != "0"
        if refusal:
            require(has_failed and refusal in self.output, f"no refusal with '{refusal}':\n{self.output[-2500:]}")
        else:
            require(not has_failed, f"the playbook failed:\n{self.output[-2500:]}")
        self.changed = sum(map(int, re.findall(r" : ok=\d+ +changed=(\d+)", self.output)))

    def report(self):
        """The lines with which the run ends."""
        return self.output.split("Show what has changed")[-1].split("PLAY RECAP")[0]

    def permission(self):
        """The option that a refusal offers."""
        return re.search(r'-e matriarch_allow_removal=[^\s"]+', self.output)[0]

    def require_no_change(self):
        tasks = [task.split("]")[0] for task in self.output.split("TASK [") if "\nchanged: " in task]
        require("PLAY RECAP" in self.output and self.changed == 0, f"the playbook changed something: {tasks}")
