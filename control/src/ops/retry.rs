//! Lets an agent be offered a config that it failed with.

use proto::store;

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
    if let Some(delivery) = agent.delivery.as_mut().filter(|_| has_failed || conflict) {
        delivery.state = store::DeliveryState::Withdrawn.into();
        delivery.offers = 0;
    }
    refusals > 0 || has_failed || conflict
}
