//! The desired-state snapshot that the control group publishes to every partition.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Assignment, Claim, Families, Owner, Ownership, SnapshotFamily, SnapshotRollout};
use primitives::digest::Digest;
use primitives::selector::{Facts, Selector};

/// Enough for a thousand changes a second for 8,900 years.
const COUNTER_BITS: u32 = 48;

/// Everything that a partition needs to decide what its agents should run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Snapshot {
    /// Offers carry the epoch and are fenced by it.
    pub epoch: Epoch,
    pub families: Families,
    /// Only pins that have not expired.
    pub pins: Vec<SnapshotPin>,
    /// Selector pins that have ended since their family last completed a rollout. Their agents wait for the next rollout,
    /// so that an expiry does not update them all at once, unattended.
    pub lapsed: Vec<ExpiredPin>,
    /// The keys of each config map that is meant for an opamp-bridge, by delivery hash.
    pub resources: BTreeMap<Digest, BTreeSet<String>>,
}

/// The version of a snapshot. The upper 16 bits count restores from backup, so a restored cluster's epochs are higher than
/// any that it used before.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Epoch(pub u64);

/// Counts from 1 within a family.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RevisionNumber(pub u64);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotPin {
    pub family: String,
    pub target: PinTarget,
    pub revision: RevisionNumber,
    /// The same revision with earlier versions of its secrets.
    pub earlier_forms: Vec<RevisionNumber>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PinTarget {
    /// One agent, by uid. It is offered the pinned revision.
    Agent([u8; 16]),
    /// Matching agents are only withheld other revisions, because moving many agents needs waves and gates.
    Selected(Selector),
}

/// A selector pin that has expired or was removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpiredPin {
    pub pin: SnapshotPin,
    /// Agents that joined the family from this epoch on were never pinned.
    pub ended: Epoch,
}

impl Snapshot {
    pub fn family(&self, name: &str) -> Option<&SnapshotFamily> {
        self.families.named(name)
    }

    pub fn rollout(&self, id: &str) -> Option<(&SnapshotFamily, &SnapshotRollout)> {
        let family = self.families.with_rollout(id)?;
        Some((family, family.rollouts().find(|it| it.id == id)?))
    }

    /// The families whose selectors match an agent, highest precedence first. One that has given the agent back is left out.
    pub fn claims(&self, facts: &impl Facts) -> Vec<Claim<'_>> {
        let families = self.families.candidates(facts);
        let mut claims: Vec<_> = families.filter_map(|family| family.claim(facts)).collect();
        self.drop_yielding(&mut claims);
        claims
    }

    /// Whether both snapshots give every agent the same desired state, so that cached results stay valid. Many changes,
    /// such as recording soak time, only raise the epoch.
    pub fn is_equivalent(&self, other: &Snapshot) -> bool {
        self.epoch.incarnation() == other.epoch.incarnation()
            && self.families == other.families
            && self.pins == other.pins
            && self.lapsed == other.lapsed
    }

    /// Picks the assignment that applies to an agent that is a member of several rollouts. A takeover applies once its wave
    /// is open, unless an override blocks it. Until then the rollout of the agent's owner applies.
    pub fn effective_assignment<'a>(
        &self,
        ownership: Ownership<'_>,
        assignments: &[Assignment<'a>],
    ) -> Option<Assignment<'a>> {
        let families = self
            .families
            .with_rollouts(assignments.iter().map(|it| it.rollout));
        let memberships = || {
            families.clone().filter_map(|family| {
                family.rollouts().find_map(|rollout| {
                    let assignment = assignments.iter().find(|it| it.rollout == rollout.id)?;
                    Some((family, rollout, assignment))
                })
            })
        };
        let owner = ownership.owner;
        let takeover = memberships().find(|(family, rollout, assignment)| {
            rollout.is_offering(assignment)
                && owner.is_none_or(|owner| {
                    self.is_takeover(&family.name, assignment.taken_from, owner)
                })
                && !ownership.blocks_move(rollout, (&family.name, assignment.role))
        });
        let is_owner = |family: &SnapshotFamily| owner.is_none_or(|owner| owner.0 == family.name);
        // A member that has returned to its earlier family follows that family's rollouts, unless the return is being undone.
        let returned = memberships().find(|(family, rollout, _)| {
            owner.is_some_and(|owner| family.gives_back(rollout.to, owner.0))
        });
        let chosen = takeover
            .or(returned.filter(|(_, rollout, _)| rollout.rolls_back && !rollout.ended))
            .or_else(|| memberships().find(|(family, ..)| is_owner(family)))
            .or(returned);
        chosen.map(|(.., assignment)| *assignment)
    }

    /// Whether a rollout of family `taker` that listed an agent as `taken_from` may take it from its current `owner`. The
    /// two differ if the other family has renamed or split the role in the meantime, which must not cancel the takeover.
    pub(super) fn is_takeover(
        &self,
        taker: &str,
        taken_from: Option<Owner<'_>>,
        owner: Owner<'_>,
    ) -> bool {
        let Some(from) = taken_from.filter(|from| from.0 == owner.0) else {
            return false;
        };
        let was_renamed = |family: &SnapshotFamily| {
            let lacks_new_role = |stable| family.role(stable, owner.1).is_none();
            family.has_removed(from.1) || family.stable.is_some_and(lacks_new_role)
        };
        from == owner || from.0 != taker && self.family(from.0).is_some_and(was_renamed)
    }
}

impl Epoch {
    pub fn new(incarnation: u16, counter: u64) -> Self {
        Epoch(u64::from(incarnation) << COUNTER_BITS | counter & ((1 << COUNTER_BITS) - 1))
    }

    pub fn next(self) -> Self {
        Epoch(self.0.saturating_add(1))
    }

    /// The number of restores from a backup before this epoch.
    pub fn incarnation(self) -> u16 {
        u16::try_from(self.0 >> COUNTER_BITS).unwrap_or(u16::MAX)
    }
}

impl RevisionNumber {
    /// Reads a stored number, where 0 means no revision.
    pub fn stored(number: u64) -> Option<Self> {
        (number != 0).then_some(RevisionNumber(number))
    }
}
