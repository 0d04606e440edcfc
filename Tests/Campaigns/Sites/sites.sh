#!/usr/bin/env bash
# sites.sh [OPTION...]
# Builds Matriarch, unless MATRIARCH_BIN names a directory with its programs, and runs the campaign for two data centres.
set -uo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
ROOT=$(cd "$HERE/../../.." && pwd)
# shellcheck source=../../setup.sh
source "$ROOT/Tests/setup.sh"

((EUID == 0)) || fail_setup 'the campaign needs root' 'Each data centre runs in namespaces of its own.'
ensure_installed "${NEEDS_POSTGRES[@]}" "${NEEDS_ZOOKEEPER[@]}" "${NEEDS_TO_AUDIT[@]}" "${NEEDS_TO_CUT[@]}" \
    'iproute2|command -v ip' 'vde2|command -v dpipe' 'vde-wirefilter|command -v wirefilter'
export PYTHONPATH=$ROOT/Tests/Campaigns/Audit PATH=$PATH:/usr/sbin
if [[ " $* " == *' --help '* || " $* " == *' -h '* ]]; then exec /usr/bin/python3 -B "$HERE/sites.py" --help; fi
ensure_account
programs=${MATRIARCH_BIN:-}
if [[ -z $programs ]]; then
    ensure_swift
    ensure_installed "${NEEDS_TO_BUILD[@]}"
    heartbeat 'building' build_debug || fail_setup 'the build failed (see above)'
    programs=$("${SWIFT_BUILD[@]}" --package-path "$ROOT" --show-bin-path)
fi
stage=$(mktemp -d "${TMPDIR:-/tmp}/matriarch-programs.XXXXXX")
trap 'rm -rf "$stage"' EXIT
stage_programs "$programs" "$stage"
# The shell stays process 1, so that no process outlives the campaign.
unshare --net --ipc --pid --mount-proc --kill-child bash -c 'mount -t tmpfs none /run && "$@"; exit' - \
    /usr/bin/python3 -B "$HERE/sites.py" --bin "$stage" --pg-bin "$(postgres_bin)" --account "$MATRIARCH_ACCOUNT" \
    --logs "$ROOT/.build/sites-logs" "$@"
