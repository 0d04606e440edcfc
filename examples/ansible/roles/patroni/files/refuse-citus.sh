#!/bin/sh
# refuse-citus.sh PATRONI_UNIT
# Fails if the unit sets a variable PATRONI_CITUS_*, which a command in a shell does not see. Prints no value of a variable.
unit=$1
property() { systemctl show --property "$1" --value "$unit"; }
files() { property EnvironmentFiles | while read -r file _; do grep -ls '^[[:space:]]*PATRONI_CITUS_' "$file"; done; }

if property Environment | grep -q 'PATRONI_CITUS_' || [ -n "$(files)" ]; then
    echo "The unit $unit sets PATRONI_CITUS_* variables. Matriarch does not support Citus, so keep Patroni."
    exit 1
fi
