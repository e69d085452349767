//! Finds documents by the names in a request.

use otelconfig::add::secret;
use partition::control::{Documents, rollout_state};
use proto::store::{Family, Revision, RevisionState, Rollout};

use super::refusals::NotFound;

pub fn family<'d>(documents: &'d Documents, name: &str) -> Result<&'d Family, NotFound> {
    let found = documents.families.get(name).map(|doc| &*doc.value);
    found.ok_or_else(|| NotFound::Family(name.to_owned()))
}

/// A family, or the head of `overlay/NAME` or `secret/NAME`.
pub fn head<'d>(documents: &'d Documents, name: &str) -> Result<&'d Family, NotFound> {
    match documents.head(name) {
        Some(doc) => Ok(&doc.value),
        None if secret::is_qualified(name) => Err(NotFound::Secret(name.to_owned())),
        None if is_overlay(name) => Err(NotFound::Overlay(name.to_owned())),
        None => Err(NotFound::Family(name.to_owned())),
    }
}

/// A family's revision or an overlay's version. Number 0 means the latest.
pub fn revision<'d>(
    documents: &'d Documents,
    name: &str,
    number: u64,
) -> Result<&'d Revision, NotFound> {
    let family = head(documents, name)?;
    let found = documents.revision(name, number).map(|doc| &*doc.value);
    found.ok_or_else(|| no_revision(family, number))
}

pub(crate) fn no_revision(family: &Family, number: u64) -> NotFound {
    NotFound::Revision {
        family: family.name.clone(),
        number,
        latest: family.latest,
    }
}

/// Oldest first.
pub fn revisions<'d>(
    documents: &'d Documents,
    family: &str,
) -> impl DoubleEndedIterator<Item = &'d Revision> {
    documents
        .revisions
        .matching(family, |_| true)
        .map(|doc| &*doc.value)
}

/// `id` may also name a family: see [`Documents::find_rollout`].
pub fn rollout<'d>(documents: &'d Documents, id: &str) -> Result<&'d Rollout, NotFound> {
    let found = documents.find_rollout(id).map(|doc| &*doc.value);
    found.ok_or_else(|| NotFound::Rollout(id.to_owned()))
}

/// Newest first: one that has begun, its replacement, which has no member list yet, and the children that mask beside them.
pub fn open_rollouts<'d>(
    documents: &'d Documents,
    family: &str,
) -> impl Iterator<Item = &'d Rollout> {
    let open = documents.rollouts.matching(family, |it| it.is_open());
    open.rev().map(|doc| &*doc.value)
}

/// Newest first, without those for overlays or tenants, and those of a deleted family of the same name.
pub(crate) fn own_rollouts<'d>(
    documents: &'d Documents,
    family: &str,
) -> impl Iterator<Item = &'d Rollout> {
    let created_ms = documents.head(family).map_or(0, |it| it.value.created_ms);
    let own = documents
        .rollouts
        .matching(family, |it| !it.is_child && !it.is_train);
    own.rev()
        .map(|doc| &*doc.value)
        .take_while(move |it| it.created_ms >= created_ms)
}

/// Whether the family's operators have started it, and not an overlay or the family's tenants.
pub fn is_own_change(rollout: &Rollout) -> bool {
    rollout.parent.is_empty() && rollout.train.is_none()
}

pub fn is_open(rollout: &Rollout) -> bool {
    !rollout_state(rollout.state()).is_final()
}

/// Whether an operator or a restore halted it while it was rolling back.
pub(crate) fn is_halted_in_rollback(rollout: &Rollout) -> bool {
    rollout.roll_back.as_ref().is_some_and(|back| back.halted)
}

/// Whether a rollout of the revision has ever completed.
pub(crate) fn was_active(revision: &Revision) -> bool {
    matches!(
        revision.state(),
        RevisionState::Active | RevisionState::Superseded
    )
}

/// Whether this name, given in place of a family's, is that of an overlay. A secret is rolled out as one.
pub fn is_overlay(name: &str) -> bool {
    name.starts_with(otelconfig::add::overlay::PREFIX) || secret::is_qualified(name)
}

pub(crate) fn open_waves(stored: &Rollout) -> u32 {
    stored.roles.iter().map(|role| role.open_waves).sum()
}

/// The rollout only halts if other waves still run the revision. It keeps the cause of the rollback.
/// After the rollback of one wave among several, the rollout stays open.
pub(crate) fn halts_after_rollback(stored: &Rollout) -> bool {
    stored
        .roll_back
        .as_ref()
        .is_some_and(|it| !it.all && open_waves(stored) > 1)
}
