#!/usr/bin/env bash
# Builds Matriarch and runs its tests; installs what they need.
#
#   Tests/run.sh [short|long|all|pure|stores|system|faults|simulate] [options of swift test] [--allow-skip]
#   Tests/run.sh rules [--filter RE]
#   Tests/run.sh planted [--only NAME...] [--check] ...                 (Tests/run.sh planted --help)
#   Tests/run.sh lint
#   Tests/run.sh gate [STEP...] [--list] ...                            (Tests/run.sh gate --help)
#   Tests/run.sh upgrade [REF] [options of swift test]
#   Tests/run.sh audit [--seed N] [--rounds N] [--upgrade-to DIR] ...   (Tests/run.sh audit --help)
#   Tests/run.sh archive [--archiver NAME] [--events N] [--seed N] ...  (Tests/run.sh archive --help)
#   Tests/run.sh crashes [--events N] [--seed N] ...                    (Tests/run.sh crashes --help)
#   Tests/run.sh bounded|normal|reverts [--only NAME]...                (Tests/run.sh bounded --help, and so on)
#   Tests/run.sh exchange [--only NAME]... [--cross-site VALUE]         (Tests/run.sh exchange --help)
#   Tests/run.sh backups [--bin DIR]                                    (scheduled backups with pgBackRest and S3)
#   Tests/run.sh sites [--only PART] [--rounds N] [--seed N] ...        (Tests/run.sh sites --help)
#   Tests/run.sh peer [--only NAME]... [--record [release]] ...         (Tests/run.sh peer --help)
#   Tests/run.sh benchmark [--only PART]... [--bin DIR] [--record] ...  (Tests/run.sh benchmark --help)
#   Tests/run.sh sanitize [thread|address] [pure|stores|system|all]     (Tests/run.sh sanitize --help)
#   Tests/run.sh versions [13 14 ...]                                  (Tests/run.sh versions --help)
#   Tests/run.sh extras [manual|recipes|adopt|kerberos|page|site|hosts|packages|...]  (Tests/run.sh extras --help)
#   Tests/run.sh fuzz [--target NAME] [--seconds N] [--list]            (Tests/run.sh fuzz --help)
#
#   short    the default: pure, most of stores, the system tests of elections and data, 150 seeds, the demo, and
#            the linters. The parts run side by side; a system test whose course does not depend on the store uses ZooKeeper
#   long     what `short` leaves out (Tests/lanes.sh has the list): the other tests with servers, the short list of faults,
#            and examples/custom-plugins/check.sh
#   all      short and long
#   rules    builds and tests only the core: the model, the state machine and the simulator. It needs nothing but Swift
#   pure     the tests without servers
#   stores   the tests that start a ZooKeeper, an etcd, a Consul, a PostgreSQL or the guard of their own
#   system   real clusters of three members on each store, with faults
#   faults   real faults on real clusters on a ZooKeeper ensemble of three, judged by their clients, with a report and a
#            picture for each (Tests/Campaigns/FaultCampaign/README.md): a short list of some ten minutes
#   simulate twenty thousand new seeds of the simulator, in a release build; other options are those of matriarch-simulate,
#            such as --lasting for runs in which one fault is never repaired. It prints the range of the seeds, which
#            --from N or MATRIARCH_FIRST_SEED=N repeats. With --digest, the seeds begin at 1
#   upgrade  a living cluster of the previous release becomes one of this release, member by member, and goes back. REF is
#            that release in git (the last tagged one, else 7524e291; 5e4165d is the first). It is built into
#            .build-previous, which takes as long as a first build here. So this is not part of `all`.
#            MATRIARCH_PREVIOUS_BIN names a directory with its programs instead.
#
#   --zookeeper V  3.8 (the default) or 3.9, for the faults and with `all` or `system`
#   --allow-skip   a skipped test is no failure
#   --filter RE    narrows the selection further, as swift test knows it (so does every other option of swift test)
#
# With `faults`:
#   --list           print the catalogue
#   --full           every fault on every store (well over an hour for each) instead of the short list
#   --part NAME      every fault of one part: operators, processes, store, hosts or stalls
#   --fault NAME     this one; may be repeated, and end in *
#   --except NAME    not this one; likewise
#   --rounds N       how often each is done
#   --store NAME     zooKeeper (the default; with --full each in turn), etcd, consul or embedded; may be repeated
#   --cluster NAME   playbook (the default): quorum mode, takeover_after, failsafe mode and a WAL archive, on a real disk.
#                    A lost commit fails the run. Or patroni: Patroni's defaults, with asynchronous replication.
#                    Or default: Matriarch's defaults, with quorum mode
#   --ttl S          the lease's length (4)
#   --synchronous M  synchronous_mode of all clusters: true or quorum. Then no fault may lose an acknowledged write
#   --subscriber N   change the leader N times under a logical subscriber (PostgreSQL 17 or later), instead of the faults;
#                    with --change KIND, --slot KIND, --seed N and --unmanaged
#   --profile NAME   production: the clusters are as sites run them (Tests/Support/Profile/README.md), or plain.
#                    The default is production for the playbook's cluster, and otherwise plain
#   --kerberos       ZooKeeper requires a Kerberos ticket
#   --no-final-checks  leaves out the checks after the audit: bounded, back to normal and back in time
#   --report DIR     where the report goes (.build/fault-report)
#   --loopback       no network namespaces even where the machine allows them: the cuts are not run
#
# Environment: MATRIARCH_ROUNDS=N rounds of each fault (default 1); MATRIARCH_STORES=one for system tests as in `short`,
# or the one store for them (zooKeeper); MATRIARCH_PG_BIN the directory with PostgreSQL's programs
# (without it, root upgrades Debian's PostgreSQL to its newest minor release);
# MATRIARCH_BIN a directory with another build of the agent and its guard to test, or MATRIARCH_PACKAGE a .deb, which wins;
# MATRIARCH_LANES how many parts run side by side (three for each processor, or two with `long`; at most 12);
# MATRIARCH_OVERLOAD_SECONDS how long the fault steady-overload lasts (600);
# MATRIARCH_KEEP=1 keeps the directories of the system tests; MATRIARCH_ACCOUNT the account that runs PostgreSQL when this
# runs as root (made if missing); MATRIARCH_PG_BIN_NEW the programs of a newer PostgreSQL. The test of `matriarch upgrade`
# needs it and is left out without it.
# Status: 0 all passed, 1 a test failed, 2 the set-up failed (the message says what to do).
set -uo pipefail
ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
# shellcheck source=setup.sh
source "$ROOT/Tests/setup.sh"
# shellcheck source=lanes.sh
source "$ROOT/Tests/lanes.sh"

STORES=(StoreTests PluginTests PostgresControlTests LeaseGuardTests AgentRuntimeTests)
SYSTEM=(SystemTests)
# Every other target with tests needs no server. Those that only compute keep every thread of Swift's for a minute, and
# have a process of their own: the rest have clocks and connections, and would be late through no fault of theirs. For
# the same reason those run one at a time.
RULES=(ClusterModelTests HighAvailabilityTests SimulationTests)
COMPUTING=(CorpusTests AgentConfigurationTests "${RULES[@]}")
PURE=()
for target in "$ROOT"/Tests/*Tests; do
    target=${target##*/}
    [[ " ${COMPUTING[*]} ${STORES[*]} ${SYSTEM[*]} " == *" $target "* ]] || PURE+=("$target")
done

selection=short allow_skip=0 narrowed='' lists=0 zookeeper=3.8
options=() campaign=()
case ${1:-} in
sanitize) exec bash "$ROOT/Tests/Tools/Sanitizers/sanitize.sh" "${@:2}" ;;
versions) exec bash "$ROOT/Tests/Tools/Versions/versions.sh" "${@:2}" ;;
extras) exec bash "$ROOT/Tests/Campaigns/Extras/extras.sh" "${@:2}" ;;
sites) exec bash "$ROOT/Tests/Campaigns/Sites/sites.sh" "${@:2}" ;;
benchmark) exec bash "$ROOT/Tests/Campaigns/Benchmarks/benchmark.sh" "${@:2}" ;;
peer) exec bash "$ROOT/Tests/Campaigns/Peer/peer.sh" "${@:2}" ;;
audit | archive | crashes | backups | bounded | normal | reverts | exchange) exec bash "$ROOT/Tests/Campaigns/Audit/campaigns.sh" "$@" ;;
gate) exec python3 -B "$ROOT/Tests/Tools/Gate/gate.py" "${@:2}" ;;
fuzz) exec bash "$ROOT/Tests/Campaigns/Fuzzing/fuzz.sh" "${@:2}" ;;
planted) exec python3 -B "$ROOT/Tests/Campaigns/Mutations/mutate.py" "${@:2}" ;;
lint) exec bash "$ROOT/Tests/Tools/Lint/lint.sh" ;;
rules | pure | stores | system | faults | simulate | upgrade | short | long | all)
    selection=$1
    shift
    ;;
-h | --help)
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p}' "${BASH_SOURCE[0]}"
    exit 0
    ;;
'' | -*) ;;
*) fail_setup "no such selection: $1" 'See Tests/run.sh --help.' ;;
esac
# From here on `all` stands for each of the three, and `extent` tells which.
extent=$selection
if [[ $selection == @(short|long) ]]; then selection=all; fi
# Whoever names tests wants them to run.
if [[ $extent == short && " $* " == *' --filter'* ]]; then extent=all; fi
previous=''
if [[ $selection == upgrade && ${1:--} != -* ]]; then
    previous=$1
    shift
fi
# The simulator's options are its own.
if [[ $selection == simulate ]]; then
    options=("$@")
    set --
fi
while (($#)); do
    case $1 in
    --allow-skip) allow_skip=1 ;;
    --filter)
        (($# > 1)) || fail_setup '--filter needs a value' 'A regular expression over Module.Suite/test().'
        narrowed=$2
        shift
        ;;
    --zookeeper)
        [[ ${2:-} == 3.[89] && $selection == @(all|system|faults) ]] ||
            fail_setup '--zookeeper needs 3.8 or 3.9' 'It applies to the selections all, system and faults.'
        zookeeper=$2
        shift
        ;;
    --filter=*) narrowed=${1#*=} ;;
    --list | --full | --loopback | --kerberos | --no-final-checks | --unmanaged)
        campaign+=("$1")
        if [[ $1 == --list ]]; then lists=1; fi
        ;;
    --fault | --except | --part | --rounds | --store | --ttl | --synchronous | --report | --subscriber | --change | --slot | --seed | --profile | --cluster)
        (($# > 1)) || fail_setup "$1 needs a value" 'See Tests/run.sh --help.'
        if [[ $1 == --report ]]; then report=$(realpath -m "$2"); else campaign+=("$1" "$2"); fi
        shift
        ;;
    --fault=* | --except=* | --part=* | --rounds=* | --store=* | --ttl=* | --synchronous=* | --profile=* | --cluster=*) campaign+=("$1") ;;
    --report=*) report=$(realpath -m "${1#*=}") ;;
    *) options+=("$1") ;;
    esac
    shift
done

if ((${#options[@]})) && [[ $extent == @(short|long|rules) ]]; then
    fail_setup "$extent does not take ${options[0]}" 'Options of swift test need one of: pure, stores, system, all.'
fi
if ((${#campaign[@]})) && [[ $selection != faults ]]; then
    fail_setup "${campaign[0]} belongs to the faults" 'Tests/run.sh faults, with that option.'
fi

cd "$ROOT"
report=${report:-$ROOT/.build/fault-report}
ensure_swift
if [[ $selection != rules ]]; then ensure_installed "${NEEDS_TO_BUILD[@]}"; fi
if [[ $selection != @(rules|pure|simulate) ]]; then
    ensure_newest_postgres
    ((lists)) || announce_postgres "$(postgres_bin)"
    ensure_installed "${NEEDS_ZOOKEEPER[@]}" "${NEEDS_TO_TEST[@]}"
    ensure_account
fi
case "$selection ${campaign[*]-} " in
*' --profile'[\ =]'production '*) ensure_installed "${NEEDS_PROFILE[@]}" ;;
*' --profile'[\ =]* | *' --cluster'[\ =]'patroni '* | *' --cluster'[\ =]'default '* | *' --subscriber '* | *' --list '*) ;;
faults*) ensure_installed "${NEEDS_PROFILE[@]}" ;;
esac
# Without root there are no networks to cut.
if [[ $selection == faults || $selection == all ]] && ((EUID == 0)); then ensure_installed "${NEEDS_TO_CUT[@]}"; fi

# Options that choose what is built are the build's as well.
build_options=()
takes_value=0
for option in ${options[@]+"${options[@]}"}; do
    if ((takes_value)); then
        build_options+=("$option")
        takes_value=0
        continue
    fi
    case $option in
    -c | --configuration | --scratch-path | --build-path | --sanitize | --traits | -Xswiftc | -Xcc | -Xlinker | -j | --jobs)
        build_options+=("$option")
        takes_value=1
        ;;
    --configuration=* | --scratch-path=* | --sanitize=* | --traits=* | --disable-default-traits | --enable-code-coverage)
        build_options+=("$option")
        ;;
    esac
done

build=(build_debug) built=$ROOT/.build/debug/matriarchPackageTests.xctest
if [[ $selection == rules ]]; then build=(build_core) built=$CORE/.build/debug/matriarchPackageTests.xctest; fi
if ((${#build_options[@]})); then build=("${SWIFT_BUILD[@]}" "${build_options[@]}"); fi

# The tests end what they start; should their process crash, what it left behind works in this directory.
clean_up() {
    local process attempt left place kind
    for process in ${lanes[@]+"${lanes[@]}"}; do kill -TERM -- "-$process" 2>/dev/null; done
    # A process that waits for a frozen file system cannot be killed.
    while read -r _ place kind _; do
        if [[ $place == "$stage/work/"* && $kind == ext4 ]]; then fsfreeze -u "$place" 2>/dev/null; fi
    done </proc/mounts
    for attempt in 1 2 3; do
        left=0
        for process in /proc/[0-9]*; do
            if [[ $(readlink "$process/cwd" 2>/dev/null) == "$stage/work/"* ]]; then
                kill -KILL "${process#/proc/}" 2>/dev/null
                left=1
            fi
        done
        ((left)) || break
        sleep 0.2
    done
    # Small disks of the fault tests: the network namespaces end with their processes, these do not.
    while read -r _ place _; do
        if [[ $place == "$stage/work/"* ]]; then umount -l "$place"; fi
    done </proc/mounts
    if mountpoint -q "$stage/work"; then umount -l "$stage/work"; fi
    if [[ ${MATRIARCH_KEEP:-} == 1 ]]; then say "Kept: $stage"; else rm -rf "$stage"; fi
}

say "Building ($(swift --version 2>/dev/null | sed -n 's/.*\(Swift version [0-9.]*\).*/\1/p' | head -n 1))"
if ((lists)); then
    heartbeat 'building' "${build[@]}" --product fault-campaign >&2 ||
        fail_setup 'the build failed (see above)' 'Repair what the compiler complains about, then start again.'
    exec "$("${SWIFT_BUILD[@]}" --show-bin-path ${build_options[@]+"${build_options[@]}"} 2>/dev/null)/fault-campaign" "${campaign[@]}"
fi
# Prints how long each part took, in the order in which they ended.
parts=()
part_began=$SECONDS
end_part() {
    parts+=("$(printf '%5d s  %s' $((SECONDS - part_began)) "$1")")
    part_began=$SECONDS
}

# Many seeds of the simulated world: a release build of the core, and a program of its own.
run_simulation() {
    local arguments=("$@") count=20000 first
    if [[ " $* " =~ \ --count[\ =]0*([0-9]+)\  ]]; then
        count=${BASH_REMATCH[1]}
    elif [[ ${1:--} == @(-*|seeds) ]]; then
        arguments+=(--count "$count")
    fi
    quiet_heartbeat 'building the simulator' "${SWIFT_RELEASE_BUILD[@]}" --product matriarch-simulate ||
        fail_setup 'the simulator could not be built (see above)' 'Repair what the compiler complains about.'
    # Seeds that have passed once rarely find a fault. Digests are compared between versions, so their seeds must stay.
    if [[ ${1:--} == @(-*|seeds) && ! " $* " =~ \ (--seed|--from|--digest|--diagram|--help|-h)[\ =] ]]; then
        first=${MATRIARCH_FIRST_SEED:-$((10 ** 7 + SRANDOM))}
        arguments+=(--from "$first")
        say "Seeds $first to $((first + count - 1)). To repeat them: Tests/run.sh simulate ${arguments[*]}"
    fi
    heartbeat 'simulating' "$ROOT/.build/release/matriarch-simulate" "${arguments[@]}"
}
if [[ $selection == simulate ]]; then
    if run_simulation ${options[@]+"${options[@]}"}; then
        say '1 passed, 0 failed, 0 skipped'
        exit 0
    fi
    say '0 passed, 1 failed, 0 skipped'
    exit 1
fi
what=(--build-tests)
if [[ $selection == faults ]]; then what=(); fi
heartbeat 'building' "${build[@]}" ${what[@]+"${what[@]}"} ||
    fail_setup 'the build failed (see above)' 'Repair what the compiler complains about, then start again.'
end_part building

if [[ $selection == system || $selection == faults || $selection == upgrade || $selection == all ]]; then
    programs=$("${SWIFT_BUILD[@]}" --show-bin-path ${build_options[@]+"${build_options[@]}"} 2>/dev/null) ||
        fail_setup 'swift build --show-bin-path failed'
    stage=$(mktemp -d "${TMPDIR:-/tmp}/matriarch-tests.XXXXXX")
    trap clean_up EXIT
    trap 'exit 130' INT TERM HUP
    chmod 755 "$stage"
    stage_programs "$programs" "$stage/bin"
    if [[ -n ${MATRIARCH_PACKAGE:-} ]]; then
        stage_package "$stage/bin"
    elif [[ -n ${MATRIARCH_BIN:-} ]]; then
        install -m 755 "$MATRIARCH_BIN"/matriarch{,-guard} "$stage/bin"
    fi
    if [[ $zookeeper == 3.9 ]]; then
        use_zookeeper_39 "$stage/zookeeper" || fail_setup 'ZooKeeper 3.9 could not be fetched (see above)'
    fi
    mkdir "$stage/work"
    # On a shared disk, the base backup of one test can delay the fsync of another test's store beyond any lease. No test
    # depends on what reaches the disk, and those that freeze or fill one make their own.
    if ((EUID == 0)) && [[ $selection == all && ${MATRIARCH_KEEP:-} != 1 ]] &&
        (($(awk '/^MemAvailable:/ { print $2 }' /proc/meminfo) > 12 << 20)); then
        mount -t tmpfs -o size=10g none "$stage/work" 2>/dev/null
    fi
    chmod 1777 "$stage/work"
    export MATRIARCH_BIN=$stage/bin MATRIARCH_WORK=$stage/work
    # Only root changes the account; anybody else runs the cluster as himself.
    if ((EUID == 0)); then export MATRIARCH_ACCOUNT; else unset MATRIARCH_ACCOUNT; fi
fi
if [[ $selection == upgrade && -z ${previous:-} && -n ${MATRIARCH_PREVIOUS_BIN:-} ]]; then
    stage_programs "$MATRIARCH_PREVIOUS_BIN" "$stage/previous"
    export MATRIARCH_PREVIOUS_BIN=$stage/previous
elif [[ $selection == upgrade ]]; then
    build_previous "$previous"
    stage_programs "$previous_programs" "$stage/previous"
    export MATRIARCH_PREVIOUS_BIN=$stage/previous
fi
# A stock Patroni, to be a member beside ours, and its patronictl.
if [[ $selection == system || $selection == all ]]; then
    # One test has a member with the release before. The short suite leaves it out.
    if [[ $extent != short ]] && ensure_patroni "$stage" former; then export MATRIARCH_FORMER_PATRONI=$venv/bin/patroni; fi
    if ensure_patroni "$stage"; then
        export MATRIARCH_PATRONICTL=$venv/bin/patronictl
    elif ((!allow_skip)); then
        fail_setup 'Patroni could not be installed (see above)' \
            'It needs the Python package index; without it, --allow-skip leaves its tests out.'
    fi
fi
pg_bin=$(postgres_bin)
[[ -z $pg_bin ]] || export MATRIARCH_PG_BIN=$pg_bin
left_out=UpgradeTests
if [[ -z ${MATRIARCH_PG_BIN_NEW:-} && ($selection == system || $selection == all) ]]; then
    say 'MATRIARCH_PG_BIN_NEW is not set: leaving out the test of `matriarch upgrade`'
    left_out='(UpgradeTests|MajorVersionTests)'
fi
# Only PostgreSQL 17 and later have failover slots.
if [[ $("$pg_bin/postgres" --version 2>/dev/null) =~ \)\ 1[0-6] ]]; then
    left_out="($left_out|SubscriberTests|LogicalSlotTests/ownFailoverSlot|AdviceOnMembersTests/failoverSlots)"
else
    left_out="($left_out|LogicalSlotTests/idleClient)"
fi

passed=0 failed=0 skipped=0 broken=0 measured=0
log=$(mktemp "${TMPDIR:-/tmp}/matriarch-tests.XXXXXX")
failures=$(mktemp "${TMPDIR:-/tmp}/matriarch-failures.XXXXXX")

count() { grep -a -c -E "$1" "$log"; }

# The filter for all tests of these targets.
suites_filter() {
    local IFS='|'
    echo "^($*)\\..*($narrowed)"
}

# run_suites TITLE EXTRA-OPTION... -- SUITE...
run_suites() {
    local title=$1 extra=()
    shift
    while [[ $1 != -- ]]; do
        extra+=("$1")
        shift
    done
    shift
    local filter
    filter=$(suites_filter "$@")
    say "Testing: $title ($*)"
    # `swift test` keeps every other build out while it runs, so the tests' program is started itself; not where there are
    # options that only `swift test` knows.
    local program=(swift test --skip-build --disable-xctest)
    if ((!${#options[@]})) && [[ -x $built ]]; then program=("$built" --testing-library swift-testing); fi
    # Into a pipe the tests' program writes colours, which `account` would not understand.
    export NO_COLOR=1
    heartbeat "testing: $title" "${program[@]}" --filter "$filter" ${extra[@]+"${extra[@]}"} \
        ${options[@]+"${options[@]}"} | tee "$log"
    account "${PIPESTATUS[0]}" "$*"
    end_part "$title"
}

# Why a process of tests ended before them, from its log: the tests that had begun, and the last words.
ended_early() {
    printf 'Ended with status %s before the tests were through: %s\n' "$1" "$2"
    awk '/^[^[:alnum:][:space:]]+ +Test / && !/Test run |Test case / {
            line = $0; sub(/^[^[:alnum:][:space:]]+ +Test /, "", line)
            if (sub(/ started\.$/, "", line)) open[line] = 1
            else { sub(/ (with [0-9]+ test cases )?(passed|failed) after .*| skipped.*/, "", line); delete open[line] }
        }
        END { for (name in open) print "  had begun: " name }' "$log" | head -n 20
    # What Swift says of a crash, and the frames of the thread that crashed; what other programs say is at the end.
    grep -a -E 'Fatal error|^\*\*\* Program' "$log" | head -n 10 | sed 's/^/  /'
    grep -a -E -A 30 '^Thread .* crashed:' "$log" | head -n 32 | sed 's/^/  /'
    grep -a -v -E '^ +\.\.\. |^[^[:alnum:][:space:]]+ +(Test|Suite) ' "$log" | tail -n 5 | sed 's/^/  /'
}

# What the tests in the log came to: account STATUS SUITES.
account() {
    local status=$1 mark='^[^[:alnum:][:space:]]+ +(Test) '
    # Swift Testing's own lines: a mark, "Test", its name, the outcome. The run's closing line is "Test run with ...".
    local run_lines="${mark}run with"
    local good bad skip
    good=$(grep -a -v -E "$run_lines|${mark}case " "$log" | grep -a -c -E "${mark}.* passed after")
    bad=$(grep -a -v -E "$run_lines|${mark}case " "$log" | grep -a -c -E "${mark}.* failed after")
    skip=$(grep -a -v -E "$run_lines|${mark}case " "$log" | grep -a -c -E "${mark}.* skipped(\.|:|$)")
    passed=$((passed + good)) failed=$((failed + bad)) skipped=$((skipped + skip))
    grep -a -E "^✘.*(recorded an issue|failed after)" "$log" >>"$failures"
    # What narrows the selection may leave nothing of one part; the program ends with EX_UNAVAILABLE then.
    if ((status == 69 && good + bad + skip == 0)) && [[ -n $narrowed ]]; then return; fi
    if ((status != 0 && bad == 0)); then
        # No test says that it failed, and yet: the process crashed or was ended.
        say "error: swift test ended with status $status before its tests were through"
        broken=1
        ended_early "$status" "$2" >>"$failures"
    fi
    if ((good + bad + skip == 0 && status == 0)) && [[ -z $narrowed ]]; then
        say "error: no test ran for: $2"
        broken=1
    fi
}

# The result of a part that counts as one test: account_command STATUS NAME.
account_command() {
    if (($1 == 0)); then
        passed=$((passed + 1))
        return
    fi
    failed=$((failed + 1))
    printf '%s ended with status %s:\n' "$2" "$1" >>"$failures"
    { grep -a -E '^✘|^seed |error:|warning:' "$log" || tail -n 10 "$log"; } | head -n 20 | sed 's/^/  /' >>"$failures"
}

# The result of the faults, whose closing line is counted. A fault that promises nothing is only measured: it has not passed.
account_faults() {
    local status=$1 closing
    closing=$(grep -a -E '^ *[0-9]+ passed, [0-9]+ failed, ' "$log" | tail -n 1)
    if [[ $closing =~ ([0-9]+)\ passed,\ ([0-9]+)\ failed,\ ([0-9]+)\ measured ]]; then
        passed=$((passed + BASH_REMATCH[1])) failed=$((failed + BASH_REMATCH[2])) measured=$((measured + BASH_REMATCH[3]))
        if (($1 && !BASH_REMATCH[2])); then
            broken=1
            echo "The faults ended with status $1." >>"$failures"
        fi
        grep -a -E -A 2 '^ *FAILED ' "$log" >>"$failures"
    else
        say "error: the faults ended with status $status before they were through"
        broken=1
        ended_early "$status" faults >>"$failures"
    fi
}

# `swift test` keeps others of its kind out, so lanes start the tests' program themselves. Options that only `swift test`
# knows have one part run after another.
program=$built
if [[ $selection == all ]] && ((!${#options[@]})) && [[ -x $program ]]; then
    export NO_COLOR=1 MATRIARCH_STORES=${MATRIARCH_STORES:-one}
    say 'Testing, with parts side by side'
    run_in_lanes "$extent"
    selection=done
fi

case $selection in
rules) run_suites rules -- "${RULES[@]}" ;;
pure | all)
    run_suites 'pure, computing' -- "${COMPUTING[@]}"
    run_suites 'pure, with clocks' --no-parallel -- "${PURE[@]}"
    ;;
esac
case $selection in
stores | all) run_suites stores --no-parallel -- "${STORES[@]}" ;;
esac
case $selection in
system | all) run_suites system --no-parallel --skip "^SystemTests\\.$left_out" -- "${SYSTEM[@]}" ;;
upgrade)
    narrowed=${narrowed:-UpgradeTests}
    run_suites upgrade --no-parallel -- "${SYSTEM[@]}"
    ;;
esac
if [[ $selection == faults || ($selection == all && -z $narrowed) ]]; then
    if [[ $selection == all ]]; then campaign=(--cluster patroni); fi
    say "Faults: the report will be $report/report.html"
    rm -f "$report"/{embedded,zooKeeper,etcd,consul}-*.{svg,tsv,log} 2>/dev/null
    heartbeat 'faults' "$programs/fault-campaign" --report "$report" ${campaign[@]+"${campaign[@]}"} | tee "$log"
    account_faults "${PIPESTATUS[0]}"
    end_part faults
fi
what_failed=$(cut -c1-1100 "$failures")
rm -f "$log" "$failures"

if ((passed + failed + skipped + measured == 0)); then
    fail_setup 'no test ran' "Nothing matches${narrowed:+ --filter $narrowed} in '$extent'."
fi
status=0
if ((failed || broken)); then status=1; fi
if ((skipped && !allow_skip)); then
    say "error: $skipped skipped; a skipped test counts as failed unless --allow-skip is given"
    status=1
fi
((allow_skip)) || failed=$((failed + skipped))
say "Took $((SECONDS / 60)) min $((SECONDS % 60)) s:"
printf '%s\n' ${parts[@]+"${parts[@]}"}
if [[ -n $what_failed ]]; then
    say 'What failed:'
    printf '%s\n' "$what_failed"
fi
if ((measured)); then say "Faults that were only measured, and are not counted below: $measured"; fi
say "$passed passed, $((failed + broken)) failed, $skipped skipped"
exit $status
