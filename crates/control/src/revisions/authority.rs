//! Decides whether a change to what a family's agents run may take effect now.
//!
//! Waves, the children of an overlay's rollout, pins, labels, ownership overrides and forgotten agents all ask [`missing`].

use std::collections::BTreeSet;

use fleet::governance::freeze;
use fleet::reasons::Waiting;
use fleet::rollout::{Observed, Rollout, State};
use partition::control::overlays::{uses, version_in};
use partition::control::{Documents, plan_spec};
use partition::runtime::possible_times_ms;
use proto::store;

use super::approvals::{approval_request, given};

/// A change to what agents run.
#[derive(Clone, Copy, Default)]
pub struct Change<'a> {
    /// The family whose agents change.
    pub family: &'a str,
    /// Other families that lose agents by it.
    pub takes_from: &'a [String],
    /// What the agents get. `None` if that is not known yet, or comes from no revision.
    pub content: Option<&'a store::Revision>,
    /// How many valid approvals the change has.
    pub approvals: u32,
    pub exempt: Exempt,
}

/// The exemptions that a change can have.
#[derive(Clone, Copy, Default)]
pub struct Exempt {
    /// It returns `family` to content that was stable in it, which needs none of its approvals and passes its freezes.
    pub returns: bool,
    pub freezes: bool,
    pub approvals: bool,
    pub overlays: bool,
}

/// What the change lacks, as reasons to wait. Empty if it may take effect.
pub fn missing(documents: &Documents, change: &Change<'_>) -> Vec<Waiting> {
    let Change { family, exempt, .. } = *change;
    let others = || change.takes_from.iter().map(String::as_str);
    let mut missing = Vec::new();

    let asking = others().chain((!exempt.returns).then_some(family));
    let needed = asking.map(|name| documents.asked_for(name)).max();
    if let Some(needed) = needed.filter(|it| *it > change.approvals && !exempt.approvals) {
        missing.push(Waiting::Approvals {
            done: change.approvals.into(),
            needed: needed.into(),
            voided: 0,
        });
    }

    if let Some(content) = change.content.filter(|_| !exempt.overlays) {
        let mut families = others().chain([family]);
        missing.extend(families.find_map(|name| lacking_overlay(documents, name, content)));
    }

    if !exempt.freezes {
        let families = (family, change.takes_from);
        let blocks_at = |at_ms| {
            freeze::blocks(
                &documents.live_freezes(at_ms),
                families,
                exempt.returns,
                at_ms,
            )
        };
        // A clock that has jumped ends no freeze.
        missing.extend(possible_times_ms().find_map(blocks_at));
    }
    missing
}

/// What a rollout without members waits for. It opens no wave, so it takes effect by completing: the next agents get its revision.
pub(crate) fn awaited_without_waves(
    stored: &store::Rollout,
    rollout: &Rollout,
    observed: &Observed,
) -> Option<Waiting> {
    let has_no_waves = rollout.roles.iter().all(|it| it.wave_ends.is_empty());
    // A rollback needs no authority, and a family without agents must not hold up an overlay.
    let is_own_change = !stored.back && stored.parent.is_empty();
    let waits = rollout.state == State::Running && has_no_waves && is_own_change;
    observed.unauthorised.clone().filter(|_| waits)
}

/// A family's own revision must have the stable versions of its overlays. Another family's may have any version, since an
/// overlay's rollout reaches families one after the other.
fn lacking_overlay(
    documents: &Documents,
    family: &str,
    content: &store::Revision,
) -> Option<Waiting> {
    let is_lacking = |used: &&store::OverlayUse| match content.family == family {
        true => !uses(content).contains(used),
        false => version_in(content, &used.name) == 0,
    };
    let mut required = uses(documents.stable_revision(family)?).iter();
    required.find(is_lacking).map(|it| Waiting::LacksOverlay {
        name: it.name.clone(),
        family: family.to_owned(),
    })
}

impl<'a> Change<'a> {
    /// The next wave of a family's rollout. The child of an overlay's rollout has the authority of its parent.
    pub fn of_wave(documents: &'a Documents, rollout: &'a store::Rollout) -> Self {
        let parent = documents.rollouts.get(&rollout.parent).map(|it| &*it.value);
        let content = documents.revision(&rollout.family, rollout.to);
        let mut change = Change::by(documents, parent.unwrap_or(rollout), &rollout.family);
        change.takes_from = &rollout.takes_from;
        change.content = content.map(|it| &*it.value);
        change.exempt.returns = rollout.back;
        change
    }

    /// A change to a family with the approvals and exemptions of this rollout.
    pub fn by(documents: &Documents, rollout: &store::Rollout, family: &'a str) -> Self {
        // A restart changes no config.
        let is_exempt = rollout.debt.is_some() || rollout.restart.is_some();
        Change {
            family,
            approvals: approvals_of_rollout(documents, rollout),
            exempt: Exempt {
                returns: false,
                freezes: is_exempt
                    || is_urgent_masking(documents, rollout)
                    || rollout.train.as_ref().is_some_and(|it| it.is_return),
                // A tenant's grant stands in for them.
                approvals: is_exempt || rollout.train.is_some(),
                // Only an overlay's rollout changes a family's overlays.
                overlays: rollout.overlay.is_some(),
            },
            ..Change::default()
        }
    }

    /// A family's agent gets a revision outside any rollout. That revision has passed a rollout of its own family, so it
    /// needs approvals only if that is another family.
    pub fn of_move(documents: &Documents, from: &'a str, to: &'a store::Revision) -> Self {
        Change {
            family: from,
            content: Some(to),
            approvals: state::control::count_approvers(documents.original(to)),
            exempt: Exempt {
                approvals: to.family == from,
                ..Exempt::default()
            },
            ..Change::default()
        }
    }
}

/// A leak must not last until a freeze ends. Any other change needs break-glass to pass one.
fn is_urgent_masking(documents: &Documents, rollout: &store::Rollout) -> bool {
    let overlay = || documents.overlay(&rollout.family, rollout.to);
    rollout.plan.as_ref().is_some_and(|plan| plan.urgent)
        && overlay().is_some_and(|it| it.masking().is_some())
}

/// Approvals are bound to the revision and the plan.
fn approvals_of_rollout(documents: &Documents, rollout: &store::Rollout) -> u32 {
    let revision = documents.revision(&rollout.family, rollout.to);
    let Some((revision, plan)) = revision.zip(rollout.plan.as_ref()) else {
        return 0;
    };
    let revision = documents.original(&revision.value);
    let request = approval_request(documents, revision, &plan_spec(plan), 0, false);
    let given = given(revision);
    let valid = given.iter().filter(|it| request.covers(it));
    let approvers: BTreeSet<_> = valid.map(|it| &it.by).collect();
    u32::try_from(approvers.len()).unwrap_or(u32::MAX)
}
