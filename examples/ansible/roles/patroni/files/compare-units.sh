#!/bin/sh
# compare-units.sh PATRONI_UNIT AGENT_UNIT
# Fails if Matriarch would run as another user than Patroni, or without Patroni's variables. Prints no value of a variable.
unit=$1 agent=$2 link=/usr/local/sbin/patroni
property() { systemctl show --property "$2" --value "$1"; }
# Units use PATRONI_CONFIG_LOCATION in their ExecStart. Patroni itself does not read it.
variables() { property "$1" Environment | grep -o 'PATRONI_[^ ]*' | grep -v '^PATRONI_CONFIG_LOCATION=' | sort; }
# Debian's unit refers to a file that need not exist.
files() { property "$1" EnvironmentFiles | while read -r file _; do grep -ls '^PATRONI_' "$file"; done; }

if [ "$(property "$unit" LoadState)" = not-found ]; then
    echo "There is no unit $unit. Set matriarch_patroni_unit."
elif [ "$(property "$unit" User)" != postgres ]; then
    echo "The unit $unit does not run as the user postgres. Follow docs/tasks/patroni.md instead of this playbook."
elif [ "$agent" = "$unit" ] && [ ! -e /usr/share/matriarch/patroni-unit.conf ]; then
    echo "This version of Matriarch cannot keep the unit $unit. Install the package that came with this collection."
elif [ "$agent" = "$unit" ] && [ -e $link ] && [ "$(readlink $link)" != /usr/bin/matriarch ]; then
    echo "$link exists, but must become a link to Matriarch. Move it to /usr/local/bin."
elif [ "$(variables "$unit")" != "$(variables "$agent")" ] || [ "$(files "$unit")" != "$(files "$agent")" ]; then
    echo "The unit $unit sets PATRONI_* variables. Set the same ones with: systemctl edit matriarch"
else
    exit 0
fi
exit 1
