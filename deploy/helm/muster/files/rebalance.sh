#!/bin/sh
# Waits for every node to join, and spreads the replicas over them.
set -eu

all_joined() {
    status=$(muster cluster status -o json) || return
    for host in $HOSTS; do
        case $status in *"\"$host:"*) ;; *) echo "waiting for $host to join" && return 1 ;; esac
    done
}

all_ready() {
    for host in $HOSTS; do wget -q -O /dev/null "http://$host:4323/readyz" || return; done
}

until all_joined; do sleep 2; done

# A new node may need replicas to become ready, and a plan may leave out one that is still starting.
until all_ready; do
    muster cluster apply --yes
    sleep 2
done
muster cluster apply --yes
muster cluster status --wait 5m
