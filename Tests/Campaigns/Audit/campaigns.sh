#!/usr/bin/env bash
# campaigns.sh audit|archive|crashes|backups|bounded|normal|reverts|exchange [OPTION...]
# Builds Matriarch, unless --bin or MATRIARCH_BIN names a directory with its programs, and runs that campaign.
set -uo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
ROOT=$(cd "$HERE/../../.." && pwd)
# shellcheck source=../../Support/Python/prepare.sh
source "$ROOT/Tests/Support/Python/prepare.sh"

case ${1:-} in
archive) script=$HERE/archiving.py ;;
bounded) script=$HERE/checkpoints.py ;;
normal) script=$HERE/repairs.py ;;
crashes | backups | reverts | exchange) script=$HERE/$1.py ;;
*) script=$HERE/campaign.py ;;
esac
programs=${MATRIARCH_BIN:-} options=()
shift
while (($#)); do
    case $1 in
    --bin)
        (($# > 1)) || fail_setup '--bin needs a value' 'A directory with matriarch and matriarch-guard.'
        programs=$2
        shift
        ;;
    --bin=*) programs=${1#*=} ;;
    *) options+=("$1") ;;
    esac
    shift
done
set -- ${options[@]+"${options[@]}"}

begin_campaign "$script" "$@"
if [[ " $* " == *' --profile'[\ =]'production '* ]]; then ensure_installed "${NEEDS_PROFILE[@]}"; fi
if [[ $script == */@(checkpoints|repairs|reverts|exchange).py ]]; then ensure_installed "${NEEDS_ETCD[@]}"; fi
python=python3
if [[ $script == */archiving.py ]]; then
    ensure_installed 'pgbackrest|command -v pgbackrest' 'barman|command -v barman' 'rsync|command -v rsync' \
        'python3-yaml|/usr/bin/python3 -c "import yaml"'
    python=/usr/bin/python3
fi
prepare_programs "$programs"
if [[ $script == */exchange.py ]]; then
    ensure_installed 'python3-venv|python3 -c "import venv, ensurepip"'
    ensure_patroni "$stage" || fail_setup 'Patroni could not be installed (see above)' 'It needs the Python package index.'
    set -- --patroni "$venv/bin/patroni" "$@"
fi
if [[ $script == */backups.py ]]; then
    ensure_installed 'python3-yaml|/usr/bin/python3 -c "import yaml"' 'openssl|command -v openssl'
    command -v micromamba >/dev/null || fail_setup 'micromamba is missing' 'It fetches PostgreSQL 18 and MinIO from conda-forge.'
    # pgBackRest 2.45 of Debian 12 cannot read PostgreSQL 16 or later.
    tools=$ROOT/.build/backup-tools
    as_account test -x "$ROOT" || tools=$stage/tools
    if [[ ! -e $tools/complete ]]; then
        rm -rf "$tools"
        { quiet_heartbeat 'fetching pgBackRest from Debian 13' unpack_foreign "$tools" usr/bin trixie pgbackrest &&
            quiet_heartbeat 'fetching PostgreSQL 18 and MinIO' \
                micromamba create -q -y -p "$tools/conda" -c conda-forge postgresql=18 minio-server &&
            chmod -R a+rX "$tools" && : >"$tools/complete"; } || fail_setup 'the tools could not be fetched (see above)'
    fi
    announce_postgres "$tools/conda/bin"
    /usr/bin/python3 -B "$script" --bin "$stage" --pg-bin "$tools/conda/bin" --pgbackrest "$tools/usr/bin/pgbackrest" \
        --minio "$tools/conda/bin/minio" --account "$MATRIARCH_ACCOUNT" "$@"
    exit
fi
"$python" -B "$script" --bin "$stage" --pg-bin "$(postgres_bin)" --account "$MATRIARCH_ACCOUNT" "$@"
