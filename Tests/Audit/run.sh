#!/usr/bin/env bash
# Builds Matriarch, unless MATRIARCH_BIN names a directory with its programs, and runs campaign.py with these options.
set -uo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
ROOT=$(cd "$HERE/../.." && pwd)
# shellcheck source=../setup.sh
source "$ROOT/Tests/setup.sh"

if [[ " $* " == *' --help '* || " $* " == *' -h '* ]]; then exec python3 -B "$HERE/campaign.py" --help; fi
((EUID == 0)) || fail_setup 'the campaign needs root' 'Each member runs in namespaces of its own.'
ensure_installed "${NEEDS_POSTGRES[@]}" "${NEEDS_TO_AUDIT[@]}"
ensure_account
programs=${MATRIARCH_BIN:-}
if [[ -z $programs ]]; then
    ensure_swift
    ensure_installed "${NEEDS_TO_BUILD[@]}"
    heartbeat 'building' "${SWIFT_BUILD[@]}" --package-path "$ROOT" || fail_setup 'the build failed (see above)'
    programs=$("${SWIFT_BUILD[@]}" --package-path "$ROOT" --show-bin-path)
fi
stage=$(mktemp -d "${TMPDIR:-/tmp}/matriarch-programs.XXXXXX")
trap 'rm -rf "$stage"' EXIT
stage_programs "$programs" "$stage"
python3 -B "$HERE/campaign.py" --bin "$stage" --pg-bin "$(postgres_bin)" --account "$MATRIARCH_ACCOUNT" "$@"
