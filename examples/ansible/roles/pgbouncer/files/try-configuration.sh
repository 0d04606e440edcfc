#!/bin/sh
# try-configuration.sh FILE
# A running pgbouncer only logs a wrong file, and fails at its next start. This starts one that has only a private socket.
set -eu
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cat "$1" - >"$directory/pgbouncer.ini" <<END
listen_addr =
unix_socket_dir = $directory
pidfile =
logfile =
END
chown -R postgres "$directory"
runuser -u postgres -- timeout --foreground --signal=KILL 3 /usr/sbin/pgbouncer "$directory/pgbouncer.ini" >"$directory/log" 2>&1 || true
grep -q 'process up' "$directory/log" && exit
cat "$directory/log" >&2
exit 1
