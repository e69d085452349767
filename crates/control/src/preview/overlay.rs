//! Previews an overlay's rollout, in one pass over the agents.

mod details;
mod family;
pub(crate) mod fit;

use std::collections::BTreeMap;
use std::sync::Arc;

use fleet::membership::reach_limit;
use fleet::rollout::PlanSpec;
use otelconfig::add::overlay::{Overlay, stages};
use partition::client::Batch;
use partition::control::{Documents, digest, metrics_interval_ms, plan_to_store, rollout_state};
use partition::ledger::now_ms;
use primitives::digest::Digest;
use primitives::selector::Version;
use prost::Message;
use proto::api::{self, FamilyPreview};
use proto::store::{self, OverlayFamily};

pub(crate) use self::family::composed;

use self::family::PreviewedFamily;
use super::{Error, Preview, Purpose, assign, canary, short_id};
use crate::context::Context;
use crate::revisions::overlay_manifest::redacted_manifest;
use crate::revisions::overlay_progress::{ParentProgress, is_urgent, listed};
use crate::revisions::{checks, leak_tests};
use crate::{compliance, survey, typed};

/// What a start needs from the preview of an overlay.
pub struct OverlayStart {
    /// Those of [`api::OverlayPreview::families`] in that order, then those for which only the exceptions change.
    pub families: Vec<OverlayFamily>,
    /// The composed revisions, by family.
    revisions: BTreeMap<String, store::Revision>,
    /// The oldest collector that would get it, unless the overlay states which it supports.
    oldest: Option<Version>,
}

pub(crate) fn compute(
    cx: &Context,
    request: &api::PreviewRequest,
    plan: PlanSpec,
    purpose: Purpose,
) -> Result<Preview, Error> {
    let documents = &cx.control.shared();
    let (version, overlay) = load(documents, request)?;
    let parent = planned_parent(request, &version, &plan);
    let progress = ParentProgress::new(documents, &parent);
    let (mut families, unchanged) = candidates(&progress, &overlay);
    let revisions: BTreeMap<_, _> = families
        .iter()
        .filter_map(PreviewedFamily::composed)
        .collect();

    let open_targets = families.iter().filter_map(|it| it.open_target.clone());
    let open_targets = open_targets.map(|it| (it.family.clone(), it)).collect();
    let reach = survey::preview(cx, documents, &overlay, &revisions, &open_targets);
    let gaps = compliance::gaps_in(cx, documents, &version, &unchanged);
    let mut findings = Vec::from_iter(fit::not_previewed(documents, &progress.families()));
    let oldest = fit::oldest(&overlay, &reach);

    for family in &mut families {
        family.shown.waits_for = progress.waits_for(&family.stored).unwrap_or_default();
        family.count(&progress, &reach);
        findings.extend(family.check_policies(cx, documents, request.back));
    }

    check_plan(cx, &plan, request.back, &mut families);
    let first = Vec::from_iter(families.iter().flat_map(PreviewedFamily::before_canary));
    sort_into_stages(&mut families, plan.urgent);
    let duration = |it: &PreviewedFamily| it.duration(documents, &reach, &plan, request);
    let durations = Vec::from_iter(families.iter().filter_map(duration));
    findings.extend(fit::only_exceptions(&unchanged));
    let (families, previews) = listed_and_shown(documents, &request.family, families, unchanged);

    let mut shown = response(request, &version, &previews);
    shown.findings = findings;
    if purpose == Purpose::Show {
        let composed = details::ComposedFamilies {
            revisions: &revisions,
            reach: &reach,
            previews: &previews,
        };
        details::add(cx, documents, &overlay, &plan, composed, &mut shown)?;
    }

    compare_with_stable(documents, &overlay.name, &mut shown);
    shown.before_canary = canary::before_canary(&first);
    shown.expected_duration_ms = stages::expected_duration_ms(&durations, plan.urgent);
    shown.overlay = Some(api::OverlayPreview {
        stages: stages::sizes(&progress.for_stages(&families), is_urgent(&parent)),
        families: previews,
        limits: fit::limits(&overlay, &reach),
        escapes: [reach.escapes, gaps].concat(),
        ..describe(documents, &overlay, version.number)
    });

    Ok(Preview {
        ends_masking: None,
        outlines: Default::default(),
        kept: record(&shown, &version, &parent, &families),
        rollout: documents.domain(&parent),
        overlay: Some(OverlayStart {
            families,
            revisions,
            oldest,
        }),
        revision: version,
        shown,
        takeovers: vec![],
        blocked: None,
        against: vec![],
    })
}

/// The part of the preview that does not depend on agents.
fn describe(documents: &Documents, overlay: &Overlay, version: u64) -> api::OverlayPreview {
    api::OverlayPreview {
        excluded: excluded(documents, overlay),
        manifest: redacted_manifest(documents, &overlay.name, version),
        removal: overlay.is_removal(),
        ..api::OverlayPreview::default()
    }
}

/// A first version and a removal have nothing to compare.
fn compare_with_stable(documents: &Documents, name: &str, shown: &mut api::PreviewResponse) {
    let stable = documents.stable_number(&shown.family);
    let manifests =
        [stable, shown.revision].map(|it| manifest::overlay_manifest(documents, name, it));
    if let (1.., [Some(before), Some(after)]) = (stable, manifests) {
        shown.compared_revision = stable;
        shown.setting_changes = manifest::overlay_changes(&before, &after)
            .iter()
            .map(typed::change)
            .collect();
    }
}

fn planned_parent(
    request: &api::PreviewRequest,
    version: &store::Revision,
    plan: &PlanSpec,
) -> store::Rollout {
    store::Rollout {
        family: request.family.clone(),
        to: version.number,
        back: request.back,
        plan: Some(plan_to_store("", plan)),
        ..store::Rollout::default()
    }
}

/// Composes the next revision of each family that the rollout concerns. Also returns those for which only the exceptions change.
fn candidates(
    progress: &ParentProgress<'_>,
    overlay: &Overlay,
) -> (Vec<PreviewedFamily>, Vec<OverlayFamily>) {
    let all = progress.families().into_iter();
    let (unchanged, others): (Vec<_>, _) = all.partition(|it| progress.keeps_version(it));
    let candidate = |family: OverlayFamily| PreviewedFamily::new(progress, family, overlay);
    (others.into_iter().map(candidate).collect(), unchanged)
}

/// Blocks the families whose agents cannot fill the plan's waves.
fn check_plan(cx: &Context, plan: &PlanSpec, back: bool, families: &mut [PreviewedFamily]) {
    const FAMILIES_PER_ROUND_TRIP: usize = 64;
    for families in families.chunks_mut(FAMILIES_PER_ROUND_TRIP) {
        let batch = Batch::default();
        let ask = |it: &PreviewedFamily| {
            fit::candidates(
                cx,
                &batch,
                it.revision.as_ref().filter(|_| it.will_run() && !back)?,
                plan,
            )
        };
        let asked = Vec::from_iter(families.iter().map(ask));

        for (replies, family) in asked.into_iter().zip(families) {
            let found = replies.and_then(|replies| replies().ok());
            let (Some((candidates, _)), Some(revision)) = (found, &family.revision) else {
                continue;
            };
            match assign(cx, &candidates, revision, plan, false) {
                Ok(assignment) => family.rollout = Some(assignment.rollout),
                Err(error) => {
                    family.shown.blocked = format!(
                        "family {} cannot use this plan: {}",
                        revision.family,
                        partition::chain(&error)
                    )
                }
            }
        }
    }
}

fn sort_into_stages(families: &mut [PreviewedFamily], is_urgent: bool) {
    // After a preview during an outage, the agents may be back by the start. They still need stages.
    if families.iter().all(|it| !it.stored.changes) {
        for family in families.iter_mut().filter(|it| it.stored.agents == 0) {
            family.stored.changes = !family.shown.roles.is_empty();
        }
    }

    // The smallest family that changes is the canary. All others wait for its first export, so in an emergency the
    // shortest interval counts first.
    families.sort_by_cached_key(|it| {
        let revision = it.revision.as_ref().filter(|_| is_urgent);
        let interval_ms = revision.and_then(metrics_interval_ms);
        let interval_ms = interval_ms.unwrap_or(otelconfig::add::telemetry::DEFAULT_INTERVAL_MS);
        (!it.stored.changes, interval_ms, it.stored.agents)
    });
}

/// A new preview's identity and agent totals.
fn response(
    request: &api::PreviewRequest,
    version: &store::Revision,
    families: &[FamilyPreview],
) -> api::PreviewResponse {
    let members = families.iter().map(|it| it.agents).sum();
    api::PreviewResponse {
        id: format!("pv-{}", short_id()),
        created_ms: now_ms(),
        family: request.family.clone(),
        revision: version.number,
        revision_hash: digest(&version.hash).to_string(),
        request: Some(api::PreviewRequest {
            revision: version.number,
            ..request.clone()
        }),
        members,
        owned: members,
        reach_limit: reach_limit(members),
        changed: families.iter().map(|it| it.changed).sum(),
        ..api::PreviewResponse::default()
    }
}

/// The active families that the overlay does not select. Empty for a removal and for a secret.
fn excluded(documents: &Documents, overlay: &Overlay) -> Vec<String> {
    let is_excluded = |name: &&String| {
        !overlay.is_removal()
            && !overlay.is_secret()
            && !documents.selects(overlay, name)
            && documents.stable_revision(name).is_some()
    };
    let names = documents.families.keys();
    names.filter(is_excluded).cloned().collect()
}

fn load(
    documents: &Documents,
    request: &api::PreviewRequest,
) -> Result<(Arc<store::Revision>, Overlay), Error> {
    let name = &request.family;
    let head = documents
        .head(name)
        .ok_or_else(|| Error::Overlay(name.clone()))?;
    let found = documents.revision(name, request.revision);
    let found = found.and_then(|doc| {
        Some((
            doc.value.clone(),
            documents.overlay(name, doc.value.number)?,
        ))
    });

    found.ok_or_else(|| Error::Revision {
        family: name.clone(),
        revision: request.revision,
        latest: head.value.latest,
    })
}

/// A rollback of a rollout that replaces an open one undoes both.
fn inherit_rollback(documents: &Documents, name: &str, families: &mut [OverlayFamily]) {
    let mut rollouts = documents.of_family(name).map(|doc| &doc.value);
    let Some(replaced) = rollouts.find(|it| it.prepared && !rollout_state(it.state()).is_final())
    else {
        return;
    };
    let had: BTreeMap<&str, u64> = listed(replaced)
        .iter()
        .map(|it| (&*it.family, it.had))
        .collect();
    for family in families {
        family.had = had.get(&*family.family).copied().unwrap_or(family.had);
    }
}

/// A start is refused if it would change a family that this preview did not show.
fn record(
    shown: &api::PreviewResponse,
    version: &store::Revision,
    parent: &store::Rollout,
    families: &[OverlayFamily],
) -> store::Preview {
    let plan = parent.plan.clone().unwrap_or_default().encode_to_vec();
    let group =
        |it: &OverlayFamily| Digest::of("muster.preview.family.v1", &[it.family.as_bytes()]);
    store::Preview {
        id: shown.id.clone(),
        family: shown.family.clone(),
        revision: shown.revision,
        revision_hash: version.hash.clone(),
        created_ms: shown.created_ms,
        diff_groups: families
            .iter()
            .map(|it| group(it).as_bytes().to_vec())
            .collect(),
        plan_hash: Digest::of("muster.preview.plan.v1", &[&plan])
            .as_bytes()
            .to_vec(),
        ..store::Preview::default()
    }
}

/// Runs the leak tests of every composed config. A failure blocks its family.
pub(crate) async fn add_tests(
    cx: &Context,
    documents: &Documents,
    planned: &mut OverlayStart,
    shown: &mut api::PreviewResponse,
) {
    let back = shown.request.as_ref().is_some_and(|it| it.back);
    let name = &shown.family;
    let runs =
        planned
            .families
            .iter()
            .map(async |family| match planned.revisions.get(&family.family) {
                Some(revision) => test(cx, documents, name, revision).await,
                None => (vec![], None),
            });

    let results = futures::future::join_all(runs).await;
    let previews = shown.overlay.iter_mut().flat_map(|it| &mut it.families);
    for ((family, preview), (results, failure)) in
        planned.families.iter_mut().zip(previews).zip(results)
    {
        family.tests = results.iter().map(|it| it.encode_to_vec().into()).collect();
        if let Some(failure) = failure.filter(|_| preview.blocked.is_empty() && !back) {
            preview.blocked = failure;
        }
        shown.tests.extend(results);
    }

    shown
        .findings
        .extend(fit::untested_version(planned.oldest.as_ref(), &shown.tests));
}

/// The results for one composed revision, and why they block it. Only the overlay's own tests do: another test that fails
/// must not keep a fix from a family, nor the removal of an overlay.
pub(crate) async fn test(
    cx: &Context,
    documents: &Documents,
    overlay: &str,
    revision: &store::Revision,
) -> (Vec<api::LeakTestResult>, Option<String>) {
    // A key changes nothing that a test could see.
    if otelconfig::add::secret::is_qualified(overlay) {
        return (vec![], None);
    }

    let results = leak_tests::run(cx, documents, revision).await;
    let own: Vec<_> = results
        .iter()
        .filter(|it| it.origin == overlay)
        .cloned()
        .collect();
    let errors = checks::errors(&revision.family, &leak_tests::findings(documents, &own));
    (
        results,
        (!errors.is_empty()).then(|| checks::summed(&errors)),
    )
}

/// The `unchanged` families are listed too, so that their approvals are still needed.
fn listed_and_shown(
    documents: &Documents,
    overlay: &str,
    families: Vec<PreviewedFamily>,
    unchanged: Vec<store::OverlayFamily>,
) -> (Vec<store::OverlayFamily>, Vec<api::FamilyPreview>) {
    let (mut stored, previews): (Vec<_>, Vec<_>) =
        families.into_iter().map(|it| (it.stored, it.shown)).unzip();
    stored.extend(unchanged);
    inherit_rollback(documents, overlay, &mut stored);
    (stored, previews)
}
