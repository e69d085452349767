//! An offer that is known not to have reached its agent.

use proto::store::{self, DeliveryState};
use proto::uid::Uid;

use super::evaluate::Evaluation;
use super::merge::transition;
use crate::ledger::act;

/// That it is taken back, for the audit chain.
pub fn withdrawn(uid: Uid, why: &str, now_ms: u64) -> store::Act {
    let object = format!("agent/{uid}");
    act(
        "partition",
        "offer.withdraw",
        object,
        why.to_owned(),
        now_ms,
    )
}

/// Takes an offer back that was not written to this connection. None: there is none like it, or it may have reached the agent
/// over another one.
pub fn withdraw(
    agent: &mut store::Agent,
    connection: u64,
    is_it: impl Fn(&[u8]) -> bool,
    why: &str,
    now_ms: u64,
) -> Option<store::Transition> {
    let delivery = agent
        .delivery
        .as_mut()
        .filter(|d| d.state() == DeliveryState::Offered && is_it(&d.hash))
        .filter(|d| is_only_for(d, connection))?;
    delivery.state = DeliveryState::Withdrawn.into();
    never_offered(delivery);
    Some(transition(now_ms, "withdrawn", "offered", "withdrawn", why))
}

/// Was it granted for no other connection than this one?
pub(super) fn is_only_for(delivery: &store::Delivery, connection: u64) -> bool {
    !delivery.repeated_elsewhere && [0, connection].contains(&delivery.connection)
}

/// What did not reach the agent does not count among its offers.
pub(super) fn never_offered(delivery: &mut store::Delivery) {
    delivery.offers = delivery.offers.saturating_sub(1);
    delivery.reoffered = false;
}

/// What was to be answered, without the offer that may not be given now.
pub fn without_offer(mut evaluation: Evaluation) -> Evaluation {
    for reply in &mut evaluation.replies {
        reply.remote_config = None;
        reply.packages_available = None;
    }
    evaluation.offers = false;
    evaluation.pending = true;
    evaluation
}
