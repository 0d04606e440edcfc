#!/usr/bin/env bash
# Installs a package in a new Debian 12 without Swift, and runs a cluster of three there: an upgrade restarts no
# PostgreSQL, an agent can be process 1 of a container, and removing the package leaves the data.
#
#   sudo examples/packages/check.sh PACKAGE.deb [ROOT]
#
# Takes some minutes; needs the network, and installs debootstrap. The rest runs in namespaces, and nothing of it is left.
# ROOT: the directory of an earlier `debootstrap --variant=minbase bookworm`, which is copied.
#
# Status: 0 all passed, 1 something failed, 2 the set-up failed.
set -uo pipefail

fail() {
    printf 'error: %s\n' "$*" >&2
    tail -n 20 /var/log/matriarch-pg?.log >&2 2>/dev/null
    exit 1
}
passed() { printf 'passed: %s\n' "$*"; }

# ------------------------------------------------------------------------------------------------------- on this host

new_root() {
    local package=$1 base=${2:-} root=$work/root version
    if [[ -n $base ]]; then
        cp -a "$base" "$root"
    else
        ensure_installed 'debootstrap|command -v debootstrap'
        echo 'Making a Debian 12'
        debootstrap --variant=minbase bookworm "$root" >"$work/log" 2>&1 || { tail "$work/log" >&2; return 1; }
    fi
    install -m 755 "${BASH_SOURCE[0]}" "$root/check.sh"
    cp -L /etc/resolv.conf "$root/etc/"
    cp "$package" "$root/old.deb"
    # The next version has other programs, so that the old ones are really replaced.
    dpkg-deb -R "$package" "$work/next" && version=$(sed -n 's/^Version: //p' "$work/next/DEBIAN/control") &&
        sed -i "s/^Version: .*/Version: $version+next/" "$work/next/DEBIAN/control" &&
        for program in "$work"/next/usr/bin/*; do echo next >>"$program"; done &&
        dpkg-deb --root-owner-group -Zgzip -z1 -b "$work/next" "$root/new.deb" >/dev/null
}

# In namespaces of its own: what is mounted and started here ends with it.
in_namespaces() {
    local root=$1
    mount --bind "$root" "$root" && mount -t proc proc "$root/proc" && mount --rbind /dev "$root/dev" &&
        mount -t tmpfs tmpfs "$root/dev/shm" || exit 2
    chroot "$root" /check.sh --install || exit 2
    unshare --net bash -c 'ip link set lo up && exec chroot "$0" /check.sh --try' "$root"
}

# --------------------------------------------------------------------------------------------------- in the new Debian

install_package() {
    export DEBIAN_FRONTEND=noninteractive
    # Nothing starts by itself.
    printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
    chmod 755 /usr/sbin/policy-rc.d
    echo 'Installing the package and PostgreSQL'
    { apt-get update && apt-get install -y --no-install-recommends /old.deb postgresql systemd; } >/var/log/install 2>&1 ||
        { tail /var/log/install >&2; return 1; }
}

home=/var/lib/postgresql/check
members=(pg1 pg2 pg3)
declare -A agents=()

configure() {
    local number
    install -d -o postgres -g postgres "$home"
    for number in 1 2 3; do
        cat >"/etc/matriarch/pg$number.yml" <<END
scope: check
name: pg$number
restapi: {listen: '127.0.0.1:800$number', connect_address: '127.0.0.1:800$number'}
embedded: {path: $home/store/store.db}
bootstrap:
  dcs: {ttl: 5, loop_wait: 1, retry_timeout: 2}
  initdb: [data-checksums]
postgresql:
  listen: 127.0.0.1:543$number
  connect_address: 127.0.0.1:543$number
  data_dir: $home/pg$number
  bin_dir: $(echo /usr/lib/postgresql/*/bin)
  pgpass: $home/pgpass$number
  parameters: {unix_socket_directories: $home}
  callbacks: {on_start: /orphan.sh, on_role_change: /orphan.sh}
  authentication:
    superuser: {username: postgres, password: secret}
    replication: {username: replicator, password: secret}
END
        chown root:postgres "/etc/matriarch/pg$number.yml"
        chmod 640 "/etc/matriarch/pg$number.yml"
    done
    install -d -o postgres -g postgres -m 700 "$home/store"
    # Leaves a process behind, which process 1 must wait for.
    printf '#!/bin/sh\ntouch %s/orphan\nsleep 0.1 &\n' "$home" >/orphan.sh
    chmod 755 /orphan.sh
}

as_postgres=(setpriv --reuid=postgres --regid=postgres --init-groups)
on_cluster() { "${as_postgres[@]}" matriarch "$1" -c /etc/matriarch/pg1.yml "${@:2}"; }

# start MEMBER [COMMAND...]: starts its agent, through the command if there is one.
start() {
    "${@:2}" "${as_postgres[@]}" matriarch run "/etc/matriarch/$1.yml" >>"/var/log/matriarch-$1.log" 2>&1 &
    agents[$1]=$!
}

# stop MEMBER: sends SIGTERM to its agent; it must end by itself.
stop() {
    kill -TERM "${2:-${agents[$1]}}"
    wait "${agents[$1]}" || fail "the agent of $1 ended with status $?"
}

# eventually SECONDS COMMAND...
eventually() {
    local end=$((SECONDS + $1))
    until "${@:2}"; do
        ((SECONDS < end)) || return 1
        sleep 0.2
    done
}

is_healthy() {
    local list
    list=$(on_cluster list 2>/dev/null) && [[ $(grep -c '| Leader .* running ' <<<"$list") == 1 ]] &&
        [[ $(grep -c '| Replica .* streaming ' <<<"$list") == 2 ]]
}

# Who leads since which timeline, and each postmaster with the time of its start.
facts() {
    local member
    on_cluster list | awk -F '|' '/ Leader / {print $2, $6}'
    for member in "${members[@]}"; do sed -n '1p;3p' "$home/$member/postmaster.pid"; done
}

zombies() { grep -l '^State:.Z' /proc/[0-9]*/status 2>/dev/null; }

try_package() {
    local before leader member
    ! command -v swift >/dev/null || fail 'there is a Swift here'
    matriarch version || fail 'the program does not start'
    systemd-analyze verify /usr/lib/systemd/system/matriarch{,@}.service || fail 'a unit has errors'
    [[ $(stat -c '%U:%G %a' /etc/matriarch) == 'root:postgres 750' ]] || fail 'others can read /etc/matriarch'
    [[ -s /usr/share/doc/matriarch/docs/tutorial/first-cluster.md && -s /usr/share/man/man5/matriarch.yml.5.gz ]] ||
        fail 'the manual is missing'
    [[ -s /usr/share/doc/matriarch/html/index.html && -s /usr/share/doc/matriarch/html/search/search_index.js ]] ||
        fail "the manual's site is missing"
    [[ -x /usr/share/doc/matriarch/examples/ansible/roles/member/files/reload.sh ]] || fail 'the Ansible collection is missing'
    configure
    start pg1
    eventually 60 on_cluster list >/dev/null 2>&1
    start pg2
    start pg3
    eventually 120 is_healthy || fail 'the cluster does not become healthy'
    on_cluster list
    passed 'a cluster of three runs from the package'

    before=$(facts)
    dpkg -i /new.deb >/dev/null || fail 'the upgrade failed'
    # For two leases.
    ! eventually 10 eval '[[ $(facts) != "$before" ]]' || fail "the upgrade changed the cluster: $before; $(facts)"
    passed 'the upgrade of the package restarts nothing'
    on_cluster pause --wait >/dev/null || fail 'pause'
    for member in "${members[@]}"; do
        stop "$member"
        start "$member"
    done
    eventually 60 on_cluster resume --wait >/dev/null 2>&1 || fail 'resume'
    eventually 60 is_healthy || fail 'the cluster does not become healthy with the new version'
    [[ $(facts) == "$before" ]] || fail "the new agents changed the cluster: $before; $(facts)"
    ! readlink "/proc/${agents[pg1]}/exe" | grep deleted || fail 'an agent runs the old version'
    ! grep -E 'lease\.(lost|over|tooLate|expired)' /var/log/matriarch-pg?.log || fail 'the leader lost its lease'
    passed 'with a pause, the agents change to the new version; PostgreSQL runs on, and the leader keeps its lease'

    leader=$(awk '{print $1; exit}' <<<"$before")
    for member in "${members[@]}"; do [[ $member == "$leader" ]] || break; done
    stop "$member"
    rm -f "$home/orphan"
    start "$member" unshare --pid --fork --kill-child --mount-proc
    eventually 60 is_healthy || fail "$member does not run as process 1"
    eventually 10 test -e "$home/orphan" || fail 'no callback ran'
    eventually 5 eval '[[ -z $(zombies) ]]' || fail "process 1 leaves zombies: $(zombies)"
    stop "$member" "$(cat "/proc/${agents[$member]}/task/${agents[$member]}/children")"
    LC_ALL=C "$(echo /usr/lib/postgresql/*/bin)/pg_controldata" "$home/$member" | grep -q 'state:.*shut down' ||
        fail "process 1 of $member did not stop PostgreSQL"
    passed 'the agent works as process 1 of a container'

    for member in "${members[@]}"; do [[ $member == "$leader" ]] || kill "${agents[$member]}" 2>/dev/null; done
    stop "$leader"
    apt-get remove -y matriarch >/dev/null 2>&1 || fail 'the package cannot be removed'
    [[ ! -e /usr/bin/matriarch ]] || fail 'the program is still there'
    [[ -e $home/$leader/PG_VERSION && -e /etc/matriarch/pg1.yml ]] || fail 'the data or the configuration is gone'
    passed 'removing the package leaves the data and the configuration'
}

case ${1:---help} in
--namespaces) in_namespaces "$2" ;;
--install) install_package ;;
--try) try_package ;;
-*) sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p}' "${BASH_SOURCE[0]}" ;;
*)
    ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
    # shellcheck source=../../Tests/setup.sh
    source "$ROOT/Tests/setup.sh"
    work=$(mktemp -d "${TMPDIR:-/tmp}/matriarch-packages.XXXXXX")
    trap 'rm -rf --one-file-system "$work"' EXIT
    trap 'exit 130' INT TERM HUP
    new_root "$@" || exit 2
    unshare --mount --pid --fork --kill-child bash "${BASH_SOURCE[0]}" --namespaces "$work/root"
    ;;
esac
