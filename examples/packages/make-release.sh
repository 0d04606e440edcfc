#!/usr/bin/env bash
# Makes a complete release of one commit, in a new clone. docs/tasks/releases.md lists its files.
#
#   examples/packages/make-release.sh DIRECTORY [COMMIT] [--dependencies FILE]
#
# COMMIT is a commit or a tag, by default HEAD. Uncommitted changes are not included. DIRECTORY may contain the repository/
# of earlier releases, to which this one is added. --dependencies is that of build.sh.
#
# Environment: MATRIARCH_SIGNING_KEY a key of gpg; without it, nothing is signed, and release.sh can do that later.
# MATRIARCH_IMAGE_BASE the base of the container image, in place of the Containerfile's.
# Status: 0 made, 1 a step failed, 2 something is missing (the message says what).
set -euo pipefail
shopt -s nullglob
ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
# shellcheck source=../../Tests/setup.sh
source "$ROOT/Tests/setup.sh"
export LC_ALL=C.UTF-8 TZ=UTC
umask 022

# section TITLE: that part of the change log, without its heading.
section() { awk -v title="$1" '/^## / {on = $2 == title; next} on' "$clone/CHANGELOG.md"; }

# Everything that can be found wrong without building.
check_commit() {
    local tag
    grep -q -x -F "version: $version" "$clone/examples/ansible/galaxy.yml" ||
        fail_setup "examples/ansible/galaxy.yml does not have the version $version" 'Give the collection the version of the program.'
    [[ -z $(echo "$target"/repository/apt/matriarch_"$version"_*.deb) ]] ||
        fail_setup "$target/repository already has the version $version" 'Sites may have installed it. Raise the version.'
    notes=$(section Unreleased)
    for tag in $(git -C "$clone" tag --points-at HEAD --list 'v[0-9]*'); do
        [[ $tag == "v$version" ]] ||
            fail_setup "the tag is $tag, but the version is $version" 'Change Sources/CVersion, or delete the tag.'
        [[ -z $notes ]] || fail_setup "CHANGELOG.md of $tag has unreleased changes" "Move them below '## $version (DATE)', and tag again."
    done
    if [[ -n $notes ]]; then
        echo "warning: this commit has changes since release $version, but its files get that version; do not publish them" >&2
    else
        notes=$(section "$version")
    fi
    [[ -n $notes ]] || fail_setup "CHANGELOG.md has no section '## $version (DATE)'" 'The release notes come from there.'
}

# Before the long build, because it needs a registry.
fetch_base() {
    base=${MATRIARCH_IMAGE_BASE:-$(sed -n 's/^ARG BASE=//p' "$clone/examples/packages/Containerfile")}
    quiet_heartbeat "fetching $base" buildah pull --policy missing "$base" ||
        fail_setup "the image $base cannot be fetched (see above)" 'Set MATRIARCH_IMAGE_BASE to an image of Debian 12 that can.'
}

make_collection() {
    cp -rL "$clone/examples/ansible" "$work/collection"
    quiet_heartbeat 'building the collection' ansible-galaxy collection build --output-path "$work/galaxy" "$work/collection"
    python3 "$clone/examples/packages/collection.py" "$work"/galaxy/*.tar.gz "$made/matriarch-postgresql-$version.tar.gz"
}

make_image() {
    # With chroot, buildah also works inside a container.
    quiet_heartbeat 'building the image' buildah build --format docker --isolation chroot --pull-never \
        --timestamp "$SOURCE_DATE_EPOCH" --build-arg "BASE=$base" --label "org.opencontainers.image.version=$version" \
        --label "org.opencontainers.image.revision=$commit" --iidfile "$work/image" -f "$clone/examples/packages/Containerfile" "$made"
    quiet_heartbeat 'saving the image' buildah push "$(<"$work/image")" "docker-archive:$work/image.tar:localhost/matriarch:$version"
    buildah rmi "$(<"$work/image")" >/dev/null
    gzip -n <"$work/image.tar" >"$made/matriarch-$version-linux-$(uname -m).image.tar.gz"
}

if [[ ${1:---help} == -* ]]; then
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p}' "${BASH_SOURCE[0]}"
    exit 0
fi
target=$(realpath -m "$1") name=HEAD
shift
if [[ ${1:--} != -* ]]; then
    name=$1
    shift
fi
commit=$(git -C "$ROOT" rev-parse --verify --quiet "$name^{commit}") || fail_setup "git does not know $name" 'Name a commit or a tag.'
earlier=("$target"/matriarch[-_]*)
((${#earlier[@]} == 0)) || fail_setup "$target already contains ${earlier[0]##*/}" 'Name a directory without the files of another build.'
ensure_installed 'rpm|command -v rpmbuild' 'buildah|command -v buildah' 'ansible-core|command -v ansible-galaxy' \
    'netavark|[[ -x /usr/lib/podman/netavark ]]' 'python3-venv|python3 -c "import venv, ensurepip"'
if [[ -n ${MATRIARCH_SIGNING_KEY:-} ]]; then
    ensure_installed 'gnupg|command -v gpg' 'createrepo-c|command -v createrepo_c'
    gpg --batch --list-secret-keys "$MATRIARCH_SIGNING_KEY" >/dev/null ||
        fail_setup 'MATRIARCH_SIGNING_KEY is no secret key of gpg' 'Set it to one that gpg --list-secret-keys shows.'
fi

work=$(mktemp -d "${TMPDIR:-/tmp}/matriarch-release.XXXXXX")
trap 'rm -rf --one-file-system "$work"' EXIT
trap 'exit 130' INT TERM HUP
clone=$work/matriarch made=$work/made
git clone --quiet --no-checkout "$ROOT" "$clone"
git -C "$clone" checkout --quiet --detach "$commit"
[[ -f $clone/examples/packages/collection.py ]] ||
    fail_setup "$name is older than this script" 'Check it out, and run its examples/packages/build.sh.'
version=$(sed -n 's/^#define MATRIARCH_VERSION "\(.*\)"/\1/p' "$clone"/Sources/CVersion/include/*.h)
SOURCE_DATE_EPOCH=$(git -C "$clone" log -1 --format=%ct)
export SOURCE_DATE_EPOCH
check_commit
fetch_base
mkdir -p "$made" "$target"
make_collection
# build.sh would only warn, and omit the manual's site.
bash "$clone/examples/packages/manual.sh" "$work/site" >/dev/null
env -u MATRIARCH_SIGNING_KEY -u MATRIARCH_BIN -u MATRIARCH_PORTABLE bash "$clone/examples/packages/build.sh" "$made" "$@"
make_image
printf '%s\n' "${notes#$'\n'}" >"$made/matriarch-$version.notes.md"
mv "$made"/matriarch[-_]* "$target/"
bash "$clone/examples/packages/release.sh" "$target"
say "Made release $version of commit $commit:"
ls -l "$target"
