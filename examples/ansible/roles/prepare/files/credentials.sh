#!/bin/sh
# Creates what is missing in a cluster's directory of credentials, and prints the name of each file that it writes.
#
#   credentials.sh DIRECTORY passwords NAME...
#   credentials.sh DIRECTORY certificate CLUSTER HOST SUBJECT_ALT_NAMES
#   credentials.sh DIRECTORY ensemble CLUSTER OTHER_DIRECTORY
set -eu
umask 077
mkdir -p "$1"
cd "$1"
verb=$2
shift 2

DAYS=730
RENEW_WITHIN_DAYS=180

new_key() { openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$1"; }

# is_valid CERTIFICATE KEY ADDRESS: whether they belong together, and need no renewal yet.
is_valid() {
    [ -e "$1" ] && [ -e "$2" ] && openssl x509 -in "$1" -checkend $((RENEW_WITHIN_DAYS * 86400)) >/dev/null &&
        openssl x509 -in "$1" -noout -checkip "$3" | grep -q 'does match' &&
        [ "$(openssl x509 -in "$1" -noout -pubkey)" = "$(openssl pkey -in "$2" -pubout)" ]
}

passwords() {
    [ -e .gitignore ] || echo '*' >.gitignore
    for name in id "$@"; do
        [ ! -s "$name" ] || continue
        mkdir -p "$(dirname "$name")"
        openssl rand -hex 24 >"$name"
        echo "$name"
    done
}

certificate() {
    cluster=$1 host=$2
    # The first name is the host's own.
    address=$(echo "$3" | sed 's/^IP://; s/,.*//')
    extensions=$(printf '%s\n' "subjectAltName=$3" extendedKeyUsage=serverAuth,clientAuth)
    if [ ! -e ca.crt ]; then
        # Each certificate that was issued has left its file of extensions.
        if [ -n "$(find . -name '*.ext')" ]; then
            echo "$PWD/ca.crt is missing. Restore it, because the hosts would not trust a new certificate authority." >&2
            exit 1
        fi
        new_key ca.key
        openssl req -x509 -key ca.key -days 7300 -subj "/CN=$cluster CA" -addext keyUsage=critical,keyCertSign,cRLSign -out ca.crt
        echo ca.crt
    fi
    # A server of the store restarts for a new certificate. So it has a copy, which stays when only the other names change.
    if is_valid "$host.crt" "$host.key" "$address"; then
        is_valid "$host.store.crt" "$host.key" "$address" || cp "$host.crt" "$host.store.crt"
        [ "$(cat "$host.ext")" != "$extensions" ] || return 0
    else
        rm -f "$host.store.crt"
    fi
    # A renewal keeps the key, so that the host's two files match at every moment.
    [ -e "$host.key" ] || new_key "$host.key"
    echo "$extensions" >"$host.ext.new"
    # etcd rejects a client certificate that has a common name.
    openssl req -new -key "$host.key" -subj "/O=$cluster/OU=$host" |
        openssl x509 -req -CA ca.crt -CAkey ca.key -CAcreateserial -days "$DAYS" -extfile "$host.ext.new" -out "$host.crt.new"
    mv "$host.crt.new" "$host.crt"
    mv "$host.ext.new" "$host.ext"
    [ -e "$host.store.crt" ] || cp "$host.crt" "$host.store.crt"
    echo "$host.crt"
}

# A certificate for the ZooKeeper of another cluster, from that cluster's authority. The servers thus need no change. It has no
# address and is only for a client, so it cannot stand for a host of that cluster. The other directory is only read.
ensemble() {
    cluster=$1 authority=$2
    if ! cmp -s "$authority/ca.crt" ensemble_ca; then
        rm -f ensemble_certificate
        cp "$authority/ca.crt" ensemble_ca
    fi
    if [ -e ensemble_certificate ] && [ -e ensemble_key ] &&
        openssl x509 -in ensemble_certificate -checkend $((RENEW_WITHIN_DAYS * 86400)) >/dev/null; then return 0; fi
    [ -e ensemble_key ] || new_key ensemble_key
    echo extendedKeyUsage=clientAuth >ensemble_extensions
    openssl req -new -key ensemble_key -subj "/O=$cluster" |
        openssl x509 -req -CA ensemble_ca -CAkey "$authority/ca.key" -set_serial "0x$(openssl rand -hex 16)" -days "$DAYS" \
            -extfile ensemble_extensions -out ensemble_certificate.new
    rm ensemble_extensions
    mv ensemble_certificate.new ensemble_certificate
    echo ensemble_certificate
}

case $verb in
passwords) passwords "$@" ;;
certificate) certificate "$@" ;;
ensemble) ensemble "$@" ;;
*) exit 2 ;;
esac
