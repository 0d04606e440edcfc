#!/usr/bin/env bash
# Runs monitoring.py in namespaces of its own, so that no process outlives it. Started by extras.sh.
set -euo pipefail
ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
# shellcheck source=../../setup.sh
source "$ROOT/Tests/setup.sh"

if [[ ${1:-} == --inside ]]; then
    ip link set lo up
    for address in 10.0.0.1 10.0.0.2 10.0.0.3 10.0.0.4 10.0.1.1; do ip address add "$address" dev lo; done
    cd "$2/work"
    as_account env -u http_proxy -u https_proxy PYTHONPATH="$2/Tests/Support/Python" \
        python3 -B "$2/Tests/Campaigns/Extras/monitoring.py" "$2/bin/matriarch" "$(postgres_bin)"
    exit
fi

ensure_installed "${NEEDS_POSTGRES[@]}" "${NEEDS_ZOOKEEPER[@]}" 'prometheus|command -v prometheus' \
    'iproute2|command -v ip' 'openssl|command -v openssl'
ensure_account
# The account may be unable to read the repository.
copy=$(mktemp -d)
(cd "$ROOT" && cp -r --parents docs/tasks/monitoring.md examples/{monitoring,ansible/roles/prepare/files} \
    Tests/{Campaigns/Extras,Support/Python} "$copy")
if [[ -n ${MATRIARCH_BIN:-} ]]; then stage_programs "$MATRIARCH_BIN" "$copy/bin"; else stage_package "$copy/bin"; fi
chmod -R a+rX "$copy"
install -d -o "$MATRIARCH_ACCOUNT" "$copy/work"
unshare --net --pid --fork --kill-child --mount-proc bash "${BASH_SOURCE[0]}" --inside "$copy" || {
    echo "The logs are in $copy/work."
    exit 1
}
rm -rf "$copy"
