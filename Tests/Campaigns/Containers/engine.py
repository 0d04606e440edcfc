"""Podman with Docker's API, in the namespaces that containers.sh has made."""

import contextlib
import json
import os
import pathlib
import socket
import subprocess
import threading

from waiting import Failure, wait

ROOT = pathlib.Path(__file__).resolve().parents[3]
SOCKET = "/run/podman.sock"
# The field `state` of pg_control, for a primary and a standby.
SHUT_DOWN = (1, 2)


def run(*command, seconds=180, **options):
    """Returns the output. Fails unless the command succeeds."""
    try:
        end = subprocess.run(command, text=True, capture_output=True, timeout=seconds, **options)
    except subprocess.TimeoutExpired as error:
        raise Failure(str(error)) from error
    if end.returncode != 0:
        raise Failure(f"status {end.returncode} from {' '.join(map(str, command))}: {end.stdout}{end.stderr}")
    return end.stdout.strip()


def require(condition, complaint):
    if not condition:
        raise Failure(complaint)


def deny_other_names():
    """The containers' name server forwards what it does not know, such as the name of a stopped member."""
    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind(("10.89.0.53", 53))
        while True:
            question, client = server.recvfrom(512)
            server.sendto(question[:2] + b"\x81\x83" + question[4:], client)


def remove_everything():
    run("podman", "rm", "--all", "--force", "--time", "0")
    run("podman", "volume", "rm", "--all", "--force")
    run("podman", "network", "prune", "--force")


@contextlib.contextmanager
def engine(logs):
    threading.Thread(target=deny_other_names, daemon=True).start()
    remove_everything()
    with open(logs / "podman.log", "w") as log:
        service = subprocess.Popen(["podman", "system", "service", "--time=0", f"unix://{SOCKET}"], stderr=log)
    os.environ["DOCKER_HOST"] = f"unix://{SOCKET}"
    try:
        wait("Podman listens", lambda: os.path.exists(SOCKET), 60)
        yield
    finally:
        service.terminate()
        remove_everything()


class Container:
    def __init__(self, name):
        self.name = name

    def facts(self):
        return json.loads(run("podman", "container", "inspect", self.name))[0]

    def address(self):
        [network] = self.facts()["NetworkSettings"]["Networks"].values()
        return network["IPAddress"]

    def volume(self, target):
        [source] = [mount["Source"] for mount in self.facts()["Mounts"] if mount["Destination"] == target]
        return pathlib.Path(source)

    def output(self):
        return subprocess.run(["podman", "logs", self.name], text=True, errors="replace", timeout=60,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT).stdout

    def exec(self, *command):
        return run("podman", "exec", self.name, *command)

    def is_healthy(self):
        """Without systemd, Podman does not run the image's health check by itself. While a container starts, it would
        also forgive a failure."""
        kind, command = self.facts()["Config"]["Healthcheck"]["Test"]
        require(kind == "CMD-SHELL", f"the health check is of the kind {kind}")
        try:
            return self.exec("sh", "-c", command) == ""
        except Failure:
            return False

    def processes(self, text):
        """The IDs that the processes with this text in their command lines have outside the container."""
        namespace = os.readlink(f"/proc/{self.facts()['State']['Pid']}/ns/pid")
        found = []
        for process in pathlib.Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                line = (process / "cmdline").read_text().replace("\0", " ")
                if text in line and os.readlink(process / "ns/pid") == namespace:
                    found.append(int(process.name))
        return sorted(found)


def is_shut_down(data_directory):
    control = (data_directory / "global/pg_control").read_bytes()
    return int.from_bytes(control[16:20], "little") in SHUT_DOWN
