//! Adjusts open rollouts to the permanent loss of partitions, by an abandonment or the restore of a partial backup.
//!
//! The controller takes a member list that is shorter than the rollout's document says as one that has not arrived yet.

use std::collections::BTreeMap;

use control::controller::set_state;
use fleet::reasons::Cause;
use fleet::rollout::State;
use partition::Partition;
use partition::client::Query;
use partition::control::Documents;
use partition::ledger::{self, act, put, table};
use primitives::wording::plural;
use proto::store::{self, Entry};
use serde::{Deserialize, Serialize};
use state::control::rollout_state;
use state::inventory::Index;
use state::layout::Region;

use crate::local::Node;

/// By index, the partitions that were read.
pub type ByPartition = BTreeMap<usize, Remaining>;

/// The members in one partition, by rollout ID and role index.
#[derive(Default, Serialize, Deserialize)]
pub struct Remaining(BTreeMap<String, BTreeMap<u32, Members>>);

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Members {
    count: u64,
    /// The first wave with a member whose config changes.
    first_wave: Option<u32>,
}

impl Members {
    fn add(&mut self, other: Members) {
        self.count += other.count;
        self.first_wave = self.first_wave.into_iter().chain(other.first_wave).min();
    }
}

impl Remaining {
    pub fn of(index: &Index) -> Self {
        let mut remaining = Remaining::default();
        for (rollout, list) in &index.read().lists {
            let roles = remaining.0.entry(rollout.clone()).or_default();
            for (_, member) in list.iter() {
                roles.entry(member.role).or_default().add(Members {
                    count: 1,
                    first_wave: (!member.unchanged).then_some(member.wave),
                });
            }
        }
        remaining
    }

    fn count(&self, rollout: &str) -> u64 {
        let roles = self.0.get(rollout).into_iter().flatten();
        roles.map(|(_, members)| members.count).sum()
    }

    fn get(&self, rollout: &str, role: usize) -> Members {
        let found = self
            .0
            .get(rollout)
            .and_then(|roles| roles.get(&(role as u32)));
        found.copied().unwrap_or_default()
    }
}

#[derive(Serialize, Deserialize)]
struct CountRemaining;

partition::client::register!(CountRemaining, "count_remaining");

impl Query for CountRemaining {
    type Reply = Remaining;

    fn run(&self, partition: &Partition) -> Remaining {
        Remaining::of(partition.index())
    }
}

/// The members in the readable partitions of the other regions. Blocks.
pub fn outside(node: &Node, region: &Region) -> ByPartition {
    let layout = node.layout();
    let others = layout
        .live_partitions()
        .filter(|at| !region.partitions.contains(at));
    let queries: Vec<_> = others.map(|at| (at, CountRemaining)).collect();
    let replies = queries.iter().zip(node.scatter(&queries));
    replies
        .filter_map(|((at, _), reply)| Some((*at, reply?)))
        .collect()
}

/// Lowers the member counts of open rollouts. Also returns the rollouts that it halts because nothing is left to
/// test their revision on.
pub fn entry(documents: &Documents, remaining: &ByPartition, actor: &str) -> (Entry, Vec<String>) {
    let (mut writes, mut acts, mut halted) = (vec![], vec![], vec![]);
    for doc in documents.rollouts.open() {
        let id = &doc.value.id;
        let state = rollout_state(doc.value.state());
        let revision = documents.revision(&doc.value.family, doc.value.to);
        let Some(revision) = revision.filter(|_| doc.value.prepared && !state.is_final()) else {
            continue;
        };
        let mut rollout = store::Rollout::clone(&doc.value);
        let (mut lost, mut is_untested) = (0, false);
        for role in &mut rollout.roles {
            let index = revision
                .value
                .roles
                .iter()
                .position(|it| it.name == role.role);
            let left = index.map(|index| {
                let mut sum = Members::default();
                remaining
                    .values()
                    .for_each(|part| sum.add(part.get(id, index)));
                sum
            });
            let Some(left) = left.filter(|left| left.count < role.members) else {
                continue;
            };
            lost += role.members - left.count;
            // An older release recorded only this total. Otherwise the difference tells gates that members are missing.
            if rollout.members_by_partition.is_empty() {
                role.members = left.count;
            }
            is_untested |= left
                .first_wave
                .is_some_and(|wave| wave >= role.open_waves.max(1));
        }
        if lost == 0 {
            continue;
        }
        for (at, part) in remaining {
            if let Some(listed) = rollout.members_by_partition.get_mut(*at) {
                *listed = part.count(id).min(*listed);
            }
        }
        let object = format!("rollout/{id}");
        let detail = format!("{} in discarded partitions", plural(lost, "member"));
        acts.push(act(actor, "rollout.members-lost", object.clone(), detail));
        if is_untested && matches!(state, State::Running | State::Paused) {
            set_state(&mut rollout, State::Halted, Cause::CanariesLost);
            rollout.held_by_person = true;
            acts.push(act(actor, "rollout.halt", object, rollout.cause.clone()));
            halted.push(id.clone());
        }
        writes.push(put(table::ROLLOUT, id.as_str(), doc.version, &rollout));
    }
    (ledger::entry(writes, acts), halted)
}
