# shellcheck shell=bash
# The selections `short`, `long` and `all` of Tests/run.sh, which sources this file and sets these variables:
# shellcheck disable=SC2153,SC2154 # ROOT, COMPUTING, stage, program, programs, report, narrowed, left_out, log, failures
#
# Most tests wait for servers, so several parts run side by side. A part is a process with its own ports and directories:
# a suite of tests, or a command. Each lane takes the next part from a queue. Parts that only compute have their own queue
# and the lowest priority. Suites with `RealTime` in their name measure durations, and run last, with nothing beside them.
# So does the short list of faults, whose lease of 4 s expires on an overloaded machine.

# The system tests of the short selection. Each takes about a quarter of a minute of processor time for each cluster.
SHORT_SYSTEM='Cluster|ColdStart|Diverged|Harness|InPlaceRestore|PatroniName|Stop|Switchover|Synchronous|VanishedData|Watchdog'
# The other parts that only the long selection runs.
LONG='faults|haproxy-reload|plugins-build|version-17|demo-zookeeper|.*\.(Range|Takeover)Tests|.*\.ClusterTests/(bootstrap|freezeEnsembleLeader|switchover)'
LONG+='|StoreTests\..*(ZooKeeper(EncryptionConformance|RollingTests|LifetimeRealTimeTests)|EtcdEnsembleConformance|Consul(Cluster|Reload)Tests)'
# The parts that take longest begin first.
FIRST='few-faults|version-17|killEverything|StoreTests\.(Consul(Cluster|Failure)|Etcd(Proof|Security))Tests|SystemTests\.(Archive|BackupTool'
FIRST+='|Blocker|Copy|Diverged|InPlaceRestore|Migration|OperatorsDay|Patroni|Patronictl|RecoveryProof|Synchronous|WALArchive)Tests'
# The modules that are one part each, because they have a hundred small suites.
WHOLE='HighAvailabilityTests|ClusterModelTests'

lanes=() ended=0

# Prints the name of each part that consists of Swift tests: Module, Module.Suite, Module.Suite/Suite or Module.Suite/test.
list_suites() {
    grep -P "^\\w+\\..*($narrowed)" "$stage/tests" | grep -v -P "^SystemTests\\.$left_out" |
        sed -E -e "/^($WHOLE)\\./{s/\\..*//;b}" -e '/^SystemTests\.ClusterTests\/\w+\(/{s/\(.*//;b}' \
            -e 's#^(\w+\.\w+(/[A-Z]\w+/)?).*#\1#' -e 's#/$##' | sort -u
}

# Runs the Swift tests of a part, without those of the suites inside it, which are parts too.
suite() {
    local rest='(?=[./(])'
    if [[ $1 == *.* ]]; then rest='(?=/(?![A-Z]\w+/)|\()'; fi
    TMPDIR=$stage/work "$program" --testing-library swift-testing --no-parallel \
        --filter "^(?=${1//./\\.}$rest)\\w+\\..*($narrowed)" --skip "^SystemTests\\.$left_out"
}

# run_part NAME
run_part() {
    case $1 in
    faults)
        rm -f "$report"/{embedded,zooKeeper,etcd,consul}-*.{svg,tsv,log}
        "$programs/fault-campaign" --cluster patroni --report "$report"
        ;;
    few-faults)
        "$programs/fault-campaign" --cluster patroni --report "$stage/report" --no-final-checks \
            --fault takeover-lost-host --fault stall-server --fault isolate-primary-3.0
        ;;
    final-checks) PYTHONPATH=$ROOT/Tests/Support/Python python3 -B "$ROOT/Tests/Campaigns/Audit/final_checks_test.py" ;;
    audit) python3 -B "$ROOT/Tests/Campaigns/Audit/audit_test.py" ;;
    gate) python3 -B "$ROOT/Tests/Tools/Gate/gate_test.py" ;;
    judge) python3 -B "$ROOT/Tests/Support/Python/judge_test.py" ;;
    peer) PYTHONPATH=$ROOT/Tests/Support/Python python3 -B "$ROOT/Tests/Campaigns/Peer/peer_test.py" ;;
    reference) python3 -B "$ROOT/Tests/Campaigns/Reference/reference_test.py" ;;
    ansible-filters) python3 -B "$ROOT/Tests/Campaigns/Reference/ansible_filters_test.py" ;;
    haproxy-reload) python3 -B "$ROOT/Tests/Campaigns/Clients/haproxy_reload_test.py" ;;
    demo) bash "$ROOT/examples/quickstart.sh" --check ;;
    demo-zookeeper) bash "$ROOT/examples/quickstart.sh" --check --store zookeeper --port-base 7600 --dir "$stage/work/demo" ;;
    # What PostgreSQL 15 does not have.
    version-17) MATRIARCH_LANES=1 bash "$ROOT/Tests/run.sh" versions 17 --filter 'WALArchiveTests/incremental|SubscriberTests|ownFailoverSlot|failoverSlots' ;;
    tenant-3.9) (use_zookeeper_39 "$stage/$1" && suite StoreTests.ZooKeeperTenantTests) ;;
    format) swift format lint --strict --recursive Package.swift Sources Plugins Tests examples ;;
    lint) bash "$ROOT/Tests/Tools/Lint/lint.sh" ;;
    manual) bash "$ROOT/examples/packages/manual.sh" "$stage/manual" && python3 -B "$ROOT/Tests/Campaigns/Extras/sbom_test.py" ;;
    seeds)
        "$programs/matriarch-simulate" --count 100 && "$programs/matriarch-simulate" --lasting --count 50 &&
            "$programs/matriarch-simulate" --residual --count 20
        ;;
    planted-fit) bash "$ROOT/Tests/run.sh" planted --check ;;
    plugins-build) bash "$ROOT/examples/custom-plugins/check.sh" --build ;;
    plugins) bash "$ROOT/examples/custom-plugins/check.sh" ;;
    *) suite "$1" ;;
    esac
}

# lane PRIORITY PART...: starts a lane, which runs each of these parts that no other lane has taken.
# It leaves a part's output in $results/NAME/output, and then its status and duration in $results/NAME/ended.
lane() {
    # A process group of its own, so that all of it can be ended.
    set -m
    (
        trap - EXIT
        if [[ $1 == idle ]]; then chrt --idle --pid 0 "$BASHPID" >/dev/null 2>&1 || renice -n 19 -p "$BASHPID" >/dev/null; fi
        for name in "${@:2}"; do
            place=$results/${name//\//:} began=$SECONDS
            mkdir "$place" 2>/dev/null || continue
            run_part "$name" >"$place/output" 2>&1 </dev/null
            echo "$? $((SECONDS - began)) $name" >"$place/ending"
            mv "$place/ending" "$place/ended"
        done
    ) &
    lanes+=($!)
    set +m
}

# Waits for the lanes, and prints and counts each part as it ends.
follow_lanes() {
    local file name status seconds said=$SECONDS alive=1 running
    while ((alive)); do
        alive=0
        for file in "${lanes[@]}"; do if kill -0 "$file" 2>/dev/null; then alive=1; fi; done
        for file in "$results"/*/ended; do
            [[ -e $file ]] || continue
            read -r status seconds name <"$file"
            rm "$file"
            ended=$((ended + 1))
            mv "${file%/*}/output" "$log"
            say "Tested: $name"
            cat "$log"
            case $name in
            *faults) account_faults "$status" ;;
            [a-z]*) account_command "$status" "$name" ;;
            *) account "$status" "$name" ;;
            esac
            if ((seconds >= 30)); then parts+=("$(printf '%5d s  %s' "$seconds" "$name")"); fi
            said=$SECONDS
        done
        if ((SECONDS - said >= 10)); then
            said=$SECONDS
            running=("$results"/*/output)
            running=("${running[@]%/output}")
            printf '  ... testing: %s: %d s\n' "${running[*]##*[./]}" "$SECONDS"
        fi
        sleep 0.5
    done
    lanes=()
}

# run_in_lanes short|long|all
run_in_lanes() {
    local name kind lane_count early=() waiting=() computing=() alone=() names=()
    results=$stage/results
    mkdir "$results"
    if ! "$program" --testing-library swift-testing --list-tests >"$stage/tests" || [[ ! -s $stage/tests ]]; then
        fail_setup 'the program of the tests does not list them (see above)'
    fi
    mapfile -t names < <(list_suites)
    # A filter names tests, which the commands are not.
    if [[ -z $narrowed ]]; then
        names+=(audit final-checks judge peer gate reference ansible-filters haproxy-reload demo demo-zookeeper version-17 tenant-3.9 few-faults faults plugins-build lint manual format planted-fit seeds)
    fi
    for name in "${names[@]}"; do
        kind=short
        if [[ $name =~ ^($LONG)$ || ($name == SystemTests.* && ! $name =~ \.($SHORT_SYSTEM)Tests) ]]; then kind=long; fi
        [[ $1 == @(all|"$kind") && "$1 $name" != 'all few-faults' ]] || continue
        if [[ $name == @(*RealTime*|faults) ]]; then
            alone+=("$name")
        elif [[ " ${COMPUTING[*]} lint manual format seeds planted-fit plugins-build " == *" ${name%%.*} "* ]]; then
            computing+=("$name")
        elif [[ $name =~ $FIRST ]]; then
            early+=("$name")
        else
            waiting+=("$name")
        fi
    done
    # Nearly every part of the long selection has a cluster, so fewer of them fill the processors.
    lane_count=$(nproc)
    if [[ $1 == long ]]; then lane_count=$((2 * lane_count)); else lane_count=$((3 * lane_count)); fi
    lane_count=${MATRIARCH_LANES:-$((lane_count < 12 ? lane_count : 12))}
    for ((; lane_count > 0; lane_count--)); do lane normal "${early[@]}" "${waiting[@]}"; done
    for ((lane_count = $(nproc); lane_count > 0; lane_count--)); do lane idle "${computing[@]}"; done
    follow_lanes
    end_part 'all parts that run side by side'
    # It needs what plugins-build has built.
    if [[ " ${computing[*]} " == *' plugins-build '* ]]; then alone+=(plugins); fi
    lane normal "${alone[@]}"
    follow_lanes
    end_part 'all parts that run alone'
    if ((ended != ${#early[@]} + ${#waiting[@]} + ${#computing[@]} + ${#alone[@]})); then
        echo "A lane ended early, so only $ended parts have a result." >>"$failures"
        # shellcheck disable=SC2034 # Tests/run.sh reads it.
        broken=1
    fi
}
