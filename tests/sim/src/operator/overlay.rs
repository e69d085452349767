//! The operator of a world with an overlay: rolls it out, halts, resumes and rolls it back, while teams keep releasing.

use std::sync::Arc;

use control::controller::Verb;
use fleet::rollout::State;

use super::{IN_FLIGHT_MS, Order, send};
use crate::cluster::Cluster;
use crate::families::{OVERLAY, OVERLAY_FAMILIES};
use crate::time::{now_ms, sleep_ms};

/// After the trouble has ended, the operator only resumes for so long, while teams go on.
pub const CALM_MS: u64 = 90_000;

pub async fn live(cluster: Arc<Cluster>, trouble_ms: u64) {
    let setup = OVERLAY_FAMILIES.map(|(family, ..)| Order::Bootstrap(family));
    let mut key = 0;
    for order in setup.into_iter().chain([Order::ApplyOverlay]) {
        key += 1;
        while !send(&cluster, &order, key).await {}
    }
    // Agents first join their families.
    sleep_ms(10_000).await;
    while now_ms() < trouble_ms + CALM_MS {
        key += 1;
        if let Some(order) = choose(&cluster, now_ms() >= trouble_ms)
            && !send(&cluster, &order, key).await
        {
            sleep_ms(IN_FLIGHT_MS).await;
        }
        let pause = cluster.watch.chance().between(500, 4_000);
        sleep_ms(pause).await;
    }
}

/// Decides by what a random replica shows, which may be stale.
fn choose(cluster: &Cluster, is_calm: bool) -> Option<Order> {
    let ids: Vec<u64> = cluster.node_ids().collect();
    let mut chance = cluster.watch.chance();
    let control = cluster.process(chance.pick(&ids))?.control();
    let Some(parent) = control.rollouts().find(|doc| doc.family == OVERLAY) else {
        return Some(Order::StartOverlay);
    };
    let (family, ..) = chance.pick(&OVERLAY_FAMILIES);
    // An earlier release would keep most families busy.
    let has_adopted = control.family(family).stable > Some(1);
    Some(match (parent.moves.state, chance.below(12)) {
        (State::Halted, 0) if !is_calm => Order::SteerOverlay(Verb::RollBack),
        (State::Halted, 1..9) => Order::SteerOverlay(Verb::Resume),
        (State::Running, 0..3) if !is_calm => Order::SteerOverlay(Verb::Halt),
        (_, 9) if has_adopted => Order::Back(family),
        (_, 10 | 11) if has_adopted || chance.one_in(12) => Order::Release {
            family,
            supersede: "restart",
        },
        _ => return None,
    })
}
