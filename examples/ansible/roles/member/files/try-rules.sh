#!/bin/bash
# try-rules.sh BIN_DIRECTORY CONFIG_DIRECTORY <RULES
# Prints the pg_hba rules that PostgreSQL rejects, without their options, which can contain a password.
# A running server judges only the file that it uses, and a new member has none. So this asks a temporary one, without a port.
set -euo pipefail
bin=$1 directory=$2
scratch=$(mktemp -d -p /tmp)
trap 'rm -rf "$scratch" "${rules:-}"' EXIT
cd "$scratch"

# The temporary server lacks the cluster's parameters. A new member also lacks the files beside pg_hba.conf that a rule can name.
excused=oauth_validator_libraries
[[ -e $directory/pg_hba.conf ]] || excused+='|^could not open' directory=$scratch
# Base backups and pg_rewind skip this name.
rules=$(mktemp -p "$directory" pgsql_tmp.XXXXXX)
cat >"$rules"

"$bin/initdb" --no-sync --no-locale --auth=reject --wal-segsize=1 data >/dev/null
"$bin/postgres" --single -j -D data -c hba_file="$rules" -c exit_on_error=on postgres >/dev/null <<SQL
copy (select format('"%s": %s.', regexp_replace(line, '\s\S*=.*', ''),
                    regexp_replace(coalesce(error, 'invalid'), '(name=value format|option name): .*', '\1'))
      from pg_hba_file_rules as rule,
           split_part(pg_read_file(coalesce(to_jsonb(rule) ->> 'file_name', current_setting('hba_file'))), chr(10), line_number) as line
      where type is null and coalesce(error, '') !~ '$excused') to '$scratch/errors'
SQL
cat errors
