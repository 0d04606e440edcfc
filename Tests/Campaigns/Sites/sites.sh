#!/usr/bin/env bash
# sites.sh [OPTION...]
# Builds Matriarch, unless MATRIARCH_BIN names a directory with its programs, and runs the campaign for two data centres.
set -uo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
ROOT=$(cd "$HERE/../../.." && pwd)
# shellcheck source=../../Support/Python/prepare.sh
source "$ROOT/Tests/Support/Python/prepare.sh"

begin_campaign "$HERE/sites.py" "$@"
ensure_installed "${NEEDS_ZOOKEEPER[@]}" "${NEEDS_TO_CUT[@]}" 'iproute2|command -v ip'
export PATH=$PATH:/usr/sbin
prepare_programs "${MATRIARCH_BIN:-}"
# The shell stays process 1, so that no process outlives the campaign.
unshare --net --ipc --pid --mount-proc --kill-child bash -c 'mount -t tmpfs none /run && "$@"; exit' - \
    /usr/bin/python3 -B "$HERE/sites.py" --bin "$stage" --pg-bin "$(postgres_bin)" --account "$MATRIARCH_ACCOUNT" \
    --logs "$ROOT/.build/sites-logs" "$@"
