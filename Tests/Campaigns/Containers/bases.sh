# shellcheck shell=bash disable=SC2154 # The script that sources it sets `work`.
# A store of images below $work, and Debian's images without a registry. Sourced after Tests/setup.sh.

ensure_installed 'buildah|command -v buildah' 'debootstrap|command -v debootstrap' 'netavark|[[ -x /usr/lib/podman/netavark ]]'

# The host's own images and containers stay as they are. Unlike crun, runc also works with both versions of control groups.
export CONTAINERS_STORAGE_CONF=$work/storage.conf CONTAINERS_CONF=$work/containers.conf BUILDAH_RUNTIME=runc
printf '%s\n' '[storage]' 'driver = "overlay"' "graphroot = \"$work/images\"" "runroot = \"$work/run\"" >"$CONTAINERS_STORAGE_CONF"
printf '%s\n' '[containers]' 'log_driver = "k8s-file"' 'default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]' \
    "init_path = \"$(command -v tini-static)\"" '[network]' 'network_backend = "netavark"' \
    "network_config_dir = \"/run/networks\"" '[engine]' 'runtime = "runc"' 'cgroup_manager = "cgroupfs"' \
    'events_logger = "file"' >"$CONTAINERS_CONF"

has_image() { buildah inspect --type image "$1" >/dev/null 2>&1; }
must() { quiet_heartbeat "$@" || fail_setup "failed: $1 (see above)"; }

# base RELEASE SUITE: no registry is needed, because the bases are made from Debian's packages.
base() {
    local mirror root=$work/root-$1 container
    ! has_image "localhost/debian:$1" || return 0
    # shellcheck disable=SC2016 # apt expands it.
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Codename: bookworm' | sed -n 1p)
    rm -rf --one-file-system "$root"
    must "making a Debian $1" unshare --mount debootstrap --variant=minbase "$2" "$root" "$mirror"
    apt-config dump | sed -n '/^Acquire::.*[Pp]roxy/p' >"$root/etc/apt/apt.conf.d/proxy"
    container=$(buildah from scratch)
    must 'copying it' buildah add "$container" "$root" /
    must 'making its image' buildah commit --format docker --rm "$container" "localhost/debian:$1"
    rm -rf --one-file-system "$root"
}
