#!/bin/sh
# other-data.sh DATA_DIRECTORY STORE_PATH GROUP...
# Prints the files that show that this host already serves another purpose in the role of one of the inventory's groups.
# With -H, find also searches a directory that is a symbolic link.
data=$1 store=$2
shift 2
for group; do
    case $group in
    matriarch_members)
        find -H "$data" -mindepth 1 -maxdepth 1 ! -name lost+found -print -quit
        find -H /var/lib/postgresql -maxdepth 3 -name PG_VERSION
        find -H /etc/postgresql -maxdepth 3 -name postgresql.conf
        find -H /etc/matriarch /etc/patroni /etc/patroni.yml -maxdepth 1 -name '*.yml'
        find -H /etc/systemd/system -maxdepth 2 -name 'matriarch@?*.service'
        ;;
    matriarch_zookeeper)
        find -H "$store" /var/lib/zookeeper /tmp/zookeeper -path '*/version-2/*' -print -quit
        grep -l '^server\.' /etc/zookeeper/conf/zoo.cfg
        ;;
    matriarch_etcd)
        find -H "$store" /var/lib/etcd -name member -print -quit
        grep -l '^ETCD_' /etc/default/etcd
        ;;
    matriarch_haproxy) grep -l -E '^[[:space:]]*(listen|frontend|backend)[[:space:]]' /etc/haproxy/haproxy.cfg ;;
    keepalived) grep -l -E '^[[:space:]]*(vrrp_instance|virtual_server|include)' /etc/keepalived/keepalived.conf ;;
    pgbouncer)
        sed -n '/^\[databases]/,/^\[/p' /etc/pgbouncer/pgbouncer.ini | grep -q -E '^[^;#]*(=|%include)' &&
            echo /etc/pgbouncer/pgbouncer.ini
        ;;
    esac
done 2>/dev/null
exit 0
