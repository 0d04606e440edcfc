#!/usr/bin/env bash
# Follows the guide to plugins as it is written, outside the checkout: from a git URL without tags to the packages. Then
# the playbook installs the .deb on hosts without Swift, and the cluster fails over on the plugin's store.
#
#   sudo Tests/run.sh extras plugins [DIRECTORY]
#
# It tests the last commit. It works in DIRECTORY, which is kept; without one, in a temporary directory. If DIRECTORY has
# the packages of an earlier run, only the hosts are tested. Environment: as for `Tests/run.sh extras hosts`.
#
# Status: 0 all passed, 1 something failed, 2 the set-up failed.
set -euo pipefail
ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
# shellcheck source=../../setup.sh
source "$ROOT/Tests/setup.sh"
GUIDE=$ROOT/Sources/PluginInterfaces/PluginInterfaces.docc/PluginsOfYourOwn.md

fail() {
    printf 'error: %s\n' "$*" >&2
    exit 1
}

# commands HEADING: the shell commands of that section.
commands() { awk -v heading="## $1" '/^## / {here = $0 == heading} /^```/ {on = $0 == "```sh"; next} here && on' "$GUIDE"; }

follow_guide() {
    local heading script=$work/guide.sh
    git init --quiet --bare --initial-branch=main "$work/server/matriarch.git"
    git -C "$ROOT" push --quiet "$work/server/matriarch.git" HEAD:refs/heads/main
    for heading in 'Create the package' 'Test' 'Build the packages'; do
        [[ -n $(commands "$heading") ]] || fail "the guide has no commands below '$heading'"
        commands "$heading"
    done >"$script"
    sed -i "s|^URL=[^ ]*|URL=file://$work/server/matriarch.git|" "$script"
    (cd "$work" && GIT_AUTHOR_NAME=Author GIT_AUTHOR_EMAIL=author@example.com GIT_COMMITTER_NAME=Author \
        GIT_COMMITTER_EMAIL=author@example.com heartbeat 'following the guide' bash -ex "$script") || fail 'the guide fails'
    say "passed: the guide's commands test the plugins and build the packages"
}

check_packages() {
    local deb rpm
    deb=$(dpkg-deb --field "$packages"/*.deb Version)
    rpm=$(rpm --query --package --queryformat '%{EVR}' "$packages"/*.rpm)
    [[ $deb == 1:*.our.matriarch && $rpm == "$deb" ]] || fail "the .deb has the version $deb, and the .rpm $rpm"
    cmp <(dpkg-deb --fsys-tarfile "$packages"/*.deb | tar -xO ./usr/bin/matriarch) \
        <(tar -xzOf "$packages"/*.tar.gz --wildcards --no-wildcards-match-slash '*/bin/matriarch') ||
        fail 'the tarball has another program'
    for name in our-matriarch matriarch swift-nio; do
        grep -q -F "\"name\": \"$name\"" "$packages"/*.spdx.json || fail "the SPDX list lacks $name"
    done
    say "passed: the .deb, the .rpm and the tarball have the version $deb"
}

if [[ ${1:-} == -* ]]; then
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p}' "${BASH_SOURCE[0]}"
    exit 0
fi
((EUID == 0)) || fail_setup 'this test boots containers' 'Run it as root.'
ensure_swift
ensure_installed "${NEEDS_TO_BUILD[@]}" "${NEEDS_POSTGRES[@]}" 'rpm|command -v rpmbuild' 'sudo|command -v sudo'
if (($#)); then
    work=$(realpath -m "$1")
    mkdir -p "$work"
else
    work=$(mktemp -d "${TMPDIR:-/tmp}/matriarch-plugins.XXXXXX")
    trap 'rm -rf --one-file-system "$work"' EXIT
    trap 'exit 130' INT TERM HUP
fi
packages=$work/our-matriarch/packages
[[ -e $packages/SHA256SUMS ]] || follow_guide
check_packages
MATRIARCH_PACKAGE=$(echo "$packages"/*.deb) bash "$ROOT/Tests/Campaigns/Reference/reference.sh" --ansible --only 'plugin-*'
