#!/usr/bin/env bash
# The tests that need hosts with systemd, or packages.
#
#   sudo Tests/run.sh extras [NAME...]
#   sudo Tests/run.sh extras hosts [OPTION...]
#
#   manual    the manual's commands on its first cluster; the alerts and the dashboard with a real Prometheus; and `monitoring`
#   recipes   the procedures for members, passwords and TLS, while a client writes and counts errors
#   adopt, standbys, two_hosts, firewall   the manual's page of that name, on real servers
#   examples  a cluster from each of examples/{etcd,consul,zookeeper}.yml, which a host without credentials cannot change
#   kerberos  a cluster on an ensemble that requires Kerberos, from the example; the usual mistakes; a KDC that is away
#   page      the page in Chromium, through a failover and a switchover; MATRIARCH_RECORD=1 puts its pictures into docs
#   site      the manual's site in Chromium: search, no network, planted dead links. Only when named, and alone; needs no hosts
#   monitoring  discovery with TLS, and the alerts about the store and the archive, with their real delays. Needs no hosts
#   hosts     the reference cluster, its benchmarks, and the Ansible collection. It runs only when named, and alone; see its --help
#   packages  a release's checksums, SPDX list, and signed repositories. Also only when named, and alone
#   release   a complete release, compared with a second build; then `packages`. Also only when named, and alone
#   plugins   the guide to plugins, from a git URL to a failover on the plugin's store. Also only when named, and alone
#   containers  the image, the Compose file, and 100 deployments under load. Also only when named, and alone; see its --help
#   systems   the packaged programs on glibc 2.34, on Debian 13 and with Kerberos. `packages` ends with it; see its --help
#
# The tests down to `page` each get new hosts of Tests/Campaigns/Reference, and leave their logs in logs/NAME below MATRIARCH_HOSTS (.build/hosts).
# Environment: MATRIARCH_BIN a directory with programs that are built already, or MATRIARCH_PACKAGE a .deb; otherwise a debug
# build is made. MATRIARCH_KEEP=1 leaves the hosts running.
set -uo pipefail
ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
# shellcheck source=../../setup.sh
source "$ROOT/Tests/setup.sh"
if [[ ${1:-} == hosts ]]; then exec bash "$ROOT/Tests/Campaigns/Reference/reference.sh" "${@:2}"; fi
if [[ ${1:-} == containers ]]; then exec bash "$ROOT/Tests/Campaigns/Containers/containers.sh" "${@:2}"; fi
if [[ ${1:-} == @(packages|plugins|release|systems) ]]; then exec bash "$ROOT/Tests/Campaigns/Extras/$1.sh" "${@:2}"; fi
NEEDS_BROWSER=('chromium|command -v chromium' 'fonts-dejavu-core|[[ -d /usr/share/fonts/truetype/dejavu ]]')
if [[ $* == site ]]; then
    ensure_installed "${NEEDS_BROWSER[@]}" 'python3|command -v python3'
    PYTHONPATH=$ROOT/Tests/Support/Python exec python3 -B "$ROOT/Tests/Campaigns/Extras/manual_site.py"
fi
if [[ ${1:-} == -* ]]; then
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p}' "${BASH_SOURCE[0]}"
    exit 0
fi
(($#)) || set -- manual recipes adopt standbys two_hosts firewall examples kerberos page
for name in "$@"; do
    [[ $name == monitoring || -e $ROOT/Tests/Campaigns/Extras/check_$name.py ]] || fail_setup "no such test: $name" 'See Tests/run.sh extras --help.'
done
((EUID == 0)) || fail_setup 'this test boots containers' 'Run it as root.'
if [[ " $* " == *' page '* ]]; then ensure_installed "${NEEDS_BROWSER[@]}"; fi
if [[ " $* " == *' '@(recipes|examples)' '* ]]; then ensure_installed "${NEEDS_CONSUL[@]}"; fi
if [[ -z ${MATRIARCH_BIN:-}${MATRIARCH_PACKAGE:-} ]]; then
    ensure_swift
    ensure_installed "${NEEDS_TO_BUILD[@]}"
    for product in matriarch-guard matriarch; do
        heartbeat "building $product" build_debug --product "$product" ||
            fail_setup 'the build failed (see above)'
    done
    export MATRIARCH_BIN=$ROOT/.build/debug
fi

status=0
for name in "$@"; do
    if [[ $name == @(manual|monitoring) ]]; then bash "$ROOT/Tests/Campaigns/Extras/monitoring.sh" || status=1; fi
    [[ $name != monitoring ]] || continue
    bash "$ROOT/Tests/Campaigns/Reference/reference.sh" --script "$ROOT/Tests/Campaigns/Extras/check_$name.py" || status=1
done
exit "$status"
