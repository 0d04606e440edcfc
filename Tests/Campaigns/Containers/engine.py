"""Podman with Docker's API, in the namespaces that containers.sh has made."""

import contextlib
import json
import os
import pathlib
import socket
import subprocess
import threading

import machine
from waiting import Failure, require, wait

SOCKET = "/run/podman.sock"
# The field `state` of pg_control, for a primary and a standby.
SHUT_DOWN = (1, 2)


def run(*command, seconds=180, **options):
    """Returns the standard output. Fails unless the command succeeds."""
    return machine.output(command, seconds, stderr=subprocess.PIPE, **options).strip()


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
        return machine.run(["podman", "logs", self.name], 60)[1]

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
        return machine.pids_in(f"/proc/{self.facts()['State']['Pid']}/ns/pid", text)


def is_shut_down(data_directory):
    control = (data_directory / "global/pg_control").read_bytes()
    return int.from_bytes(control[16:20], "little") in SHUT_DOWN
