//! What a restore has left open about an agent: is its record older than what it runs?

use fleet::digest::Digest;
use fleet::restored::{Doubt, is_conflict};
use proto::store;

use super::Evaluator;
use crate::inventory::last_full_report;
use crate::partition::merge::transition;

impl Evaluator<'_> {
    /// What a restore has left open about this agent.
    pub(super) fn doubt(&self) -> Doubt {
        last_full_report(&self.agent).doubt(self.ctx.snapshot.epoch.incarnation())
    }

    /// Is its record older than what it runs? Asked when it is first heard in full after a restore, and of a conflict each
    /// time that it says what it runs.
    pub(super) fn judge_record(&mut self, reported_before: Option<Digest>) {
        let doubt = self.doubt();
        let recorded = match doubt {
            // What was found to be a conflict is not known because it was said twice.
            Doubt::Unheard if self.full || self.merged.status => {
                reported_before.filter(|hash| self.agent.conflict != hash.as_bytes())
            }
            Doubt::Conflict(_) if self.merged.status => None,
            Doubt::None | Doubt::Unheard | Doubt::Conflict(_) => return,
        };
        let (reported, desired) = (self.reported_hash(), self.desired().delivery);
        let recorded = recorded.into_iter().chain(given_last(&self.agent));
        let conflict = reported.filter(|_| is_conflict(reported, recorded, desired));
        if self.full || doubt != Doubt::Unheard {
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
        let (action, word, detail) = match conflict {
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
        self.act("partition", action, detail.clone());
        self.merged
            .transitions
            .push(transition(self.ctx.now_ms, word, "", "", &detail));
    }
}

/// What it may run if nothing has happened since the backup: the last offer, or what it had before where that has no good
/// end. What it had longer ago it would have got again from somebody who took something back, or stopped it.
fn given_last(agent: &store::Agent) -> Vec<Digest> {
    let Some(delivery) = &agent.delivery else {
        return vec![];
    };
    let is_settled = delivery.state() == store::DeliveryState::Applied;
    let before = (!is_settled).then_some(&delivery.previous);
    let hashes = [&delivery.hash].into_iter().chain(before);
    hashes.filter_map(|hash| Digest::from_slice(hash)).collect()
}
