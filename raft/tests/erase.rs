//! Replicas that are erased after their group has moved to other nodes.

use std::time::Duration;

use raft::*;

use crate::common::cluster::{Cluster, ids, quick};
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

#[tokio::test(flavor = "multi_thread")]
async fn a_former_sole_voter_does_not_elect_itself_while_it_is_refilled() {
    let mut cluster = Cluster::default();
    cluster.is_stepwise = true;
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    cluster.run(1, store, dir, Bootstrap::Alone).await;
    cluster.propose([1], entry("small", 1)).await;
    cluster
        .propose([1], entry("large", "x".repeat(9_000)))
        .await;

    cluster.join(2).await;
    let add = async |id, group: &Group<Kv>| group.add_learner(NodeId(id)).await;
    cluster.change([1], async |it| add(2, it).await).await;
    cluster.caught_up(1, 2).await;
    let only_two = async |group: &Group<Kv>| group.change_voters(&ids([2]), true).await;
    cluster.change([1], only_two).await;
    let remove = async |group: &Group<Kv>| group.remove_learner(NodeId(1)).await;
    cluster.change([2], remove).await;
    erase_and_restart(&mut cluster, 1).await;

    // The refill stalls where node 1 was the only voter.
    cluster.wires.narrow(1, 4_000);
    cluster.change([2], async |it| add(1, it).await).await;
    let is_sole_voter = || cluster.group(1).status().voters == [NodeId(1)];
    eventually("the first membership", is_sole_voter).await;
    cluster.wires.cut(1);
    tokio::time::sleep(4 * quick().election_max).await;
    let accepted = cluster.group(1).propose(entry("split", 1)).await;
    assert!(accepted.is_err(), "a second leader: {accepted:?}");

    let dir = cluster.kill(1).await;
    let store = reopen(dir.path(), StoreConfig::default()).await.unwrap();
    cluster.run(1, store, dir, Bootstrap::Join).await;
    let accepted = cluster.group(1).propose(entry("split", 1)).await;
    assert!(accepted.is_err(), "after a restart: {accepted:?}");

    // Once it is refilled, it can be elected like any voter.
    cluster.wires.narrow(1, usize::MAX);
    cluster.wires.heal(1);
    cluster.caught_up(2, 1).await;
    let only_one = async |group: &Group<Kv>| group.change_voters(&ids([1]), false).await;
    cluster.change([2], only_one).await;
    cluster.propose([1], entry("back", 1)).await;
    assert!(cluster.has(1, "large") && !cluster.has(1, "split"));
}
