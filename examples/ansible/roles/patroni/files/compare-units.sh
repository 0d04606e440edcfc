#!/bin/sh
# compare-units.sh PATRONI_UNIT
# Fails if Matriarch would run as another user than Patroni, or without Patroni's variables. Prints no value of a variable.
unit=$1
property() { systemctl show --property "$2" --value "$1"; }
variables() { property "$1" Environment | grep -o 'PATRONI_[^ ]*' | sort; }
# Debian's unit refers to a file that need not exist.
files() { property "$1" EnvironmentFiles | while read -r file _; do grep -ls '^PATRONI_' "$file"; done; }

if [ "$(property "$unit" LoadState)" = not-found ]; then
    echo "There is no unit $unit. Set matriarch_patroni_unit."
elif [ "$(property "$unit" User)" != postgres ]; then
    echo "The unit $unit does not run as the user postgres. Follow docs/tasks/patroni.md instead of this playbook."
elif [ "$(variables "$unit")" != "$(variables matriarch)" ] || [ "$(files "$unit")" != "$(files matriarch)" ]; then
    echo "The unit $unit sets PATRONI_* variables. Set the same ones with: systemctl edit matriarch"
else
    exit 0
fi
exit 1
