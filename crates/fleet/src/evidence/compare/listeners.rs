//! Finds the senders that an edit shuts out. They are often not Muster's agents, so only the listener's counts show them.

use otelconfig::read::model::{Kind, is_same_type, type_of};

use super::{Pair, WAIT_SECONDS_MAX};
use crate::evidence::{Difference, DifferenceKind, DifferenceResult, ITEMS_MIN};
use crate::usage::balance::{Source, Traffic};

impl Pair<'_> {
    /// Asks about each protocol that had records, and has none since it was edited or closed. A listener that is silent as a
    /// whole is judged like any source.
    pub(super) fn check_protocols(&mut self, before: &Source, after: &Source) {
        if after.traffic.records == 0.0 || self.may_fall_silent(after) {
            return;
        }

        for old in before
            .protocols
            .iter()
            .filter(|it| has_senders(&it.traffic))
        {
            let new = after.protocols.iter().find(|it| it.name == old.name);
            let is_edited = new.map_or(0, |it| it.settings) != old.settings;
            if !is_edited || new.is_some_and(|it| it.traffic.records > 0.0) {
                continue;
            }

            let name = after.name_over(old);
            let patience = new.map_or(0.0, |_| self.patience(&old.traffic, |it| it.inflow(&name)));
            if patience <= WAIT_SECONDS_MAX {
                self.found.differences.push(Difference {
                    result: self.after_seconds(patience, DifferenceResult::Asks),
                    before: Some(old.traffic.rate.mean.into()),
                    after: new.map(|_| 0.0),
                    ..self.difference(DifferenceKind::Source, &name)
                });
            }
        }
    }

    /// Whether a source that the edit has removed was a listener with senders, and no new one of its type stands in for it.
    pub(super) fn is_closed(&self, removed: &Source) -> bool {
        let is_successor = |it: &Source| {
            is_same_type(Kind::Receiver, type_of(&it.id), type_of(&removed.id))
                && self.before.source(&it.id).is_none()
        };
        removed.listens
            && has_senders(&removed.traffic)
            && !self.may_fall_silent(removed)
            && !self.after.sources.iter().any(is_successor)
    }
}

fn has_senders(traffic: &Traffic) -> bool {
    traffic.is_steady() || traffic.is_active() && traffic.seen() >= ITEMS_MIN
}
