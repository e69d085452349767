#!/bin/sh
# A StatefulSet gives every pod the same volumes, and a subPath is never updated. So this sidecar mounts the Secrets of
# all nodes, and keeps a copy of its own node's in the volume that Muster sees.
set -eu
trap 'exit 0' TERM
umask 077
while :; do
    # The certificate comes last, because start-node.sh waits for it.
    for file in ca.crt tls.key tls.crt; do
        from=/etc/muster/peers/${POD_NAME##*-}/$file to=/etc/muster/peer/$file
        if [ -e "$from" ] && ! busybox cmp -s "$from" "$to"; then
            cat "$from" >"$to.new"
            busybox mv "$to.new" "$to"
            echo "Copied $file"
        fi
    done
    sleep 2 &
    wait
done
