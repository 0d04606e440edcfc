#!/usr/bin/env bash
# Debian hosts with a real systemd as process 1, on this machine. Needs root, debootstrap, iproute2 and overlayfs.
#
#   hosts.sh WORK build PACKAGE...   make the root file system WORK/root, or add packages to it while no host is up
#   hosts.sh WORK mirror PACKAGE...  download these packages, so that the hosts can install them instead of Debian's mirror
#   hosts.sh WORK on N               boot host N, at 10.0.0.N and 10.0.0.1N; a host keeps its disk while it is off
#   hosts.sh WORK sh N [COMMAND]     a root shell on host N, in which `systemctl reboot` and `poweroff` work
#   hosts.sh WORK init N             print the number that the host's process 1 has on this machine
#   hosts.sh WORK net COMMAND...     run a program of this machine on the hosts' network, at 10.0.0.254
#   hosts.sh WORK unplug N           drop all packets from and to the host; `plug N` ends that
#   hosts.sh WORK pause N SECONDS    stop the host's processes and drop its packets for so long
#   hosts.sh WORK cut N...           cut the power: first the network, then every process. The page cache survives
#   hosts.sh WORK disk N             while it is off, give the host a new file system of its own for /var/lib/postgresql
#   hosts.sh WORK freeze N           freeze that file system, print `frozen`, and thaw it when standard input ends
#   hosts.sh WORK down               end all hosts, and remove their disks and their network
#
# WORK/share is /mnt/share on every host. Each line SOURCE:TARGET of WORK/binds is a further, read-only mount.
# The hosts reach only each other, so they can install only what `build` or `mirror` has the dependencies of.
# A new root file system has the release that MATRIARCH_SUITE names: bookworm (the default) or trixie.
set -euo pipefail
SELF=$(realpath "${BASH_SOURCE[0]}")
usage() {
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p}' "$SELF"
    exit 2
}
(($# >= 2)) || usage
mkdir -p "$1"
WORK=$(realpath "$1") verb=$2
shift 2
# The namespaces and control groups of this directory have a name of their own.
NAME=hosts$(cksum <<<"$WORK" | cut -d' ' -f1)
CLEAN=(env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LANG=C.UTF-8
    "TERM=${TERM:-dumb}")

# ------------------------------------------------------------------------------------------------ the root file system

build() {
    local mirror policy=$WORK/root/usr/sbin/policy-rc.d
    if [[ ! -e $WORK/root/usr/bin/systemd-nspawn ]]; then
        # shellcheck disable=SC2016 # apt expands it
        mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Origin: Debian' \
            'Codename: bookworm' | sed -n 1p)
        rm -rf --one-file-system "$WORK/root"
        debootstrap --variant=minbase --include=systemd,systemd-sysv,dbus,systemd-container,iproute2 \
            "${MATRIARCH_SUITE:-bookworm}" "$WORK/root" "${mirror:?apt knows no mirror of Debian 12: run apt-get update}"
    fi
    apt-config dump | grep -i '^Acquire::.*proxy' >"$WORK/root/etc/apt/apt.conf.d/proxy" || true
    # No package may start its service on this machine.
    printf '#!/bin/sh\nexit 101\n' >"$policy"
    chmod +x "$policy"
    unshare --mount --pid --fork bash "$SELF" "$WORK" _install sudo procps zstd "$@"
    rm -f "$policy" "$WORK/root/var/lib/dbus/machine-id"
    : >"$WORK/root/etc/machine-id"
}

# Runs in a mount namespace of its own. Each host enables the services that it needs.
install_packages() {
    local inside=(chroot "$WORK/root" "${CLEAN[@]}" DEBIAN_FRONTEND=noninteractive) unit
    mount -t proc proc "$WORK/root/proc"
    mount --rbind /dev "$WORK/root/dev"
    "${inside[@]}" apt-get -qq update
    "${inside[@]}" apt-get -y install --no-install-recommends "$@"
    for unit in postgresql zookeeper haproxy pgbouncer etcd prometheus krb5-kdc krb5-admin-server \
        apt-daily.timer apt-daily-upgrade.timer; do
        "${inside[@]}" systemctl disable "$unit" || true
    done
}

# Replaces Debian's mirror with a directory of the root file system, so `build` cannot add packages afterwards.
make_mirror() {
    local inside=(chroot "$WORK/root" "${CLEAN[@]}") mirror=/var/local/mirror
    mkdir -p "$WORK/root$mirror/partial"
    "${inside[@]}" apt-get -y install --no-install-recommends --download-only -o "Dir::Cache::archives=$mirror" "$@"
    (cd "$WORK/root$mirror" && dpkg-scanpackages . >Packages)
    echo "deb [trusted=yes] file:$mirror ./" >"$WORK/root/etc/apt/sources.list"
    echo force-unsafe-io >"$WORK/root/etc/dpkg/dpkg.cfg.d/fast"
    "${inside[@]}" apt-get -qq update
}

# --------------------------------------------------------------------------------------------------------- the network

make_switch() {
    if [[ -e /run/netns/$NAME ]]; then return; fi
    ip netns add "$NAME"
    ip -n "$NAME" link add br0 address 02:00:00:00:00:fe type bridge
    ip -n "$NAME" address add 10.0.0.254/24 dev br0
    ip -n "$NAME" link set br0 up
    ip -n "$NAME" link set lo up
}

# A new namespace for each start, so that the host has forgotten its old connections.
connect() {
    local number=$1 space=$NAME-$1
    if [[ -e /run/netns/$space ]]; then
        ip -n "$NAME" link delete "v$number"
        ip netns delete "$space"
    fi
    ip netns add "$space"
    ip -n "$NAME" link add "v$number" type veth peer name eth0 address "$(printf 02:00:00:00:00:%02d "$number")" netns "$space"
    ip -n "$NAME" link set "v$number" master br0 up
    ip -n "$space" address add "10.0.0.$number/24" dev eth0
    ip -n "$space" address add "10.0.0.1$number/24" dev eth0
    ip -n "$space" link set eth0 up
    ip -n "$space" link set lo up
}

# ------------------------------------------------------------------------------------------------------ the data disks

make_disk() {
    local disk=$WORK/h$1/disk
    mkdir -p "$disk"
    if has_disk "$1"; then umount --lazy "$disk" && rm "$disk.img"; fi
    truncate --size 8G "$disk.img"
    mkfs.ext4 -q -m 0 "$disk.img"
    # The page cache survives a power cut here, so a commit need not wait for this machine's disk.
    mount -o loop,noatime,nobarrier,noinit_itable "$disk.img" "$disk"
    cp -aT "$WORK/root/var/lib/postgresql" "$disk"
}

# On any other directory, fsfreeze would act on this machine's own file system.
has_disk() { mountpoint -q "$WORK/h$1/disk"; }

thaw() { if has_disk "$1"; then fsfreeze --unfreeze "$WORK/h$1/disk" 2>/dev/null || true; fi; }

freeze() {
    if ! has_disk "$1"; then
        echo "h$1 has no disk of its own" >&2
        return 1
    fi
    frozen=$1
    trap 'thaw "$frozen"' EXIT
    fsfreeze --freeze "$WORK/h$1/disk"
    echo frozen
    read -r || true
}

# ----------------------------------------------------------------------------------------------------------- the hosts

is_on() { [[ -s $WORK/h$1/pid ]] && grep -qsaF "$WORK" "/proc/$(<"$WORK/h$1/pid")/cmdline"; }

init() {
    local children
    is_on "$1" && children=$(pgrep -d, -P "$(<"$WORK/h$1/pid")") && pgrep -x systemd -P "$children"
}

switch_on() {
    local host=$WORK/h$1
    if is_on "$1"; then return; fi
    mkdir -p "$host"/{upper,work,fs} "$WORK/share"
    make_switch
    connect "$1"
    setsid unshare --mount bash "$SELF" "$WORK" _boot "$1" </dev/null >>"$host/console.log" 2>&1 &
    echo $! >"$host/pid"
}

# Each systemd needs a control group of its own, in the unified hierarchy and in the old one if the machine has it.
enter_control_groups() {
    local groups=() place
    for place in $(findmnt -nt cgroup2 -o TARGET); do groups+=("$place$(sed -n 's/^0:://p' /proc/self/cgroup)"); done
    place=$(sed -n 's/^[0-9]*:name=systemd://p' /proc/self/cgroup)
    if [[ -n $place ]]; then groups+=("/sys/fs/cgroup/systemd$place"); fi
    for place in "${groups[@]}"; do
        mkdir -p "$place/$NAME-$1"
        echo $$ >"$place/$NAME-$1/cgroup.procs"
        echo "$place/$NAME-$1" >>"$WORK/h$1/cgroups"
    done
}

# Runs in a mount namespace of its own for as long as the host is on.
boot() {
    local number=$1 host=$WORK/h$1 binds=() libraries status=133
    enter_control_groups "$number"
    mount -t overlay overlay -o "lowerdir=$WORK/root,upperdir=$host/upper,workdir=$host/work" "$host/fs"
    echo "h$number" >"$host/fs/etc/hostname"
    printf '127.0.0.1 localhost\n10.0.0.%s h%s\n' "$number" "$number" >"$host/fs/etc/hosts"
    if has_disk "$number"; then mount --bind "$host/disk" "$host/fs/var/lib/postgresql"; fi
    mkdir -p /run/systemd
    mount -t tmpfs tmpfs /run/systemd
    if [[ -e $WORK/binds ]]; then mapfile -t binds <"$WORK/binds"; fi
    # systemd-nspawn is that of the root file system, so this machine needs no systemd. Its status is 133 for a reboot.
    libraries=$(echo "$WORK"/root/usr/lib/*-linux-gnu)
    # The kernel parameters of the network belong to the host's own namespace, so the host may change them.
    export SYSTEMD_NSPAWN_API_VFS_WRITABLE=network
    # The systemd of Debian 13 refuses the old hierarchy of control groups.
    if ! grep -q bookworm "$WORK/root/etc/os-release" && mountpoint -q /sys/fs/cgroup/unified; then
        mount --bind /sys/fs/cgroup/unified /sys/fs/cgroup
    fi
    while ((status == 133)); do
        status=0
        "$(echo "$libraries"/ld-linux-*.so.?)" --library-path "$libraries/systemd:$libraries" \
            "$WORK/root/usr/bin/systemd-nspawn" --boot --keep-unit \
            --directory="$host/fs" --machine="h$number" --register=no --network-namespace-path="/run/netns/$NAME-$number" \
            --bind="$WORK/share:/mnt/share" "${binds[@]/#/--bind-ro=}" --capability=CAP_IPC_LOCK,CAP_NET_ADMIN \
            --resolv-conf=off --link-journal=no --console=read-only || status=$?
    done
}

pause() {
    local switch
    switch=$(head -n 1 "$WORK/h$1/cgroups")/cgroup.freeze
    # shellcheck disable=SC2064
    trap "ip -n $NAME link set v$1 master br0; echo 0 >${switch@Q}" EXIT
    echo 1 >"$switch"
    ip -n "$NAME" link set "v$1" nomaster
    sleep "$2"
}

# With one command for the network, so that no host has the time to notice that another is gone.
cut_power() {
    local number
    printf 'link set v%s down\n' "$@" | ip -n "$NAME" -batch -
    for number in "$@"; do kill_host "$number"; done
}

kill_host() {
    local process deadline=$((SECONDS + 60))
    # A process that waits for a frozen disk cannot be killed.
    thaw "$1"
    # A host that is booting has no process 1 yet.
    while is_on "$1"; do
        if process=$(init "$1"); then kill -KILL "$process" || true; fi
        if ((SECONDS > deadline)); then
            echo "h$1 does not end" >&2
            return 1
        fi
        sleep 0.1
    done
}

remove_control_groups() {
    local group deadline=$((SECONDS + 10))
    [[ -e $1/cgroups ]] || return 0
    while read -r group; do
        # A group is busy for a moment after its last process has ended.
        while [[ -d $group ]] && ((SECONDS < deadline)); do
            find "$group" -depth -type d -delete 2>/dev/null || sleep 0.1
        done
    done <"$1/cgroups"
}

down() {
    local host number
    for host in "$WORK"/h[1-9] "$WORK/h10"; do
        [[ -d $host ]] || continue
        number=${host##*/h}
        if is_on "$number"; then cut_power "$number"; fi
        if [[ -e /run/netns/$NAME-$number ]]; then ip netns delete "$NAME-$number"; fi
        remove_control_groups "$host"
        thaw "$number"
        if has_disk "$number"; then umount --lazy "$host/disk"; fi
        rm -rf --one-file-system "$host"
    done
    rm -rf --one-file-system "$WORK/share"
    if [[ -e /run/netns/$NAME ]]; then ip netns delete "$NAME"; fi
}

case $verb in
build) build "$@" ;;
mirror) make_mirror "$@" ;;
on) switch_on "$1" ;;
init) init "$1" ;;
sh)
    process=$(init "$1") || {
        echo "h$1 is off" >&2
        exit 1
    }
    exec nsenter --target "$process" --all "${CLEAN[@]}" bash -c "${2:-bash} ${*:3}"
    ;;
net)
    make_switch
    exec nsenter --net="/run/netns/$NAME" "$@"
    ;;
unplug) ip -n "$NAME" link set "v$1" nomaster ;;
plug) ip -n "$NAME" link set "v$1" master br0 ;;
pause) pause "$@" ;;
cut) cut_power "$@" ;;
disk) make_disk "$1" ;;
freeze) freeze "$1" ;;
down) down ;;
_install) install_packages "$@" ;;
_boot) boot "$1" ;;
*) usage ;;
esac
