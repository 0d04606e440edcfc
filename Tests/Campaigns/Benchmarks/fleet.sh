#!/usr/bin/env bash
# Builds and installs what fleet.py needs, and runs it with these options.
set -uo pipefail
ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
# shellcheck source=../../setup.sh
source "$ROOT/Tests/setup.sh"
ensure_swift
ensure_installed "${NEEDS_TO_BUILD[@]}" "${NEEDS_ZOOKEEPER[@]}" 'python3-venv|python3 -c "import venv, ensurepip"'
ensure_account
stage=$(mktemp -d "${TMPDIR:-/tmp}/matriarch-fleet.XXXXXX")
trap 'rm -rf "$stage"' EXIT
chmod 755 "$stage"
ensure_patroni "$stage" || fail_setup 'Patroni could not be installed (see above)'
heartbeat 'building' build_release --product fleet-members >&2 || fail_setup 'the build failed (see above)'
ulimit -n "$(ulimit -Hn)"
export PYTHONPATH=$ROOT/Tests/Support/Python
"$venv/bin/python3" -uB "$ROOT/Tests/Campaigns/Benchmarks/fleet.py" --program "$ROOT/.build/release/fleet-members" "$@"
