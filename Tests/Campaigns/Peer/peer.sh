#!/usr/bin/env bash
# peer.sh [OPTION...]
# Compares Matriarch with the recorded outcomes of Patroni and of the last release, or records these.
set -uo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
ROOT=$(cd "$HERE/../../.." && pwd)
# shellcheck source=../../Support/Python/prepare.sh
source "$ROOT/Tests/Support/Python/prepare.sh"

if [[ " $* " == *' --list '* ]]; then exec python3 -B "$HERE/peer.py" "$@"; fi
begin_campaign "$HERE/peer.py" "$@"
export PATH=$PATH:/usr/sbin
ensure_installed "${NEEDS_ZOOKEEPER[@]}" "${NEEDS_ETCD[@]}" "${NEEDS_CONSUL[@]}" "${NEEDS_TO_CUT[@]}" \
    'iproute2|command -v ip' 'e2fsprogs|command -v mkfs.ext4'
if [[ " $* " == *' --record'[\ =]'release '* ]]; then
    previous_programs=${MATRIARCH_PREVIOUS_BIN:-}
    if [[ -z $previous_programs ]]; then
        ensure_swift
        ensure_installed "${NEEDS_TO_BUILD[@]}"
        build_previous ''
    fi
    prepare_programs "$previous_programs"
    agent=(--bin "$stage")
elif [[ " $* " == *' --record'[\ =]* ]]; then
    ensure_installed 'python3-venv|python3 -c "import venv, ensurepip"'
    stage=$(mktemp -d "${TMPDIR:-/tmp}/matriarch-programs.XXXXXX")
    trap 'rm -rf "$stage"' EXIT
    chmod 755 "$stage"
    ensure_patroni "$stage" || fail_setup 'Patroni could not be installed (see above)' 'It needs the Python package index.'
    agent=(--patroni "$venv/bin/patroni")
else
    prepare_programs "${MATRIARCH_BIN:-}"
    agent=(--bin "$stage")
fi
/usr/bin/python3 -B "$HERE/peer.py" "${agent[@]}" --pg-bin "$(postgres_bin)" --account "$MATRIARCH_ACCOUNT" "$@"
