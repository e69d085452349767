//! Finds the agents that may still run a bad revision after a rollback, or after a return to an earlier revision.

use std::collections::{BTreeMap, BTreeSet};

use fleet::desired_state::{Deliveries, SnapshotRole};
use fleet::offer::State;
use partition::Partition;
use partition::client::Query;
use partition::control::{Documents, snapshot_roles};
use primitives::digest::Digest;
use proto::api;
use proto::store::{self, Link, Match, RolloutState};
use proto::uid::Uid;
use state::inventory::{Columns, Delivery, Row};

use crate::context::Context;
use crate::revisions::overlay_progress::listed;

const EXAMPLES: usize = 10;

/// Scans every agent. `None` if there is no such agent, or the rollout did not end by going back.
pub fn of(cx: &Context, rollout: &store::Rollout) -> Option<api::RemainingAgents> {
    if !went_back(rollout) {
        return None;
    }

    let mut query = CountRemaining::default();
    {
        let documents = cx.control.read();
        let children = listed(rollout)
            .iter()
            .flat_map(store::OverlayFamily::children);
        for id in children.chain([rollout.id.as_str()]) {
            if let Some(found) = documents.rollouts.get(id) {
                query.add(&documents, &found.value);
            }
        }
    }
    if query.bad.is_empty() {
        return None;
    }

    let mut all = api::RemainingAgents::default();
    for (agents, examples) in cx.gather(&query) {
        all.agents += agents;
        all.examples.extend(examples.iter().map(Uid::to_string));
    }
    all.examples.truncate(EXAMPLES);
    (all.agents > 0).then_some(all)
}

fn went_back(rollout: &store::Rollout) -> bool {
    let state = rollout.state();
    state == RolloutState::RolledBack || state == RolloutState::Completed && rollout.back
}

/// Replies with the number of agents and some examples.
#[derive(Default, serde::Serialize, serde::Deserialize)]
struct CountRemaining {
    rollouts: BTreeSet<String>,
    /// By family, the deliveries that those rollouts took away.
    bad: BTreeMap<String, BTreeSet<Digest>>,
    /// By family, the bad and the good revisions if any has add-ons, whose deliveries are too many to list.
    combined: BTreeMap<String, (Vec<store::Revision>, Vec<store::Revision>)>,
}

partition::client::register!(CountRemaining, "remaining");

impl CountRemaining {
    /// Ignores a rollout once a later one has opened in its family, since that decides what the agents run.
    fn add(&mut self, documents: &Documents, rollout: &store::Rollout) {
        let mut opened = documents.of_family(&rollout.family);
        let newest = opened.find(|it| it.value.prepared).map(|it| &it.value.id);
        if newest != Some(&rollout.id) || !went_back(rollout) || rollout.overlay.is_some() {
            return;
        }

        let (bad, good) = match rollout.state() {
            RolloutState::Completed => (rollout.from, vec![rollout.to]),
            _ => {
                let by_role = rollout.roles.iter().map(|role| role.way_back);
                let good = by_role.chain([rollout.from, rollout.way_back]);
                (rollout.to, good.collect())
            }
        };

        let bad = rollout.replaced.iter().map(|it| it.to).chain([bad]);
        let [bad, good] = [bad.collect(), good].map(|it| revisions(documents, rollout, it));
        if bad
            .iter()
            .chain(&good)
            .flat_map(|it| &it.roles)
            .any(|it| !it.addons.is_empty())
        {
            self.combined
                .insert(rollout.family.clone(), (bad.clone(), good.clone()));
        }

        let [bad, good] = [bad, good].map(|it| deliveries(&it));
        self.rollouts.insert(rollout.id.clone());
        self.bad.insert(rollout.family.clone(), &bad - &good);
    }

    fn includes(
        &self,
        columns: &Columns,
        row: &Row,
        last: &Delivery,
        combined: Option<&[Vec<SnapshotRole>; 2]>,
    ) -> bool {
        let has = |roles: &[SnapshotRole]| roles.iter().any(|it| it.delivers(last.hash));
        let is_bad = |listed: &BTreeSet<Digest>| match combined {
            Some([bad, good]) => has(bad) && !has(good),
            None => listed.contains(&last.hash),
        };

        let is_unconfirmed =
            || !is_confirmed(last.effective, last.state) && self.rollouts.contains(&*last.rollout);
        // A lost agent may still be running, unless it has been replaced.
        let is_replaced = |id: &String| {
            let member = columns.lists.get(id).and_then(|list| list.get(&row.uid));
            member.is_some_and(|member| !member.is_counted(Some(row)))
        };
        (self.bad.get(&*last.family).is_some_and(is_bad) || is_unconfirmed())
            && match row.link {
                Link::Connected => true,
                Link::Left => false,
                _ => !row.has_stopped_cleanly() && !self.rollouts.iter().any(is_replaced),
            }
    }
}

/// Whether an agent runs what it was last sent. The config that an undo takes away often has all of that, and more.
fn is_confirmed(effective: Match, state: State) -> bool {
    match effective {
        Match::Yes => true,
        Match::No => false,
        Match::Unknown | Match::More => state == State::Applied,
    }
}

fn revisions(
    documents: &Documents,
    rollout: &store::Rollout,
    numbers: Vec<u64>,
) -> Vec<store::Revision> {
    let revision = |number| documents.numbered(&rollout.family, number);
    numbers.into_iter().filter_map(revision).cloned().collect()
}

fn deliveries(revisions: &[store::Revision]) -> BTreeSet<Digest> {
    let roles = revisions.iter().flat_map(snapshot_roles);
    let hashes = roles.flat_map(|role| match role.delivery {
        Deliveries::One(hash) => vec![hash],
        Deliveries::WithAddons(all) => all.plain().collect(),
        Deliveries::ByRow(rows) => rows.all().iter().map(|(_, hash)| *hash).collect(),
    });
    hashes.collect()
}

impl Query for CountRemaining {
    type Reply = (u64, Vec<Uid>);

    fn run(&self, partition: &Partition) -> Self::Reply {
        let roles = |of: &[store::Revision]| Vec::from_iter(of.iter().flat_map(snapshot_roles));
        let combined = self
            .combined
            .iter()
            .map(|(family, (bad, good))| (family.as_str(), [roles(bad), roles(good)]));
        let combined = BTreeMap::from_iter(combined);
        let columns = partition.index().read();
        let mut rows = columns.agents().filter(|row| {
            let last = row.delivery.as_deref();
            last.is_some_and(|last| self.includes(&columns, row, last, combined.get(&*last.family)))
        });
        let examples: Vec<Uid> = rows.by_ref().take(EXAMPLES).map(|row| row.uid).collect();
        ((examples.len() + rows.count()) as u64, examples)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extra_settings_confirm_a_return_only_once_it_is_applied() {
        assert!(is_confirmed(Match::More, State::Applied));
        for state in [State::Failed, State::RolledBackByAgent, State::NoAnswer] {
            assert!(!is_confirmed(Match::More, state), "{state:?}");
            assert!(is_confirmed(Match::Yes, state), "{state:?}");
        }
    }
}
