#!/bin/sh
# A StatefulSet gives every pod the same arguments, so the ones that depend on the ordinal are added here.
set -eu
ordinal=${POD_NAME##*-}
address() { echo "${POD_NAME%-*}-$1.$PEER_DOMAIN:4322"; }

founders='' others='' n=1
while [ "$n" -le "$NODES" ]; do
    [ "$n" -gt "$INITIAL_MEMBERS" ] || founders=$founders,$n=$(address "$n")
    [ "$n" -eq "$ordinal" ] || others=$others,$(address "$n")
    n=$((n + 1))
done

case " $BOOTSTRAPPING_PODS " in
    *" $ordinal "*) set -- "$@" --id "$ordinal" --founders "${founders#,}" ;;
    *) set -- "$@" --join "${others#,}" --advertise "$(address "$ordinal")" ;;
esac
[ -z "${ZONE:-}" ] || set -- "$@" --zone "$ZONE"

# The sidecar copies it. If there is none after 20 s, Muster says so and exits.
n=0
while [ ! -e /etc/muster/peer/tls.crt ] && [ "$n" -lt 20 ]; do
    sleep 1
    n=$((n + 1))
done

exec muster "$@" \
    --peer-cert /etc/muster/peer/tls.crt \
    --peer-key /etc/muster/peer/tls.key \
    --peer-ca /etc/muster/peer/ca.crt
