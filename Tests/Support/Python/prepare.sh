# shellcheck shell=bash
# What the campaigns on local_cluster.py have in common. The script that sources this file has set ROOT.
# shellcheck source=../../setup.sh
source "$ROOT/Tests/setup.sh"
export PYTHONPATH=$ROOT/Tests/Support/Profile:$ROOT/Tests/Support/Python

# begin_campaign SCRIPT [OPTION...]: answers --help, or installs what every campaign needs.
begin_campaign() {
    if [[ " $* " == *' --help '* || " $* " == *' -h '* ]]; then exec python3 -B "$1" --help; fi
    ((EUID == 0)) || fail_setup 'the campaign needs root' 'Each member runs in namespaces of its own.'
    ensure_newest_postgres
    # That campaign has its own.
    [[ $1 == */backups.py ]] || announce_postgres "$(postgres_bin)"
    ensure_installed "${NEEDS_TO_AUDIT[@]}"
    ensure_account
}

# prepare_programs DIRECTORY: sets `stage` to a copy of the programs that the account can run, which lasts until the
# script ends. If DIRECTORY is the empty string, it takes those of MATRIARCH_PACKAGE, or builds them.
prepare_programs() {
    local programs=$1
    if [[ -z $programs${MATRIARCH_PACKAGE:-} ]]; then
        ensure_swift
        ensure_installed "${NEEDS_TO_BUILD[@]}"
        heartbeat 'building' build_debug || fail_setup 'the build failed (see above)'
        programs=$("${SWIFT_BUILD[@]}" --package-path "$ROOT" --show-bin-path)
    fi
    stage=$(mktemp -d "${TMPDIR:-/tmp}/matriarch-programs.XXXXXX")
    trap 'rm -rf "$stage"' EXIT
    if [[ -n $programs ]]; then stage_programs "$programs" "$stage"; else stage_package "$stage"; fi
}
