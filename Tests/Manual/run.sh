#!/usr/bin/env bash
# Runs the manual's commands on its first cluster, and tries the alerts and the dashboard with a real Prometheus.
#
#   sudo Tests/run.sh extras
#
# Everything runs in namespaces of its own: it has the manual's ports, and no process stays behind.
# Environment: MATRIARCH_BIN a directory with programs that are built already; MATRIARCH_KEEP=1 keeps files and logs.
set -uo pipefail
ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
# shellcheck source=../setup.sh
source "$ROOT/Tests/setup.sh"
((EUID == 0)) || fail_setup 'this test makes namespaces' 'Run it as root.'
ensure_installed "${NEEDS_POSTGRES[@]}" "${NEEDS_ZOOKEEPER[@]}" "${NEEDS_TO_TEST[@]}" 'prometheus|command -v prometheus'
ensure_account
if [[ -z ${MATRIARCH_BIN:-} ]]; then
    ensure_swift
    ensure_installed "${NEEDS_TO_BUILD[@]}"
    for product in matriarch-guard matriarch; do
        heartbeat "building $product" "${SWIFT_BUILD[@]}" --package-path "$ROOT" --product "$product" ||
            fail_setup 'the build failed (see above)'
    done
fi

work=$(mktemp -d "${TMPDIR:-/tmp}/matriarch-manual.XXXXXX")
trap 'if [[ ${MATRIARCH_KEEP:-} == 1 ]]; then say "Kept: $work"; else rm -rf "$work"; fi' EXIT
mkdir "$work/examples"
cp -r "$ROOT/docs" "$ROOT"/Tests/Manual/*.py "$work/"
cp -r "$ROOT"/examples/{clients,monitoring} "$work/examples/"
chown -R "$MATRIARCH_ACCOUNT" "$work"
stage_programs "${MATRIARCH_BIN:-$ROOT/.build/debug}" "$work/bin"
cd "$work" || exit 2
# The shell stays process 1, which waits for orphans.
unshare --net --ipc --pid --mount-proc --kill-child bash -c 'ip link set lo up && mount -t tmpfs none /dev/shm && "$@"; exit' - \
    setpriv --reuid="$MATRIARCH_ACCOUNT" --regid="$MATRIARCH_ACCOUNT" --init-groups -- \
    env -i HOME="$work" LANG=C.UTF-8 PATH="$work/bin:/usr/bin:/bin" PG_BIN="$(postgres_bin)" python3 check.py && exit
tail -n 15 "$work"/pg?.log
exit 1
