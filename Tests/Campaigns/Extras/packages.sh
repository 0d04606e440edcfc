#!/usr/bin/env bash
# Tests a release: its checksums, its SPDX list, its signed repositories with apt and dnf, and the container image.
# Then systems.sh runs its programs on other systems.
#
#   sudo Tests/run.sh extras packages [DIRECTORY]
#
# DIRECTORY has the output of examples/packages/build.sh; without it, that script runs first, which takes long. The packages
# are copied and signed with a temporary key. apt, dnf and buildah work in temporary directories. Needs Debian's mirror and PyPI.
#
# Environment: MATRIARCH_BASE_ROOT the directory of an earlier `debootstrap --variant=minbase bookworm`, for the base image.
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
    succeeds verify "$release" "$release/repository/matriarch.asc"
    [[ $(grep -c ': OK$' "$work/log") == 4 ]] || fail 'the checksums do not cover three packages and the SPDX list'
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

# Unlike crun, runc also works on hosts that have both versions of control groups.
containers() { BUILDAH_RUNTIME=runc buildah --root "$work/images" --runroot "$work/containers" "$@"; }

# No registry is needed, because the base image is made from Debian's packages.
build_image() {
    local base=${MATRIARCH_BASE_ROOT:-} mirror
    if [[ -z $base ]]; then
        base=$work/base
        # shellcheck disable=SC2016 # apt expands it.
        mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Codename: bookworm' | sed -n 1p)
        succeeds debootstrap --variant=minbase bookworm "$base" "$mirror"
    fi
    apt-config dump | sed -n '/^Acquire::.*[Pp]roxy/p' >"$work/proxy"
    succeeds containers from --name base scratch
    succeeds containers add base "$base" /
    succeeds containers add base "$work/proxy" /etc/apt/apt.conf.d/proxy
    containers run --network host base -- true >"$work/log" 2>&1 ||
        fail_setup 'the container image is not tested, because buildah cannot run a container on this host' "$(cat "$work/log")"
    succeeds containers commit --rm base localhost/debian
    succeeds containers build --pull-never --network host --build-arg BASE=localhost/debian -t matriarch \
        -f "$ROOT/examples/packages/Containerfile" "$release"
}

in_container() {
    containers run --network none -v "$work/volume:/data" -v "$work/matriarch.yml:/etc/matriarch/matriarch.yml:ro" member -- "$@"
}

# first_process PID: the descendant that is process 1 of a container.
first_process() {
    local child
    if grep -q -P '^NSpid:.*\d\t1$' "/proc/$1/status"; then echo "$1"; return; fi
    for child in $(pgrep -P "$1"); do first_process "$child"; done
}

check_image() {
    local command run end
    build_image
    mkdir -m 777 "$work/volume"
    cat >"$work/matriarch.yml" <<'END'
scope: image
name: pg1
restapi: {listen: '127.0.0.1:8008'}
embedded: {path: /data/store.db}
bootstrap: {dcs: {ttl: 30}}
postgresql:
  listen: 127.0.0.1:5432
  data_dir: /data/pg1
  parameters: {unix_socket_directories: /data}
  authentication:
    superuser: {username: postgres, password: secret}
    replication: {username: replicator, password: secret}
END
    succeeds containers from --pull-never --name member matriarch
    # `buildah run` does not use the image's entry point by itself.
    read -r -a command < <(containers inspect --type image --format '{{.OCIv1.Config.Entrypoint}} {{.OCIv1.Config.Cmd}}' matriarch | tr -d '[]'; echo)
    in_container "${command[@]}" >"$work/log" 2>&1 &
    run=$! end=$((SECONDS + 120))
    until in_container psql -c 'create table written ()' 'host=/data user=postgres password=secret' >/dev/null 2>&1; do
        if ((SECONDS > end)) || ! kill -0 "$run"; then fail 'PostgreSQL in the container accepts no writes'; fi
        sleep 0.5
    done
    kill -TERM "$(first_process "$run")"
    timeout 120 tail --pid "$run" -f /dev/null || fail 'the container does not stop'
    wait "$run" || fail "the container exited with status $?"
    in_container pg_controldata /data/pg1 | grep 'state:.*shut down' >/dev/null || fail 'PostgreSQL was not shut down cleanly'
    passed 'the container image builds, starts a primary that accepts writes, and stops it cleanly'
}

clean_up() {
    local job
    for job in $(jobs -p); do first_process "$job" | xargs -r kill -KILL; done
    wait
    gpgconf --kill all
    containers rm --all >/dev/null
    rm -rf --one-file-system "$work"
}

if [[ ${1:-} == -* ]]; then
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p}' "${BASH_SOURCE[0]}"
    exit 0
fi
((EUID == 0)) || fail_setup 'this test starts a container' 'Run it as root.'
ensure_installed 'gnupg|command -v gpg' 'gpgv|command -v gpgv' 'dpkg-dev|command -v dpkg-scanpackages' 'rpm|command -v rpmsign' \
    'createrepo-c|command -v createrepo_c' 'dnf|command -v dnf' 'buildah|command -v buildah' 'runc|command -v runc' \
    'debootstrap|command -v debootstrap' 'procps|command -v pgrep' 'python3-venv|python3 -c "import venv, ensurepip"'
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
check_image
bash "$ROOT/Tests/Campaigns/Extras/systems.sh" "$release"
