#!/usr/bin/env python3
"""Prints an SPDX 2.3 list of everything that is linked into Matriarch's programs.

    sbom.py DIRECTORY SUPPLIER [--manual] [--program NAME]

DIRECTORY is where `swift build` has put the programs, such as .build/packages/release. The list is derived from the
linker's input, SwiftPM's record of the checked-out versions, the programs' symbols and the system's package database,
so run this on the host and with the toolchain that built them. SUPPLIER is who provides the programs, as
`Name (address)`. --manual adds the JavaScript of the manual's site. --program names the agent's program, if it
is that of another package, with plugins. SOURCE_DATE_EPOCH sets the list's date.
"""

import argparse
import dataclasses
import hashlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.parse
import uuid
from collections.abc import Iterator

from dependencies import without_password

GUARD = "matriarch-guard"
UNKNOWN = "NOASSERTION"

# A phrase that identifies each licence. The first match counts.
LICENCES = {
    "Runtime Library Exception": "Apache-2.0 WITH Swift-exception",
    "Apache License": "Apache-2.0",
    "Permission is hereby granted, free of charge": "MIT",
    "Altered source versions must be plainly marked": "Zlib",
}


@dataclasses.dataclass(frozen=True)
class Upstream:
    """How to recognize a C library of which a Swift package contains a copy."""

    name: str
    location: str
    # Its groups are the parts of the version.
    version_pattern: str
    # The file with the licence, in the copy's directory.
    licence_file: str
    supplier: str
    # The vendor and product of its CPE name.
    product: str


UPSTREAMS = (
    Upstream(
        "BoringSSL", "https://boringssl.googlesource.com/boringssl", r"BoringSSL .* at revision (\w+)", "*_base.h",
        "Google", "google:boringssl"),
    Upstream(
        "llhttp", "https://github.com/nodejs/llhttp",
        r"LLHTTP_VERSION_MAJOR (\d+)\s.*_MINOR (\d+)\s.*_PATCH (\d+)", "LICENSE", "Node.js", "llhttp:llhttp"),
    Upstream("zlib", "https://zlib.net", r'ZLIB_VERSION "([^"]+)"', "*zlib.h", "zlib", "zlib:zlib"),
)

# The licences of the system's static libraries. The packages' file `copyright` has their texts.
ARCHIVE_LICENCES = {
    "libzookeeper_mt.a": "Apache-2.0 AND BSD-3-Clause", "libsodium.a": "ISC AND BSD-2-Clause AND CC0-1.0"}

THEME, THEME_VERSION = "mkdocs-material", "9.8.3"
# The theme's source maps name the libraries in its scripts, but it is published without a lock file.
STATED = "The script states this version."
LOWEST = "The version is the lowest that the theme's package.json allows."
INFERRED = "The version is inferred from the functions in the theme's source map."
# The name in npm, the version, where that comes from, and the licence.
THEME_LIBRARIES = (
    ("clipboard", "2.0.11", STATED, "MIT"),
    ("escape-html", "1.0.3", LOWEST, "MIT"),
    ("focus-visible", "5.2.1", LOWEST, "W3C-20150513"),
    ("lunr", "2.3.9", STATED, "MIT"),
    ("rxjs", "7.8.2", LOWEST, "Apache-2.0"),
    ("tslib", "2.7.0", INFERRED, "0BSD"),
)


@dataclasses.dataclass
class Component:
    """One package of the list, and how it relates to its parent."""

    name: str
    version: str
    comment: str
    relation: str = "STATIC_LINK"
    licence: str = UNKNOWN
    location: str = UNKNOWN
    supplier: str = UNKNOWN
    # Vulnerability scanners identify it by its package URL, or by the vendor and product of its CPE name.
    purl: str = ""
    product: str = ""
    notice: str = ""
    # By default, the program.
    parent: str = ""

    def spdx(self) -> dict[str, object]:
        cpe = self.product and f"cpe:2.3:a:{self.product}:{self.version.partition('-')[0]}:*:*:*:*:*:*:*"
        references = [
            {"referenceCategory": category, "referenceType": kind, "referenceLocator": locator}
            for category, kind, locator in (("PACKAGE-MANAGER", "purl", self.purl), ("SECURITY", "cpe23Type", cpe))
            if locator]
        fields: dict[str, object] = {
            "SPDXID": identifier(self.name), "name": self.name, "versionInfo": self.version,
            "downloadLocation": self.location, "licenseDeclared": self.licence, "comment": self.comment,
            "supplier": self.supplier, "externalRefs": references,
            "attributionTexts": [self.notice] if self.notice else []}
        return {key: value for key, value in fields.items() if value} | {"filesAnalyzed": False}


def identifier(name: str) -> str:
    return "SPDXRef-" + re.sub(r"[^A-Za-z0-9.]", "-", name)


def output(*command: str | pathlib.Path, may_fail: bool = False) -> str:
    done = subprocess.run(command, capture_output=True, text=True, timeout=600, check=False)
    if done.returncode and not may_fail:
        sys.exit(f"error: {command[0]} failed: {done.stderr.strip()}")
    return "" if done.returncode else done.stdout


def text_of(files: Iterator[pathlib.Path]) -> str:
    return "\n".join(file.read_text(errors="replace") for file in sorted(files) if file.is_file())


def licence_in(text: str, name: str) -> str:
    words = " ".join(text.split())
    licence = next((licence for phrase, licence in LICENCES.items() if phrase in words), UNKNOWN)
    if licence == UNKNOWN:
        print(f"warning: the licence of {name} is not recognized; add it to sbom.py", file=sys.stderr)
    return licence


def linked_modules(build: pathlib.Path, agent: str) -> dict[str, bool]:
    """The modules that were given to the linker, and whether each has code in another language than Swift."""
    modules: dict[str, bool] = {}
    for program in (agent, GUARD):
        objects = (build / f"{program}.product/Objects.LinkFileList").read_text()
        for module in re.findall(r"/([^/\n]+)\.build/", objects):
            modules[module] = not (build / f"{module}.build/sources").exists()
    return modules


def swift_packages(build: pathlib.Path, agent: str) -> Iterator[Component]:
    """The dependencies with a linked module. SwiftPM also checks out some that the programs do not use."""
    scratch = build.parent.parent
    modules = linked_modules(build, agent)
    sources = text_of(build / f"{module}.build/sources" for module in modules)
    for dependency in json.loads((scratch / "workspace-state.json").read_text())["object"]["dependencies"]:
        name, state = dependency["packageRef"]["identity"], dependency["state"]
        checkout = pathlib.Path(state.get("path") or scratch / "checkouts" / dependency["subpath"])
        c_modules = [path for path in sorted(checkout.glob("Sources/*")) if modules.get(path.name)]
        if not c_modules and f"/{checkout.parent.name}/{checkout.name}/" not in sources:
            continue
        pin = state.get("checkoutState", {})
        version = pin.get("version") or pin.get("revision", "")
        component = Component(
            name, version, "A Swift package.", licence=licence_in(text_of(checkout.glob("LICENSE*")), name),
            purl=f"pkg:generic/{name}@{version}".rstrip("@"), notice=text_of(checkout.glob("NOTICE*")))
        # A package with plugins can also depend on a directory or a local repository, which nobody else can download.
        url = without_password(dependency["packageRef"]["location"]).removesuffix(".git")
        if pin and url.startswith("http"):
            component.location = f"git+{url}@{pin['revision']}"
            component.purl = f"pkg:swift/{url.split('://')[-1]}@{version}"
            component.supplier = f"Organization: {url.split('/')[-2]}"
        yield component
        for module in c_modules:
            yield from vendored_library(module, name)


def vendored_library(module: pathlib.Path, package: str) -> Iterator[Component]:
    """The library in a C module, if its copyright is not only that of the Swift package's authors."""
    text = text_of(module.rglob("*"))
    if all("Apple Inc." in line for line in re.findall(r"\bCopyright .*", text)):
        return
    comment = f"A copy in the module {module.name} of {package}."
    for upstream in UPSTREAMS:
        if version := re.search(upstream.version_pattern, text):
            licence = licence_in(text_of(module.rglob(upstream.licence_file)), upstream.name)
            yield Component(
                upstream.name, ".".join(version.groups()), comment, "CONTAINS", licence, upstream.location,
                f"Organization: {upstream.supplier}", product=upstream.product, parent=package)
            return
    print(f"warning: {module} has code of a project that is not recognized; add it to sbom.py", file=sys.stderr)
    yield Component(module.name, "", comment, "CONTAINS", parent=package)


def static_libraries(build: pathlib.Path, agent: str) -> Iterator[Component]:
    """The static libraries of the toolchain and of the system that define a symbol of the programs."""
    target = json.loads(output("swiftc", "-print-target-info", "-static-stdlib"))
    resources = pathlib.Path(target["paths"]["runtimeResourcePath"])
    version = re.findall(r"Swift version (\S+)", target["compilerVersion"])[0]
    licence = licence_in(text_of(resources.parent.parent.glob("share/swift/LICENSE*")), "Swift")
    symbols = set(output("nm", "--defined-only", "--just-symbols", build / agent, build / GUARD).split())
    if not symbols:
        sys.exit(f"error: the programs in {build} have no symbols; specify those that have not been stripped")

    def is_linked(archive: pathlib.Path) -> bool:
        # Weak symbols are left out, because several libraries define the same ones.
        defined = re.findall(r"(?m)^\w+ [TDR] (\S+)$", output("nm", "--defined-only", "--extern-only", archive))
        return not symbols.isdisjoint(defined)

    for name in ARCHIVE_LICENCES:
        archive = pathlib.Path(output(resources.parent.parent / "bin/clang", f"-print-file-name={name}").strip())
        if archive.exists() and is_linked(archive):
            yield system_library(archive, "A static library of the system.", "STATIC_LINK")
    for archive in sorted(resources.glob("linux/*.a")):
        if is_linked(archive):
            # ICU comes with the toolchain, but has a licence of its own.
            yield Component(
                archive.name, version, "Part of the Swift runtime.", location="https://www.swift.org/install/",
                licence=UNKNOWN if "ICU" in archive.name else licence, supplier="Organization: Swift.org",
                product="apple:swift")


def system_package(library: pathlib.Path) -> list[str]:
    """The type, name, version, architecture and source of the package that has installed the file, if there is one."""
    if not shutil.which("dpkg-query"):
        fields = "rpm %{NAME} %{VERSION}-%{RELEASE} %{ARCH} %{SOURCERPM}"
        return output("rpm", "-qf", "--queryformat", fields, library, may_fail=True).split()
    # The database has either /lib or /usr/lib, which are the same directory.
    for path in (str(library), str(library).removeprefix("/usr")):
        if owner := output("dpkg-query", "--search", path, may_fail=True).split(": ")[0]:
            fields = "deb ${Package} ${Version} ${Architecture} ${source:Package}"
            return output("dpkg-query", "--show", "-f", fields, owner).split()
    return []


def system_library(path: pathlib.Path, comment: str, relation: str) -> Component:
    """Distributions publish their advisories by release and source package, so the package URL names both."""
    if not (package := system_package(path.resolve())):
        return Component(path.name, "", f"{comment} On the build host, no package of the system provided it.", relation)
    kind, name, version, architecture, source = package
    system = dict(re.findall(r'(?m)^(\w+)="?([^"\n]*)', pathlib.Path("/etc/os-release").read_text()))
    distro = f"{system['ID']}-{system.get('VERSION_ID', 'unstable')}"
    qualifiers = urllib.parse.urlencode({"arch": architecture, "distro": distro, "upstream": source})
    return Component(
        path.name, version, f"{comment} On the build host, the package {name} had this version.", relation,
        ARCHIVE_LICENCES.get(path.name, UNKNOWN), supplier=f"Organization: {system['NAME']}",
        purl=f"pkg:{kind}/{system['ID']}/{urllib.parse.quote(f'{name}@{version}', safe='@:')}?{qualifiers}")


def shared_libraries(build: pathlib.Path, agent: str) -> Iterator[Component]:
    """The libraries that the programs load directly. What these load in turn depends on the host that runs them."""
    paths: dict[str, str] = {}
    for program in (agent, GUARD):
        found = {pathlib.Path(path).name: path for path in re.findall(r"(/\S+) \(0x", output("ldd", build / program))}
        for needed in re.findall(r"NEEDED +(\S+)", output("objdump", "--private-headers", build / program)):
            paths[needed] = found[needed]
    for path in sorted(paths.values(), key=lambda path: pathlib.Path(path).name):
        yield system_library(pathlib.Path(path), "A shared library that is not included.", "DYNAMIC_LINK")


def manual_scripts() -> Iterator[Component]:
    """The theme of the manual's site, and the libraries that its author has bundled with it."""
    supplier = "Person: Martin Donath"
    yield Component(
        THEME, THEME_VERSION, "The scripts and styles of the manual's site.", "CONTAINS", "MIT",
        f"https://pypi.org/project/{THEME}/{THEME_VERSION}/", supplier, f"pkg:pypi/{THEME}@{THEME_VERSION}")
    for name, version, origin, licence in THEME_LIBRARIES:
        yield Component(
            name, version, f"JavaScript of the manual's site. {origin}", "CONTAINS", licence,
            f"https://www.npmjs.com/package/{name}/v/{version}", supplier, f"pkg:npm/{name}@{version}", parent=THEME)


def stripped_digest(program: pathlib.Path) -> str:
    """Of the program as it is packaged. Its symbols can name the directory of the build."""
    with tempfile.TemporaryDirectory() as directory:
        output("strip", "-o", f"{directory}/program", program)
        return hashlib.sha256(pathlib.Path(directory, "program").read_bytes()).hexdigest()


def document(build: pathlib.Path, agent: str, supplier: str, has_manual: bool) -> dict[str, object]:
    version = output(build / agent, "version").split()[1]
    product = Component(
        agent, version, f"The programs matriarch and {GUARD}.", "DESCRIBES", supplier=f"Person: {supplier}",
        purl=f"pkg:generic/{agent}@{version}", parent="DOCUMENT")
    if agent == "matriarch":
        product.licence = licence_in(text_of(pathlib.Path(__file__).resolve().parents[2].glob("LICENSE")), "Matriarch")
    components = [
        product, *swift_packages(build, agent), *static_libraries(build, agent), *shared_libraries(build, agent)]
    if has_manual:
        components += manual_scripts()
    unique = uuid.uuid5(uuid.NAMESPACE_OID, stripped_digest(build / agent))
    created = time.gmtime(int(os.environ.get("SOURCE_DATE_EPOCH") or time.time()))
    return {
        "spdxVersion": "SPDX-2.3", "dataLicense": "CC0-1.0", "SPDXID": identifier("DOCUMENT"),
        "name": f"{agent}-{version}", "documentNamespace": f"https://spdx.org/spdxdocs/{agent}-{version}-{unique}",
        "creationInfo": {
            "created": time.strftime("%Y-%m-%dT%H:%M:%SZ", created),
            "creators": [f"Person: {supplier}", f"Tool: matriarch-sbom-{version}"]},
        "packages": [component.spdx() for component in components],
        "relationships": [
            {"spdxElementId": identifier(component.parent or agent), "relationshipType": component.relation,
             "relatedSpdxElement": identifier(component.name)} for component in components]}


def main() -> None:
    if len(sys.argv) < 3 or sys.argv[1].startswith("-"):
        print(__doc__)
        return
    parser = argparse.ArgumentParser(add_help=False)
    parser.add_argument("directory", type=pathlib.Path)
    parser.add_argument("supplier")
    parser.add_argument("--manual", action="store_true")
    parser.add_argument("--program", default="matriarch")
    given = parser.parse_args()
    try:
        print(json.dumps(document(given.directory.resolve(), given.program, given.supplier, given.manual), indent=2))
    except FileNotFoundError as error:
        sys.exit(f"error: {error.filename} is missing; see --help")


if __name__ == "__main__":
    main()
