#!/usr/bin/env bash
# The reference cluster: docs/tutorial/first-cluster.md on hosts with a real systemd. README.md beside this file describes it.
#
#   sudo Tests/run.sh extras hosts                              a switchover and a power cut, judged by the clients;
#                                                               then the Ansible collection. --manual runs only the former
#   sudo Tests/run.sh extras hosts --ansible [--only STEP]...   from empty hosts to a secured cluster, and its changes
#   sudo Tests/run.sh extras hosts --ansible-upgrade            from the previous release to this one and back, under load
#   sudo Tests/run.sh extras hosts --restore                    a restore in place and its undo
#   sudo Tests/run.sh extras hosts --diagnose                   twelve ordinary faults, and what `list` says about each
#   sudo Tests/run.sh extras hosts --patch-day                  a minor update of PostgreSQL, judged by a client
#   sudo Tests/run.sh extras hosts --planned COUNT [--seed N]   planned operations behind pgbouncer, beside Patroni
#   sudo Tests/run.sh extras hosts --soak SECONDS [--seed N]    random faults, reboots and operators' acts, with the production
#                                                               profile unless --profile plain is given
#   sudo Tests/run.sh extras hosts --benchmark [--only ROW]...  seconds without a write, beside Patroni and the floor
#   sudo Tests/run.sh extras hosts --measure [--only ROW]...    the same, and the playbook's cluster, for the manual's table
#   sudo Tests/run.sh extras hosts --stalls [--only ROW]...     the benchmark when the primary cannot commit
#   sudo Tests/run.sh extras hosts --costs [--only NAME]...     an idle cluster and `list --all`, on each store
#   sudo Tests/run.sh extras hosts --upgrade-agent PACKAGE      new agents for a cluster of the previous release
#
# Environment: MATRIARCH_PACKAGE a .deb that is built already, or MATRIARCH_BIN a directory with the programs;
# MATRIARCH_HOSTS the directory for the hosts' disks and logs (.build/hosts); MATRIARCH_PG_SLOTS an installation of
# PostgreSQL 17.9 or 18.3 for the benchmark's row `slot`; MATRIARCH_SUITE=trixie gives the hosts of --ansible Debian 13;
# MATRIARCH_SYSTEM a directory that the hosts see as /mnt/system; MATRIARCH_PREVIOUS_PACKAGE the .deb of the previous release
# for --ansible-upgrade, which otherwise builds it once into .build-previous.
# Status: 0 passed, 1 failed, 2 the set-up failed.
set -uo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
ROOT=$(cd "$HERE/../../.." && pwd)
# shellcheck source=../../setup.sh
source "$ROOT/Tests/setup.sh"
export PYTHONDONTWRITEBYTECODE=1
HARNESS=$ROOT/Tests/Support/Python

# The release to which docs/tasks/downgrade.md leads back.
PREVIOUS_RELEASE=7455a7db
export PREVIOUS_RELEASE
# The servers, what the clients and Tests/Campaigns/Extras need, and what the package depends on.
LIBRARIES=(libyaml-0-2 libsodium23 libzookeeper-mt2 libpq5 libsqlite3-0 libzstd1 libgssapi-krb5-2)
PACKAGES=(postgresql zookeeperd haproxy pgbouncer etcd-server python3 python3-psycopg2 "${LIBRARIES[@]}"
    etcd-client prometheus krb5-kdc krb5-admin-server faketime openssl pgbackrest postgresql-15-cron
    nftables keepalived curl)
# The hosts for Ansible have only what it needs to log in, and the writer's driver. They install the rest themselves.
EMPTY_HOST=(openssh-server python3 python3-apt python3-psycopg2)
MIRROR=(postgresql zookeeper haproxy keepalived pgbouncer etcd-server etcd-client ansible openssh-client openssl "${LIBRARIES[@]}"
    nftables default-jdk-headless libhikaricp-java libpostgresql-jdbc-java patroni needrestart dnf rpm)

if [[ " $* " == *' '@(-h|--help)' '* ]]; then
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p}' "${BASH_SOURCE[0]}"
    exec python3 "$HERE/options.py" --help
fi
python3 "$HERE/options.py" "$@" || exit 2
((EUID == 0)) || fail_setup 'this test boots containers' 'Run it as root.'
ensure_installed 'debootstrap|command -v debootstrap' 'iproute2|command -v ip' 'procps|command -v pgrep' \
    'e2fsprogs|command -v mkfs.ext4' 'python3-venv|python3 -c "import venv, ensurepip"'
ensure_account

work=$(realpath -m "${MATRIARCH_HOSTS:-$ROOT/.build/hosts}")
mkdir -p "$work"
exec 9>"$work/lock"
flock -n 9 || fail_setup "another run uses $work" 'Wait for it, or name another directory in MATRIARCH_HOSTS.'
arguments=("$@")
has() { [[ " ${arguments[*]} " == *" $1"[\ =]* ]]; }
case ${MATRIARCH_SUITE:-bookworm} in
bookworm) ansible_hosts=$work/ansible ;;
trixie)
    has --ansible || has --ansible-upgrade ||
        fail_setup 'the manual steps are those for Debian 12' 'Add --ansible, or unset MATRIARCH_SUITE.'
    ansible_hosts=$work/ansible-trixie
    ;;
*) fail_setup "no such suite: $MATRIARCH_SUITE" 'MATRIARCH_SUITE is bookworm or trixie.' ;;
esac

# A package with only the programs of MATRIARCH_BIN, the unit, the scripts, the Ansible collection, and the libraries that
# a debug build takes from Swift.
wrap_programs() (
    set -e
    umask 022
    tree=$work/wrapped
    rm -rf "$tree"
    install -D -t "$tree/usr/bin" "$MATRIARCH_BIN"/matriarch{,-guard}
    mkdir -p "$tree"/{DEBIAN,etc/matriarch,usr/lib/systemd/system,usr/share/doc/matriarch/examples}
    cp -rL "$ROOT/examples/ansible" "$tree/usr/share/doc/matriarch/examples/"
    sed s,/usr/local/bin/,/usr/bin/, "$ROOT/examples/matriarch.service" >"$tree/usr/lib/systemd/system/matriarch.service"
    sed -f "$ROOT/examples/packages/instance-unit.sed" "$tree/usr/lib/systemd/system/matriarch.service" \
        >"$tree/usr/lib/systemd/system/matriarch@.service"
    install -D -t "$tree/usr/share/matriarch" "$ROOT/examples/packages/units.sh"
    sed s,/usr/local/bin/,/usr/bin/, "$ROOT/examples/patroni-unit.conf" >"$tree/usr/share/matriarch/patroni-unit.conf"
    install -t "$tree/DEBIAN" "$ROOT"/examples/packages/{postinst,prerm}
    install -D -m 644 "$ROOT/examples/packages/needrestart.conf" "$tree/etc/needrestart/conf.d/matriarch.conf"
    ldd "$MATRIARCH_BIN/matriarch" | sed -n 's,.* => \(/.*/swift/[^ ]*\) .*,\1,p' | xargs -r cp -L -t "$tree/usr/lib"
    printf '%s\n' 'Package: matriarch' 'Version: 0' "Architecture: $(dpkg --print-architecture)" 'Maintainer: none' \
        "Depends: $(IFS=, && echo "${LIBRARIES[*]}")" 'Description: programs under test' >"$tree/DEBIAN/control"
    dpkg-deb -Znone --build "$tree" "$1" >/dev/null
    rm -rf "$tree"
)

package=${MATRIARCH_PACKAGE:-}
if [[ -z $package && -n ${MATRIARCH_BIN:-} ]]; then
    package=$work/wrapped.deb
    rm -f "$package"
    wrap_programs "$package"
elif [[ -z $package ]]; then
    rm -rf "$work/packages"
    bash "$ROOT/examples/packages/build.sh" "$work/packages" || fail_setup 'the package could not be built (see above)'
    package=$(echo "$work"/packages/matriarch_*.deb)
fi
[[ -f $package ]] || fail_setup "no such package: $package" 'examples/packages/build.sh DIRECTORY builds one.'

# Builds the previous release with that release's own script, unless an earlier run has done so.
build_previous_package() {
    local commit place
    commit=$(git -C "$ROOT" rev-parse --verify --quiet "$PREVIOUS_RELEASE^{commit}") ||
        fail_setup "git does not know $PREVIOUS_RELEASE" 'A shallow clone lacks it. MATRIARCH_PREVIOUS_PACKAGE can name its .deb.'
    place=$ROOT/.build-previous/package-$commit
    if [[ ! -e $place/built ]]; then
        say "Building the package of the previous release ($PREVIOUS_RELEASE) into .build-previous"
        mkdir -p "$place/source"
        git -C "$ROOT" archive "$commit" | tar -x -C "$place/source" || fail_setup "$commit could not be unpacked into $place"
        # The same versions of what it depends on, where they are known.
        if [[ -e $ROOT/Package.resolved ]]; then cp "$ROOT/Package.resolved" "$place/source/"; fi
        env -u MATRIARCH_BIN bash "$place/source/examples/packages/build.sh" "$place/packages" ||
            fail_setup "$PREVIOUS_RELEASE could not be built (see above)"
        touch "$place/built"
        rm -rf "$place/source"
    fi
    MATRIARCH_PREVIOUS_PACKAGE=$(echo "$place"/packages/matriarch_*.deb)
}

if has --ansible-upgrade; then
    [[ -n ${MATRIARCH_PREVIOUS_PACKAGE:-} ]] || build_previous_package
    [[ -f $MATRIARCH_PREVIOUS_PACKAGE ]] || fail_setup "no such package: $MATRIARCH_PREVIOUS_PACKAGE"
    MATRIARCH_PREVIOUS_PACKAGE=$(realpath "$MATRIARCH_PREVIOUS_PACKAGE")
    export MATRIARCH_PREVIOUS_PACKAGE
fi

# Patroni's environment also has the libraries that the test itself needs.
ensure_patroni "$work" ||
    fail_setup 'Patroni could not be installed (see above)' 'It comes from the Python package index.'
echo "$(realpath "$venv"):/opt/patroni" >"$work/binds"
if has --costs; then ensure_installed "${NEEDS_CONSUL[@]}"; fi
if command -v consul >/dev/null; then echo "$(command -v consul):/usr/local/bin/consul" >>"$work/binds"; fi
if [[ -n ${MATRIARCH_SYSTEM:-} ]]; then echo "$MATRIARCH_SYSTEM:/mnt/system" >>"$work/binds"; fi

# A release whose slot worker can hold up a promotion. Debian does not keep old minor releases, but conda-forge does.
if has --benchmark || has --measure; then
    slots=${MATRIARCH_PG_SLOTS:-$work/postgresql-18.3}
    if [[ -z ${MATRIARCH_PG_SLOTS:-} && ! -e $slots ]] && command -v micromamba >/dev/null; then
        quiet_heartbeat 'installing PostgreSQL 18.3' micromamba create -y -p "$slots" -c conda-forge postgresql=18.3
    fi
    if [[ -x $slots/bin/postgres ]]; then
        MATRIARCH_PG_SLOTS=$(realpath "$slots")
        export MATRIARCH_PG_SLOTS
        echo "$MATRIARCH_PG_SLOTS:$MATRIARCH_PG_SLOTS" >>"$work/binds"
    elif [[ -n ${MATRIARCH_PG_SLOTS:-} ]]; then
        fail_setup "$slots has no bin/postgres" 'MATRIARCH_PG_SLOTS names the directory above bin.'
    fi
fi

driver='' hosts=()
finish() {
    if [[ -n $driver ]] && kill -TERM "$driver" 2>/dev/null; then wait "$driver"; fi
    ((${#hosts[@]})) || return 0
    if has --keep || [[ ${MATRIARCH_KEEP:-} == 1 ]]; then
        say "The hosts are still up. A shell on one: ${hosts[*]} sh 1"
        say "To end them: ${hosts[*]} down"
    else
        "${hosts[@]}" down
    fi
    hosts=()
}
trap finish EXIT
trap 'exit 130' INT TERM HUP

# use DIRECTORY: the following commands work on the hosts of this directory.
use() {
    finish
    place=$1 hosts=(bash "$HARNESS/Systemd/hosts.sh" "$1")
    has --resume || "${hosts[@]}" down || fail_setup 'the hosts of an earlier run could not be ended'
}

make_root() {
    quiet_heartbeat 'making the root file system' "${hosts[@]}" "$@" ||
        fail_setup 'the root file system could not be made (see above)'
}

# download_postgres VERSION DIRECTORY
download_postgres() {
    rm -rf "$2"
    mkdir "$2"
    (cd "$2" && apt-get -qq download {postgresql-15,postgresql-client-15,libpq5}="$1") ||
        fail_setup "PostgreSQL $1 could not be downloaded (see above)"
}

# Gives the hosts the newest minor release. With --patch-day they get an older one, and the newest as an update: Debian has
# two between a security update and the next point release.
install_postgres() {
    local known wanted
    timeout 60 apt-get -q update >/dev/null 2>&1 || say 'apt-get update failed, so PostgreSQL may be outdated'
    mapfile -t known < <(apt-cache madison postgresql-15 | awk '{print $3}' | sort -u -V)
    ((${#known[@]})) || fail_setup 'apt knows no postgresql-15' 'Run apt-get update.'
    wanted=${known[-1]}
    if has --patch-day; then
        ((${#known[@]} > 1)) ||
            fail_setup "apt knows no other postgresql-15 than $wanted" 'Enable bookworm-security, and run apt-get update.'
        download_postgres "$wanted" "$work/update"
        wanted=${known[0]}
    fi
    if [[ $(dpkg-query --admindir="$work/root/var/lib/dpkg" -W -f '${Version}' postgresql-15) != "$wanted" ]]; then
        download_postgres "$wanted" "$work/root/var/tmp/postgresql"
        mapfile -t known < <(find "$work/root/var/tmp/postgresql" -name '*.deb' -printf '/var/tmp/postgresql/%f\n')
        make_root build --allow-downgrades "${known[@]}"
    fi
    say "PostgreSQL ${wanted%%-*} (/usr/lib/postgresql/15/bin on the hosts)"
}

# drive PROGRAM: runs it on the hosts' network. The hosts must not inherit the lock.
drive() {
    PYTHONPATH=$ROOT/Tests/Support/Profile:$HARNESS:$HARNESS/Systemd \
        MATRIARCH_HOSTS=$place MATRIARCH_PACKAGE=$(realpath "$package") \
        "${hosts[@]}" net "$venv/bin/python3" -u "$HERE/$1" "${arguments[@]}" </dev/null 9>&- &
    driver=$!
    wait "$driver" || status=$?
    driver=
}

status=0
if ! has --ansible && ! has --ansible-upgrade; then
    use "$work"
    if [[ $(cat "$place/packages.txt" 2>/dev/null) != "${PACKAGES[*]}" ]]; then
        make_root build "${PACKAGES[@]}"
        echo "${PACKAGES[*]}" >"$place/packages.txt"
    fi
    has --resume || install_postgres
    drive main.py
    ((status != 2)) || exit 2
fi
if ! has --manual && ! has --restore && ! has --upgrade-agent && ! has --patch-day && ! has --soak && ! has --planned &&
    ! has --diagnose && ! has --benchmark && ! has --stalls && ! has --costs && ! has --script; then
    ensure_installed 'dpkg-dev|command -v dpkg-scanpackages' 'gpg|command -v gpg' 'gpg-agent|command -v gpg-agent' \
        'rpm|command -v rpmbuild' 'createrepo-c|command -v createrepo_c'
    use "$ansible_hosts"
    if [[ $(cat "$place/packages.txt" 2>/dev/null) != "${EMPTY_HOST[*]}; ${MIRROR[*]}" ]]; then
        rm -rf --one-file-system "${place:?}/root"
        make_root build "${EMPTY_HOST[@]}"
        make_root mirror "${MIRROR[@]}"
        echo "${EMPTY_HOST[*]}; ${MIRROR[*]}" >"$place/packages.txt"
    fi
    cp "$work/binds" "$place/"
    drive ansible_main.py
fi
exit "$status"
