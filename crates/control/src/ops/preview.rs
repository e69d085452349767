//! Previews a rollout, with everything that would refuse or delay its start.

use fleet::desired_state::RevisionNumber;
use fleet::governance::supersede::{self, SupersedeMode};
use fleet::membership::{Reach, check_reach};
use fleet::reasons::Waiting;
use fleet::revisions::{self, Lifecycle};
use fleet::rollout::{Direction, Rollout, schedule};
use partition::control::{Documents, is_draft, rollout_state};
use partition::runtime::{block_in_place, unblock};
use proto::api::{self, FindingKind, PreviewRequest, PreviewResponse};
use proto::store::{self, RevisionState};

use super::error::Result;
use super::{regions, validation};
use crate::context::Context;
use crate::controller::succession::rollback_target;
use crate::documents::lookup;
use crate::documents::refusals::{Invalid, Refused};
use crate::preview::approvals::demanded;
use crate::preview::{self, Preview, Purpose, overlay, plan_of};
use crate::revisions::approvals::check_approvals;
use crate::revisions::authority::{self, Change, Exempt};
use crate::revisions::{checks, history, leak_tests};

/// Computes a preview and saves it, so that a start can be bound to it.
pub async fn preview(cx: &Context, mut request: PreviewRequest) -> Result<PreviewResponse> {
    resolve_rollback(&cx.control.read(), &mut request)?;
    parse_supersede(&request.supersede)?;
    let preview = compute(cx, request.clone(), Purpose::Show).await?;
    if request.back {
        check_rollback_has_effect(&cx.control.read(), &preview)?;
    }
    let (family, revision) = (&request.family, preview.shown.revision);
    let warnings = cx
        .check_runner
        .preflight(family, revision, &preview.rollout)
        .await;
    let mut shown = described(cx, &request, &preview);
    let warnings = warnings
        .into_iter()
        .map(|it| checks::warning(FindingKind::Plan, "", it));
    shown.findings.extend(warnings);
    save(cx, preview.kept, &shown).await?;
    Ok(shown)
}

/// The response, with what a start would be refused for or would wait for.
pub(super) fn described(
    cx: &Context,
    request: &PreviewRequest,
    preview: &Preview,
) -> PreviewResponse {
    let requirements = requirements(cx, request, preview);
    let mut shown = PreviewResponse {
        schedule: if preview.overlay.is_some() {
            vec![]
        } else {
            schedule_lines(&preview.rollout)
        },
        requirements,
        needs_reach: check_reach(&reach(preview, preview.shown.members), None).is_err(),
        ..preview.shown.clone()
    };
    let failed = history::warning(&cx.control.read(), &preview.revision);
    let first = shown
        .before_canary
        .iter()
        .map(|it| checks::warning(FindingKind::BeforeCanary, "", it.message.clone()));
    let earlier = match request.back {
        true => vec![],
        false => super::edits::warnings_for(&cx.control.read(), &preview.revision),
    };
    shown
        .findings
        .splice(0..0, first.chain(failed).chain(earlier));
    (shown.findings).extend(preview::canary::second_operator(&preview.rollout.plan));
    shown
}

pub(super) async fn save(
    cx: &Context,
    mut kept: store::Preview,
    shown: &PreviewResponse,
) -> Result<()> {
    kept.shown = preview::shown_bytes(shown);
    Ok(preview::keep(cx, &kept).await?)
}

/// Scans every agent, and runs the leak tests.
pub(super) async fn compute(
    cx: &Context,
    request: PreviewRequest,
    purpose: Purpose,
) -> Result<Preview> {
    let plan = plan_of(&cx.control.read(), &request.plan)?;
    let errors = block_in_place(|| validation::plan_errors(&request.plan, &plan, false));
    if !errors.is_empty() {
        return Err(Refused::UnusablePlan(errors).into());
    }
    let (shared, back) = (cx.clone(), request.back);
    let mut preview = unblock(move || preview::make(&shared, &request, plan, purpose)).await??;
    let (documents, shown) = (cx.control.shared(), &mut preview.shown);
    // Agents that return to their earlier family never run this revision.
    let returning: u64 = shown.returns.iter().map(|it| it.agents).sum();
    let all_return = returning > 0 && returning == shown.members;
    if let Some(planned) = &mut preview.overlay {
        overlay::add_tests(cx, &documents, planned, shown).await;
    } else if !is_draft(&preview.revision) && !all_return {
        shown.tests = leak_tests::run(cx, &documents, &preview.revision).await;
        let findings = leak_tests::findings(&documents, &shown.tests);
        preview
            .against
            .extend(checks::errors(&shown.family, &findings));
        shown.findings.extend(checks::for_start(findings, back));
    }
    Ok(preview)
}

/// Refuses a family's rollout that would interrupt an overlay, take agents away from one, or misuse a secret.
pub(super) fn check_overlays(documents: &Documents, preview: &Preview) -> Result<(), Refused> {
    crate::revisions::secrets::check_deliverable(documents, &preview.revision)?;
    super::secrets::check_canary(documents, &preview.shown)?;
    let family = preview.shown.family.clone();
    let unknown = preview.outlines.iter().find(|(_, it)| it.is_none());
    if let Some((role, _)) = unknown.filter(|_| preview.ends_masking.is_some()) {
        return Err(Refused::UnmaskedBaseline(family, role.clone()));
    }
    if let Some(child) =
        lookup::open_rollouts(documents, &preview.shown.family).find(|it| !it.parent.is_empty())
    {
        let parent = lookup::rollout(documents, &child.parent);
        let (overlay, id) = (
            parent.map(|it| it.family.clone()).unwrap_or_default(),
            child.id.clone(),
        );
        return Err(Refused::ReceivingOverlay {
            family,
            overlay,
            id,
        });
    }
    let takes_from = previous_owners(preview);
    let mut missing = first_wave(documents, preview, &takes_from).into_iter();
    missing.try_for_each(|missing| match missing {
        Waiting::LacksOverlay { name, family: from } => Err(Refused::TakeoverDropsOverlay {
            to: family.clone(),
            from,
            overlay: name,
        }),
        _ => Ok(()),
    })
}

/// The freeze and the overlay that the previewed rollout's first wave would wait for. Approvals are listed apart.
fn first_wave(documents: &Documents, preview: &Preview, takes_from: &[String]) -> Vec<Waiting> {
    let overlay = || documents.overlay(&preview.shown.family, preview.shown.revision);
    let masks = || overlay().is_some_and(|it| it.masking().is_some());
    let change = Change {
        family: &preview.shown.family,
        takes_from,
        content: Some(&preview.revision),
        approvals: 0,
        exempt: Exempt {
            returns: preview.rollout.direction == Direction::Back,
            freezes: preview.rollout.plan.urgent && masks(),
            approvals: true,
            overlays: false,
        },
    };
    authority::missing(documents, &change)
}

/// The order of a rollout's waves, one on each line. The last line describes the rollback.
pub fn schedule_lines(rollout: &Rollout) -> Vec<String> {
    let text = schedule(rollout).to_string();
    text.lines().map(str::to_owned).collect()
}

pub(super) fn reach(preview: &Preview, members: u64) -> Reach {
    Reach {
        family: preview.shown.family.clone(),
        owned: preview.shown.owned,
        members,
        takeovers: preview.takeovers.clone(),
    }
}

/// The families that would lose agents to the rollout.
pub(super) fn previous_owners(preview: &Preview) -> Vec<String> {
    let takeovers = preview.takeovers.iter();
    takeovers.map(|(family, _)| family.clone()).collect()
}

pub(super) fn parse_supersede(text: &str) -> Result<Option<SupersedeMode>, Invalid> {
    match text {
        "" => Ok(None),
        "restart" => Ok(Some(SupersedeMode::Restart)),
        "continue" => Ok(Some(SupersedeMode::Continue)),
        other => Err(Invalid::Supersede(other.to_owned())),
    }
}

/// For `rollout back`: checks that the family can return to the revision, and defaults to the rollback plan.
pub(super) fn resolve_rollback(documents: &Documents, request: &mut PreviewRequest) -> Result<()> {
    if request.baseline {
        resolve_baseline(documents, request)?;
    }
    if !request.back {
        return Ok(());
    }
    let name = &request.family;
    let original = |number| documents.rank(name, number);
    let family = lookup::head(documents, name)?;
    let to = RevisionNumber(if request.baseline {
        0
    } else {
        original(request.revision)
    });
    // Elsewhere 0 means the latest revision, but a rollback must name its target.
    let target = documents.numbered(name, request.revision);
    let target = target.ok_or_else(|| lookup::no_revision(family, request.revision))?;
    let [stable, last_stable] = [family.stable, documents.last_stable(family)]
        .map(|number| (number != 0).then(|| RevisionNumber(original(number))));
    revisions::rollback_target(name, stable, last_stable, to, Some(life(target)))
        .map_err(Refused::from)?;
    let current = documents
        .rollouts
        .get(&family.rollout)
        .map(|doc| &*doc.value);
    let returned_to = current.and_then(|rollout| rollback_target(rollout, 0));
    let returned_to = returned_to.map(|it| RevisionNumber(original(it.0)));
    let returning = current.filter(|rollout| rollout.back && lookup::is_open(rollout));
    revisions::check_no_older_return(name, returned_to, returning.map(|it| it.id.as_str()), to)
        .map_err(Refused::from)?;
    if request.plan.is_empty() {
        request.plan = "rollback".to_owned();
    }
    Ok(())
}

/// Only the stable revision's baselines count as going back. Those of another may lack the family's current approvals.
fn resolve_baseline(documents: &Documents, request: &mut PreviewRequest) -> Result<()> {
    let name = request.family.clone();
    let stable = documents.last_stable(lookup::head(documents, &name)?);
    if lookup::is_overlay(&name) {
        return Err(Refused::OverlayBaseline(name).into());
    } else if stable == 0 {
        return Err(Refused::NoBaseline(name).into());
    } else if ![0, stable].contains(&request.revision) {
        return Err(Refused::OtherBaseline(name, stable).into());
    }
    (request.revision, request.back) = (stable, true);
    Ok(())
}

pub(super) fn check_rollback_has_effect(
    documents: &Documents,
    preview: &Preview,
) -> Result<(), Refused> {
    let (target, preview) = (&preview.revision, &preview.shown);
    let name = &preview.family;
    if target.baseline_of != 0 {
        let is_stable = documents
            .stable_revision(name)
            .is_some_and(|it| it.hash == target.hash);
        return match is_stable && preview.changed == 0 {
            true => Err(Refused::AtBaseline(name.clone())),
            false => Ok(()),
        };
    }
    let to = RevisionNumber(documents.original_number(name, preview.revision));
    let stable = stable(documents, name);
    Ok(revisions::check_has_effect(
        name,
        stable,
        to,
        preview.changed,
    )?)
}

/// Refuses a revision that is older than the stable one, or than one that is being rolled out.
pub(super) fn check_forward(
    documents: &Documents,
    revision: &store::Revision,
) -> Result<(), Refused> {
    let name = &revision.family;
    if revision.baseline_of != 0 {
        return Err(Refused::ForwardToBaseline(revision.into()));
    }
    let stable = stable(documents, name);
    let original = |number| RevisionNumber(documents.rank(name, number));
    let open = lookup::open_rollouts(documents, name).map(|it| (it.id.as_str(), original(it.to)));
    let open = open.max_by_key(|(_, to)| *to);
    let to = (original(revision.number), life(revision));
    Ok(revisions::check_forward(name, stable, open, to)?)
}

/// The number under which the team applied the stable revision. `None` at the baseline.
fn stable(documents: &Documents, family: &str) -> Option<RevisionNumber> {
    RevisionNumber::stored(documents.rank(family, documents.head(family)?.value.stable))
}

fn life(revision: &store::Revision) -> Lifecycle {
    match revision.state() {
        // A family can return to a baseline that has never run.
        RevisionState::Validated if revision.baseline_of != 0 => Lifecycle::Superseded,
        RevisionState::Unspecified | RevisionState::Draft => Lifecycle::Draft,
        RevisionState::Validated => Lifecycle::Validated,
        RevisionState::Approved => Lifecycle::Approved,
        RevisionState::Active => Lifecycle::Active,
        RevisionState::Superseded => Lifecycle::Superseded,
        RevisionState::Rejected => Lifecycle::Rejected,
    }
}

/// What a start would be refused for or would wait for, in the order in which a preview lists it.
fn requirements(
    cx: &Context,
    request: &PreviewRequest,
    preview: &Preview,
) -> Vec<api::Requirement> {
    use api::RequirementKind::*;
    let (documents, family, back) = (&cx.control.shared(), &request.family, request.back);
    let mut all = Vec::new();
    if let Ok(revision) = lookup::revision(documents, family, preview.shown.revision) {
        if !revision.rejected.is_empty() {
            all.push((Rejected, format!("it was rejected {}", revision.rejected)));
        }
        if is_draft(revision) {
            all.push((Draft, format!(
                "it is a draft, with the errors below: fix them and apply it again, or, if their cause is gone, \
                 revalidate it with `muster families validate {family} --revision {}`",
                revision.number
            )));
        }
        if !back && let Err(why) = check_forward(documents, revision) {
            all.push((OlderRevision, why.to_string()));
        }
        // Approvals cover the plan as written. The preview's copy may have the flow check added.
        let plan = plan_of(documents, &request.plan).unwrap_or(preview.rollout.plan.clone());
        let at_least = demanded(documents, preview, back);
        if let Err(why) = check_approvals(documents, revision, &plan, at_least, back) {
            all.push((Approvals, why.to_string()));
        }
    }
    let blocked = preview.shown.overlay.iter().flat_map(|it| &it.families);
    all.extend(
        blocked
            .filter(|it| !it.blocked.is_empty() && it.exception.is_empty())
            .map(|it| (BlockedFamily, it.blocked.clone())),
    );
    if let Err(why) = check_overlays(documents, preview) {
        all.push((Policy, why.to_string()));
    } else if let Ok(open) = lookup::rollout(documents, family) {
        let state = (rollout_state(open.state()), open.prepared);
        let how = parse_supersede(&request.supersede).unwrap_or_default();
        if let Err(why) = supersede::check(family, &open.id, state, how) {
            all.push((OpenRollout, why.to_string()));
        }
    }
    let missing = first_wave(documents, preview, &previous_owners(preview));
    let freezes = missing
        .iter()
        .filter(|it| matches!(it, Waiting::Freeze { .. }));
    all.extend(freezes.map(|freeze| (Freeze, freeze.to_string())));
    all.extend(regions::requirement(cx, &preview.shown).map(|why| (Regions, why)));
    if !back {
        all.extend(preview.against.iter().map(|why| (Policy, why.clone())));
        all.extend(preview.blocked.clone().map(|why| (Components, why)));
    }
    let all = all.into_iter().map(|(kind, why)| (i32::from(kind), why));
    all.map(|(kind, message)| api::Requirement { kind, message })
        .collect()
}
