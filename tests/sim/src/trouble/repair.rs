//! Faults that the cluster has to get over with no operator, one after another. Each is followed by a check of the result.

use std::collections::BTreeSet;
use std::sync::Arc;

use partition::clock::TOLERANCE_MS;

use super::{HOUR_MS, fall, mend};
use crate::cluster::Cluster;
use crate::disk::End;
use crate::gateway::Gateway;
use crate::invariants::{Fact, Invariant};
use crate::maintenance;
use crate::member::REPAIR_AFTER_MS;
use crate::network::Place;
use crate::time::{now_ms, sleep_ms, wall_ms};
use crate::types::{CONTROL, GroupId};

/// An unfit node leads nothing after this long.
const HANDOVER_MS: u64 = 10_000;

/// A control leader that is killed meanwhile counts the silence again from its start.
const REPAIR_MS: u64 = 2 * REPAIR_AFTER_MS + 40_000;

#[derive(Clone, Copy, Debug)]
enum Episode {
    PortClosed,
    CannotDial,
    WrongClock,
    Dies,
    Wiped,
    Flaps,
}

use Episode::{CannotDial, Dies, Flaps, PortClosed, Wiped, WrongClock};

pub async fn run(cluster: Arc<Cluster>, gateways: Vec<Arc<Gateway>>) {
    while !cluster.is_steady() {
        sleep_ms(500).await;
    }
    let _busy = cluster.changing();
    let episodes = {
        let mut chance = cluster.watch.chance();
        let unfit = chance.pick(&[PortClosed, CannotDial, WrongClock]);
        [unfit, chance.pick(&[Dies, Flaps]), Wiped]
    };

    for episode in episodes {
        // A node that has just returned must catch up before the next one can be missed.
        sleep_ms(5_000).await;
        let node = victim(&cluster);
        let what = format!("{episode:?} {node}");
        cluster.watch.note(Fact::Trouble { what });
        match episode {
            PortClosed | CannotDial => firewall(&cluster, node, episode).await,
            WrongClock => wrong_clock(&cluster, node).await,
            Flaps => flap(&cluster, node).await,
            Dies => {
                cluster.end(node, End::DiskLost);
                await_repair(&cluster, REPAIR_AFTER_MS).await;
            }
            Wiped => {
                maintenance::wipe(&cluster, &gateways, node).await;
                await_repair(&cluster, 0).await;
            }
        }
    }
}

/// Every other time, the control leader.
fn victim(cluster: &Cluster) -> u64 {
    let nodes = Vec::from_iter(cluster.node_ids());
    let leader = cluster.leader(CONTROL).map(|it| it.process.node);
    let mut chance = cluster.watch.chance();
    leader
        .filter(|_| chance.one_in(2))
        .unwrap_or_else(|| chance.pick(&nodes))
}

fn require(cluster: &Cluster, holds: bool, invariant: Invariant, what: String) {
    if !holds {
        cluster.watch.note(Fact::Unmet { invariant, what });
    }
}

fn require_other_leaders(cluster: &Cluster, node: u64) {
    let leaders =
        Vec::from_iter(Cluster::groups().map(|it| cluster.leader(it).map(|it| it.process.node)));
    // A group may be between two leaders, since they are being balanced.
    let what = format!("node {node} is unfit, and the leaders are {leaders:?}");
    require(
        cluster,
        !leaders.contains(&Some(node)),
        Invariant::Fit,
        what,
    );
}

async fn firewall(cluster: &Cluster, node: u64, rule: Episode) {
    for other in cluster.node_ids().map(Place::Node) {
        match rule {
            PortClosed => cluster.network.block(other, Place::Node(node)),
            _ => cluster.network.block(Place::Node(node), other),
        }
    }
    sleep_ms(HANDOVER_MS).await;
    require_other_leaders(cluster, node);
    mend(cluster);
}

async fn wrong_clock(cluster: &Arc<Cluster>, node: u64) {
    let hours = cluster.watch.chance().pick(&[9, -9, 17_000]);
    cluster.end(node, End::Kill);
    cluster.set_clock(node, hours * HOUR_MS);
    cluster.start(node).await;
    let Some(clock) = cluster.process(node).map(|it| it.clock.clone()) else {
        return;
    };

    // Leadership is pushed to it, as elections could do.
    for _ in 0..6 {
        let what = format!("node {node} takes a future time as confirmed");
        require(
            cluster,
            clock.confirmed_ms() <= wall_ms() + TOLERANCE_MS,
            Invariant::Fit,
            what,
        );
        maintenance::move_leader(cluster, node);
        sleep_ms(500).await;
    }
    sleep_ms(HANDOVER_MS).await;
    require_other_leaders(cluster, node);
    let what = format!("node {node} does not go by the others' time");
    require(
        cluster,
        clock.now_ms().abs_diff(wall_ms()) <= TOLERANCE_MS,
        Invariant::Fit,
        what,
    );
    mend(cluster);
}

fn voters(cluster: &Cluster, group: GroupId) -> Option<BTreeSet<u64>> {
    Some(cluster.leader(group)?.process.group(group).voters())
}

/// The node is down for about the time after which it is lost, three times.
async fn flap(cluster: &Arc<Cluster>, node: u64) {
    let before = cluster.watch.seen("voters added");
    let votes =
        Cluster::groups().filter(|it| voters(cluster, *it).is_none_or(|it| it.contains(&node)));
    let votes = votes.count() as u64;
    for _ in 0..3 {
        let (down_ms, up_ms) = {
            let mut chance = cluster.watch.chance();
            (
                chance.between(REPAIR_AFTER_MS * 2 / 3, REPAIR_AFTER_MS * 4 / 3),
                chance.between(500, 5_000),
            )
        };
        cluster.end(node, End::Kill);
        sleep_ms(down_ms).await;
        cluster.start(node).await;
        sleep_ms(up_ms).await;
    }

    let moves = cluster.watch.seen("voters added") - before;
    let what = format!("node {node} had {votes} votes, and its flapping moved {moves}");
    require(cluster, moves <= votes, Invariant::Repair, what);
}

/// Waits until every group has three voters that exist. In half of the worlds, another node crashes around the first move.
async fn await_repair(cluster: &Arc<Cluster>, starts_in_ms: u64) {
    let (began_ms, mut crash_ms) = {
        let mut chance = cluster.watch.chance();
        (
            now_ms(),
            chance.one_in(2).then(|| starts_in_ms + chance.below(7_000)),
        )
    };
    let is_whole = |group| {
        let exists = |node: &u64| cluster.duty(*node).is_some();
        voters(cluster, group).is_some_and(|it| it.len() >= 3 && it.iter().all(exists))
    };

    while !Cluster::groups().all(is_whole) && now_ms() < began_ms + REPAIR_MS {
        if crash_ms.take_if(|it| now_ms() >= began_ms + *it).is_some() {
            fall(cluster, victim(cluster), End::PowerCut);
        }
        sleep_ms(100).await;
    }
    let all = Vec::from_iter(Cluster::groups().map(|it| voters(cluster, it)));
    let what = format!("the groups are not repaired: their voters are {all:?}");
    require(
        cluster,
        Cluster::groups().all(is_whole),
        Invariant::Repair,
        what,
    );

    while cluster.node_ids().any(|it| cluster.process(it).is_none()) {
        sleep_ms(100).await;
    }
}
