//! The status of each family in an overlay's rollout. It is derived from the family's stable revision and rollouts, so a
//! new leader needs no memory, and a family that is created meanwhile needs no special case.

use std::collections::{BTreeMap, BTreeSet};

use fleet::bucket::{Bucket, Counts};
use fleet::governance::freeze::Freeze;
use fleet::overlay::Overlay;
use fleet::overlay::stages::{self, Status};
use fleet::rollout::State;
use partition::control::overlays::version_in;
use partition::control::{Documents, rollout_state};
use partition::ledger::now_ms;
use prost::Message;
use proto::api::LeakTestResult;
use proto::store::{self, OverlayFamily};

/// A parent with what its families' statuses depend on.
pub struct Progress<'d> {
    documents: &'d Documents,
    parent: &'d store::Rollout,
    target: Option<Overlay>,
    /// The open rollouts, by family.
    open: BTreeMap<&'d str, &'d store::Rollout>,
    /// Those that hold this rollout's children.
    freezes: Vec<Freeze>,
}

impl<'d> Progress<'d> {
    pub fn new(documents: &'d Documents, parent: &'d store::Rollout) -> Self {
        let rollouts = documents.rollouts.values().map(|doc| &*doc.value);
        let open = rollouts.filter(|it| !rollout_state(it.state()).is_final());
        let passes_freezes = parent.back || parent.roll_back.is_some() || is_urgent(parent);
        Progress {
            target: documents.overlay(&parent.family, parent.to),
            open: open.map(|it| (it.family.as_str(), it)).collect(),
            freezes: if passes_freezes {
                vec![]
            } else {
                documents.live_freezes(now_ms())
            },
            documents,
            parent,
        }
    }

    /// The families that the parent lists, then those that it has come to concern.
    pub fn families(&self) -> Vec<OverlayFamily> {
        let mut families = listed(self.parent).to_vec();
        if self.parent.roll_back.is_some() || rollout_state(self.parent.state()).is_final() {
            return families;
        }
        let known: BTreeSet<&str> = listed(self.parent)
            .iter()
            .map(|it| it.family.as_str())
            .collect();
        for name in self
            .documents
            .families
            .keys()
            .filter(|name| !known.contains(name.as_str()))
        {
            let family = OverlayFamily {
                family: name.clone(),
                had: self.documents.adopted(name, &self.parent.family),
                ..OverlayFamily::default()
            };
            let has_version = |it: &&store::Rollout| self.version_of(it) != 0;
            let is_concerned = self.wanted(&family) != 0
                || family.had != 0
                || self.open.get(&**name).is_some_and(has_version);
            if is_concerned && self.status(&family) != Status::Gone {
                families.push(family);
            }
        }
        families
    }

    /// The version that the family must end with; 0: none.
    pub fn wanted(&self, family: &OverlayFamily) -> u64 {
        match &self.target {
            _ if self.parent.roll_back.is_some() => family.had,
            Some(target) if target.selects(&family.family) => self.parent.to,
            _ => 0,
        }
    }

    pub fn child(&self, family: &OverlayFamily) -> Option<&'d store::Rollout> {
        self.documents
            .rollouts
            .get(&family.child)
            .map(|doc| &*doc.value)
    }

    /// The version of the overlay that a family's rollout delivers.
    pub fn version_of(&self, rollout: &store::Rollout) -> u64 {
        let revision = self.documents.revision(&rollout.family, rollout.to);
        revision.map_or(0, |doc| version_in(&doc.value, &self.parent.family))
    }

    pub fn status(&self, family: &OverlayFamily) -> Status {
        let (name, wanted) = (family.family.as_str(), self.wanted(family));
        let (child, open) = (self.child(family), self.open.get(name));
        let is_active = self.documents.stable_revision(name).is_some();
        if !family.skipped_by.is_empty() {
            return Status::Skipped;
        }
        if child.is_some_and(|it| !rollout_state(it.state()).is_final()) {
            return Status::Open;
        }
        let has_wanted = self.documents.adopted(name, &self.parent.family) == wanted;
        if has_wanted && open.is_none_or(|it| self.version_of(it) == wanted) && is_active {
            return Status::Done;
        }
        // A family's first rollout, which has the right version, may wait for approvals for a long time.
        if !is_active && open.is_none_or(|it| self.version_of(it) == wanted) {
            return Status::Gone;
        }
        let has_failed = |it: &store::Rollout| {
            rollout_state(it.state()) != State::Completed && self.version_of(it) == wanted
        };
        if !family.error.is_empty() || !family.retry && child.is_some_and(has_failed) {
            return Status::Failed;
        }
        match self.waits_for(name) {
            Some(_) => Status::Busy,
            None => Status::Pending,
        }
    }

    /// What keeps a child from starting, for display.
    pub fn waits_for(&self, family: &str) -> Option<String> {
        if let Some(open) = self.open.get(family) {
            let state = rollout_state(open.state()).name();
            return Some(format!("its rollout {} is {state}", open.id));
        }
        let freeze = self.freezes.iter().find(|it| it.holds(family, now_ms()))?;
        Some(format!("freeze `{}` holds it", freeze.name))
    }

    pub fn for_stages(&self, families: &[OverlayFamily]) -> Vec<stages::Family> {
        let family = |it: &OverlayFamily| stages::Family {
            status: self.status(it),
            // A rollback has no canary family.
            changes: it.changes
                && self.parent.roll_back.is_none()
                && !self.child(it).is_some_and(proved_nothing),
        };
        families.iter().map(family).collect()
    }
}

/// Whether a child completed without updating any agent, because all were away, pinned or left out.
fn proved_nothing(child: &store::Rollout) -> bool {
    let mut waves = child
        .ended_counts
        .iter()
        .map(|it| Counts::from_members(&it.members));
    rollout_state(child.state()) == State::Completed
        && waves.all(|it| it.of(Bucket::Converged) == 0)
}

/// The families of a parent, as stored. Empty for any other rollout.
pub fn listed(parent: &store::Rollout) -> &[OverlayFamily] {
    parent.overlay.as_ref().map_or(&[], |it| &it.families)
}

/// The leak tests of a family's composed configs.
pub fn results(family: &OverlayFamily) -> impl Iterator<Item = LeakTestResult> {
    family
        .tests
        .iter()
        .filter_map(|bytes| LeakTestResult::decode(bytes.as_slice()).ok())
}

pub fn is_urgent(parent: &store::Rollout) -> bool {
    parent.plan.as_ref().is_some_and(|plan| plan.urgent)
}

/// Whether a child must be rolled back: its parent was replaced or is rolling back, or its family was skipped.
pub fn is_unwanted(documents: &Documents, child: &store::Rollout) -> bool {
    let Some(parent) = documents.rollouts.get(&child.parent).map(|doc| &*doc.value) else {
        return false;
    };
    let Some(family) = listed(parent).iter().find(|it| it.child == child.id) else {
        return true;
    };
    let delivers = documents
        .revision(&child.family, child.to)
        .map_or(0, |it| version_in(&it.value, &parent.family));
    rollout_state(parent.state()).is_final()
        || !family.skipped_by.is_empty()
        || parent.roll_back.is_some() && delivers != family.had
}

/// The children of a parent that have not ended.
pub fn open_children<'d>(
    documents: &'d Documents,
    parent: &'d store::Rollout,
) -> impl Iterator<Item = &'d partition::control::Doc<store::Rollout>> {
    let children = listed(parent)
        .iter()
        .filter_map(|it| documents.rollouts.get(&it.child));
    children.filter(|doc| !rollout_state(doc.value.state()).is_final())
}
