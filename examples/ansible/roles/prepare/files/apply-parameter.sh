#!/bin/sh
# apply-parameter.sh NAME [DEFAULT]
# Gives a kernel parameter the value that the files of sysctl.d have for it, or else DEFAULT. Prints the old and the new value.
# In a container, the parameter may be read-only.
set -eu
file=/proc/sys/$(echo "$1" | tr . /)
cat "$file"
if [ -n "${2:-}" ] && [ -w "$file" ]; then echo "$2" >"$file"; fi
/lib/systemd/systemd-sysctl --prefix "$1" >&2 || true
cat "$file"
