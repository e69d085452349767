//! Replicas that are erased after their group has moved to other nodes.

use std::time::Duration;

use raft::*;

use crate::common::cluster::{Cluster, ids};
use crate::common::*;

const GROUP: GroupId = GroupId(1);

/// Erases a node's replica, reopens its store, and starts the group as an initial voter would.
async fn erase_and_restart(cluster: &mut Cluster, id: u64) {
    cluster.group(id).release().await;
    let store = cluster.nodes[&id].store.clone();
    assert_eq!(store.holding(GROUP).unwrap(), Holding::Replica);
    store.erase(GROUP).await.unwrap();
    drop(store);
    let dir = cluster.kill(id).await;
    let store = reopen(dir.path(), StoreConfig::default()).await.unwrap();
    assert_eq!(store.holding(GROUP).unwrap(), Holding::Trace);
    assert_eq!(store.holding(GroupId(2)).unwrap(), Holding::Nothing);
    let first = Bootstrap::Voters(ids(1..=3));
    cluster.run(id, store, dir, first).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_same_leader_can_add_an_erased_replica_again() {
    let mut cluster = Cluster::of([1]).await;
    cluster.join(2).await;
    let add = async |group: &Group<Kv>| group.add_learner(NodeId(2)).await;
    cluster.change([1], add).await;
    cluster.propose([1], entry("before", 1)).await;
    cluster.caught_up(1, 2).await;
    let remove = async |group: &Group<Kv>| group.remove_learner(NodeId(2)).await;
    cluster.change([1], remove).await;

    erase_and_restart(&mut cluster, 2).await;
    assert_eq!(read(cluster.group(2), "before"), None);
    assert_eq!(cluster.group(2).status().voters, [], "it did not bootstrap");

    cluster.change([1], add).await;
    cluster.propose([1], entry("after", 2)).await;
    eventually("both entries", || {
        cluster.has(2, "before") && cluster.has(2, "after")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erased_replica_does_not_elect_a_voter_that_missed_the_move() {
    let mut cluster = Cluster::of(1..=3).await;
    cluster.propose(1..=3, entry("before", 1)).await;
    eventually("node 3 to have it", || cluster.has(3, "before")).await;
    cluster.wires.cut(3);
    cluster.propose(1..=2, entry("missed", 1)).await;
    let only_one = async |group: &Group<Kv>| group.change_voters(&ids([1]), false).await;
    cluster.change(1..=2, only_one).await;
    cluster.propose([1], entry("moved", 1)).await;

    cluster.wires.cut(1);
    erase_and_restart(&mut cluster, 2).await;
    cluster.wires.heal(3);
    // Node 3 still counts 1, 2 and 3 as voters, and campaigns after each election timeout.
    let calls = cluster.wires.calls();
    eventually("several campaigns", || cluster.wires.calls() > calls + 10).await;
    // No event shows that an election was lost, so leave time for a wrong win to take effect.
    tokio::time::sleep(Duration::from_millis(200)).await;
    let accepted = cluster.group(3).propose(entry("split", 1)).await;
    assert!(accepted.is_err(), "a second leader: {accepted:?}");
    assert!(!cluster.has(2, "before"));
}
