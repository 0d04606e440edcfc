# Shared by Tests/run.sh and examples/quickstart.sh, which source it: what must be installed, the build, the ordinary
# account, and a directory with the programs which that account can read. Bash; needs ROOT (the repository's directory).
#
# Every function that cannot do its work ends the script with status 2 and says what to do about it.

MATRIARCH_ACCOUNT=${MATRIARCH_ACCOUNT:-matriarch}

fail_setup() {
    printf 'error: %s\n' "$1" >&2
    shift
    printf '       %s\n' "$@" >&2
    exit 2
}

say() { printf '%s\n' "$*"; }

# Runs a command whose output is worth seeing, and shows after two seconds of silence that it is alive.
# heartbeat TITLE COMMAND...; the status is the command's.
heartbeat() {
    local title=$1 status_file line='' part quiet=0 shown=0 started=$SECONDS
    shift
    status_file=$(mktemp "${TMPDIR:-/tmp}/matriarch-step.XXXXXX")
    while true; do
        if IFS= read -r -t 2 part; then
            if ((shown)); then printf '\r\033[K'; shown=0; fi
            printf '%s%s\n' "$line" "$part"
            line='' quiet=0
        elif (($? > 128)); then
            line+=$part
            quiet=$((quiet + 1))
            if [[ -t 1 ]]; then
                printf '\r\033[K  ... %s: %d s' "$title" $((SECONDS - started))
                shown=1
            elif ((quiet == 1 || quiet % 5 == 0)); then
                printf '  ... %s: %d s\n' "$title" $((SECONDS - started))
            fi
        else
            [[ -z $line$part ]] || printf '%s%s\n' "$line" "$part"
            break
        fi
    done < <(
        "$@" 2>&1 </dev/null
        echo $? >"$status_file"
    )
    if ((shown)); then printf '\r\033[K'; fi
    local status
    status=$(cat "$status_file")
    rm -f "$status_file"
    return "${status:-1}"
}

# The same for a command whose output matters only when it fails: kept in a log, its end shown on failure.
quiet_heartbeat() {
    local title=$1 log status
    shift
    log=$(mktemp "${TMPDIR:-/tmp}/matriarch-log.XXXXXX")
    heartbeat "$title" bash -c '"$@" >"$0" 2>&1' "$log" "$@"
    status=$?
    ((status == 0)) || tail -n 40 "$log" >&2
    rm -f "$log"
    return "$status"
}

# `swift build`. It passes the package's traits to the compiler in the order of a hash table, which has another seed in
# each process: without this, most builds would compile everything again.
SWIFT_BUILD=(env SWIFT_DETERMINISTIC_HASHING=1 MATRIARCH_LEAN_BUILD=1)
# The compilers allocate many small objects. Huge pages and longer free lists make them faster.
SWIFT_BUILD+=(GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.tcache_count=4000:glibc.malloc.top_pad=67108864 swift build)
# Without what only a debugger needs, and without the compiler's checks of itself. The machine code is the same.
LEAN_BUILD=(-debug-info-format none -Xswiftc -Xfrontend -Xswiftc -sil-verify-none -Xswiftc -Xfrontend -Xswiftc -disable-llvm-verify)
SWIFT_PLAIN_BUILD=("${SWIFT_BUILD[@]}" "${LEAN_BUILD[@]}")
SWIFT_RELEASE_BUILD=("${SWIFT_PLAIN_BUILD[@]}" -c release)
# What a plain `swift build` has built stays as it is. Otherwise the rules are optimized, because their tests compute.
is_lean=0
if [[ ${CI:-} == true ]] || ! grep -qs '"-g"' "$ROOT"/.build/{debug,plugin-tools}.yaml; then
    is_lean=1
    SWIFT_BUILD=(env MATRIARCH_OPTIMIZED_RULES=1 "${SWIFT_BUILD[@]:1}" "${LEAN_BUILD[@]}")
    # .ci/run asks for this in a new clone. The first build and the simulator are faster, and a build after a change is slower.
    if [[ -e $ROOT/.build/whole-modules ]]; then
        SWIFT_BUILD+=(-Xswiftc -whole-module-optimization -Xswiftc -disable-batch-mode -Xswiftc -num-threads -Xswiftc "$(nproc)")
    fi
fi

# build_debug OPTION...: `swift build`.
build_debug() {
    if ((!is_lean)); then "${SWIFT_BUILD[@]}" --package-path "$ROOT" "$@"; return; fi
    build_with_headers -O0 "$ROOT/.build/debug.pch" "${SWIFT_BUILD[@]}" --package-path "$ROOT" "$@"
}

# build_release OPTION...: `swift build -c release`.
build_release() { build_with_headers -O2 "$ROOT/.build/standard.pch" "${SWIFT_RELEASE_BUILD[@]}" --package-path "$ROOT" "$@"; }

# build_core OPTION...: only the model, the rules, the simulator and their tests, into $CORE/.build. The package is reached
# through links, so that this build leaves the Package.resolved and the objects of the whole package alone.
CORE=$ROOT/.build/core
SWIFT_CORE_BUILD=(env MATRIARCH_CORE_ONLY=1 "${SWIFT_PLAIN_BUILD[@]}")
build_core() {
    mkdir -p "$CORE" && ln -sf -t "$CORE" "$ROOT"/{Package.swift,Sources,Tests} &&
        "${SWIFT_CORE_BUILD[@]}" --package-path "$CORE" "$@"
}

# build_demo OPTION...: the fastest first build, into $DEMO_BUILD/release. The release configuration compiles each module
# in one piece and writes no index, and here it does not optimize. After a change it is slower than a debug build.
DEMO_BUILD=$ROOT/.build/demo
build_demo() {
    build_with_headers -O0 "$ROOT/.build/demo.pch" "${SWIFT_RELEASE_BUILD[@]}" --package-path "$ROOT" \
        --scratch-path "$DEMO_BUILD" -Xswiftc -Onone -Xcc -O0 "$@"
}

# build_with_headers LEVEL FILE COMMAND...: the TLS library has 283 files of C++, and half of their time goes to reading the
# same standard headers. Here these are compiled once, into FILE, for the optimization level LEVEL.
build_with_headers() {
    local clang level=$1 header=$2
    shift 2
    clang=$(dirname "$(readlink -f "$(command -v swift)")")/clang
    if [[ ! -e $header || $clang -nt $header ]] && mkdir -p "$ROOT/.build"; then
        printf '#include <%s>\n' algorithm array atomic functional iterator limits memory optional string_view tuple utility >"$header.h"
        # With the flags of that library, or the compiler refuses the result.
        "$clang" "$level" -fblocks -fPIC -std=c++17 -D_GNU_SOURCE -D_POSIX_C_SOURCE=200112L -fpch-instantiate-templates \
            -x c++-header "$header.h" -o "$header" 2>/dev/null || : >"$header"
    fi
    if [[ -s $header ]]; then
        (set -o pipefail && "$@" -Xcxx -include-pch -Xcxx "$header" 2>&1 | tee "$header.log") && return 0
        grep -q -E 'PCH file|precompiled' "$header.log" || return 1
        # Another toolchain or release of the library has other flags.
        : >"$header"
    fi
    "$@"
}

# The newest PostgreSQL of Debian's layout, or the one that is on PATH.
postgres_bin() {
    if [[ -n ${MATRIARCH_PG_BIN:-} ]]; then
        printf '%s\n' "$MATRIARCH_PG_BIN"
        return
    fi
    local directory
    for directory in $(ls -d /usr/lib/postgresql/*/bin 2>/dev/null | sort -t/ -k5,5nr); do
        if [[ -x $directory/postgres && -x $directory/initdb ]]; then
            printf '%s\n' "$directory"
            return
        fi
    done
    if command -v initdb >/dev/null && command -v postgres >/dev/null; then
        dirname "$(command -v initdb)"
    fi
}

has_header() { [[ -e /usr/include/$1 || -e /usr/local/include/$1 ]]; }

# Each need as "package|test": the package of Debian that satisfies it, and how to see that it is there.
NEEDS_TO_BUILD=(
    'libzookeeper-mt-dev|has_header zookeeper/zookeeper.h'
    'libkrb5-dev|has_header gssapi/gssapi_krb5.h'
    'libyaml-dev|has_header yaml.h'
    'libsqlite3-dev|has_header sqlite3.h'
    'libzstd-dev|has_header zstd.h'
    'libsodium-dev|has_header sodium.h'
    'libpq-dev|has_header postgresql/libpq-fe.h || has_header libpq-fe.h'
    'pkg-config|command -v pkg-config'
)
NEEDS_POSTGRES=('postgresql-15|[[ -n $(postgres_bin) ]]')
NEEDS_ZOOKEEPER=(
    'default-jre-headless|command -v java'
    'libzookeeper-java|[[ -e /usr/share/java/zookeeper.jar ]]'
)
NEEDS_ETCD=('etcd-server|[[ -x /usr/bin/etcd ]]')
NEEDS_CONSUL=('consul|command -v consul')
NEEDS_TO_AUDIT=('python3|[[ -x /usr/bin/python3 ]]' 'zstd|command -v zstd')
NEEDS_TO_TEST=(
    "${NEEDS_TO_AUDIT[@]}"
    "${NEEDS_ETCD[@]}"
    "${NEEDS_CONSUL[@]}"
    'openssl|command -v openssl'
    'iproute2|command -v ip'
    'openssl|command -v openssl'
    'python3-venv|python3 -c "import venv, ensurepip"'
    'krb5-kdc|[[ -x /usr/sbin/krb5kdc ]]'
    'krb5-admin-server|[[ -x /usr/sbin/kadmin.local ]]'
    'krb5-user|command -v kinit'
    'sudo|command -v sudo'
    'pgbouncer|[[ -x /usr/sbin/pgbouncer ]]'
    'haproxy|[[ -x /usr/sbin/haproxy ]]'
    'vip-manager2|((EUID)) || command -v vip-manager' # only root's tests use it
    'pgbackrest|command -v pgbackrest'
    'barman|command -v barman'
    'default-jdk-headless|command -v javac'
    'libcurator-framework-java|[[ -e /usr/share/java/curator-framework.jar ]]'
    'libpostgresql-jdbc-java|[[ -e /usr/share/java/postgresql.jar ]]'
)

# The production profile (Tests/Support/Profile). The package of pg_cron is that for Debian's own PostgreSQL.
NEEDS_PROFILE=(
    'pgbackrest|command -v pgbackrest'
    'postgresql-15-cron|[[ -e $("$(postgres_bin)/pg_config" --pkglibdir)/pg_cron.so ]]'
)

# Networks that are cut (root only), and wall clocks that are set.
NEEDS_TO_CUT=('iptables|PATH=$PATH:/usr/sbin command -v iptables-restore' 'faketime|command -v faketime')

# Packages of another release of Debian are taken from the mirror that this machine uses already, by lists of packages of
# their own: that suite is never added to the system's sources, so nothing else can come from it.
# fetch_packages SUITE DIRECTORY PACKAGE...: what is fetched lies there, and its removal is the caller's.
fetch_packages() {
    local suite=$1 place=$2 key=/usr/share/keyrings/debian-archive-keyring.gpg mirror options
    mirror=$(cat /etc/apt/sources.list /etc/apt/sources.list.d/*.list /etc/apt/sources.list.d/*.sources 2>/dev/null |
        sed -n -E -e 's/^URIs:[[:space:]]*([^[:space:]]+\/debian)\/?([[:space:]].*)?$/\1/p' \
            -e 's/^deb[[:space:]]+(\[[^]]*\][[:space:]]+)?([^[:space:]]+\/debian)\/?[[:space:]].*$/\2/p' | head -n 1)
    [[ -n $mirror ]] || {
        echo 'no mirror of Debian is among the package sources of this machine' >&2
        return 1
    }
    mkdir -p "$place/lists/partial" "$place/archives/partial"
    echo "deb [signed-by=$key] $mirror $suite main" >"$place/sources.list"
    options=(-q -o Dir::Etc::sourcelist="$place/sources.list" -o Dir::Etc::sourceparts=/dev/null
        -o Dir::State::lists="$place/lists" -o Dir::Cache="$place" -o APT::Sandbox::User=root)
    shift 2
    # With the suite's name, or apt-get looks for the version that is installed.
    apt-get "${options[@]}" update && (cd "$place" && apt-get "${options[@]}" download "${@/%//$suite}")
}
# The heartbeat runs it in another shell.
export -f fetch_packages

# Lets the tests start Debian 13's ZooKeeper 3.9, from a directory that the account can read: use_zookeeper_39 DIRECTORY.
use_zookeeper_39() {
    quiet_heartbeat 'fetching ZooKeeper 3.9 from Debian 13' fetch_packages trixie "$1/fetched" libzookeeper-java &&
        dpkg-deb -x "$1"/fetched/libzookeeper-java_3.9*.deb "$1" && chmod -R a+rX "$1" || return
    rm -rf "$1/fetched"
    export ZOOKEEPER_JARS=$1/usr/share/java
}

# Unpacks packages of another Debian release with their libraries, including its glibc, and makes the programs in a
# directory of the tree use these: unpack_foreign TREE DIRECTORY 'SUITE...' PACKAGE...
unpack_foreign() {
    local tree=$1 programs=$1/$2 suites=$3 place=$1/fetched file line options libraries
    shift 3
    fetch_packages bookworm "$place" patchelf || return
    line=$(<"$place/sources.list")
    for file in $suites; do echo "${line/ bookworm / $file }"; done >"$place/sources.list"
    options=(-q -o Dir::Etc::sourcelist="$place/sources.list" -o Dir::Etc::sourceparts=/dev/null
        -o Dir::State::lists="$place/lists" -o Dir::State::status=/dev/null -o Dir::Cache="$place" -o APT::Sandbox::User=root)
    apt-get "${options[@]}" update || return
    # Not `apt-get install`, which fails whenever an unrelated package of unstable is in a transition.
    mapfile -t libraries < <(apt-cache "${options[@]}" depends --recurse --important "$1" |
        grep -E '^(lib|zlib)' | grep -v -E 'perl|llvm|libpq5|:')
    # A server needs the libpq5 of its own version.
    line=$(apt-cache "${options[@]}" show "$1" | sed -n 's/^Version: //p' | head -n 1)
    apt-cache "${options[@]}" show libpq5 | grep -q -x -F "Version: $line" || line=''
    (cd "$place" && apt-get "${options[@]}" download "$@" "libpq5${line:+=$line}" "${libraries[@]}") || return
    for file in "$place"/*.deb; do dpkg-deb -x "$file" "$tree" || return; done
    mv "$tree/usr/bin/patchelf" "$place/"
    for file in "$programs"/*; do
        "$place/patchelf" --set-interpreter "$tree"/usr/lib/*-linux-gnu*/ld-linux*.so.* \
            --force-rpath --set-rpath "$(echo "$tree"/usr/lib/*-linux-gnu*)" "$file" || return
    done
    rm -rf "$place"
    chmod -R a+rX "$tree"
}
export -f unpack_foreign

# Packages that Debian 12 does not have, with the release that does: 11 was the last one with Consul, and vip-manager reads
# the present API of etcd from 13 on.
declare -A RELEASE_OF=([consul]=bullseye [vip-manager2]=trixie)

# Installs one of them (root), without its service: the tests start servers of their own.
install_foreign() {
    local package=$1 place policy=/usr/sbin/policy-rc.d made=0 status=0
    place=$(mktemp -d "${TMPDIR:-/tmp}/matriarch-$package.XXXXXX")
    if quiet_heartbeat "fetching $package from Debian ${RELEASE_OF[$package]}" \
        fetch_packages "${RELEASE_OF[$package]}" "$place" "$package"; then
        if [[ ! -e $policy ]]; then
            printf '#!/bin/sh\nexit 101\n' >"$policy"
            chmod 755 "$policy"
            made=1
        fi
        quiet_heartbeat "installing $package" apt-get -q -y install --no-install-recommends "$place/$package"_*.deb ||
            status=$?
        if ((made)); then rm -f "$policy"; fi
        if [[ -d /run/systemd/system ]]; then
            systemctl disable --now "${package%2}.service" >/dev/null 2>&1 || true
        fi
    else
        status=1
    fi
    rm -rf "$place"
    ((status == 0)) || fail_setup "$package could not be installed (see above)" \
        'Debian 12 has no package of it: put consul, 1.8 or later, and vip-manager, 2 or later, on PATH, then start again.'
}

# ensure_installed NEED...: installs what is missing (root), or prints the command and ends with 2.
ensure_installed() {
    local need missing=()
    for need in "$@"; do
        eval "${need#*|}" >/dev/null 2>&1 || missing+=("${need%%|*}")
    done
    ((${#missing[@]})) || return 0
    if ! command -v apt-get >/dev/null; then
        fail_setup "missing: ${missing[*]} (Debian's package names)" \
            "This system has no apt-get: install the equivalents with its own package manager, then start again."
    fi
    if ((EUID != 0)); then
        fail_setup "missing: ${missing[*]}" "Install it, then start again:" \
            "  sudo apt-get install -y ${missing[*]}" \
            "(consul: Debian 11's package, or any consul program, 1.8 or later, on PATH)"
    fi
    say "Installing ${missing[*]}"
    export DEBIAN_FRONTEND=noninteractive
    quiet_heartbeat 'apt-get update' apt-get -q update ||
        fail_setup 'apt-get update failed (see above)' 'Repair the package sources, then start again.'
    local settings=/etc/postgresql-common/createcluster.conf status=0
    if [[ " ${missing[*]} " == *' postgresql'* ]]; then
        # Debian makes and starts a server of its own when PostgreSQL is installed: not wanted here.
        quiet_heartbeat 'installing postgresql-common' apt-get -q -y install --no-install-recommends postgresql-common ||
            fail_setup 'apt-get could not install postgresql-common (see above)'
        cp -p "$settings" "$settings.matriarch-saved"
        echo 'create_main_cluster = false' >>"$settings"
    fi
    # Nor the services that other packages would start, on ports that this system may use for others.
    local policy=/usr/sbin/policy-rc.d forbids=0
    if [[ " ${missing[*]} " == *' '@(etcd-server|krb5-*|pgbouncer|haproxy|postgresql-15|prometheus)' '* && ! -e $policy ]]; then
        forbids=1
        printf '#!/bin/sh\nexit 101\n' >"$policy"
        chmod 755 "$policy"
    fi
    local package usual=()
    for package in "${missing[@]}"; do
        if [[ -v RELEASE_OF[$package] ]]; then install_foreign "$package"; else usual+=("$package"); fi
    done
    missing=(${usual[@]+"${usual[@]}"})
    if ((${#missing[@]})); then
        quiet_heartbeat 'installing' apt-get -q -y install --no-install-recommends "${missing[@]}" || status=$?
    fi
    if ((forbids)); then
        rm -f "$policy"
        # It would still be started with the system.
        if command -v systemctl >/dev/null; then
            for package in ${missing[@]+"${missing[@]}"}; do
                systemctl disable "${package/etcd-server/etcd}.service" >/dev/null 2>&1
            done
        fi
    fi
    if [[ -e $settings.matriarch-saved ]]; then mv "$settings.matriarch-saved" "$settings"; fi
    ((status == 0)) ||
        fail_setup "apt-get could not install ${missing[*]} (see above)" 'Repair that, then start again.'
    for need in "$@"; do
        eval "${need#*|}" >/dev/null 2>&1 ||
            fail_setup "${need%%|*} is installed, but not usable" "This is what is looked for: ${need#*|}"
    done
}

# Whether apt has a later version of an installed package.
is_outdated() { apt-get -s install --only-upgrade "$1" 2>/dev/null | grep -q "^Inst $1 "; }

# For the tests, which must notice what a minor release changes: root also upgrades Debian's PostgreSQL, unless
# MATRIARCH_PG_BIN names other programs.
ensure_newest_postgres() {
    ensure_installed "${NEEDS_POSTGRES[@]}"
    [[ $EUID == 0 && -z ${MATRIARCH_PG_BIN:-} && $(postgres_bin) == /usr/lib/postgresql/15/bin ]] || return 0
    timeout 60 apt-get -q update >/dev/null 2>&1 || say 'apt-get update failed, so PostgreSQL may be outdated'
    ensure_installed 'postgresql-15|! is_outdated postgresql-15'
}

# Prints the release of the programs in a directory, in the form that the gate records.
announce_postgres() { say "PostgreSQL $("$1/postgres" --version | cut -d' ' -f3) ($1)"; }

ensure_swift() {
    if ! command -v swift >/dev/null; then
        # sudo shortens PATH: look where toolchains usually lie, and where its user has one.
        local home place
        home=$(getent passwd "${SUDO_USER:-root}" | cut -d: -f6)
        for place in /opt/swift/usr/bin /usr/local/swift/usr/bin /usr/libexec/swift/bin "$home/.local/share/swiftly/bin" \
            "$home/swift/usr/bin"; do
            if [[ -x $place/swift ]]; then
                PATH=$PATH:$place
                break
            fi
        done
    fi
    command -v swift >/dev/null ||
        fail_setup 'no swift on PATH' 'Install a Swift toolchain, 6.2 or later, and put it on PATH.'
    local version
    version=$(swift --version 2>/dev/null | sed -n 's/.*Swift version \([0-9]*\)\.\([0-9]*\).*/\1 \2/p' | head -n 1)
    local major=${version% *} minor=${version#* }
    if [[ -z $version ]] || ((major < 6 || (major == 6 && minor < 2))); then
        fail_setup "Swift ${version/ /.} is too old" 'Install Swift 6.2 or later.'
    fi
}

# The account that runs the cluster: PostgreSQL refuses root. Prints nothing; makes it when it is missing (root only).
ensure_account() {
    ((EUID == 0)) || return 0
    getent passwd "$MATRIARCH_ACCOUNT" >/dev/null && return 0
    say "Making the system account $MATRIARCH_ACCOUNT (PostgreSQL does not run as root)"
    useradd --system --user-group --no-create-home --home-dir /nonexistent --shell /usr/sbin/nologin \
        "$MATRIARCH_ACCOUNT" ||
        fail_setup "cannot make the account $MATRIARCH_ACCOUNT" \
            'Make one, then start again with its name in MATRIARCH_ACCOUNT.'
}

# Runs a command as the ordinary account. setpriv becomes the command: the process started is the one wanted.
as_account() {
    if ((EUID == 0)); then
        setpriv --reuid="$MATRIARCH_ACCOUNT" --regid="$MATRIARCH_ACCOUNT" --init-groups -- "$@"
    else
        "$@"
    fi
}

# Puts `matriarch` and `matriarch-guard` where the account can read them: stage_programs BUILD_DIRECTORY TARGET.
# The tests' own programs go with them if they were built.
stage_programs() {
    local from=$1 to=$2 program
    mkdir -p "$to"
    chmod 755 "$to"
    for program in matriarch matriarch-guard crash-test-agent; do
        [[ $program == matriarch* || -x $from/$program ]] || continue
        [[ -x $from/$program ]] || fail_setup "$from/$program was not built" 'See the output of the build above.'
        # A new file each time: the old one may be running.
        if ! cmp -s "$from/$program" "$to/$program"; then
            cp "$from/$program" "$to/$program.new"
            chmod 755 "$to/$program.new"
            mv "$to/$program.new" "$to/$program"
        fi
    done
    if ! as_account "$to/matriarch" version >/dev/null 2>&1; then
        # The toolchain may lie in a directory of root's: its libraries go beside the program, which looks there first.
        local library
        ldd "$from/matriarch" | sed -n 's/.* => \(\/[^ ]*\) .*/\1/p' | grep -v -E '^/(usr/)?lib' |
            while read -r library; do cp -L "$library" "$to/"; done
        chmod 755 "$to"/*
    fi
    local complaint
    complaint=$(as_account "$to/matriarch" version 2>&1 >/dev/null) ||
        fail_setup "the account that runs the cluster cannot start $to/matriarch" "${complaint:-no message}" \
            'Is the directory on a file system mounted noexec? TMPDIR or --dir chooses another.'
}

# stage_package TO: as stage_programs, from the .deb that MATRIARCH_PACKAGE names.
stage_package() {
    mkdir -p "$1"
    dpkg-deb --extract "$MATRIARCH_PACKAGE" "$1/package" ||
        fail_setup "$MATRIARCH_PACKAGE is not a package" 'Set MATRIARCH_PACKAGE to a .deb of examples/packages/build.sh.'
    stage_programs "$1/package/usr/bin" "$1"
    rm -r "$1/package"
}

# The previous release while none is tagged.
LAST_RELEASE=7455a7db

# The previous release, from git's history, built once: build_previous [REF]. Sets `previous_programs` to their directory.
build_previous() {
    local ref=${1:-$(git -C "$ROOT" describe --tags --abbrev=0 HEAD^ 2>/dev/null || echo "$LAST_RELEASE")} commit place product
    commit=$(git -C "$ROOT" rev-parse --verify --quiet "$ref^{commit}") ||
        fail_setup "git does not know $ref" 'Name the previous release: Tests/run.sh upgrade REF. A shallow clone lacks it.'
    place=$ROOT/.build-previous/$commit
    if [[ ! -e $place/built ]]; then
        say "Building the previous release ($ref) into .build-previous"
        rm -rf "$place"
        mkdir -p "$place"
        git -C "$ROOT" archive "$commit" | tar -x -C "$place" || fail_setup "$ref could not be unpacked into $place"
        # The same versions of what it depends on, where they are known.
        if [[ -e $ROOT/Package.resolved ]]; then cp "$ROOT/Package.resolved" "$place/"; fi
        for product in matriarch matriarch-guard; do
            ROOT=$place heartbeat "building $product of $ref" build_debug --product "$product" ||
                fail_setup "$ref could not be built (see above)"
        done
        touch "$place/built"
    fi
    previous_programs=$("${SWIFT_BUILD[@]}" --package-path "$place" --show-bin-path)
}

# Installs Python packages into a virtual environment, unless it has them: ensure_python_tools DIRECTORY REQUIREMENTS PROGRAM.
# PROGRAM is one of their commands. If it no longer runs, as after an update of Python, the environment is made again.
ensure_python_tools() {
    ensure_installed 'python3-venv|python3 -c "import venv, ensurepip"'
    if cmp -s "$2" "$1/requirements.txt" && "$1/bin/$3" --version >/dev/null 2>&1; then return; fi
    if ! python3 -m venv --clear "$1" || ! "$1/bin/pip" --disable-pip-version-check install -q -r "$2"; then
        fail_setup "the packages of $2 could not be installed (see above)" 'They come from the Python package index.'
    fi
    cp "$2" "$1/requirements.txt"
}

# The peer, which Tests/Campaigns/Peer/records.py names too, and the release before it.
PATRONI_VERSION=5.0.0
FORMER_PATRONI_VERSION=4.1.6

# A stock Patroni with what it needs for each store, and check_patroni, from the Python package index, kept between runs in
# a virtual environment that the account can use: ensure_patroni STAGE [former]. Sets `venv`; its status tells whether it is
# there. STAGE is a directory for it where the account cannot enter the repository.
ensure_patroni() {
    local python='' candidate name=patroni version=$PATRONI_VERSION
    if [[ ${2:-} == former ]]; then name=patroni-former version=$FORMER_PATRONI_VERSION; fi
    # A Python in somebody's home is of no use to the account.
    for candidate in /usr/bin/python3 "$(command -v python3)"; do
        if as_account "$candidate" -c 'import venv, ensurepip' >/dev/null 2>&1; then
            python=$candidate
            break
        fi
    done
    [[ -n $python ]] || {
        say 'The account that runs the cluster has no usable python3 with venv' >&2
        return 1
    }
    venv=$ROOT/.build/$name
    usable_patroni "$version" && return
    as_account test -x "$ROOT" || venv=$1/$name
    say "Installing Patroni $version into a virtual environment" >&2
    rm -rf "$venv"
    mkdir -p "$(dirname "$venv")"
    quiet_heartbeat 'making a virtual environment' "$python" -m venv "$venv" >&2 &&
        quiet_heartbeat 'installing patroni' "$venv/bin/pip" --disable-pip-version-check install -q \
            "patroni[zookeeper,etcd3,consul,psycopg2-binary]==$version" 'check_patroni==2.*' >&2 && usable_patroni "$version" || {
        rm -rf "$venv"
        return 1
    }
}

# usable_patroni VERSION
usable_patroni() {
    [[ $(as_account "$venv/bin/python3" -c 'import patroni.version, kazoo, psycopg2, etcd, consul, check_patroni
print(patroni.version.__version__)' 2>/dev/null) == "$1" ]]
}
