#!/usr/bin/env bash
# Tests the container image and examples/containers with Docker Compose, Podman and runc. README.md describes the tests.
#
#   sudo Tests/run.sh extras containers DIRECTORY [--only NAME]... [--rounds N] [--patroni N]
#
# DIRECTORY has the .deb of examples/packages/build.sh. Needs Debian's mirror, PyPI, and micromamba for Compose.
#
#   --only NAME   images, manual, health, restart or deployments; by default all
#   --rounds N    the number of deployments (100)
#   --patroni N   the number of deployments with Patroni, for comparison (0)
#
# Environment: MATRIARCH_CONTAINERS the directory for the images and the logs (.build/containers). Delete it to renew the
# base images.
# Status: 0 all passed, 1 something failed, 2 the set-up failed.
set -uo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
ROOT=$(cd "$HERE/../../.." && pwd)
# shellcheck source=../../setup.sh
source "$ROOT/Tests/setup.sh"
if [[ ${1:---help} == -* ]]; then
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p}' "${BASH_SOURCE[0]}"
    exit 0
fi
((EUID == 0)) || fail_setup 'this test starts containers' 'Run it as root.'
compgen -G "$1/matriarch_*.deb" >/dev/null || fail_setup "$1 has no .deb" 'examples/packages/build.sh DIRECTORY builds one.'
ensure_installed 'podman|command -v podman' 'runc|command -v runc' 'tini|command -v tini-static' \
    'aardvark-dns|[[ -x /usr/lib/podman/aardvark-dns ]]' \
    'iptables|command -v iptables' 'iproute2|command -v ip' \
    'postgresql-client|command -v psql' 'python3-venv|python3 -c "import venv, ensurepip"'
work=$(realpath -m "${MATRIARCH_CONTAINERS:-$ROOT/.build/containers}")
mkdir -p "$work"
ensure_account
ensure_patroni "$work" || fail_setup 'Patroni could not be installed (see above)'
[[ -x $work/compose/bin/docker-compose ]] ||
    quiet_heartbeat 'installing Compose' micromamba create -y -p "$work/compose" -c conda-forge docker-compose ||
    fail_setup 'Compose could not be installed (see above)' 'It comes from conda-forge, with micromamba.'

# shellcheck source=bases.sh
source "$HERE/bases.sh"

# build NAME FILE CONTEXT [OPTION...]
build() { must "building $1" buildah build --format docker --layers --pull-never --network host -t "$1" -f "$2" "${@:4}" "$3"; }
ours() { build "$1" "$ROOT/examples/packages/Containerfile" "$packages" "${@:2}"; }
stand_in() { build "$1" "$HERE/images/$2" "${3:-$HERE/images}"; }

packages=$1
shift
base 12 bookworm
base 13 trixie
ours localhost/matriarch --build-arg BASE=localhost/debian:12
stand_in docker.io/library/zookeeper:3.9 zookeeper
stand_in docker.io/library/haproxy:3.0 haproxy
if [[ " $* " != *' --only '* || " $* " == *' images '* ]]; then
    for name in official without-pgdg linked; do stand_in "localhost/$name" "$name"; done
    ours localhost/on-official --build-arg BASE=localhost/official
    ours localhost/with-17 --build-arg BASE=localhost/without-pgdg --build-arg POSTGRESQL=17
fi
if [[ " $* " == *' --patroni'* ]]; then stand_in localhost/patroni patroni "$(echo "$venv"/lib/*/site-packages)"; fi

# The containers can reach only each other, and end with the test. Bash stays process 1, and waits for orphans.
export PYTHONPATH=$ROOT/Tests/Support/Python PATH=$work/compose/bin:$PATH
# shellcheck disable=SC2016 # The inner shell expands it.
unshare --net --pid --fork --kill-child --mount-proc bash -ec '
    ip link set lo up
    # The name server of engine.py. Podman would replace a loopback address by public ones.
    ip address add 10.89.0.53/32 dev lo
    echo nameserver 10.89.0.53 >"$0/resolv.conf"
    mount --bind "$0/resolv.conf" /etc/resolv.conf
    mkdir -p "$0/run"
    for directory in /run /dev/shm "$0/run"; do mount -t tmpfs tmpfs "$directory"; done
    "$@" || exit' "$work" "$venv/bin/python3" -uB "$HERE/main.py" "$work" "$@"
