#!/usr/bin/env bash
# Tests a release: its checksums, its SPDX list, and its signed repositories with apt and dnf.
# Then systems.sh runs its programs on other systems.
#
#   sudo Tests/run.sh extras packages [DIRECTORY]
#
# DIRECTORY has the output of examples/packages/build.sh; without it, that script runs first, which takes long. The packages
# are copied and signed with a temporary key. apt and dnf work in temporary directories. Needs Debian's mirror and PyPI.
#
# Status: 0 all passed, 1 something failed, 2 the set-up failed.
set -euo pipefail
ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
# shellcheck source=../../setup.sh
source "$ROOT/Tests/setup.sh"

fail() {
    printf 'error: %s\n' "$*" >&2
    tail -n 20 "$work/log" >&2
    exit 1
}
passed() { printf 'passed: %s\n' "$*"; }

# succeeds COMMAND...
succeeds() { "$@" >"$work/log" 2>&1 || fail "failed: $*"; }

# refuses PATTERN COMMAND...: it fails, and for this reason.
refuses() {
    if "${@:2}" >"$work/log" 2>&1; then fail "did not fail: ${*:2}"; fi
    grep -q -E "$1" "$work/log" || fail "failed for another reason than '$1': ${*:2}"
}

# Changes bytes in the middle of a file, and keeps its size.
damage() { printf damaged | dd of="$1" bs=1 seek=$(($(stat -c %s "$1") / 2)) conv=notrunc status=none; }

sign_release() {
    local name
    mkdir -m 700 "$GNUPGHOME"
    for name in release stranger; do
        succeeds gpg --batch --passphrase '' --quick-generate-key "$name@example.com" rsa3072 sign never
        gpg --armor --export "$name@example.com" >"$work/$name.asc"
    done
    succeeds env MATRIARCH_SIGNING_KEY=release@example.com bash "$ROOT/examples/packages/release.sh" "$release"
    cp -r "$release" "$work/damaged"
    for name in "$work"/damaged/{*.deb,repository/apt/*.deb,repository/rpm/*.rpm}; do damage "$name"; done
}

# verify DIRECTORY KEY: with the commands of the manual.
verify() (
    cd "$1" && cp "$2" matriarch.asc &&
        sed -n '/^## Verifying downloaded files/,/^## /p' "$ROOT/docs/tasks/releases.md" | awk '/^```/ {on = !on; next} on' | bash -e
)

check_checksums() {
    local files=("$release"/matriarch[-_]*)
    succeeds verify "$release" "$release/repository/matriarch.asc"
    ((${#files[@]} >= 4)) || fail 'the release lacks one of three packages, or the SPDX list'
    [[ $(grep -c ': OK$' "$work/log") == "${#files[@]}" ]] || fail 'the checksums do not cover every file'
    refuses 'deb: FAILED' verify "$work/damaged" "$work/release.asc"
    refuses 'No public key' verify "$release" "$work/stranger.asc"
    passed 'the signed checksums detect a changed package and a wrong key'
}

check_spdx() {
    local name list=("$release"/*.spdx.json)
    succeeds python3 -m venv "$work/python"
    succeeds "$work/python/bin/pip" install spdx-tools==0.8.5 ntia-conformance-checker==6.0.0
    succeeds "$work/python/bin/pyspdxtools" --infile "${list[0]}"
    succeeds "$work/python/bin/ntia-checker" "${list[0]}"
    succeeds python3 -c 'import json, sys
sys.exit([one["name"] for one in json.load(sys.stdin)["packages"] if not one.get("externalRefs")] or 0)' <"${list[0]}"
    for name in swift-nio BoringSSL llhttp libswiftCore.a libzookeeper_mt.a libsodium.a libpq.so.5 mkdocs-material lunr; do
        grep -A 1 -F "\"name\": \"$name\"" "${list[0]}" | grep -q versionInfo || fail "the SPDX list has no version of $name"
    done
    passed 'the SPDX list is valid, has the minimum elements of the NTIA, and identifies each kind of component'
}

# apt_download DIRECTORY KEY: on a system that knows only this repository.
apt_download() (
    system=$(mktemp -d "$work/apt.XXXXXX")
    mkdir -p "$system"/{etc/apt,var/lib/apt/lists/partial,var/cache/apt/archives/partial}
    echo "deb [signed-by=$2] copy:$1/repository/apt ./" >"$system/etc/apt/sources.list"
    printf 'Dir "%s";\nAPT::Sandbox::User "root";\n' "$system" >"$system/apt.conf"
    export APT_CONFIG=$system/apt.conf
    cd "$system" && apt-get update && apt-get download matriarch && cmp matriarch_*.deb "$release"/*.deb
)

check_apt() {
    succeeds apt_download "$release" "$release/repository/matriarch.asc"
    refuses 'Hash Sum mismatch' apt_download "$work/damaged" "$work/release.asc"
    refuses NO_PUBKEY apt_download "$release" "$work/stranger.asc"
    passed 'apt accepts the repository, and refuses a changed package and a wrong key'
}

# A package that provides what the .rpm requires, because there is no distribution that could.
make_rpm_system() {
    {
        printf 'Name: system\nVersion: 1\nRelease: 1\nSummary: system\nLicense: none\n'
        rpm -qp --requires "$release"/*.rpm 2>/dev/null | sed '/^rpmlib/d;s/^/Provides: /'
        printf '%%description\n%%files\n'
    } >"$work/system.spec"
    succeeds rpmbuild -bb --define "_topdir $work/rpm" "$work/system.spec"
}

# dnf_install DIRECTORY KEY [OPTION...]
dnf_install() {
    local system
    system=$(mktemp -d "$work/dnf.XXXXXX")
    mkdir -p "$system/etc/yum.repos.d"
    printf '[matriarch]\nname=Matriarch\nbaseurl=file://%s/repository/rpm\ngpgkey=file://%s\ngpgcheck=1\nrepo_gpgcheck=1\n' \
        "$1" "$2" >"$system/etc/yum.repos.d/matriarch.repo"
    dnf -y --installroot "$system" --releasever 1 --setopt tsflags=noscripts "${@:3}" install matriarch "$work"/rpm/RPMS/*/*.rpm &&
        [[ -x $system/usr/bin/matriarch ]]
}

check_dnf() {
    make_rpm_system
    succeeds dnf_install "$release" "$release/repository/matriarch.asc"
    refuses 'checksum' dnf_install "$work/damaged" "$work/release.asc"
    refuses 'repomd.xml GPG signature verification error' dnf_install "$release" "$work/stranger.asc"
    refuses 'GPG check FAILED' dnf_install "$release" "$work/stranger.asc" --setopt matriarch.repo_gpgcheck=0
    passed 'dnf installs from the repository, and refuses a changed package and a wrong key'
}

clean_up() {
    gpgconf --kill all
    rm -rf --one-file-system "$work"
}

if [[ ${1:-} == -* ]]; then
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p}' "${BASH_SOURCE[0]}"
    exit 0
fi
((EUID == 0)) || fail_setup 'this test installs packages' 'Run it as root.'
ensure_installed 'gnupg|command -v gpg' 'gpgv|command -v gpgv' 'dpkg-dev|command -v dpkg-scanpackages' 'rpm|command -v rpmsign' \
    'createrepo-c|command -v createrepo_c' 'dnf|command -v dnf' 'python3-venv|python3 -c "import venv, ensurepip"'
work=$(mktemp -d "${TMPDIR:-/tmp}/matriarch-release.XXXXXX")
release=$work/release
export GNUPGHOME=$work/gnupg
trap clean_up EXIT
trap 'exit 130' INT TERM HUP
if (($#)); then
    mkdir "$release"
    cp "$1"/matriarch[-_]* "$release/"
else
    env -u MATRIARCH_SIGNING_KEY bash "$ROOT/examples/packages/build.sh" "$release" || fail_setup 'the packages could not be built (see above)'
fi
sign_release
check_checksums
check_spdx
check_apt
check_dnf
bash "$ROOT/Tests/Campaigns/Extras/systems.sh" "$release"
