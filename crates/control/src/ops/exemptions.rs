//! Keeps a team's role from ending masking, and from bringing further agents under an exception or into an excluded family.

use otelconfig::judge::exception::Exception;
use partition::control::Documents;
use partition::control::overlays::exceptions;
use partition::ledger::now_ms;
use primitives::selector::Selector;
use proto::api::{Finding, FindingKind};
use proto::store;

use crate::context::Context;
use crate::documents::refusals::Denied;
use crate::preview::Preview;
use crate::revisions::checks;
use crate::rollout::evidence::has_open_leak;
use crate::survey::scope::accepted_versions;
use crate::survey::starts;

/// The versions of each overlay that agents can run, and its latest, so that a team cannot get ahead of that rollout.
fn overlays(documents: &Documents) -> impl Iterator<Item = (&String, &store::OverlaySpec)> {
    documents.overlays.iter().flat_map(move |(name, head)| {
        let versions = accepted_versions(documents, name)
            .into_iter()
            .chain([head.value.latest]);
        versions.filter_map(move |it| Some((name, documents.overlay_spec(name, it)?)))
    })
}

/// Each with its overlay or policy.
pub(super) fn live_exceptions(documents: &Documents) -> Vec<(String, Exception)> {
    let mut all = vec![];
    for (name, spec) in overlays(documents) {
        all.extend(
            exceptions(&spec.exceptions)
                .into_iter()
                .map(|it| (name.clone(), it)),
        );
    }
    for policy in documents.fleet_policies() {
        all.extend(
            policy
                .exceptions
                .iter()
                .map(|it| (policy.rule(), it.clone())),
        );
    }
    all.retain(|(_, it)| it.is_live(now_ms()));
    all
}

/// Refuses a team's rollout that ends masking, or by which an exempt family would get agents that it does not select now.
pub(super) fn check_start(
    documents: &Documents,
    preview: &Preview,
    is_return: bool,
) -> Result<(), Denied> {
    ends_masking(preview.ends_masking.clone())?;
    let (next, family) = (&preview.revision, &preview.revision.family);
    let is_within = |stable: &store::Revision| {
        let is_selected = |role: &store::Role| {
            let selector = Selector::from_stored(&role.selector);
            stable.roles.iter().any(|it| {
                it.selector == role.selector
                    || selector.implies(&Selector::from_stored(&it.selector))
            })
        };
        next.precedence <= stable.precedence && next.roles.iter().all(is_selected)
    };
    if preview.takeovers.is_empty()
        && (is_return || documents.stable_revision(family).is_some_and(is_within))
    {
        return Ok(());
    }
    let excepting = live_exceptions(documents)
        .into_iter()
        .filter(|(_, it)| it.family == *family);
    let excluding =
        overlays(documents).filter(|(_, it)| it.sensitive.is_some() && it.exclude.contains(family));
    match excepting
        .map(|it| it.0)
        .chain(excluding.map(|it| it.0.clone()))
        .next()
    {
        Some(rule) => Err(Denied::OutsideTeam(format!(
            "family {family} is exempt from {rule}, and this rollout could give it further agents: ask an operator whose role is not limited to a team to start it"
        ))),
        None => Ok(()),
    }
}

/// Refuses a team's deletion or deactivation of a family whose next agents would run unmasked.
pub fn check_removal(cx: &Context, documents: &Documents, family: &str) -> Result<(), Denied> {
    ends_masking(starts::without_family(cx, documents, family))
}

/// What a fleet-wide role is told instead.
pub(super) fn removal_warning(
    cx: &Context,
    documents: &Documents,
    family: &str,
) -> Option<Finding> {
    let how = starts::without_family(cx, documents, family)?;
    let message = format!("masking ends when a host is rebuilt or a pod is replaced: {how}");
    Some(checks::warning(FindingKind::Overlay, "", message))
}

/// Refuses a team's resume that would accept a failed `leaks` check, or try it again.
pub(super) fn check_resume(cx: &Context, rollout: &store::Rollout) -> Result<(), Denied> {
    let continues_rollback = rollout.roll_back.as_ref().is_some_and(|it| it.halted);
    let is_refused = crate::documents::lookup::is_open(rollout)
        && !rollout.back
        && !continues_rollback
        && has_open_leak(cx, rollout);
    ends_masking(is_refused.then(|| {
        format!(
            "rollout {0} has failed its leak check: undo it with `muster rollout undo {0}`",
            rollout.id
        )
    }))
}

fn ends_masking(how: Option<String>) -> Result<(), Denied> {
    how.map_or(Ok(()), |how| {
        Err(Denied::OutsideTeam(format!(
            "{how}. Only an operator whose role is not limited to a team can end masking"
        )))
    })
}
