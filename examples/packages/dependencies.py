#!/usr/bin/env python3
"""Records what a build of the packages has used, so that a later build can use the same. build.sh runs it.

    dependencies.py record PACKAGE TOOLS     prints the record, with the time SOURCE_DATE_EPOCH
    dependencies.py use FILE PACKAGE TOOLS   pins the versions of the record FILE, and prints its time
                                             if it is of the same commit

PACKAGE is the directory with Package.swift, and TOOLS the virtual environment with MkDocs. `use` replaces
PACKAGE/Package.resolved and writes TOOLS.constraints for pip. It changes no package of the system: if one differs, or
the toolchain does, it prints a warning with the remedy.
"""

import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
from typing import Any

# The Debian packages that provide code or headers for the programs, or that write the packages' files.
SYSTEM = (
    "binutils", "dpkg", "dpkg-dev", "gzip", "libc6-dev", "libgcc-12-dev", "libkrb5-dev", "liblzma5", "libpq-dev",
    "libsodium-dev", "libsqlite3-dev", "libstdc++-12-dev", "libyaml-dev", "libzookeeper-mt-dev", "libzstd-dev",
    "linux-libc-dev", "rpm", "tar", "zlib1g", "zlib1g-dev")


def output(*command: str | pathlib.Path) -> str:
    """What the program prints, or nothing if it is not installed."""
    if not shutil.which(command[0]):
        return ""
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False).stdout


def without_password(url: str) -> str:
    """With HTTP, the user's name and the query can be tokens too."""
    if re.match(r"(?i)https?://", url):
        return re.sub(r"(?<=://)[^/]*@", "", url).partition("?")[0]
    return re.sub(r"(://[^/:]*):[^/]*@", r"\1@", url)


def commit_of(package: pathlib.Path) -> str:
    return output("git", "-C", package, "rev-parse", "--verify", "--quiet", "HEAD").strip()


def toolchain() -> str:
    return " ".join(output("swiftc", "--version").split())


def system_packages() -> dict[str, str]:
    listed = output("dpkg-query", "--show", "--showformat", "${db:Status-Status} ${Package} ${Version}\n", *SYSTEM)
    return dict(re.findall(r"(?m)^installed (\S+) (\S+)$", listed))


def record(package: pathlib.Path, tools: pathlib.Path) -> dict[str, Any]:
    resolved = json.loads((package / "Package.resolved").read_text())
    # A digest of the manifest and of where it is. SwiftPM does not need it.
    resolved.pop("originHash", None)
    for pin in resolved["pins"]:
        pin["location"] = without_password(pin["location"])
    return {
        "commit": commit_of(package), "time": int(os.environ["SOURCE_DATE_EPOCH"]),
        "toolchain": toolchain(), "debian": system_packages(),
        "python": output(tools / "bin/python", "-m", "pip", "freeze").split(), "resolved": resolved}


def use(file: pathlib.Path, package: pathlib.Path, tools: pathlib.Path) -> None:
    try:
        recorded = json.loads(file.read_text())
        resolved, constraints = json.dumps(recorded["resolved"], indent=2), "\n".join(recorded["python"])
        swift, debian = recorded["toolchain"], dict(recorded["debian"])
        commit, time = recorded["commit"], int(recorded["time"])
    except (OSError, ValueError, KeyError, TypeError) as error:
        sys.exit(f"error: {file} cannot be read as the file *.dependencies.json of a build: {error!r}")
    (package / "Package.resolved").write_text(resolved + "\n")
    tools.parent.mkdir(parents=True, exist_ok=True)
    tools.with_suffix(".constraints").write_text(constraints + "\n")
    # manual.sh then installs them again.
    if tools.exists() and output(tools / "bin/python", "-m", "pip", "freeze").split() != recorded["python"]:
        shutil.rmtree(tools)
    if commit == commit_of(package):
        print(time)
    else:
        print(f"warning: the packages will differ, because {file.name} is of the commit {commit}", file=sys.stderr)
    if swift != toolchain():
        print(f"warning: the programs will differ, because {file.name} was built with {swift}", file=sys.stderr)
    installed = system_packages()
    if wanted := [f"{name}={version}" for name, version in debian.items() if installed.get(name) != version]:
        print(f"warning: the packages may differ, because {file.name} was built with other Debian packages. To get "
              f"them, run: apt-get install --allow-downgrades {' '.join(wanted)}", file=sys.stderr)


def main() -> None:
    paths = [pathlib.Path(argument) for argument in sys.argv[2:]]
    if sys.argv[1:2] == ["record"] and len(paths) == 2:
        print(json.dumps(record(*paths), indent=2))
    elif sys.argv[1:2] == ["use"] and len(paths) == 3:
        use(*paths)
    else:
        print(__doc__)


if __name__ == "__main__":
    main()
