//! A learner has the log before it votes, and a graceful stop causes no election.

use std::collections::BTreeMap;

use super::{Fact, Invariant, Verdict, hold};
use crate::member::LAG_ENTRIES_MAX;
use crate::types::GroupId;

#[derive(Debug, Default)]
pub struct Membership {
    /// By group and learner, the entries that were acknowledged when it was first added.
    required: BTreeMap<(GroupId, u64), u64>,
    is_faultless: bool,
}

impl Membership {
    pub fn check(&mut self, fact: &Fact, acknowledged: impl Fn(GroupId) -> u64) -> Verdict {
        match fact {
            Fact::Faultless => self.is_faultless = true,
            Fact::AddingLearner { group, node } => {
                self.required
                    .entry((*group, *node))
                    .or_insert(acknowledged(*group));
            }
            Fact::Promoting {
                group,
                node,
                entries,
            } => {
                let required = self.required.remove(&(*group, *node)).unwrap_or(0);
                return hold(
                    entries + LAG_ENTRIES_MAX >= required,
                    Invariant::CaughtUp,
                    || {
                        format!(
                            "node {node} gets a vote in {group:?} with {entries} of {required} entries"
                        )
                    },
                );
            }
            Fact::Drained { node, leads } if self.is_faultless => {
                return hold(leads.is_empty(), Invariant::Handover, || {
                    format!("node {node} stops as the leader of {leads:?}")
                });
            }
            _ => {}
        }
        Ok(())
    }
}
