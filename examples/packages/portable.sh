#!/usr/bin/env bash
# Checks that programs need no shared library and no symbol version that RHEL 9 lacks. build.sh runs it.
#
#   examples/packages/portable.sh PROGRAM...
#
# Status: 0 they need nothing else, 1 they do (the messages say what), 2 a program cannot be read.
set -euo pipefail

# The libraries of BaseOS, and libpq. Debian 12 and 13 have them under the same names.
LIBRARIES=(ld-linux-x86-64.so.2 ld-linux-aarch64.so.1 libc.so.6 libm.so.6 libresolv.so.2 libgcc_s.so.1 libstdc++.so.6
    libgssapi_krb5.so.2 libk5crypto.so.3 libkrb5.so.3 libpq.so.5 libsqlite3.so.0 libyaml-0.so.2 libz.so.1 libzstd.so.1)
# The newest version of each series. Any other is refused, because distributions add versions of their own.
declare -A NEWEST=([GLIBC]=2.34 [GLIBCXX]=3.4.29 [CXXABI]=1.3.13 [GCC]=7.0.0)
KERBEROS=(gssapi_krb5_2_MIT k5crypto_3_MIT krb5_3_MIT)

is_known_version() {
    [[ " ${KERBEROS[*]} " != *" $1 "* ]] || return 0
    [[ $1 =~ ^([A-Z]+)_([0-9.]+)$ && -v NEWEST[${BASH_REMATCH[1]}] ]] &&
        printf '%s\n' "${BASH_REMATCH[2]}" "${NEWEST[${BASH_REMATCH[1]}]}" | sort --version-sort --check=quiet
}

refuse() {
    echo "error: $program needs $1" >&2
    status=1
}

if [[ ${1:---help} == -* ]]; then
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p}' "${BASH_SOURCE[0]}"
    exit 0
fi
status=0
for program in "$@"; do
    headers=$(LC_ALL=C objdump --private-headers "$program") || exit 2
    while read -r library; do
        [[ " ${LIBRARIES[*]} " == *" $library "* ]] || refuse "$library, which is not among the libraries of RHEL 9"
    done < <(awk '$1 == "NEEDED" {print $2}' <<<"$headers")
    while read -r version; do
        is_known_version "$version" ||
            refuse "$version, which RHEL 9 lacks, for: $(objdump -T "$program" | awk -v v="($version)" 'index($0, v) {print $NF}' | xargs)"
    done < <(awk '/^Version References:/ {on = 1} on && $1 ~ /^0x/ {print $NF}' <<<"$headers")
done
exit "$status"
