#!/bin/sh
# Waits for every node to join, removes the replaced ones and moves the replicas.
set -eu

all_joined() {
    status=$(muster cluster status -o json) || return
    for id in $NODE_IDS; do
        case $status in *"\"id\": $id,"*) ;; *) echo "waiting for node $id to join" && return 1 ;; esac
    done
}

all_ready() {
    for host in $HOSTS; do wget -q -O /dev/null "http://$host:4323/readyz" || return; done
}

# Removing a node before its replacement has joined would leave the groups with fewer voters.
until all_joined; do sleep 2; done
for id in $REPLACED_IDS; do
    # Exit codes 3 and 4: the node never joined, or an earlier Job removed it.
    muster cluster remove "$id" --reason "its volume was replaced" --yes || case $? in 3 | 4) ;; *) exit 1 ;; esac
done

# A new node may need replicas to become ready, and a plan may leave out one that is still starting.
until all_ready; do
    muster cluster apply --yes
    sleep 2
done
muster cluster apply --yes
muster cluster status --wait 5m
