#!/bin/bash
# await-server.sh zookeeper|etcd ADDRESS
# Waits until this host's server of the store is part of a majority.
kind=$1 address=$2 pem=/etc/zookeeper/server.pem

serves() {
    case $kind in
    zookeeper)
        # With -CAfile, openssl also sends the intermediate certificates of that file.
        printf srvr | timeout 5 openssl s_client -quiet -connect "$address:2281" -cert "$pem" -CAfile "$pem" |
            grep -E '^Mode: (leader|follower)' ||
            timeout 5 bash -c 'exec 3<>/dev/tcp/127.0.0.1/2181 && printf srvr >&3 && cat <&3' | grep -E '^Mode: (leader|follower)'
        ;;
    etcd)
        printf 'GET /health HTTP/1.0\r\n\r\n' |
            timeout 5 openssl s_client -quiet -connect "$address:2379" -cert /etc/etcd/server.crt -key /etc/etcd/server.key |
            grep '"health":"true"'
        ;;
    esac
}

until serves >/dev/null 2>&1; do
    if ((SECONDS > 180)); then
        echo "$kind has not joined the other servers within 180 s. See journalctl -u $kind, and check the firewall."
        exit 1
    fi
    sleep 1
done
