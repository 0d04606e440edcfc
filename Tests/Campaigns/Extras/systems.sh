#!/usr/bin/env bash
# Runs the packaged programs on other systems than the one that has built them.
#
#   sudo Tests/run.sh extras systems DIRECTORY [NAME...]
#
#   floor     the check of libraries and symbol versions refuses planted violations, and the .rpm requires what it should
#   glibc     a failover from the .rpm, with the glibc and libstdc++ of RHEL 9. Needs micromamba and conda-forge
#   debian13  a failover from the .deb, on a new Debian 13. Needs Debian's mirror
#   kerberos  the test `extras kerberos`, with the programs of the .deb
#
# DIRECTORY has the output of examples/packages/build.sh. Without a name, all run.
# Status: 0 all passed, 1 something failed, 2 the set-up failed.
set -euo pipefail
ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
# shellcheck source=../../setup.sh
source "$ROOT/Tests/setup.sh"

fail() {
    printf 'error: %s\n' "$*" >&2
    exit 1
}

# prepare TITLE COMMAND...
prepare() { quiet_heartbeat "$@" || fail_setup "$1 failed (see above)"; }

# planted COMPLAINT SONAME VERSION: a program that needs this version of a symbol in this library is refused.
planted() {
    local complaint
    echo "$3 { global: planted; };" >"$work/versions"
    cc -shared -nostdlib -fPIC -x c - "-Wl,-soname,$2,--version-script,$work/versions" -o "$work/library.so" <<<'void planted(void) {}'
    cc -shared -nostdlib -fPIC -x c - -x none "$work/library.so" -o "$work/program" <<<'void planted(void); void f(void) { planted(); }'
    if complaint=$(bash "$ROOT/examples/packages/portable.sh" "$work/program" 2>&1); then fail "the check accepts $2 $3"; fi
    [[ $complaint == *"needs $1"* ]] || fail "the check refuses $2 $3 for another reason: $complaint"
}

check_floor() {
    local name requires
    bash "$ROOT/examples/packages/portable.sh" "$work"/deb/usr/bin/* || fail 'the check refuses the packaged programs'
    planted 'GLIBC_2.35, which RHEL 9 lacks, for: planted' libm.so.6 GLIBC_2.35
    planted GLIBC_ABI_DT_RELR libc.so.6 GLIBC_ABI_DT_RELR
    planted GLIBCXX_3.4.30 libstdc++.so.6 GLIBCXX_3.4.30
    planted CXXABI_1.3.14 libstdc++.so.6 CXXABI_1.3.14
    planted GCC_12.0.0 libgcc_s.so.1 GCC_12.0.0
    planted DEBIAN_1 libpq.so.5 DEBIAN_1
    planted libzookeeper_mt.so.2 libzookeeper_mt.so.2 ''
    say 'passed: the check accepts the packaged programs, and refuses seven planted violations'

    # Names of packages differ: PGDG and Red Hat each have a libpq, and only Red Hat's has symbol versions.
    requires=$(rpm -qp --requires "$packages"/*.rpm 2>/dev/null)
    for name in libpq.so.5 libgssapi_krb5.so.2; do
        grep -q -x -F "$name()(64bit)" <<<"$requires" || fail "the .rpm does not require $name"
    done
    ! grep -v -E '^(/|rpmlib\(|rtld\(|[^ ]+\.so\.[0-9]+\()' <<<"$requires" || fail 'the .rpm requires a package by name'
    for name in libzookeeper_mt.a libsodium.a; do
        grep -A 8 -x "======== $name" "$work/deb/usr/share/doc/matriarch/copyright" | grep -q Copyright ||
            fail "the licence of $name is missing"
    done
    say 'passed: the .rpm requires only libraries and files, and the licences of the static libraries are included'
}

# fail_over ROOT BIN_DIR GLIBC_VERSION
fail_over() {
    MATRIARCH_SYSTEM=$1 MATRIARCH_SYSTEM_PG_BIN=$2 MATRIARCH_SYSTEM_GLIBC=$3 MATRIARCH_PACKAGE=$(echo "$packages"/*.deb) \
        bash "$ROOT/Tests/Campaigns/Reference/reference.sh" --script "$ROOT/Tests/Campaigns/Extras/failover.py" ||
        fail "the cluster on glibc $3 failed"
}

# A system with nothing of this machine. SQLite and PostgreSQL have the versions of RHEL 9, the latter in PGDG's directory.
check_glibc() {
    local root=$work/glibc floor=$work/floor
    command -v micromamba >/dev/null || fail_setup 'glibc 2.34 comes from conda-forge' 'Put micromamba on PATH.'
    prepare 'installing glibc 2.34' micromamba create -y -p "$floor" -c conda-forge sysroot_linux-64=2.34 libstdcxx-ng=11
    prepare 'installing libraries' micromamba create -y --always-copy -p "$root/usr" -c conda-forge \
        libpq=13 sqlite=3.34 zstd=1.5 yaml=0.2.5 krb5 bash coreutils
    prepare 'installing PostgreSQL' micromamba create -y --always-copy -p "$root/usr/pgsql-13" -c conda-forge postgresql=13
    mkdir -p "$root"/{lib64,etc,tmp,usr/lib/locale} "$root$work"
    chmod 1777 "$root/tmp"
    cp -L "$floor"/*/sysroot/lib64/*.so.* "$floor"/lib/{libstdc++.so.6,libgcc_s.so.1} "$root/lib64/"
    cp -r "$floor"/*/sysroot/usr/lib64/locale/C.utf8 "$root/usr/lib/locale/"
    ln -s lib "$root/usr/lib64"
    ln -s usr/bin "$root/bin"
    ln -sf bash "$root/usr/bin/sh"
    # The programs contain the path at which they were installed.
    ln -s / "$root$root"
    echo 'postgres:x:26:26::/:/bin/sh' >"$root/etc/passwd"
    echo '127.0.0.1 localhost' >"$root/etc/hosts"
    rpm2cpio "$packages"/*.rpm | cpio --quiet -id -D "$root" './usr/bin/*'
    fail_over "$root" /usr/pgsql-13/bin 2.34
}

check_debian13() {
    local root=$work/debian13 mirror
    # shellcheck disable=SC2016 # apt expands it.
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Codename: bookworm' | sed -n 1p)
    prepare 'making a Debian 13' unshare --mount debootstrap --variant=minbase trixie "$root" "$mirror"
    apt-config dump | sed -n '/^Acquire::.*[Pp]roxy/p' >"$root/etc/apt/apt.conf.d/proxy"
    printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$root/usr/sbin/policy-rc.d"
    echo 'create_main_cluster = false' | install -D -m 644 /dev/stdin "$root/etc/postgresql-common/createcluster.d/none.conf"
    cp "$packages"/*.deb "$root/matriarch.deb"
    # The package alone first, so that nothing else can supply a library that it does not declare.
    prepare 'installing the package' env -u TMPDIR DEBIAN_FRONTEND=noninteractive \
        unshare --pid --kill-child --root="$root" --mount-proc sh -ec 'apt-get update
            apt-get install -y --no-install-recommends /matriarch.deb
            matriarch version
            apt-get install -y --no-install-recommends postgresql-17'
    fail_over "$root" /usr/lib/postgresql/17/bin 2.41
}

check_kerberos() { MATRIARCH_PACKAGE=$(echo "$packages"/*.deb) bash "$ROOT/Tests/Campaigns/Extras/extras.sh" kerberos; }

if [[ ${1:---help} == -* ]]; then
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p}' "${BASH_SOURCE[0]}"
    exit 0
fi
packages=$(realpath "$1")
shift
(($#)) || set -- floor glibc debian13 kerberos
for name in "$@"; do
    declare -F "check_$name" >/dev/null || fail_setup "no such test: $name" 'See Tests/run.sh extras systems --help.'
done
for format in deb rpm; do
    compgen -G "$packages/*.$format" >/dev/null ||
        fail_setup "$packages has no .$format" 'examples/packages/build.sh builds both if dpkg-deb and rpmbuild are installed.'
done
((EUID == 0)) || fail_setup 'this test makes namespaces' 'Run it as root.'
ensure_installed 'gcc|command -v cc' 'rpm|command -v rpm2cpio' 'cpio|command -v cpio' 'debootstrap|command -v debootstrap'
umask 022
work=$(realpath "$(mktemp -d "${TMPDIR:-/tmp}/matriarch-systems.XXXXXX")")
trap 'rm -rf --one-file-system "$work"' EXIT
trap 'exit 130' INT TERM HUP
dpkg-deb --extract "$packages"/*.deb "$work/deb"
for name in "$@"; do "check_$name"; done
