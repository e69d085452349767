//! After a restore from backup, detects agents that run a config which their restored record lacks.

use fleet::restored::{Doubt, is_conflict};
use primitives::digest::Digest;
use proto::store;

use super::Evaluator;
use crate::inventory::last_full_report;

impl Evaluator<'_> {
    /// Whether a restore has left this agent's record unconfirmed or in conflict.
    pub(super) fn doubt(&self) -> Doubt {
        last_full_report(&self.agent).doubt(self.ctx.snapshot.epoch.incarnation())
    }

    /// Checks until the agent's first full state after a restore, and then at each config status while a conflict lasts.
    pub(super) fn check_conflict(&mut self, reported_before: Option<Digest>) {
        let doubt = self.doubt();
        let recorded = match doubt {
            // A conflicting hash does not become acceptable by being reported twice.
            Doubt::Unheard if self.got_full_state || self.merged.status => {
                reported_before.filter(|hash| self.agent.conflict != hash.as_bytes())
            }
            Doubt::Conflict(_) if self.merged.status => None,
            Doubt::None | Doubt::Unheard | Doubt::Conflict(_) => return,
        };
        let (reported, desired) = (self.reported_hash(), self.desired().delivery);
        let recorded = recorded.into_iter().chain(expected_hashes(&self.agent));
        let conflict = reported.filter(|_| is_conflict(reported, recorded, desired));
        if self.got_full_state || doubt != Doubt::Unheard {
            self.agent.heard_in = self.ctx.snapshot.epoch.incarnation().into();
        }
        self.set_conflict(conflict);
    }

    pub(super) fn set_conflict(&mut self, conflict: Option<Digest>) {
        let next = conflict.map_or_else(Vec::new, |hash| hash.as_bytes().to_vec());
        let before = std::mem::replace(&mut self.agent.conflict, next);
        if before == self.agent.conflict {
            return;
        }
        let (action, kind, detail) = match conflict {
            Some(hash) => (
                "agent.conflict",
                "conflict",
                format!("it runs {hash}, which is not what this server gave it last"),
            ),
            None => (
                "agent.conflict-over",
                "conflict over",
                "it runs what this server knows of it again".to_owned(),
            ),
        };
        self.audit("partition", action, detail.clone());
        self.note_transition(kind, "", "", &detail);
    }
}

/// What the agent may run if nothing has changed since the backup: the last offer or, unless that was applied, the config
/// before it. An older hash is a conflict, since it implies a rollback or a stop that the backup lacks.
fn expected_hashes(agent: &store::Agent) -> Vec<Digest> {
    let Some(delivery) = &agent.delivery else {
        return vec![];
    };
    let is_settled = delivery.state() == store::DeliveryState::Applied;
    let before = (!is_settled).then_some(&delivery.previous);
    let hashes = [&delivery.hash].into_iter().chain(before);
    hashes.filter_map(|hash| Digest::from_slice(hash)).collect()
}
