#!/usr/bin/env bash
# The tests that need a monitoring server, a KDC, a browser or hosts with systemd.
#
#   sudo Tests/run.sh extras [NAME...]
#   sudo Tests/run.sh extras hosts [OPTION...]
#
#   manual    the manual's commands on its first cluster; the alerts and the dashboard with a real Prometheus
#   recipes   the procedures for members, passwords and TLS, while a client writes and counts errors
#   kerberos  a cluster on an ensemble that requires Kerberos, from the example; the usual mistakes; a KDC that is away
#   page      the page in Chromium, through a failover and a switchover; MATRIARCH_RECORD=1 puts its pictures into docs
#   hosts     the manual's first cluster on hosts with a real systemd. It runs only when named, and alone; see its --help
#   packages  a release's checksums, SPDX list, signed repositories and container image. Also only when named, and alone
#   systems   the packaged programs on glibc 2.34, on Debian 13 and with Kerberos. `packages` ends with it; see its --help
#
# Each runs in namespaces of its own: it has the manual's ports and names, and no process stays behind.
# Environment: MATRIARCH_BIN a directory with programs that are built already; MATRIARCH_KEEP=1 keeps files and logs.
set -uo pipefail
ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
# shellcheck source=../setup.sh
source "$ROOT/Tests/setup.sh"
if [[ ${1:-} == hosts ]]; then exec bash "$ROOT/Tests/Reference/run.sh" "${@:2}"; fi
if [[ ${1:-} == @(packages|systems) ]]; then exec bash "$ROOT/Tests/Extras/$1.sh" "${@:2}"; fi
if [[ ${1:-} == -* ]]; then
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p}' "${BASH_SOURCE[0]}"
    exit 0
fi
(($#)) || set -- manual recipes kerberos page
for name in "$@"; do
    [[ -e $ROOT/Tests/Extras/check_$name.py ]] || fail_setup "no such test: $name" 'See Tests/run.sh extras --help.'
done
((EUID == 0)) || fail_setup 'this test makes namespaces' 'Run it as root.'
ensure_installed "${NEEDS_POSTGRES[@]}" "${NEEDS_ZOOKEEPER[@]}" "${NEEDS_TO_TEST[@]}" "${NEEDS_TO_CUT[@]}" \
    'prometheus|command -v prometheus'
if [[ " $* " == *' page '* ]]; then
    ensure_installed 'chromium|command -v chromium' 'fonts-dejavu-core|[[ -d /usr/share/fonts/truetype/dejavu ]]'
fi
if [[ " $* " == *' recipes '* ]]; then
    ensure_installed 'python3-yaml|/usr/bin/python3 -c "import yaml"' 'python3-psycopg2|/usr/bin/python3 -c "import psycopg2"' \
        "${NEEDS_ETCD[@]}" 'etcd-client|command -v etcdctl' "${NEEDS_CONSUL[@]}"
fi
ensure_account
if [[ -z ${MATRIARCH_BIN:-} ]]; then
    ensure_swift
    ensure_installed "${NEEDS_TO_BUILD[@]}"
    for product in matriarch-guard matriarch; do
        heartbeat "building $product" "${SWIFT_BUILD[@]}" --package-path "$ROOT" --product "$product" ||
            fail_setup 'the build failed (see above)'
    done
fi

stage=$(mktemp -d "${TMPDIR:-/tmp}/matriarch-extras.XXXXXX")
trap 'if [[ ${MATRIARCH_KEEP:-} == 1 ]]; then say "Kept: $stage"; else rm -rf "$stage"; fi' EXIT
chmod 755 "$stage"
stage_programs "${MATRIARCH_BIN:-$ROOT/.build/debug}" "$stage/bin"
status=0
for name in "$@"; do
    work=$stage/$name
    mkdir -p "$work/examples"
    cp -r "$ROOT/docs" "$ROOT"/Tests/Extras/*.py "$work/"
    cp -r "$ROOT"/examples/{clients,monitoring,*.yml} "$work/examples/"
    echo '127.0.0.1 localhost' >"$work/hosts"
    chown -R "$MATRIARCH_ACCOUNT" "$work"
    cd "$work" || exit 2
    # The shell stays process 1, which waits for orphans.
    unshare --net --ipc --pid --mount-proc --kill-child bash -c \
        'ip link set lo up && mount -t tmpfs none /dev/shm && mount --bind hosts /etc/hosts && "$@"; exit' - \
        setpriv --reuid="$MATRIARCH_ACCOUNT" --regid="$MATRIARCH_ACCOUNT" --init-groups -- \
        env -i HOME="$work" LANG=C.UTF-8 PATH="$stage/bin:/usr/bin:/bin:/usr/sbin" PG_BIN="$(postgres_bin)" \
        python3 "check_$name.py" || { tail -n 15 "$work"/pg?.log; status=1; }
    if [[ $name == page && ${MATRIARCH_RECORD:-} == 1 ]]; then install -m 644 page-*.png "$ROOT/docs/"; fi
done
exit "$status"
