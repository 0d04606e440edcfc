#!/usr/bin/env bash
# benchmark.sh [OPTION...]
# Makes a release build, unless --bin or MATRIARCH_BIN names a directory with the programs, and measures it.
set -uo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
ROOT=$(cd "$HERE/../../.." && pwd)
# shellcheck source=../../Support/Python/prepare.sh
source "$ROOT/Tests/Support/Python/prepare.sh"
export PYTHONPATH=$HERE:$PYTHONPATH

ensure_installed "${NEEDS_TO_AUDIT[@]}" 'python3-psycopg2|/usr/bin/python3 -c "import psycopg2"'
if [[ " $* " =~ \ (-h|--help|--page)\  ]]; then exec /usr/bin/python3 -B -m benchmark "$@"; fi
programs=${MATRIARCH_BIN:-} former=''
for word; do
    if [[ $former == --bin || $word == --bin=* ]]; then programs=${word#--bin=}; fi
    former=$word
done

begin_campaign "$HERE/benchmark" "$@"
ensure_installed "${NEEDS_ETCD[@]}" 'pgbackrest|command -v pgbackrest' 'zstd|command -v zstd' 'gcc|command -v cc' \
    'python3-venv|python3 -c "import venv, ensurepip"'
if [[ -z $programs ]]; then
    ensure_swift
    ensure_installed "${NEEDS_TO_BUILD[@]}"
    for product in matriarch matriarch-guard; do
        # As in the packages: each command starts faster than with shared libraries.
        heartbeat 'building' build_release --static-swift-stdlib --product "$product" || fail_setup 'the build failed (see above)'
    done
    programs=$ROOT/.build/release
fi
prepare_programs "$programs"
ensure_patroni "$stage" || fail_setup 'Patroni could not be installed (see above)' 'It needs the Python package index.'
cc -O1 -shared -fPIC -o "$stage/slow.so" "$HERE/benchmark/slow.c" || fail_setup 'slow.c could not be compiled (see above)'
/usr/bin/python3 -B -m benchmark "$@" --bin "$stage" --patroni "$venv/bin" --pg-bin "$(postgres_bin)" --account "$MATRIARCH_ACCOUNT"
