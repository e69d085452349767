//! Rollouts: counts add up to the member list (6), and nothing passes without fresh evidence (8).

use std::collections::BTreeMap;
use std::sync::Arc;

use proto::store::Member;

use super::{Fact, Invariant, Move, Verdict, hold};
use crate::cluster::Cluster;
use crate::ledger::Ledger;
use crate::types::GroupId;

/// What was read longer ago decides nothing.
const FRESH_MS: u64 = 5_000;

#[derive(Debug, Default)]
pub struct Rollouts {
    /// How many members each had when it was counted first.
    lists: BTreeMap<String, u64>,
    /// Each group after the most entries that any replica has applied.
    newest: BTreeMap<GroupId, Arc<Ledger>>,
    /// When each node last read each group.
    read_ms: BTreeMap<(u64, GroupId), u64>,
    /// When a rollout went on last.
    moved_ms: u64,
}

impl Rollouts {
    /// Has a rollout gone on within so long?
    pub fn moved_within(&self, now_ms: u64, ms: u64) -> bool {
        now_ms < self.moved_ms + ms
    }

    pub fn check(&mut self, now_ms: u64, fact: &Fact) -> Verdict {
        match fact {
            Fact::Read { node, group, .. } | Fact::Queried { node, group } => {
                self.read_ms.insert((*node, *group), now_ms);
                Ok(())
            }
            Fact::Applied { group, ledger, .. } => {
                let newest = self.newest.entry(*group).or_default();
                if ledger.entries > newest.entries {
                    *newest = Arc::clone(ledger);
                }
                Ok(())
            }
            Fact::Counted {
                rollout,
                listed,
                counted,
                is_evidence,
            } => {
                let before = *self.lists.entry(rollout.clone()).or_insert(*listed);
                let lists = self
                    .newest
                    .values()
                    .filter_map(|ledger| ledger.list(rollout));
                let entries = lists.flat_map(|list| list.values());
                let entries: Vec<_> = entries.filter(|member| !member.absent).collect();
                let stored = entries.len() as u64;
                let is_retired =
                    |member: &&&Member| member.succession.as_ref().is_some_and(|s| s.retired);
                let retired = entries.iter().filter(is_retired).count() as u64;
                // A replica may lack the list, or its newest amendments. A retired member counts only while connected.
                let least = if *is_evidence {
                    listed.saturating_sub(retired)
                } else {
                    0
                };
                let is_amended = entries.iter().any(|member| member.succession.is_some());
                let is_whole = stored == *listed || is_amended && stored > *listed;
                let adds_up = (least..=stored).contains(counted) && is_whole;
                hold(adds_up && before == *listed, Invariant::AddsUp, || {
                    format!(
                        "{rollout} had {before} members and has {listed}; {stored} are stored, and {counted} counted"
                    )
                })
            }
            Fact::Decided {
                node,
                rollout,
                moves,
            } => {
                self.moved_ms = now_ms;
                let decides =
                    |step: &Move| matches!(step, Move::Passes | Move::Completes | Move::WentBack);
                let Some(step) = moves.iter().find(|step| decides(step)) else {
                    return Ok(());
                };
                Cluster::partitions().try_for_each(|group| {
                    let read = self.read_ms.get(&(*node, group));
                    let is_fresh = read.is_some_and(|read| now_ms - read <= FRESH_MS);
                    hold(is_fresh, Invariant::FreshEvidence, || {
                        format!(
                            "{rollout}: {step:?} at {now_ms}, {group:?} was read last at {read:?}"
                        )
                    })
                })
            }
            _ => Ok(()),
        }
    }
}
