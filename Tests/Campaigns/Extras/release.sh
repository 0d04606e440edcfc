#!/usr/bin/env bash
# Makes a complete release of the last commit, and compares it with another build of that commit in another directory.
# Then it tests the release with packages.sh.
#
#   sudo Tests/run.sh extras release [DIRECTORY]
#
# DIRECTORY has the unsigned output of examples/packages/build.sh for that commit; without it, that script runs first.
# Environment: MATRIARCH_CONTAINERS as for `Tests/run.sh extras containers`. The release stays in its directory `release`.
#
# Status: 0 all passed, 1 something failed, 2 the set-up failed.
set -euo pipefail
ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
# shellcheck source=../../setup.sh
source "$ROOT/Tests/setup.sh"

fail() {
    printf 'error: %s\n' "$*" >&2
    exit 1
}

# As another person would, with another umask, time zone and locale, and with Debian's own Python.
make_release() (
    umask 077
    gpg --batch --quiet --passphrase '' --quick-generate-key release@example.com rsa3072 sign never
    PATH=$(dirname "$(command -v swift)"):/usr/sbin:/usr/bin TZ=Asia/Kolkata LC_ALL=C \
        MATRIARCH_SIGNING_KEY=release@example.com MATRIARCH_IMAGE_BASE=localhost/debian:12 \
        bash "$ROOT/examples/packages/make-release.sh" "$release" --dependencies "$first"/*.dependencies.json
)

# A .rpm contains its signature. The digest of its header covers everything else.
unsigned() { if [[ $1 == *.rpm ]]; then rpm --query --package --nosignature --queryformat '%{SHA256HEADER}' "$1"; else cat "$1"; fi; }

compare_builds() {
    local file second
    for file in "$first"/matriarch[-_]*; do
        second=$release/${file##*/}
        cmp <(unsigned "$file") <(unsigned "$second") || fail "${file##*/} differs between two builds"
        say "passed: both builds have the same ${file##*/}: $(sha256sum <"$file" | cut -c 1-16)"
    done
}

check_rest() {
    local version container
    version=$(dpkg-deb --field "$release"/*.deb Version)
    (cd "$release" && gpg --quiet --verify SHA256SUMS.asc 2>/dev/null && sha256sum --check --quiet SHA256SUMS) ||
        fail 'the checksums are not signed, or wrong'
    [[ -s $release/repository/apt/InRelease && -s $release/repository/rpm/repodata/repomd.xml.asc ]] || fail 'a repository is missing'
    if ! grep -q '^### ' "$release"/*.notes.md || grep -q '^## ' "$release"/*.notes.md; then
        fail 'the notes are not one section of the change log'
    fi
    export ANSIBLE_HOME=$temporary/ansible ANSIBLE_COLLECTIONS_PATH=$temporary/collections
    must 'installing the collection' ansible-galaxy collection install "$release/matriarch-postgresql-$version.tar.gz"
    must 'verifying the collection' ansible-galaxy collection verify --offline matriarch.postgresql
    must 'reading its playbook' ansible-playbook --syntax-check matriarch.postgresql.cluster
    gzip -dc "$release"/*.image.tar.gz >"$temporary/image.tar"
    must 'loading the image' buildah pull "docker-archive:$temporary/image.tar"
    container=$(buildah from --pull-never "localhost/matriarch:$version")
    [[ $(buildah run --isolation chroot "$container" matriarch --version) == *"$version"* ]] || fail 'the image does not run Matriarch'
    buildah rm "$container" >/dev/null
    say 'passed: the release is signed and has its notes; its collection installs, and its image runs Matriarch'
}

clean_up() {
    gpgconf --kill all
    rm -rf --one-file-system "$temporary"
}

if [[ ${1:-} == -* ]]; then
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p}' "${BASH_SOURCE[0]}"
    exit 0
fi
((EUID == 0)) || fail_setup 'this test installs packages' 'Run it as root.'
ensure_swift
ensure_installed 'python3-venv|/usr/bin/python3 -c "import ensurepip"' 'ansible-core|[[ -x /usr/bin/ansible-galaxy ]]' \
    'gnupg|command -v gpg' 'rpm|command -v rpmsign'
work=$(realpath -m "${MATRIARCH_CONTAINERS:-$ROOT/.build/containers}")
release=$work/release
rm -rf "$release"
mkdir -p "$work"
temporary=$(mktemp -d "${TMPDIR:-/tmp}/matriarch-release.XXXXXX")
export GNUPGHOME=$temporary/gnupg
mkdir -m 700 "$GNUPGHOME"
trap clean_up EXIT
trap 'exit 130' INT TERM HUP
# shellcheck source=../Containers/bases.sh
source "$ROOT/Tests/Campaigns/Containers/bases.sh"
base 12 bookworm

first=$(realpath -m "${1:-$temporary/first}")
if ((!$#)); then
    git clone --quiet "$ROOT" "$temporary/clone"
    env -u MATRIARCH_SIGNING_KEY bash "$temporary/clone/examples/packages/build.sh" "$first" ||
        fail_setup 'the packages could not be built (see above)'
fi
make_release || fail 'the release could not be made (see above)'
compare_builds
check_rest
bash "$ROOT/Tests/Campaigns/Extras/packages.sh" "$release"
