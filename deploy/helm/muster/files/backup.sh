#!/bin/sh
# Makes a backup with the given options, then deletes all but the newest $KEEP.
set -eu
cd /backups
# Left by a killed run.
rm -f -- "$PREFIX"-????????T??????Z.bak.partial
muster backup "$PREFIX-$(date -u +%Y%m%dT%H%M%SZ).bak" "$@"

set -- "$PREFIX"-????????T??????Z.bak
while [ $# -gt "$KEEP" ]; do
    rm -- "$1"
    shift
done
echo "Backups: $*"
