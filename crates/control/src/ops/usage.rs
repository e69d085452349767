//! Counts the agents that still depend on a family, before it is deleted, deactivated or pruned.

use std::collections::{BTreeMap, BTreeSet};

use fleet::desired_state::Epoch;
use fleet::rollout::State;
use partition::Partition;
use partition::client::{Query, Unreadable, register};
use partition::control::{Documents, rollout_state};
use proto::uid::Uid;
use serde::{Deserialize, Serialize};
use state::inventory::{Columns, List};
use state::partition::assignment::came_from;

use crate::context::Context;
use crate::documents::lookup;

/// Agents that a message names.
const EXAMPLES_MAX: usize = 3;

#[derive(Default)]
pub(super) struct Usage {
    /// Agents that it owns, or that an open rollout took from it.
    pub owned: u64,
    pub taken_over: TakenOver,
}

/// Agents that another family's rollout has taken or will take, and would return in a rollback.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct TakenOver {
    pub agents: u64,
    #[serde(rename = "named")]
    pub examples: Vec<Uid>,
}

/// `documents` must have been read before this call. A takeover that begins later writes the family that it takes agents
/// from, so a transaction on `documents` then fails.
pub(super) fn count(
    cx: &Context,
    documents: &Documents,
    families: &[&str],
) -> Result<BTreeMap<String, Usage>, Unreadable> {
    if families.is_empty() {
        return Ok(BTreeMap::new());
    }
    let rollouts = rollouts_with_members(documents);
    let open = rollouts.iter().filter(|it| it.open).map(|it| it.id.clone());
    cx.complete(|| {
        let owned: Vec<_> = cx.gather(&CountOwned(open.collect())).collect();
        let of_family = |family: &&str| {
            let usage = Usage {
                owned: owned.iter().filter_map(|counts| counts.get(*family)).sum(),
                taken_over: count_taken_over(cx, &rollouts, family),
            };
            (family.to_string(), usage)
        };
        families.iter().map(of_family).collect()
    })
}

fn count_taken_over(cx: &Context, rollouts: &[Rollout], family: &str) -> TakenOver {
    let mut total = TakenOver::default();
    if rollouts.iter().any(|rollout| rollout.family != family) {
        for part in cx.gather(&CountTakenOver(rollouts.to_vec(), family.to_owned())) {
            total.agents += part.agents;
            total.examples.extend(part.examples);
        }
    }
    total.examples.truncate(EXAMPLES_MAX);
    total
}

impl Usage {
    /// A clause for messages; `None` if no agent depends on the family.
    pub fn describe(&self) -> Option<String> {
        self.taken_over.describe().or_else(|| match self.owned {
            0 => None,
            1 => Some("1 agent runs it or may go back to it".to_owned()),
            agents => Some(format!("{agents} agents run it or may go back to it")),
        })
    }
}

impl TakenOver {
    pub fn describe(&self) -> Option<String> {
        let mut examples: Vec<String> = self.examples.iter().map(Uid::to_string).collect();
        examples.extend((self.agents > examples.len() as u64).then(|| "…".to_owned()));
        let (agents, examples) = (self.agents, examples.join(", "));
        (agents > 0).then(|| format!("another family's rollout takes {agents} of its agents ({examples}) and may have to give them back"))
    }
}

/// A rollout whose member list still decides what agents run.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Rollout {
    id: String,
    family: String,
    opened: Epoch,
    /// Otherwise it was rolled back, and only has to return the agents that missed the rollback.
    open: bool,
}

pub(super) fn rollouts_with_members(documents: &Documents) -> Vec<Rollout> {
    let candidates = documents
        .rollouts
        .summaries()
        .filter(|it| it.is_open() || rollout_state(it.state) == State::RolledBack);
    let rollouts = candidates.filter_map(|it| {
        let rollout = &*documents.rollouts.get(&it.id)?.value;
        let is_current = lookup::family(documents, &rollout.family)
            .is_ok_and(|family| family.rollout == rollout.id);
        let open = lookup::is_open(rollout);
        (open || is_current && rollout_state(rollout.state()) == State::RolledBack).then(|| {
            Rollout {
                id: rollout.id.clone(),
                family: rollout.family.clone(),
                opened: Epoch(rollout.opening_epoch),
                open,
            }
        })
    });
    rollouts.collect()
}

#[derive(Serialize, Deserialize)]
struct CountTakenOver(Vec<Rollout>, String);

register!(CountTakenOver, "taken_over");

impl Query for CountTakenOver {
    type Reply = TakenOver;

    fn run(&self, partition: &Partition) -> TakenOver {
        taken_over(&partition.index().read(), &self.0, &self.1)
    }
}

pub(super) fn taken_over(columns: &Columns, rollouts: &[Rollout], family: &str) -> TakenOver {
    let mut found = Vec::new();
    // The family's own rollouts only move agents between its roles.
    for rollout in rollouts.iter().filter(|rollout| rollout.family != family) {
        for list in columns.lists_with_absent(&rollout.id) {
            let taken = list.iter().filter(|(_, member)| {
                member
                    .taken_from
                    .as_ref()
                    .is_some_and(|from| *from.0 == *family)
            });
            // An agent that was forgotten, or has a new uid, is not returned.
            let rows = taken.filter_map(|(uid, _)| columns.agent(uid));
            let owed = rows.filter(|row| {
                rollout.open || came_from(row, Some((rollout.opened, list))).is_some()
            });
            found.extend(owed.map(|row| row.uid));
        }
    }
    let agents = found.len() as u64;
    found.truncate(EXAMPLES_MAX);
    TakenOver {
        agents,
        examples: found,
    }
}

/// [`Usage::owned`] by family, given the IDs of the open rollouts.
#[derive(Serialize, Deserialize)]
struct CountOwned(BTreeSet<String>);

register!(CountOwned, "owned");

impl Query for CountOwned {
    type Reply = BTreeMap<String, u64>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let columns = partition.index().read();
        let owners = columns.agents().filter_map(|row| Some(row.owner()?.0));
        let lists = self.0.iter().filter_map(|id| columns.lists.get(id));
        let previous_owners = lists.flat_map(List::iter).filter_map(|(uid, member)| {
            let previous: &str = &member.taken_from.as_ref()?.0;
            let row = columns.row(uid);
            // An alias is the old uid of an agent that is counted under its new one.
            let is_counted = row.is_some_and(|row| {
                row.alias || row.owner().is_some_and(|(owner, _)| owner == previous)
            });
            (!is_counted).then_some(previous)
        });
        let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
        for family in owners.chain(previous_owners) {
            *counts.entry(family).or_default() += 1;
        }
        counts
            .into_iter()
            .map(|(family, agents)| (family.to_owned(), agents))
            .collect()
    }
}
