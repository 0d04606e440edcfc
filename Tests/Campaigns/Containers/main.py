"""The tests of containers.sh."""

import argparse
import pathlib
import re
import sys

import deployments
import health
import images
import restart
import stranger
from engine import engine, run
from machine import ROOT
from project import NAMES, Project, container
from waiting import Failure, require

TESTS = ("images", "manual", "health", "restart", "deployments")


def follow_manual(project):
    """Runs the page's commands for Compose, with only the name of that program changed."""
    page = (ROOT / "docs/tasks/containers.md").read_text()
    blocks = [block for block in re.findall(r"^```sh\n(.*?)^```", page, re.M | re.S) if "docker compose" in block]
    script = "".join(blocks).replace("docker compose", "docker-compose").replace("cd examples/containers\n", "")
    print(run("bash", "-ec", script, cwd=project.directory, input="", seconds=600))
    require(len(blocks) >= 3, "the page has too few commands")
    return f"the manual's {len(blocks)} blocks of commands for Compose"


def try_without_credentials(project):
    """The test's namespace has an address of its own on the network of Compose."""
    return stranger.check(stranger.Target(
        "demo", [container(name).address() for name in NAMES],
        stranger.Store("zookeeper", [container("zookeeper").address()], 2181),
        operator=lambda script: container("pg1").exec("sh", "-ec", script),
        secrets=set(re.findall(r"_PASSWORD=(\w+)", (project.directory / ".env").read_text())),
        proxies=[(container("haproxy").address(), port) for port in (5000, 5001)]))


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("work", type=pathlib.Path)
    parser.add_argument("--only", action="append", choices=TESTS)
    parser.add_argument("--rounds", type=int, default=100)
    parser.add_argument("--patroni", type=int, default=0)
    options = parser.parse_args()
    tests = options.only or TESTS
    logs = options.work / "logs"
    logs.mkdir(exist_ok=True)
    with engine(logs):
        if "images" in tests:
            images.check(logs)
        if "manual" in tests:
            with Project(logs / "manual") as project:
                print("passed:", follow_manual(project))
                print("passed:", try_without_credentials(project))
        if "health" in tests:
            with Project(logs / "health") as project:
                project.start()
                print("passed:", health.check(project))
        if "restart" in tests:
            with Project(logs / "restart") as project:
                print("passed:", restart.check(project))
        for agent, rounds in [("matriarch", options.rounds), ("patroni", options.patroni)]:
            if "deployments" in tests and rounds > 0:
                with Project(logs / agent) as project:
                    project.start(f"localhost/{agent}")
                    print(f"passed: {agent}:", deployments.deploy(project, rounds, is_judged=agent == "matriarch"))


if __name__ == "__main__":
    try:
        main()
    except Failure as failure:
        sys.exit(f"error: {failure}\nThe containers' output is in {sys.argv[1]}/logs.")
