#!/bin/sh
# reload.sh STAMP [SERVICE]
# Reloads the agent or SERVICE if one of its files is newer than STAMP, and prints those files. Unlike a handler, this also makes
# up for a run that was interrupted. It uses a signal, because the password of the REST API may be among the changes.
set -eu
stamp=$1 service=${2:-matriarch}
[ -e "$stamp" ] || touch -d @0 "$stamp"
changed=$(find "/etc/$service" -type f -newer "$stamp")
[ -n "$changed" ] || exit 0
if systemctl --quiet is-active "$service"; then systemctl reload "$service"; fi
touch "$stamp"
echo "$changed"
