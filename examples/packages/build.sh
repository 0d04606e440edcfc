#!/usr/bin/env bash
# Builds Matriarch and makes packages of it: a .deb, a .rpm and a tarball for /usr/local.
#
#   examples/packages/build.sh DIRECTORY [OPTION...] [options of swift build]
#
#   --package-path PACKAGE  packages the program of your own Swift package, which adds plugins to Matriarch
#   --product NAME          that program, if the package has several
#   --dependencies FILE     uses the versions that an earlier build has recorded in its file *.dependencies.json
#
# The packages go into DIRECTORY. They need no Swift. Built on Debian 12, they need only what RHEL 9 has too (portable.sh).
# It also writes an SPDX list of what is linked in (sbom.py), checksums and, with a key, signed repositories (release.sh).
# README.md gives the duration of the first build. With `--traits Etcd` the program has only that store.
#
# Environment: MATRIARCH_BIN a directory with programs that are built already. DEBFULLNAME and DEBEMAIL the maintainer
# of the .deb and the .rpm; by default the author of the repository's last commit. MATRIARCH_SIGNING_KEY a key of gpg.
# SOURCE_DATE_EPOCH the time of the packages' files; by default that of the last commit, or with plugins the present.
# MATRIARCH_PORTABLE=0 packages for the build host's release of Linux only, which use its libsodium and ZooKeeper client.
# Status: 0 made, 1 a step failed, 2 something is missing (the message says what).
set -euo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
ROOT=$(cd "$HERE/../.." && pwd)
# shellcheck source=../../Tests/setup.sh
source "$ROOT/Tests/setup.sh"
# shellcheck source=plugins.sh
source "$HERE/plugins.sh"
# The packages must not depend on who builds them.
export LC_ALL=C.UTF-8 TZ=UTC
umask 022

case ${1:---help} in
-*)
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p}' "${BASH_SOURCE[0]}"
    exit 0
    ;;
esac
arguments=("$@") target=$1 package=$ROOT product='' dependencies='' swift_options=()
shift
while (($#)); do
    if [[ $1 == --@(package-path|product|dependencies)=* ]]; then set -- "${1%%=*}" "${1#*=}" "${@:2}"; fi
    [[ $1 != --@(package-path|product|dependencies) || -n ${2:-} ]] || fail_setup "$1 needs a value" 'See --help.'
    case $1 in
    --package-path) package=$(realpath -m "$2") && shift ;;
    --product) product=$2 && shift ;;
    --dependencies) dependencies=$2 && shift ;;
    *) swift_options+=("$1") ;;
    esac
    shift
done
[[ -f $package/Package.swift ]] || fail_setup "$package has no Package.swift" '--package-path is the directory of your Swift package.'
has_plugins=1
if [[ $package -ef $ROOT ]]; then has_plugins=0 package=$ROOT; fi
((has_plugins)) || [[ ${product:=matriarch} == matriarch ]] ||
    fail_setup "--product $product needs --package-path" 'It names a program of your own Swift package.'

full_name=${DEBFULLNAME:-$(git -C "$package" log -1 --format=%aN 2>/dev/null || true)}
email=${DEBEMAIL:-$(git -C "$package" log -1 --format=%aE 2>/dev/null || true)}
if [[ -z $full_name || -z $email ]]; then
    echo 'error: the packages need a maintainer, and git names no last commit: set DEBFULLNAME and DEBEMAIL' >&2
    exit 2
fi
# Debian allows a whole "Name <address>" in DEBEMAIL.
if [[ $email =~ ^(.+)\ \<(.+)\>$ ]]; then full_name=${DEBFULLNAME:-${BASH_REMATCH[1]}} email=${BASH_REMATCH[2]}; fi
maintainer="$full_name <$email>"
if [[ -n ${MATRIARCH_SIGNING_KEY:-} ]] && ! gpg --batch --list-secret-keys "$MATRIARCH_SIGNING_KEY" >/dev/null; then
    echo 'error: MATRIARCH_SIGNING_KEY must be a key that gpg --list-secret-keys shows' >&2
    exit 2
fi
mkdir -p "$target"
target=$(cd "$target" && pwd)
if command -v dpkg-deb >/dev/null; then ensure_installed 'dpkg-dev|command -v dpkg-shlibdeps'; fi
ensure_installed 'python3|command -v python3'

# A directory of its own: a static runtime changes every object file.
scratch=$(realpath -m "$package/.build/packages")/_
# For withoutActuallyEscaping, Swift puts the length of the source file's path into the code. So this path has a fixed length.
while (($(wc -c <<<"$scratch") < 128)); do scratch+=_; done
(($(wc -c <<<"$scratch") == 128)) || echo "warning: the build is not reproducible, because the path $package is too long" >&2
mkdir -p "$scratch"
ln -sfn "${scratch##*/}/release" "$package/.build/packages/release"
ensure_swift
if [[ -n $dependencies ]]; then
    recorded_time=$(python3 "$HERE/dependencies.py" use "$dependencies" "$package" "$ROOT/.build/manual") || exit 2
    : "${SOURCE_DATE_EPOCH:=$recorded_time}"
    # pip would divide a path at its blanks.
    PIP_CONSTRAINT=$(python3 -c 'import pathlib, sys; print(pathlib.Path(sys.argv[1]).as_uri())' "$ROOT/.build/manual.constraints")
    export PIP_CONSTRAINT
    swift_options+=(--force-resolved-versions)
fi
if ((has_plugins)); then
    sources=$(matriarch_sources "$package" "$scratch" ${dependencies:+--force-resolved-versions})
    # The unit, the manual and the linker's options must be those of the Matriarch that is in the program.
    if [[ ! $sources -ef $ROOT ]]; then
        [[ -f $sources/examples/packages/plugins.sh ]] ||
            fail_setup "the Matriarch on which $package depends cannot package plugins" 'Depend on a revision after 0.4.0.'
        exec bash "$sources/examples/packages/build.sh" "${arguments[@]}"
    fi
    product=$(plugin_program "$package" "$scratch" "$product")
    # It is a part of the version, and apt and dnf would not install another program that has the same version.
    : "${SOURCE_DATE_EPOCH:=$(date +%s)}"
fi
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git -C "$ROOT" log -1 --format=%ct 2>/dev/null || date +%s)}
work=$(mktemp -d "${TMPDIR:-/tmp}/matriarch-packages.XXXXXX")
trap 'rm -rf "$work"' EXIT
# First, so that a dead link is reported before the long build.
bash "$HERE/manual.sh" "$work/html" >/dev/null || {
    (($? == 2)) && [[ -z $dependencies ]] || exit 1
    echo 'warning: without MkDocs, the packages get the manual only as Markdown' >&2
}
portable=${MATRIARCH_PORTABLE:-1}
# The libraries that RHEL 9 lacks, with their Debian packages. sbom.py lists them too.
declare -A STATIC=([libzookeeper_mt.a]=libzookeeper-mt-dev [libsodium.a]=libsodium-dev)
if [[ -z ${MATRIARCH_BIN:-} || $portable != 0 ]]; then ensure_installed "${NEEDS_TO_BUILD[@]}"; fi
programs=${MATRIARCH_BIN:-}
if [[ -z $programs ]]; then
    build=(build_release --package-path "$package" --static-swift-stdlib --scratch-path "$scratch" "${swift_options[@]}")
    # C code has the paths of its source files in its messages, and Swift's objects have a hash that depends on them.
    build+=(-Xcc "-ffile-prefix-map=$(realpath "$package")=." -Xcc "-ffile-prefix-map=$scratch=.")
    build+=(-Xswiftc -Xfrontend -Xswiftc -disable-incremental-llvm-codegen)
    if [[ $portable != 0 ]]; then
        clang=$(dirname "$(readlink -f "$(command -v swift)")")/clang
        mkdir -p "$work/static"
        for library in "${!STATIC[@]}"; do ln -s "$("$clang" -print-file-name="$library")" "$work/static/"; done
        "$clang" -O2 -fPIC -fno-builtin -c "$HERE/hypot.c" -o "$scratch/hypot.o"
        build+=(-Xlinker --wrap=hypot -Xlinker --wrap=hypotf -Xlinker "$scratch/hypot.o")
        # See Plugins/ZooKeeperStore/CZooKeeperLock.
        build+=(-Xlinker --wrap=zookeeper_interest -Xlinker --wrap=zookeeper_process)
        # The linker must find the archives before the shared libraries, and no option of SwiftPM puts a directory first.
        export CCC_OVERRIDE_OPTIONS="# ^-L$work/static ^-Qunused-arguments"
    fi
    # SwiftPM does not notice that an archive has changed.
    rm -f "$scratch/release/$product"
    heartbeat 'building the guard' "${build[@]}" --product matriarch-guard
    heartbeat 'building the agent' "${build[@]}" --product "$product"
    unset CCC_OVERRIDE_OPTIONS
    programs=$scratch/release
fi
[[ -x $programs/$product ]] || fail_setup "$programs has no program $product" 'Check MATRIARCH_BIN.'
if [[ $portable != 0 ]] && ! bash "$HERE/portable.sh" "$programs/$product" "$programs/matriarch-guard"; then
    echo 'error: the packages would not run on every supported system. Build them with this script on Debian 12,' \
        'or set MATRIARCH_PORTABLE=0 to build them for this release of Linux only' >&2
    exit 1
fi
checkouts=$scratch/checkouts
[[ -d $checkouts ]] || checkouts=$package/.build/checkouts
# The parser of the command line describes the commands, and comes with a program that makes man pages of that.
generator=("${SWIFT_BUILD[@]}" --package-path "$checkouts/swift-argument-parser" --scratch-path "$scratch/manual")
heartbeat 'building generate-manual' "${generator[@]}" --product generate-manual
manual=$("${generator[@]}" --show-bin-path)/generate-manual

version=$("$programs/$product" version | awk 'NR == 1 {print $2}')
changed=$(date -d "@$SOURCE_DATE_EPOCH" +%F)
# With an epoch, apt and dnf take every package without the plugins for an older one, and never upgrade to it.
epoch='' revision=''
if ((has_plugins)); then epoch=1 revision=$(date -d "@$SOURCE_DATE_EPOCH" +%Y%m%d%H%M%S).${product//[^A-Za-z0-9]/.}; fi
name=matriarch-$version${revision:+-$revision}
prefix=$target/$name-linux-$(uname -m)

# ------------------------------------------------------------------------------------------------- the files, below usr

usr=$work/usr
doc=$usr/share/doc/matriarch
mkdir -p "$usr"/{bin,lib/systemd/system,share/man/man1,share/bash-completion/completions,share/fish/vendor_completions.d} \
    "$usr"/share/{matriarch,zsh/site-functions} "$doc/examples"
matriarch=$usr/bin/matriarch
install -m 755 "$programs/$product" "$matriarch"
install -m 755 "$programs/matriarch-guard" "$usr/bin/"
strip "$usr"/bin/*
"$manual" "$matriarch" --multi-page --date "$changed" --output-directory "$usr/share/man/man1"
# `man matriarch list` finds matriarch-list.
for page in "$usr"/share/man/man1/*; do
    sed -i -E '/^\.(Dt|Xr) /s/([a-zA-Z])\.([a-zA-Z])/\1-\2/g' "$page"
    subcommand=$(basename "$page" .1)
    # whatis and apropos skip a name with blanks, and take quotes for a part of it. The synopsis keeps the blanks.
    sed -i -E -e '/^\.Sh NAME/,/^\.Nd /{/^\.Nm "/s/([a-z]) ([a-z])/\1-\2/g;s/^(\.N[md]) "(.*)"/\1 \2/}' \
        -e "s/^\\.Nm\$/.Nm \"${subcommand//./ }\"/" "$page"
    [[ $subcommand == matriarch ]] || mv "$page" "$(dirname "$page")/${subcommand//./-}.1"
done
mkdir "$usr/share/man/man5"
"$matriarch" settings --format markdown | awk -v date="$changed" -f "$HERE/settings-page.awk" >"$usr/share/man/man5/matriarch.yml.5"
if command -v lexgrog >/dev/null && ! lexgrog "$usr"/share/man/man?/* >"$work/subjects"; then
    echo 'error: a man page has no subject' >&2
    grep 'parse failed' "$work/subjects" >&2
    exit 1
fi
gzip -9n "$usr"/share/man/man?/*
"$matriarch" --generate-completion-script bash >"$usr/share/bash-completion/completions/matriarch"
"$matriarch" --generate-completion-script zsh >"$usr/share/zsh/site-functions/_matriarch"
"$matriarch" --generate-completion-script fish >"$usr/share/fish/vendor_completions.d/matriarch.fish"
install -m 644 "$ROOT/examples/matriarch.service" "$usr/lib/systemd/system/"
sed -f "$HERE/instance-unit.sed" "$ROOT/examples/matriarch.service" >"$usr/lib/systemd/system/matriarch@.service"
# Not in $doc, which minimal systems do not install.
install -m 644 "$ROOT/examples/patroni-unit.conf" "$usr/share/matriarch/"
cp -r "$ROOT"/examples/{zookeeper.yml,zookeeper-kerberos.yml,etcd.yml,consul.yml} "$doc/examples/"
cp -rL "$ROOT"/examples/{ansible,backups,callbacks,clients,monitoring,replication} "$doc/examples/"
(cd "$ROOT" && cp -r --parents examples/custom-plugins/{.gitignore,Package.swift,Sources,Tests} examples/containers/* "$doc/")
find "$doc/examples" -name __pycache__ -prune -exec rm -r {} +
[[ ! -d $work/html ]] || mv "$work/html" "$doc/"
cp -r "$ROOT"/{README.md,CONTRIBUTING.md,SECURITY.md,docs} "$doc/"
# The guide to plugins and the design documents, where the manual's links expect them.
(cd "$ROOT" && find Sources Plugins -path '*.docc/*.md' -exec cp --parents -t "$doc" {} +)
gzip -9nc "$ROOT/CHANGELOG.md" >"$doc/changelog.gz"
# The manual links to it under this name.
cp "$ROOT/CHANGELOG.md" "$doc/"
# The libraries in the program and in the manual's site have licences of their own.
{
    cat "$ROOT/LICENSE"
    ((!has_plugins)) || for licence in "$package"/{LICENSE,NOTICE}*; do
        [[ ! -f $licence ]] || printf '\n\n======== %s\n\n%s\n' "$product/${licence##*/}" "$(cat "$licence")"
    done
    for licence in "$checkouts"/*/{LICENSE,NOTICE,Sources/*/LICENSE}*; do
        [[ ! -f $licence ]] || printf '\n\n======== %s\n\n%s\n' "${licence#"$checkouts/"}" "$(cat "$licence")"
    done
    [[ $portable == 0 ]] || for library in "${!STATIC[@]}"; do
        printf '\n\n======== %s\n\n' "$library"
        cat "/usr/share/doc/${STATIC[$library]}/copyright"
    done
    [[ ! -d $doc/html ]] || printf '\n\n%s\n' "$(cat "$doc/html/licences.txt")"
} >"$doc/copyright"
if [[ -d $programs/$product.product ]]; then
    sbom_options=(--program "$product")
    [[ ! -d $doc/html ]] || sbom_options+=(--manual)
    python3 -B "$HERE/sbom.py" "$programs" "$full_name ($email)" "${sbom_options[@]}" >"$doc/matriarch.spdx.json"
    install -m 644 "$doc/matriarch.spdx.json" "$prefix.spdx.json"
    [[ -n ${MATRIARCH_BIN:-} ]] || python3 "$HERE/dependencies.py" record "$package" "$ROOT/.build/manual" >"$prefix.dependencies.json"
else
    echo "warning: no SPDX list is written, because $programs is not the directory in which the programs were built" >&2
fi
chmod -R u=rwX,go=rX "$usr"

# ------------------------------------------------------------------------------------------------------ the packages

tar -C "$work" --owner=0 --group=0 --sort=name --mtime="@$SOURCE_DATE_EPOCH" --transform "s,^usr,$name," -czf "$prefix.tar.gz" usr

# The others install into /usr.
sed -i s,/usr/local/bin/,/usr/bin/, "$usr"/lib/systemd/system/matriarch{,@}.service "$usr/share/matriarch/patroni-unit.conf"
install -m 755 "$HERE/units.sh" "$usr/share/matriarch/"
mkdir -p "$work/etc/matriarch"

if command -v dpkg-deb >/dev/null; then
    deb=$work/deb
    mkdir -p "$deb/DEBIAN" "$work/debian"
    cp -r "$work/etc" "$usr" "$deb/"
    install -D -m 644 "$HERE/needrestart.conf" "$deb/etc/needrestart/conf.d/matriarch.conf"
    mv "$deb/usr/share/zsh/site-functions" "$deb/usr/share/zsh/vendor-completions"
    install -m 755 "$HERE/postinst" "$HERE/prerm" "$deb/DEBIAN/"
    echo /etc/needrestart/conf.d/matriarch.conf >"$deb/DEBIAN/conffiles"
    touch "$work/debian/control"
    # The other libraries tell dpkg which version added each symbol. For libzstd, it would require the build host's version.
    newer=$(objdump -T "$usr"/bin/* | awk '/\*UND\*/ && $NF ~ /^(ZSTD|ZDICT)_/ {print $NF}' |
        grep -v -x -E 'ZSTD_((create|free)[CD]Ctx|CCtx_setParameter|compressStream2|decompressStream|isError|getErrorName)' || true)
    if [[ -n $newer ]]; then
        echo "error: libzstd 1.4.0 may lack ${newer//$'\n'/, }: check that, and change the list or the version in build.sh" >&2
        exit 1
    fi
    echo 'libzstd 1 libzstd1 (>= 1.4.0)' >"$work/debian/shlibs.local"
    libraries=$(cd "$work" && dpkg-shlibdeps -O deb/usr/bin/matriarch deb/usr/bin/matriarch-guard)
    cat >"$deb/DEBIAN/control" <<END
Package: matriarch
Version: ${epoch:+$epoch:}$version${revision:+-$revision}
Architecture: $(dpkg --print-architecture)
Maintainer: $maintainer
Installed-Size: $(find "$usr" -type f -printf '%s\n' | awk '{size += int(($1 + 1023) / 1024)} END {print size}')
Depends: passwd, procps, ${libraries#*=}
Suggests: postgresql
Section: database
Priority: optional
Description: high availability for PostgreSQL
 An agent beside each PostgreSQL server. The agents elect a leader through
 ZooKeeper, etcd or Consul, and replace it when it fails. Takes Patroni's place.
END
    dpkg-deb --root-owner-group --build "$deb" "$target" >/dev/null
fi
if command -v rpmbuild >/dev/null; then
    rpmbuild --quiet -bb --define "_topdir $work/rpm" --define "_rpmdir $target" --define '_build_name_fmt %%{NVRA}.rpm' \
        --define "version $version" --define "tree $work" --define "maintainer $maintainer" \
        --define "revision ${revision:-1}" ${epoch:+--define "plugin_epoch $epoch"} "$HERE/matriarch.spec"
else
    echo 'warning: no .rpm is made, because rpmbuild is missing; on Debian, install the package rpm' >&2
fi
bash "$HERE/release.sh" "$target"
ls -l "$target"
