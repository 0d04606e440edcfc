#!/bin/bash
# check-rules.sh
# Fails if the running PostgreSQL cannot parse pg_hba.conf. It keeps its old rules then, but cannot start with the new ones.
cd / || exit
errors=$(runuser -u postgres -- psql -XAt -P pager=off 2>/dev/null -c "
    select format('line %s: %s', line_number, regexp_replace(coalesce(error, 'invalid'), '(name=value format|option name): .*', '\1'))
    from pg_hba_file_rules where type is null")
[[ -n $errors ]] || exit 0
echo "PostgreSQL rejects pg_hba.conf, and keeps its old rules. Correct the inventory, and run the playbook again. $errors"
exit 1
