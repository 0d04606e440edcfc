#!/usr/bin/env bash
# Builds this package, tests its store and its methods, and runs a cluster of three members that uses all five plugins.
#
#   examples/custom-plugins/check.sh [PORT]     PostgreSQL on PORT+1 to PORT+3, the REST API on PORT+11 to PORT+13 (7500)
#   examples/custom-plugins/check.sh --build    only builds
#
# Status: 0 all passed, 1 something failed, 2 the set-up failed.
set -uo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
ROOT=$(cd "$HERE/../.." && pwd)
# shellcheck source=../../Tests/setup.sh
source "$ROOT/Tests/setup.sh"
only_builds=0
if [[ ${1:-} == --build ]]; then
    only_builds=1
    shift
fi
base=${1:-7500}

ensure_swift
ensure_installed "${NEEDS_TO_BUILD[@]}" "${NEEDS_POSTGRES[@]}"
ensure_account
pg_bin=$(postgres_bin)

# The package depends on the last commit. This copy depends on the files as they are now.
package=$ROOT/.build/custom-plugins
mkdir -p "$package"
ln -sf -t "$package" "$HERE"/{Sources,Tests}
sed 's/url: repository, revision: revision/name: matriarch, path: repository/' "$HERE/Package.swift" >"$package/Package.swift"
# With the main package's build directory, only what is new here is compiled.
build=(build_debug --disable-build-manifest-caching --package-path "$package" --scratch-path "$ROOT/.build")
build() (
    # The next build of the main package would follow the plan that this one leaves there.
    trap 'rm -f "$ROOT/.build/debug.yaml"' EXIT
    heartbeat 'building' "${build[@]}" --build-tests && heartbeat 'building the guard' "${build[@]}" --product matriarch-guard
)
build || fail_setup 'the build failed (see above)'
if ((only_builds)); then exit 0; fi
programs=$("${build[@]}" --show-bin-path)

say 'Testing the store and the methods'
NO_COLOR=1 MATRIARCH_PG_BIN=$pg_bin "$programs/our-matriarchPackageTests.xctest" --testing-library swift-testing --no-parallel || exit 1

# ------------------------------------------------------------------------------------------------------ the cluster

work=$(mktemp -d "${TMPDIR:-/tmp}/matriarch-plugins.XXXXXX")
chmod 755 "$work"
declare -A agents=()

# In this order, so that no replica takes over from a leader that stops.
stop_all() {
    local m limit
    for m in pg1 pg3 pg2; do
        [[ -n ${agents[$m]:-} ]] || continue
        kill -TERM "${agents[$m]}" 2>/dev/null
        limit=$((SECONDS + 60))
        while kill -0 "${agents[$m]}" 2>/dev/null && ((SECONDS < limit)); do sleep 0.1; done
    done
}

fail() {
    printf 'error: %s\n' "$*" >&2
    tail -n 20 "$work"/pg?.log >&2
    exit 1
}

trap 'stop_all; rm -rf "$work"' EXIT
trap 'exit 130' INT TERM HUP

# What replaces the program `matriarch` on a host.
mkdir "$work/built"
ln -s "$programs/our-matriarch" "$work/built/matriarch"
ln -s "$programs/matriarch-guard" "$work/built/matriarch-guard"
stage_programs "$work/built" "$work/bin"

mkdir "$work/shared" "$work/backup"
cat >"$work/schema.sql" <<SQL
CREATE TABLE stock (item text PRIMARY KEY, pieces int NOT NULL);

INSERT INTO stock VALUES ('bolts', 100);

SQL
for n in 1 2 3; do
    mkdir "$work/pg$n"
    cat >"$work/pg$n.yml" <<YAML
scope: demo
name: pg$n

restapi:
  listen: 127.0.0.1:$((base + 10 + n))
  connect_address: 127.0.0.1:$((base + 10 + n))

directory:
  path: $work/shared

health_check:
  method: mounts
  interval: 1s
  mounts:
    directories: [/proc]

bootstrap:
  method: schema
  schema:
    file: $work/schema.sql
    initdb: [data-checksums, encoding: UTF8]
  dcs: {ttl: 5, loop_wait: 1, retry_timeout: 2}
  pg_hba:
    - local all all trust
    - host all all 127.0.0.1/32 trust
    - host replication all 127.0.0.1/32 trust

postgresql:
  listen: 127.0.0.1:$((base + n))
  connect_address: 127.0.0.1:$((base + n))
  data_dir: $work/pg$n/data
  bin_dir: $pg_bin
  create_replica_methods: [nightly]
  nightly:
    directory: $work/backup
  callbacks:
    journal:
      file: $work/pg$n/events.json
  authentication:
    superuser: {username: postgres}
    replication: {username: replicator}
  parameters: {unix_socket_directories: $work/pg$n, shared_buffers: 32MB}
YAML
done
if ((EUID == 0)); then chown -R "$MATRIARCH_ACCOUNT:" "$work"; fi

start() {
    (
        cd "$work/$1" || exit 1
        # A shell starts background commands with SIGINT ignored, which PostgreSQL must not inherit.
        run=(env --default-signal=INT,QUIT "$work/bin/matriarch" run "$work/$1.yml")
        if ((EUID == 0)); then
            exec setpriv --reuid="$MATRIARCH_ACCOUNT" --regid="$MATRIARCH_ACCOUNT" --init-groups -- "${run[@]}"
        fi
        exec "${run[@]}"
    ) </dev/null >"$work/$1.log" 2>&1 &
    agents[$1]=$!
}

query() { timeout 10 "$pg_bin/psql" -X -A -t -w -h 127.0.0.1 -p $((base + ${1#pg})) -U postgres -c "$2" 2>&1; }

# expect WHAT SECONDS ANSWER MEMBER QUERY: waits until the query has this answer.
expect() {
    local limit=$((SECONDS + $2)) answer
    until answer=$(query "$4" "$5") && [[ $answer == "$3" ]]; do
        ((SECONDS < limit)) || fail "$1: $answer"
        sleep 0.2
    done
    say "$1"
}

# expect_status WHAT MEMBER PATTERN: waits until the answer to GET /patroni matches the pattern.
expect_status() {
    local limit=$((SECONDS + 20)) answer
    until answer=$(status "$2") && [[ $answer =~ $3 ]]; do
        ((SECONDS < limit)) || fail "$1: $answer"
        sleep 0.2
    done
    say "$1"
}

status() (
    exec 3<>"/dev/tcp/127.0.0.1/$((base + 10 + ${1#pg}))" || exit 1
    printf 'GET /patroni HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n' >&3
    timeout 10 cat <&3
)

start pg1
expect 'The bootstrap method made a cluster with the schema.' 90 100 pg1 \
    "SELECT pieces FROM stock WHERE NOT pg_is_in_recovery()"
as_account "$pg_bin/pg_basebackup" -h 127.0.0.1 -p $((base + 1)) -U postgres --checkpoint=fast --format=tar --gzip \
    -D "$work/backup" || fail 'pg_basebackup failed'
start pg2
start pg3
expect 'The replica method made two replicas.' 90 2 pg1 "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"
"$work/bin/matriarch" switchover -c "$work/pg1.yml" --candidate pg2 --force || fail 'the switchover failed'
expect 'The store passed the leader key to pg2.' 30 f pg2 'SELECT pg_is_in_recovery()'
limit=$((SECONDS + 10))
until grep -q '"on_role_change".*"\(primary\|master\)"' "$work/pg2/events.json" 2>/dev/null; do
    ((SECONDS < limit)) || fail "the callback handler wrote nothing about pg2's new role"
    sleep 0.2
done
say 'The callback handler wrote:' "$(cat "$work/pg2/events.json")"
expect_status 'The health check passes on pg3.' pg3 '"passing": ?true'
sed -i "s|\[/proc\]|[$work/backup]|" "$work/pg3.yml"
kill -HUP "${agents[pg3]}"
expect_status 'After a reload it reports a directory that is not mounted.' pg3 'backup is not a mount point'
"$work/bin/matriarch" list -c "$work/pg1.yml" || fail 'the cluster cannot be listed'
listing=$(as_account "$work/bin/matriarch" list demo --dcs-url "directory://$work/shared")
[[ $listing == *pg1*pg2*pg3* ]] || fail "the store's URL does not lead to the members: $listing"
say "The store's URL leads to the members."
version=$("$work/bin/matriarch" version)
[[ $version == *directory*schema*nightly*journal*mounts* ]] || fail "the program does not list its plugins: $version"
say "$version"
