//! Finds the agents that their own family's rollouts leave out, because their variables key has changed or has no row.

use std::collections::BTreeMap;

use fleet::desired_state::{RevisionNumber, SnapshotFamily};
use fleet::reasons::Cause;
use partition::Partition;
use partition::client::Query;
use proto::store;
use state::inventory::Row;
use state::partition::subject_of;

use crate::context::Context;

#[derive(Clone, Copy)]
pub(crate) enum Withheld {
    KeyChanged,
    NoRow,
}

impl Withheld {
    /// Why the family's variables keep this revision from one of its agents, if they do.
    pub(crate) fn of(row: &Row, family: &SnapshotFamily, revision: RevisionNumber) -> Option<Self> {
        row.owner().filter(|(name, _)| *name == family.name)?;
        let roles = family.roles(revision);
        let role = roles
            .iter()
            .find(|it| it.rows().is_some() && it.selector.matches(row))?;
        if row.stopped || role.delivers(row.delivery.as_ref()?.hash) {
            return None;
        }
        match subject_of(row, None).awaits_key_decision(family, role) {
            _ if role.delivery_for(row).is_none() => Some(Self::NoRow),
            true => Some(Self::KeyChanged),
            false => None,
        }
    }

    /// Its status in a certificate.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::KeyChanged => "key changed",
            Self::NoRow => "no row",
        }
    }

    /// Short enough for a table's column.
    pub(crate) fn remedy(self) -> &'static str {
        match self {
            Self::KeyChanged => {
                "its variables key changed: run `muster agents owner AGENT --accept`"
            }
            Self::NoRow => "the variables have no row for it: add one, or restore its key",
        }
    }
}

/// Counts the connected agents, other than its members, from which a rollout's revisions are withheld.
#[derive(serde::Serialize, serde::Deserialize)]
pub(crate) struct CountWithheld {
    rollout: String,
    /// By family.
    revisions: BTreeMap<String, u64>,
}

partition::client::register!(CountWithheld, "withheld");

impl CountWithheld {
    /// `None` if no revision uses variables.
    pub(crate) fn new(cx: &Context, rollout: &store::Rollout) -> Option<Self> {
        let snapshot = cx.snapshot();
        let documents = cx.control.read();
        let mut revisions = BTreeMap::from([(rollout.family.clone(), rollout.to)]);
        for it in rollout.overlay.iter().flat_map(|it| &it.families) {
            if let Some(head) = documents.families.get(&it.family)
                && it.skipped_by.is_empty()
            {
                revisions.insert(it.family.clone(), head.value.stable);
            }
        }

        revisions.retain(|name, number| {
            snapshot.family(name).is_some_and(|family| {
                let roles = family.roles(RevisionNumber(*number));
                roles.iter().any(|it| it.rows().is_some())
            })
        });
        (!revisions.is_empty()).then(|| CountWithheld {
            rollout: rollout.id.clone(),
            revisions,
        })
    }

    /// Blocks like any read of the partitions.
    pub(crate) fn read(&self, cx: &Context) -> u64 {
        cx.gather(self).sum()
    }
}

impl Query for CountWithheld {
    type Reply = u64;

    fn run(&self, partition: &Partition) -> u64 {
        let snapshot = partition.snapshot();
        let columns = partition.index().read();
        let members = columns.lists.get(&self.rollout);
        let withheld = |row: &Row| {
            let (name, _) = row.owner()?;
            let revision = RevisionNumber(*self.revisions.get(name)?);
            Withheld::of(row, snapshot.family(name)?, revision)
        };
        let rows = columns.connected().filter(|row| {
            members.is_none_or(|list| list.get(&row.uid).is_none()) && withheld(row).is_some()
        });
        rows.count() as u64
    }
}

/// Adds these agents to the causes of a rollout that has just completed.
pub(crate) fn add_cause(rollout: &mut store::Rollout, agents: u64) {
    if agents > 0 {
        let mut reasons = rollout.reasons();
        reasons.push(Cause::LeftOutByKey { agents }.into());
        rollout.set_reasons(reasons);
    }
}
