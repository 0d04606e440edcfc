#!/bin/sh
# present.sh VIRTUAL_ADDRESS VERSION STORE_DIRECTORY
# Prints what this host has, as lines of NAME=VALUE. VERSION is the one to be installed.
# It changes no file and no service; it only makes the kernel ask again who has VIRTUAL_ADDRESS.
address=$1 wanted=$2 store_directory=$3

is_newer() { dpkg --compare-versions "$1" gt "$2"; }
is_ours() { grep -qs 'collection matriarch.postgresql' "$1"; }
runs_ours() { is_ours "$2" && systemctl --quiet is-enabled "$1"; }

# store_path STORE FILE SETTING: where the playbook has told that store's server to keep its data.
store_path() {
    is_ours "$2" || return 0
    path=$(sed -n "s/^$3=//p" "$2" | tail -n 1)
    echo "$1_path=$path"
    if [ ! -d "$path" ]; then echo "$1_path_is_missing=yes"; fi
}

version=$(dpkg-query --show --showformat '${Version}' matriarch 2>/dev/null)
echo "version=$version"
# A package with plugins has an epoch, so dpkg takes even one of an older Matriarch for an upgrade.
if [ -n "$wanted" ] && { is_newer "$version" "$wanted" || is_newer "${version#*:}" "${wanted#*:}"; }; then echo is_newer=yes; fi

echo "names=$(openssl x509 -in /etc/matriarch/member.crt -noout -ext subjectAltName 2>/dev/null | tail -n 1)"
awk '/^MemTotal:/ { print "memory=" $2 }' /proc/meminfo
if systemctl --quiet is-active matriarch; then echo has_agent=yes; fi
if is_ours /etc/sysctl.d/50-matriarch.conf; then echo limits_retransmissions=yes; fi
if [ -d /etc/matriarch/secrets ]; then echo has_secrets=yes; fi
if [ -d /usr/lib/python3/dist-packages/psycopg2 ]; then echo has_driver=yes; fi
if [ -d "$store_directory" ]; then echo has_store_directory=yes; fi
store_path zookeeper /etc/zookeeper/conf/zoo.cfg dataDir
if is_ours /etc/zookeeper/conf/zoo.cfg && grep -q ^clientPort= /etc/zookeeper/conf/zoo.cfg; then echo has_plain_port=yes; fi
store_path etcd /etc/default/etcd ETCD_DATA_DIR
if grep -qs ':virtual ' /etc/haproxy/haproxy.cfg; then echo virtual_source=yes; fi
if runs_ours pgbouncer /etc/pgbouncer/pgbouncer.ini; then echo pgbouncer=6432; fi
if runs_ours keepalived /etc/keepalived/keepalived.conf; then
    echo keepalived=yes
    sed -n 's,^ *\([0-9.]*\)/32$,address=\1,p' /etc/keepalived/keepalived.conf
fi
if [ -n "$address" ]; then
    ip -4 route show match "$address" scope link | sed -n '$s/.* dev \([^ ]*\).*/interface=\1/p'
    if ! grep -qsF " $address/32" /etc/keepalived/keepalived.conf; then
        # The kernel keeps an answer for up to 45 s after a host has given up the address.
        ip -4 neighbour flush to "$address"
        # Any packet makes the kernel ask for the address, which a host answers even behind its firewall.
        timeout 2 bash -c ": </dev/tcp/\$1/5000" - "$address" 2>/dev/null
        if ip -4 neighbour show to "$address" | grep -q REACHABLE || ip -4 address show to "$address" | grep -q .; then
            echo address_responds=yes
        fi
    fi
fi
