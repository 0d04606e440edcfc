#!/bin/sh
# runs-matriarch.sh UNIT...
# Prints the units whose main process is Matriarch.
for unit; do
    case $(readlink "/proc/$(systemctl show --property MainPID --value "$unit")/exe") in
    /usr/bin/matriarch*) echo "$unit" ;;
    esac
done
