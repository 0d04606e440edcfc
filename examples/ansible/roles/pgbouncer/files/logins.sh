#!/bin/bash
# logins.sh ADDRESS
# On the primary, creates pgbouncer's role and the function with which it looks up passwords, and prints what it has changed.
# pgbouncer 1.18 calls the function in the client's database, so each one gets it. Later databases copy it from template1.
set -euo pipefail
address=$1 password=$(</etc/matriarch/secrets/pooler)
cd /
# The owner of a database can change these for everybody who connects to it.
export PGOPTIONS='-c search_path=pg_catalog -c role=none -c default_transaction_read_only=off -c client_min_messages=error'
# Without a terminal, \password reads standard input.
as_postgres() { setsid --wait runuser -u postgres -- psql -XAtq -P pager=off -v ON_ERROR_STOP=1 "$@"; }

[[ $(as_postgres -c 'select pg_is_in_recovery()' 2>/dev/null) == f ]] || exit 0
[[ $(as_postgres -c "select to_regrole('matriarch_pooler')") ]] || as_postgres -c 'create role matriarch_pooler login'
if ! PGPASSWORD=$password psql -Xw "host=$address user=matriarch_pooler dbname=postgres connect_timeout=20" -c '' 2>/dev/null; then
    printf '%s\n' "$password" "$password" | as_postgres -c '\password matriarch_pooler'
    echo matriarch_pooler
fi

as_postgres -0 -c 'select datname from pg_database where datallowconn and datconnlimit <> -2' | while IFS= read -r -d '' database; do
    PGDATABASE=$database as_postgres --single-transaction -f - <<'SQL'
-- A restore of a dump can leave the function with another owner or other privileges.
select not exists (
    select from pg_proc
    join pg_namespace on pg_namespace.oid = pronamespace
    where nspname = 'matriarch_pooler' and proname = 'find_role' and proowner = nspowner and pg_get_userbyid(proowner) = user
        and has_schema_privilege('matriarch_pooler', pronamespace, 'usage')
        and has_function_privilege('matriarch_pooler', pg_proc.oid, 'execute')
        and not has_function_privilege('public', pg_proc.oid, 'execute')
        and has_database_privilege('matriarch_pooler', current_database(), 'connect')) as is_needed \gset
\if :is_needed
drop function if exists matriarch_pooler.find_role(text);
drop schema if exists matriarch_pooler;
create schema matriarch_pooler;
create function matriarch_pooler.find_role(text) returns table (name name, secret text)
    language sql security definer set search_path = pg_catalog, pg_temp as $$
    select rolname, rolpassword from pg_authid
    where rolname = $1 and rolcanlogin and not rolsuper and not rolreplication and coalesce(rolvaliduntil > now(), true) $$;
revoke all on function matriarch_pooler.find_role(text) from public;
grant usage on schema matriarch_pooler to matriarch_pooler;
grant execute on function matriarch_pooler.find_role(text) to matriarch_pooler;
grant connect on database :"DBNAME" to matriarch_pooler;
\echo :DBNAME
\endif
SQL
done
