#!/bin/sh
# What the packages do about running agents, whose unit can have any name, such as matriarch@NAME.service or patroni.service.
#
#   units.sh list       print the units whose main process is an agent of this package
#   units.sh installed  after an installation or an upgrade
#   units.sh removing   before a removal
set -eu
[ -d /run/systemd/system ] || exit 0

# Prints the unit and the process ID of each agent.
agents() {
    systemctl list-units --type=service --state=active,activating,reloading --plain --no-legend --full |
        while read -r unit _; do
            pid=$(systemctl show --property=MainPID --value -- "$unit")
            case $(readlink "/proc/$pid/exe" 2>/dev/null) in
            # While rpm or dpkg replaces a file, the old one can have another name.
            /usr/bin/matriarch | '/usr/bin/matriarch (deleted)' | /usr/bin/matriarch[.\;]*)
                if is_agent "$pid"; then echo "$unit $pid"; fi
                ;;
            esac
        done
}

# Other units may run a command such as `matriarch backup create`.
is_agent() { readlink "/proc/$1"/fd/* 2>/dev/null | grep -q '/agent\.lock$'; }

# The option that names the file of the agent with this process ID.
file_option() { tr '\0' '\n' <"/proc/$1/cmdline" | sed -n '2,${/^[^-].*[/.]/s/^/ -c /p}' | tail -n 1; }

case $1 in
list) agents | cut -d ' ' -f 1 ;;
installed)
    systemctl daemon-reload
    # A restart here would switch over or restart PostgreSQL.
    agents | while read -r unit pid; do
        echo "The agent in $unit still runs the old version. To replace it while PostgreSQL keeps running:"
        echo "  sudo matriarch upgrade agent$(file_option "$pid")"
    done
    ;;
removing)
    # An agent cannot work without the package's programs. The site's own units stay enabled.
    for unit in $(agents | cut -d ' ' -f 1); do
        echo "Stopping $unit, which runs Matriarch"
        systemctl stop -- "$unit"
    done
    if [ "$(systemctl is-enabled matriarch)" != masked ]; then systemctl disable --now matriarch; fi
    # Also the instances that systemd is about to restart.
    systemctl stop 'matriarch@*.service'
    systemctl disable matriarch@.service
    for file in /etc/systemd/system/*.service.d/zz-matriarch.conf; do
        [ -e "$file" ] || continue
        echo "$(basename "${file%.d/*}") cannot start without Matriarch. To run Patroni in it again:"
        echo "  sudo rm $file /usr/local/sbin/patroni"
        echo '  sudo systemctl unmask matriarch && sudo systemctl daemon-reload'
    done
    ;;
esac
