//! Lets an agent be offered a config that it failed with.

use proto::store;
use state::inventory::RecordFacts;
use state::inventory::upgrade::{Upgrade, accepts_packages};

/// Clears whatever keeps a config from being offered to the agent again. Returns whether there was anything to clear.
pub fn clear_failures(agent: &mut store::Agent) -> bool {
    let refusals = agent.refused.len() + usize::from(agent.duplicate);
    agent.refused.clear();
    agent.duplicate = false;
    agent.reassigned_to.clear();
    agent.reassigned_hosts.clear();
    agent.reassigned_ms = 0;
    // Clearing a conflict makes the agent get its desired config, whatever it runs now.
    let conflict = !std::mem::take(&mut agent.conflict).is_empty();
    let has_failed = agent.delivery.as_ref().is_some_and(|d| {
        use store::DeliveryState::{Failed, NoAnswer, RolledBackByAgent};
        // An agent that went silent after an offer still counts as failed until it reconnects.
        let silent = agent.link() != store::Link::Connected;
        matches!(d.state(), Failed | RolledBackByAgent) || d.state() == NoAnswer && !silent
    });
    // Its Supervisor has come to accept packages, or something else has replaced its collector.
    let can_upgrade = accepts_packages(agent.capabilities)
        && agent.delivery.as_ref().map(store::Delivery::state)
            == Some(store::DeliveryState::Applied)
        && Upgrade::of(agent, &RecordFacts(agent)).is_some();
    let is_due = has_failed || conflict || can_upgrade;
    if let Some(delivery) = agent.delivery.as_mut().filter(|_| is_due) {
        delivery.state = store::DeliveryState::Withdrawn.into();
        delivery.offers = 0;
    }
    let crashed = agent.delivery.as_mut();
    let has_crashed = crashed.is_some_and(|it| std::mem::take(&mut it.crashed_epoch) != 0);
    refusals > 0 || is_due || has_crashed
}
