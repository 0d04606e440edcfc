#!/usr/bin/env bash
# Builds Matriarch and runs `matriarch demo`: a PostgreSQL cluster of three on this machine, for trying it.
#
#   examples/quickstart.sh [--store embedded|zookeeper|etcd|consul] [--check] [--keep] [--dir D] [--port-base N] [--release]
#
# README.md gives the duration of the first build.
# --release uses an optimised build, which takes longer. `matriarch demo --help` explains the other options.
# As root it installs missing packages; otherwise it prints the command for that and exits with status 2.
set -uo pipefail
ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
# shellcheck source=../Tests/setup.sh
source "$ROOT/Tests/setup.sh"

store=embedded configuration=debug options=()
while (($#)); do
    case $1 in
    --release) configuration=release ;;
    -h | --help)
        sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p}' "${BASH_SOURCE[0]}"
        exit 0
        ;;
    *)
        case $1 in --store) store=${2:-} ;; --store=*) store=${1#*=} ;; esac
        options+=("$1")
        ;;
    esac
    shift
done

needs=("${NEEDS_POSTGRES[@]}")
case $store in
zookeeper) needs+=("${NEEDS_ZOOKEEPER[@]}") ;;
etcd) needs+=("${NEEDS_ETCD[@]}") ;;
consul) needs+=("${NEEDS_CONSUL[@]}") ;;
esac
ensure_installed "${needs[@]}"

program=$ROOT/.build/$configuration/matriarch
# A debug build that exists, such as that of the tests, is used. Otherwise the demo gets its own, which takes less time.
if [[ $configuration == debug && ! -x $program ]]; then configuration=demo program=$DEMO_BUILD/release/matriarch; fi
# SwiftPM needs seconds to find that nothing changed; comparing dates does not.
if [[ ! -x $program || ! -x $program-guard ]] ||
    [[ -n $(find "$ROOT/Package.swift" "$ROOT/Sources" "$ROOT/Plugins" -newer "$program" -print -quit 2>/dev/null) ]]; then
    ensure_swift
    ensure_installed "${NEEDS_TO_BUILD[@]}"
    say "Building Matriarch ($configuration); the first build takes several minutes"
    for product in matriarch-guard matriarch; do
        heartbeat "building $product" "build_$configuration" --product "$product" ||
            fail_setup 'the build failed (see above)' 'Fix the errors, then start again.'
    done
    touch -c "$program" 2>/dev/null
fi
options=(demo --bin-dir "$(postgres_bin)" ${options[@]+"${options[@]}"})
((EUID == 0)) || exec "$program" "${options[@]}"

# PostgreSQL refuses root, and the account may not be able to read the build directory.
ensure_account
programs=$(mktemp -d "${TMPDIR:-/tmp}/matriarch-programs.XXXXXX")
trap 'rm -rf "$programs"' EXIT
stage_programs "$(dirname "$program")" "$programs"
setpriv --reuid="$MATRIARCH_ACCOUNT" --regid="$MATRIARCH_ACCOUNT" --init-groups -- \
    "$programs/matriarch" "${options[@]}" <&0 &
demo=$!
trap : INT
trap 'kill -TERM "$demo"' TERM HUP
status=0
while wait "$demo"; status=$?; kill -0 "$demo" 2>/dev/null; do :; done
exit "$status"
