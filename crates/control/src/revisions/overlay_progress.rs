//! The status of each family in an overlay's rollout. It is derived from the family's stable revision and rollouts, so a
//! new leader needs no memory, and a family that is created meanwhile needs no special case.

use std::collections::{BTreeMap, BTreeSet};

use fleet::bucket::{Bucket, Counts};
use fleet::reasons::Waiting;
use fleet::rollout::State;
use otelconfig::add::overlay::Overlay;
use otelconfig::add::overlay::stages::{self, Status};
use otelconfig::add::secret;
use partition::control::overlays::{is_behind, version_in};
use partition::control::{Documents, rollout_state};
use prost::Message;
use proto::api::LeakTestResult;
use proto::store::{self, OverlayFamily};

use super::authority::{self, Change};
use super::beside;
use crate::documents::lookup;

/// A parent with what its families' statuses depend on.
pub struct ParentProgress<'d> {
    pub(crate) documents: &'d Documents,
    pub(crate) parent: &'d store::Rollout,
    target: Option<Overlay>,
    /// By family, the newest open rollout that a child must wait for or run beside.
    open: BTreeMap<&'d str, &'d store::Rollout>,
    /// See [`beside::is_allowed`].
    runs_beside: bool,
    /// The parent's approvals and exemptions, for any family.
    authority: Change<'d>,
}

/// A revision that a family's agents run, and that a child replaces.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Base {
    Stable,
    /// That of the family's open rollout.
    Target,
}

impl<'d> ParentProgress<'d> {
    pub fn new(documents: &'d Documents, parent: &'d store::Rollout) -> Self {
        let runs_beside = beside::is_allowed(documents, parent);
        let is_in_the_way = |it: &&store::Rollout| match it.parent.is_empty() {
            // A rollout that has not begun gets the masking when it does.
            true => it.prepared || !runs_beside,
            false => it.parent != parent.id || it.beside.is_empty(),
        };
        let open = documents
            .rollouts
            .open()
            .map(|doc| &*doc.value)
            .filter(is_in_the_way);

        let mut authority = Change::by(documents, parent, "");
        // Until it opens, a rollout to a newer version waits for the approvals of all its families together.
        authority.exempt.approvals |= !parent.prepared && !parent.back;
        ParentProgress {
            target: documents.overlay(&parent.family, parent.to),
            open: open.map(|it| (it.family.as_str(), it)).collect(),
            runs_beside,
            authority,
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
                had: self.had(name),
                ..OverlayFamily::default()
            };
            let has_version = |it: &&store::Rollout| self.version_of(it) != 0;
            let is_selected = |it: &Overlay| self.documents.selects(it, name);
            let is_concerned = self.target.as_ref().is_some_and(is_selected)
                || family.had != 0
                || self.open.get(&**name).is_some_and(has_version);
            if is_concerned && self.status(&family) != Status::Gone {
                families.push(family);
            }
        }
        families
    }

    /// Whether the parent lists every family that it concerns, and all of them have settled.
    pub(crate) fn may_complete(&self) -> bool {
        let families = self.families();
        families.len() == listed(self.parent).len()
            && families.iter().all(|it| self.status(it).is_settled())
    }

    /// The version that a rollback would return the family to. A secret stays in every config that refers to it.
    fn had(&self, family: &str) -> u64 {
        let name = &self.parent.family;
        let is_new_to_secret = || {
            self.target
                .as_ref()
                .is_some_and(|it| it.is_secret() && self.documents.selects(it, family))
        };
        match self.documents.adopted(family, name) {
            0 if is_new_to_secret() => self.documents.stable_number(name),
            adopted => adopted,
        }
    }

    /// Like [`Self::families`], for a parent that was read before the documents, and may not list its newest children.
    pub fn families_with_new_children(&self) -> Vec<OverlayFamily> {
        let mut families = self.families();
        for family in &mut families {
            let open = lookup::open_rollouts(self.documents, &family.family);
            for child in Vec::from_iter(open.filter(|it| it.parent == self.parent.id)) {
                list_child(family, child);
            }
        }
        families
    }

    /// The version that the family must end with; 0: none. It keeps one that differs only in its exceptions.
    pub fn wanted(&self, family: &OverlayFamily) -> u64 {
        let version = match &self.target {
            _ if self.parent.roll_back.is_some() => family.had,
            Some(target) if self.documents.selects(target, &family.family) => self.parent.to,
            // The family has stopped using the secret, so any version will do.
            _ if secret::is_qualified(&self.parent.family) => self.parent.to,
            _ => 0,
        };
        let adopted = self.documents.adopted(&family.family, &self.parent.family);
        if self.is_equivalent(adopted, version) {
            adopted
        } else {
            version
        }
    }

    /// Whether only the exceptions change for this family. A restart of the stable version still tests it.
    pub fn keeps_version(&self, family: &OverlayFamily) -> bool {
        let name = &self.parent.family;
        let to = self.parent.to;
        let stable = self.documents.stable_number(name);
        let adopted = self.documents.adopted(&family.family, name);
        stable != to
            && self.is_equivalent(stable, to)
            && adopted != 0
            && self.wanted(family) == adopted
    }

    /// Whether it rolls the stable version out again. That is for the agents that lack it, as after the end of a pin.
    pub(crate) fn is_restart(&self) -> bool {
        let has_ended = self.parent.prepared && rollout_state(self.parent.state()).is_final();
        !has_ended
            && self.parent.roll_back.is_none()
            && self.documents.stable_number(&self.parent.family) == self.parent.to
    }

    fn is_equivalent(&self, one: u64, other: u64) -> bool {
        self.documents
            .is_equivalent(&self.parent.family, one, other)
    }

    /// The newest child for its stable revision, and that for the target of its open rollout.
    pub fn children(
        &self,
        family: &OverlayFamily,
    ) -> impl Iterator<Item = &'d store::Rollout> + Clone {
        let rollouts = &self.documents.rollouts;
        family
            .children()
            .filter_map(|id| Some(&*rollouts.get(id)?.value))
    }

    /// The child that stands for the family: one that has stopped, or else one that is running.
    pub fn child(&self, family: &OverlayFamily) -> Option<&'d store::Rollout> {
        self.children(family)
            .min_by_key(|it| match rollout_state(it.state()) {
                State::Superseded => 3,
                State::Completed => 2,
                State::Planned | State::Running => 1,
                _ => 0,
            })
    }

    /// The family's open rollout, if the children run beside it.
    pub(crate) fn beside(&self, family: &OverlayFamily) -> Option<&'d store::Rollout> {
        let open = self.open.get(family.family.as_str()).copied();
        open.filter(|it| self.runs_beside && beside::can_wait(self.documents, it, self.parent))
    }

    /// `None` if the family has no such revision.
    pub(crate) fn revision(
        &self,
        family: &OverlayFamily,
        base: Base,
    ) -> Option<&'d store::Revision> {
        match base {
            Base::Stable => self.documents.stable_revision(&family.family),
            Base::Target => self
                .documents
                .numbered(&family.family, self.beside(family)?.to),
        }
    }

    /// The version of the overlay that a family's rollout delivers.
    pub fn version_of(&self, rollout: &store::Rollout) -> u64 {
        let revision = self.documents.revision(&rollout.family, rollout.to);
        revision.map_or(0, |doc| version_in(&doc.value, &self.parent.family))
    }

    pub fn status(&self, family: &OverlayFamily) -> Status {
        use Status::{Busy, Done, Failed, Gone, Open, Pending, Skipped};
        if !family.skipped_by.is_empty() {
            return Skipped;
        }

        let both = [Base::Stable, Base::Target].map(|it| self.status_of(family, it));
        let is_active = self.documents.stable_revision(&family.family).is_some();
        let mut unsettled = [Failed, Pending, Open, Busy].into_iter();
        // A family's first rollout, which has the right version, may wait for approvals for a long time.
        unsettled
            .find(|it| both.contains(it))
            .unwrap_or(if is_active { Done } else { Gone })
    }

    /// `Done` if the family has no such revision.
    pub(crate) fn status_of(&self, family: &OverlayFamily, base: Base) -> Status {
        let wanted = self.wanted(family);
        let child = self
            .children(family)
            .find(|it| it.updates_target == (base == Base::Target));
        if child.is_some_and(lookup::is_open) {
            return Status::Open;
        }
        let is_repeated = child.is_none()
            && family.changes
            && self.is_restart()
            && self.revision(family, base).is_some();
        if !self.lacks(family, base, wanted) && !is_repeated {
            return Status::Done;
        }

        let has_failed = |it: &store::Rollout| {
            !matches!(
                rollout_state(it.state()),
                State::Completed | State::Superseded
            ) && self.version_of(it) == wanted
                && !beside::is_outdated(self.documents, it)
        };
        if !family.error.is_empty() || !family.retry && child.is_some_and(has_failed) {
            return Status::Failed;
        }

        match self.waits_for(family) {
            Some(_) => Status::Busy,
            None => Status::Pending,
        }
    }

    fn lacks(&self, family: &OverlayFamily, base: Base, wanted: u64) -> bool {
        let stable = self.documents.stable_revision(&family.family);
        // An ordinary child is the family's only open rollout, and its own status covers it.
        let open = self.open.get(family.family.as_str());
        let open = open.filter(|it| it.id != family.child);

        let name = &self.parent.family;
        let target = open.and_then(|it| self.documents.numbered(&it.family, it.to));
        match (base, stable) {
            (Base::Stable, _) => stable.is_some_and(|it| is_behind(it, name, wanted)),
            (Base::Target, Some(_)) => target.is_some_and(|it| is_behind(it, name, wanted)),
            (Base::Target, None) => target.is_some_and(|it| {
                is_behind(it, name, wanted) && !self.is_equivalent(version_in(it, name), wanted)
            }),
        }
    }

    /// What keeps a child from starting, for display.
    pub fn waits_for(&self, family: &OverlayFamily) -> Option<String> {
        let open = self.open.get(family.family.as_str());
        if let Some(open) = open.filter(|_| self.beside(family).is_none()) {
            let state = rollout_state(open.state()).name();
            return Some(format!("its rollout {} is {state}", open.id));
        }

        let missing = self.missing(family).into_iter().next()?;
        Some(match missing {
            Waiting::Freeze { name, .. } => format!("freeze `{name}` holds it"),
            Waiting::Approvals { done, needed, .. } => format!(
                "it requires {}, and version {} has {done} for this plan",
                primitives::wording::plural(needed, "approval"),
                self.parent.to
            ),
            other => other.to_string(),
        })
    }

    /// The authority that a child in this family lacks.
    fn missing(&self, family: &OverlayFamily) -> Vec<Waiting> {
        let mut change = Change {
            family: &family.family,
            ..self.authority
        };
        change.exempt.returns = self.is_return(family);
        authority::missing(self.documents, &change)
    }

    /// The most approvals that a family which has yet to start is waiting for.
    pub fn awaited_approvals(&self) -> u32 {
        let families = self.families().into_iter();
        let waiting = families.filter(|it| self.status(it) == Status::Busy && !self.is_return(it));
        let required = waiting.map(|it| self.documents.asked_for(&it.family));
        required.max().unwrap_or(0)
    }

    /// Whether a child would return the family to a version of the overlay that was stable in it. Going back to a version
    /// that the family never had is an ordinary change.
    pub fn is_return(&self, family: &OverlayFamily) -> bool {
        let name = &family.family;
        let wanted = self.wanted(family);
        let has_run = || {
            let rollouts = self.documents.of_family(name).map(|it| &*it.value);
            let completed = rollouts.filter(|it| rollout_state(it.state()) == State::Completed);
            let numbers = completed.flat_map(|it| [it.from, it.to]);
            let mut revisions = numbers.flat_map(|at| self.documents.numbered(name, at));
            revisions.any(|it| {
                lookup::was_active(it)
                    && self.is_equivalent(version_in(it, &self.parent.family), wanted)
            })
        };
        self.parent.roll_back.is_some() || self.parent.back && has_run()
    }

    pub fn for_stages(&self, families: &[OverlayFamily]) -> Vec<stages::Family> {
        let family = |it: &OverlayFamily| stages::Family {
            status: self.status(it),
            // A rollback has no canary family.
            changes: it.changes
                && self.parent.roll_back.is_none()
                && (self.child(it).is_none() || !self.children(it).all(proved_nothing)),
            has_passed_canary: self.children(it).any(has_passed_canary),
        };
        families.iter().map(family).collect()
    }
}

/// A role without waves is done at once, and proves nothing.
fn has_passed_canary(child: &store::Rollout) -> bool {
    let has_passed = |role: &store::RoleProgress| {
        !role.wave_ends.is_empty() && (role.done && !role.accepted_untested || role.open_waves > 1)
    };
    rollout_state(child.state()) == State::Running && child.roles.iter().any(has_passed)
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

/// Makes this the family's newest child for its revision.
pub(crate) fn list_child(family: &mut OverlayFamily, child: &store::Rollout) {
    match child.updates_target {
        true => family.target_child.clone_from(&child.id),
        false => family.child.clone_from(&child.id),
    }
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
        .filter_map(|bytes| LeakTestResult::decode(&bytes[..]).ok())
}

pub fn is_urgent(parent: &store::Rollout) -> bool {
    parent.plan.as_ref().is_some_and(|plan| plan.urgent)
}

/// Whether a child must be rolled back: its parent was replaced or is rolling back, or its family was skipped.
pub fn is_unwanted(documents: &Documents, child: &store::Rollout) -> bool {
    let Some(parent) = documents.rollouts.get(&child.parent).map(|doc| &*doc.value) else {
        return false;
    };
    let is_listed = |it: &&OverlayFamily| it.children().any(|id| id == child.id);
    let Some(family) = listed(parent).iter().find(is_listed) else {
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
    newest_children(documents, parent).filter(|doc| lookup::is_open(&doc.value))
}

/// The children of a parent, without those that a later attempt has replaced.
pub fn newest_children<'d>(
    documents: &'d Documents,
    parent: &'d store::Rollout,
) -> impl Iterator<Item = &'d partition::control::Doc<store::Rollout>> {
    let ids = listed(parent).iter().flat_map(OverlayFamily::children);
    ids.filter_map(|id| documents.rollouts.get(id))
}

#[cfg(test)]
mod tests {
    use partition::control::Doc;

    use super::*;

    fn doc<T>(value: T) -> Doc<T> {
        Doc {
            version: 1,
            value: value.into(),
        }
    }

    #[test]
    fn a_family_that_has_just_become_stable_with_the_version_is_listed_before_the_end() {
        let revision = store::Revision {
            composition: Some(store::Composition {
                secrets: vec![store::OverlayUse {
                    name: "secret/key".into(),
                    version: 1,
                    ..Default::default()
                }],
                ..Default::default()
            }),
            ..Default::default()
        };
        let head = store::Family {
            stable: 1,
            ..Default::default()
        };
        let mut documents = Documents::default();
        documents.revisions.insert(("web".into(), 1), doc(revision));
        documents.families.insert("web".into(), doc(head));

        let mut parent = store::Rollout {
            family: "secret/key".into(),
            to: 1,
            state: store::RolloutState::Running.into(),
            ..Default::default()
        };
        let progress = ParentProgress::new(&documents, &parent);
        let families = progress.families();
        assert_eq!(progress.status(&families[0]), Status::Done);
        assert!(!progress.may_complete());

        parent.overlay = Some(store::OverlayProgress { families });
        assert!(ParentProgress::new(&documents, &parent).may_complete());
    }

    #[test]
    fn a_child_that_is_newer_than_the_copy_of_its_parent_is_open() {
        let families = vec![OverlayFamily {
            family: "web".into(),
            ..OverlayFamily::default()
        }];
        let parent = store::Rollout {
            id: "ro-1".into(),
            family: "overlay/pii".into(),
            overlay: Some(store::OverlayProgress { families }),
            ..store::Rollout::default()
        };
        for (started_by, is_own) in [("ro-1", true), ("ro-0", false), ("", false)] {
            let id = "ro-2".to_owned();
            let value = std::sync::Arc::new(store::Rollout {
                id: id.clone(),
                parent: started_by.into(),
                family: "web".into(),
                state: store::RolloutState::Planned.into(),
                ..store::Rollout::default()
            });
            let mut documents = Documents::default();
            documents.rollouts.insert(&id, Doc { version: 1, value });
            let progress = ParentProgress::new(&documents, &parent);
            let status = progress.status(&progress.families_with_new_children()[0]);
            assert_eq!(status == Status::Open, is_own, "{started_by}");
        }
    }
}
