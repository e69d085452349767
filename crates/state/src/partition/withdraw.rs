//! Withdraws an offer that is known not to have reached its agent.

use proto::store::{self, DeliveryState};
use proto::uid::Uid;

use super::evaluate::Evaluation;
use super::merge::transition;
use crate::ledger::act;

/// The audit event for a withdrawal.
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

/// Withdraws an offer that was not written to `connection`. `None` if no open offer matches, or if it may have reached
/// the agent over another connection.
pub fn withdraw(
    agent: &mut store::Agent,
    connection: u64,
    is_match: impl Fn(&[u8]) -> bool,
    why: &str,
    now_ms: u64,
) -> Option<store::Transition> {
    let delivery = agent
        .delivery
        .as_mut()
        .filter(|d| d.state() == DeliveryState::Offered && is_match(&d.hash))
        .filter(|d| is_only_for(d, connection))?;
    delivery.state = DeliveryState::Withdrawn.into();
    undo_attempt(agent);
    Some(transition(now_ms, "withdrawn", "offered", "withdrawn", why))
}

/// Whether the offer was granted to no other connection.
pub(super) fn is_only_for(delivery: &store::Delivery, connection: u64) -> bool {
    !delivery.repeated_elsewhere && [0, connection].contains(&delivery.connection)
}

/// An offer that did not reach the agent counts neither as an attempt nor as a restart.
pub(super) fn undo_attempt(agent: &mut store::Agent) {
    let Some(delivery) = &mut agent.delivery else {
        return;
    };
    delivery.offers = delivery.offers.saturating_sub(1);
    delivery.reoffered = false;

    if let Some(account) = &mut agent.account {
        crate::account::take_back_stop(account, delivery.offered_ms);
    }
}

/// Removes the offer from a response, and marks the agent as pending.
pub fn without_offer(mut evaluation: Evaluation) -> Evaluation {
    for reply in &mut evaluation.replies {
        reply.remote_config = None;
        reply.packages_available = None;
    }
    evaluation.offers = false;
    evaluation.pending = true;
    evaluation
}
