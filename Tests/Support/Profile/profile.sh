#!/usr/bin/env bash
# What a site does with a cluster of the production profile. It runs from a member's copy of this directory; see README.md.
#
#   profile.sh create CONNINFO LOCATION           on the primary's host: the repository, and the tables and the tablespace
#   profile.sh alter-system CONNINFO              for each member
#   profile.sh back-up                            on the primary's host: a full backup the first time, then incremental ones
#   profile.sh client CONNINFO                    for each member, until its process group is killed: the load or the reports
#   profile.sh check CONNINFO                     fails unless the member shows that the profile is at work
#   profile.sh rest CONNINFO                      for the primary, after the clients: repeat it until it succeeds, then audit
#   profile.sh restore DATA SPACES [OPTION...]    restores the oldest backup, which precedes every target
#   profile.sh fetch FILE PATH                    a restore_command that does not use the member's spool
#   profile.sh callback ARGUMENT...               takes three seconds
#
# For `create` and `back-up`, pgBackRest logs in through the socket, with PGPASSWORD if that needs a password.
set -euo pipefail
HERE=$(dirname "${BASH_SOURCE[0]}")
BACKREST=(pgbackrest "--config=$HERE/pgbackrest.conf")
PSQL=(psql -Xqw -v ON_ERROR_STOP=1 -o /dev/null)

case ${1:-} in
create)
    # Status 50: the asynchronous archiver has the lock.
    until "${BACKREST[@]}" --stanza=main stanza-create; do
        (($? == 50 && SECONDS < 60)) || exit 1
        sleep 0.5
    done
    "${PSQL[@]}" -v "location=$3" -f "$HERE/create.sql" "$2"
    ;;
alter-system) "${PSQL[@]}" -c "alter system set work_mem = '8MB'" -c 'select pg_reload_conf()' "$2" ;;
back-up) "${BACKREST[@]}" --stanza=main backup ;;
client)
    # The member may be down, or may hang.
    while true; do
        timeout --foreground 15 "${PSQL[@]}" -f "$HERE/work.sql" "$2 application_name='profile client'" || sleep 1
    done
    ;;
check | rest) "${PSQL[@]}" -f "$HERE/$1.sql" "$2" ;;
restore)
    oldest=$("${BACKREST[@]}" repo-ls backup/main --filter='F$' | sed -n 1p)
    exec "${BACKREST[@]}" --stanza=main "--pg1-path=$2" "--tablespace-map-all=$3" "--set=$oldest" "${@:4}" restore
    ;;
fetch) exec "${BACKREST[@]}" --stanza=main --no-archive-async archive-get "$2" "$3" ;;
callback)
    sleep 3
    echo "$(date +%FT%T) ${*:2}" >>"$HERE/callbacks.log"
    ;;
*)
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p}' "${BASH_SOURCE[0]}" >&2
    exit 2
    ;;
esac
