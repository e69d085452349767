//! Which agents a rollout can restart in waves.

use std::collections::BTreeSet;

use fleet::desired_state::Snapshot;
use fleet::governance::pin;
use partition::client::Query;
use partition::{Candidate, Partition};
use primitives::selector::Selector;
use proto::opamp::AgentCapabilities;
use proto::store::{self, Link};
use proto::uid::Uid;
use serde::{Deserialize, Serialize};
use state::inventory::Row;
use state::partition::subject_of;

use crate::context::Context;

/// How an agent can be restarted.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Restartable {
    /// By a rollout of this family.
    InWaves(String),
    /// It belongs to this family, but is not connected.
    Away(String),
    /// No gate could judge it, or it has nothing to lose.
    AtOnce,
    /// A wave would give it another config.
    NotStable,
    Pinned,
}

/// Classifies the agents of a restart.
#[derive(Serialize, Deserialize)]
pub(crate) struct Classify {
    uids: Vec<Uid>,
    selector: String,
}

partition::client::register!(Classify, "classify_restart");

impl Classify {
    pub fn of(restart: &store::Restart) -> Self {
        Classify {
            uids: restart
                .uids
                .iter()
                .flat_map(|it| Uid::from_wire(it))
                .collect(),
            selector: restart.selector.clone(),
        }
    }
}

impl Query for Classify {
    type Reply = Vec<(Uid, Restartable)>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let snapshot = partition.snapshot();
        let columns = partition.index().read();
        let classified = |row: &Row| (row.uid, classify(row, &snapshot));
        if self.selector.is_empty() {
            return self
                .uids
                .iter()
                .filter_map(|it| columns.agent(it))
                .map(classified)
                .collect();
        }
        let selector = Selector::from_stored(&self.selector);
        columns
            .agents()
            .filter(|it| selector.matches(*it))
            .map(classified)
            .collect()
    }
}

fn classify(row: &Row, snapshot: &Snapshot) -> Restartable {
    let family = row
        .owner()
        .and_then(|(name, role)| Some((snapshot.family(name)?, role)));
    let found = family.and_then(|(family, role)| Some((family, family.stable?, role)));
    let Some((family, stable, role)) =
        found.filter(|_| row.can(AgentCapabilities::AcceptsRestartCommand))
    else {
        return Restartable::AtOnce;
    };

    let stable = family
        .role(stable, role)
        .and_then(|it| subject_of(row, None).kept_delivery(family, it));
    if row.link != Link::Connected {
        Restartable::Away(family.name.clone())
    } else if !row.healthy || row.stopped {
        Restartable::AtOnce
    } else if pin::of(&snapshot.pins, &family.name, row.uid.as_bytes(), row).is_some() {
        Restartable::Pinned
    } else if row.delivery.as_ref().map(|it| it.hash) != stable {
        Restartable::NotStable
    } else {
        Restartable::InWaves(family.name.clone())
    }
}

/// Leaves the candidates that a restart is for. They already run its revision, but each must go through a wave.
pub(crate) fn keep_members(
    cx: &Context,
    restart: &store::Restart,
    candidates: &mut [Vec<Candidate>],
) {
    let classified = cx.gather(&Classify::of(restart)).flatten();
    let listed =
        classified.filter(|(_, it)| matches!(it, Restartable::InWaves(_) | Restartable::Away(_)));
    let listed = BTreeSet::from_iter(listed.map(|(uid, _)| uid));

    for of_partition in candidates {
        of_partition
            .retain(|it| it.owned && (it.unchanged || !it.reachable) && listed.contains(&it.uid));
        of_partition.iter_mut().for_each(|it| it.unchanged = false);
    }
}
