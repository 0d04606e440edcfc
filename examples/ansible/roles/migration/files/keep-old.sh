#!/bin/sh
# keep-old.sh DIRECTORY
set -eu
cp -aT /etc/matriarch/secrets "$1/old"
cp -a /etc/matriarch/matriarch.yml "$1/old.yml"
sed -i "s,/etc/matriarch/secrets/,$1/old/,g" "$1/old.yml"
