//! Applies manifests: all of them in one log entry, or none.

use std::collections::BTreeMap;

use fleet::budget::Budget;
use fleet::rollout::PlanSpec;
use fleet::source::{self, Change, Kind, Object};
use itertools::Itertools;
use manifest::{FamilySpec, Manifest, change_text, size_text, weakened_plan};
use partition::control::{Documents, budget_to_store, is_draft, plan_to_store};
use partition::ledger::{entry, now_ms, once};
use partition::runtime::block_in_place;
use proto::api::{ApplyRequest, Finding, FindingKind};
use proto::store;

use super::error::{Error, Result};
use super::exemptions::removal_warning;
use super::objects::{self, object_of};
use super::outcome::{self, Findings, Outcome};
use super::transaction::{Transaction, commit};
use super::unchecked::take_not_checked;
use super::usage::{self, Usage};
use super::{
    Caller, deletion, edits, expected, overlays, policies, releases, sources, tenant_manifests,
    validation,
};
use crate::context::Context;
use crate::controller::replaced::retire;
use crate::documents::lookup;
use crate::documents::refusals::{Conflict, ENTRY_BYTES_MAX, Invalid, Refused};
use crate::leaks::workloads::PodsOf;
use crate::revisions::checks;
use crate::revisions::compose::{compose_spec, revision_of};

/// Of the list of changes in one audit event.
const AUDITED_BYTES_MAX: usize = 16 << 10;

type Changes = BTreeMap<Object, Change>;

/// Stores the request's manifests and, for a source, prunes what it no longer has. It starts no rollout: see
/// [`super::activate()`]. `lint` adds findings that need more than a [`Context`], such as those of real collectors.
pub async fn apply<F: Future<Output = Findings>>(
    cx: &Context,
    request: &ApplyRequest,
    caller: &dyn Caller,
    lint: impl FnOnce(Vec<FamilySpec>) -> F,
) -> Result<Vec<Outcome>> {
    sources::check_request(request)?;
    sources::check_applier(&cx.control.read(), &request.source, caller.name())?;
    let (manifests, findings) = check(cx, request, caller, lint).await?;
    let key = once("apply", "", &request.idempotency_key);
    let outcomes = commit(cx, caller.name(), &key, |tx| {
        let outcomes = decide(cx, tx, request, caller, (&manifests, &findings))?;
        if request.dry_run {
            tx.writes.clear();
        }
        Ok(outcomes)
    })
    .await?;

    for pruned in outcomes
        .iter()
        .filter(|it| is_pruned_family(it) && !request.dry_run)
    {
        retire(cx, PodsOf::Family(pruned.name.clone())).await;
    }
    Ok(outcomes)
}

fn is_pruned_family(outcome: &Outcome) -> bool {
    outcome.kind == "Family" && outcome.change == "pruned"
}

/// As [`apply`], but returns the writes, with the documents that they are based on. Anyone may do this for a source.
pub(super) async fn unstored<F: Future<Output = Findings>>(
    cx: &Context,
    request: &ApplyRequest,
    caller: &dyn Caller,
    lint: impl FnOnce(Vec<FamilySpec>) -> F,
) -> Result<(Vec<Outcome>, Documents, Vec<store::Write>)> {
    sources::check_request(request)?;
    let (manifests, findings) = check(cx, request, caller, lint).await?;
    let documents = cx.control.shared();
    let mut tx = Transaction::new(&documents, caller.name());
    let outcomes = block_in_place(|| decide(cx, &mut tx, request, caller, (&manifests, &findings)));
    let writes = tx.writes;
    Ok((outcomes?, Documents::clone(&documents), writes))
}

/// Parses the manifests, and runs the checks that are too slow to repeat after a conflict.
async fn check<F: Future<Output = Findings>>(
    cx: &Context,
    request: &ApplyRequest,
    caller: &dyn Caller,
    lint: impl FnOnce(Vec<FamilySpec>) -> F,
) -> Result<(Vec<Manifest>, Findings)> {
    let (manifests, changed, trials) = block_in_place(|| -> Result<_> {
        let documents = cx.control.shared();
        let mut manifests = validation::parse(&documents, &request.manifests)?;
        objects::default_local_config(&documents, &mut manifests);
        if !request.refresh_patterns {
            objects::keep_generated(&documents, &mut manifests);
        }
        policies::keep_unchanged(&documents, &mut manifests);
        caller.check_apply(&documents, &request.source, &manifests)?;
        releases::check_supported(&documents, &manifests)?;
        tenant_manifests::compile(cx, &documents, &mut manifests)?;
        let families = objects::families(&manifests);
        let changed = families.filter(|family| validation::is_needed(&documents, family));
        let changed: Vec<FamilySpec> = changed.cloned().collect();
        let trials = match cx.tester {
            Some(_) => overlays::trials(&documents, &manifests),
            None => vec![],
        };
        Ok((manifests, changed, trials))
    })?;
    let (of_tenants, tenant_trials) = tenant_manifests::test(cx, &manifests).await;
    let lint = |families| lint([families, trials, tenant_trials].concat());
    let mut findings = validation::against_fleet(cx, changed, lint).await?;
    for (name, found) in of_tenants {
        findings.entry(name).or_default().extend(found);
    }
    Ok((manifests, findings))
}

fn decide(
    cx: &Context,
    tx: &mut Transaction<'_>,
    request: &ApplyRequest,
    caller: &dyn Caller,
    (manifests, findings): (&[Manifest], &Findings),
) -> Result<Vec<Outcome>> {
    // Another team may have created one of the families since the first check.
    caller.check_apply(tx.documents, &request.source, manifests)?;
    expected::check(tx.documents, request, manifests)?;
    sources::check_commit(tx.documents, request)?;
    super::secrets::check_manifests(tx.documents, manifests, caller)?;
    let to_prune = families_to_prune(tx.documents, request, manifests);
    if !caller.is_fleet_wide() {
        to_prune
            .iter()
            .try_for_each(|it| super::check_removal(cx, tx.documents, it))?;
    }
    let usage = usage::count(cx, tx.documents, &to_prune)?;
    let mut outcomes = stage(tx, request, manifests, findings, &usage)?;
    releases::check_revisions(tx.documents, manifests, &outcomes)?;
    check_size(tx)?;

    for pruned in outcomes.iter_mut().filter(|it| is_pruned_family(it)) {
        let warning = removal_warning(cx, tx.documents, &pruned.name);
        pruned.findings.extend(warning);
    }
    Ok(outcomes)
}

fn families_to_prune<'d>(
    documents: &'d Documents,
    request: &ApplyRequest,
    manifests: &[Manifest],
) -> Vec<&'d str> {
    if request.source.is_empty() || request.keep_gone {
        return vec![];
    }
    let is_sent = |name: &str| objects::families(manifests).any(|sent| sent.name == name);
    let all = documents.families.values().map(|doc| &doc.value);
    let gone = all.filter(|family| family.source == request.source && !is_sent(&family.name));
    gone.map(|family| family.name.as_str()).collect()
}

/// The log would refuse a larger entry too, but a dry run never reaches it.
fn check_size(tx: &Transaction<'_>) -> Result<()> {
    /// For the entry's timestamp and idempotency key.
    const ENVELOPE_BYTES: usize = 1 << 10;
    match tx
        .documents
        .logged_bytes(&entry(tx.writes.clone(), tx.events.clone()))
        + ENVELOPE_BYTES
    {
        0..=ENTRY_BYTES_MAX => Ok(()),
        bytes => Err(Error::TooLarge { bytes }),
    }
}

/// The decision, given the results of the slow checks and the usage of the families that would be pruned.
pub(super) fn stage(
    tx: &mut Transaction<'_>,
    request: &ApplyRequest,
    manifests: &[Manifest],
    slow_findings: &Findings,
    usage: &BTreeMap<String, Usage>,
) -> Result<Vec<Outcome>> {
    let (changes, refusals) = match changes(tx.documents, request, manifests, usage) {
        Ok(changes) => (changes, vec![]),
        Err(refusals) => (Changes::new(), refusals),
    };
    // Mistakes in the manifests are reported first, since they need fixing whoever owns the objects.
    let mut findings = validate(tx.documents, request, manifests, &changes, slow_findings)?;
    if !refusals.is_empty() {
        return Err(Refused::Ownership(refusals).into());
    }
    let mut outcomes = Vec::new();
    for manifest in manifests {
        let object = object_of(manifest);
        let change = changes[&object];
        let mut outcome = outcome::outcome(&object, change_name(change));
        match manifest {
            Manifest::Family(spec) => {
                outcome.findings = findings.remove(&spec.name).unwrap_or_default();
                outcome.not_checked = take_not_checked(&mut outcome.findings);
                stage_family(tx, request, spec, change, &mut outcome);
            }
            Manifest::Overlay { owner, spec } => {
                let trials = slow_findings.get(&otelconfig::add::overlay::qualified(&spec.name));
                let mut trials = trials.cloned().unwrap_or_default();
                outcome.not_checked = take_not_checked(&mut trials);
                let before = objects::manifest_of(tx.documents, &object);
                let changes = audited_changes(before.as_ref(), manifest, &[]);
                overlays::stage(tx, request, (owner, spec), &changes, &mut outcome);
            }
            Manifest::Tenant(spec) => {
                tenant_manifests::stage(tx, request, spec, change, &mut outcome)
            }
            _ if change == Change::Keep => {}
            Manifest::Policy(policy) => {
                let before = objects::manifest_of(tx.documents, &object);
                let changes = audited_changes(before.as_ref(), manifest, &[]);
                outcome.findings = overlays::unknown_patterns(tx.documents, policy);
                overlays::stage_policy(tx, request, policy, outcome.change.clone() + &changes);
            }
            Manifest::Budget(budget) => stage_budget(tx, request, budget, manifest),
            Manifest::Plan { spec, .. } => stage_plan(tx, request, spec, manifest, &mut outcome),
        }
        outcomes.push(outcome);
    }
    for object in pruned(&changes) {
        outcomes.push(deletion::prune(tx, request, object)?);
    }
    sources::record_sync(tx, request, &outcomes);
    Ok(outcomes)
}

/// What happens to each object, or one line for each reason why the caller may not do it.
fn changes(
    documents: &Documents,
    request: &ApplyRequest,
    manifests: &[Manifest],
    usage: &BTreeMap<String, Usage>,
) -> Result<Changes, Vec<String>> {
    let stored = objects::all(documents, usage);
    if !request.source.is_empty() {
        let with_content = |manifest| (object_of(manifest), objects::content(manifest));
        let sent = manifests.iter().map(with_content).collect();
        let changes = source::sync(&request.source, &stored, &sent, !request.keep_gone);
        return changes.map_err(|refusals| refusals.iter().map(ToString::to_string).collect());
    }
    let (mut changes, mut refusals, mut patches) = (Changes::new(), Vec::new(), Vec::new());
    for manifest in manifests {
        let object = object_of(manifest);
        let change = match stored.get(&object) {
            None => Change::Create,
            Some(found) if found.content == objects::content(manifest) => Change::Keep,
            Some(found) => {
                if let Err(refusal) = source::check_edit(&object, found.source.as_deref()) {
                    let before = objects::manifest_of(documents, &object);
                    patches.extend(before.map(|before| manifest::patch(&before, manifest)));
                    refusals.push(refusal.to_string());
                }
                Change::Update
            }
        };
        changes.insert(object, change);
    }
    match refusals.is_empty() {
        true => Ok(changes),
        false => Err([refusals, patches].concat()),
    }
}

fn pruned(changes: &Changes) -> Vec<&Object> {
    let pruned = changes.iter().filter(|(_, it)| **it == Change::Prune);
    pruned.map(|(object, _)| object).collect()
}

/// Each family's findings, or all errors at once. With `request.draft`, a family's errors are only findings.
fn validate(
    documents: &Documents,
    request: &ApplyRequest,
    manifests: &[Manifest],
    changes: &Changes,
    slow_findings: &Findings,
) -> Result<Findings> {
    let (mut all, mut errors) = (Findings::new(), duplicates(manifests));
    for manifest in manifests {
        let is_changed = !matches!(changes.get(&object_of(manifest)), None | Some(Change::Keep));
        let error = |kind, path| move |message| error_in(&object_of(manifest), kind, path, message);
        match manifest {
            Manifest::Plan { name, spec } if is_changed => errors.extend(
                validation::plan_errors(name, spec, true)
                    .into_iter()
                    .map(error(FindingKind::Plan, "spec.waves")),
            ),
            Manifest::Overlay { spec, .. } if is_changed => {
                errors.extend(
                    overlays::errors(documents, spec)
                        .into_iter()
                        .map(error(FindingKind::Overlay, "spec")),
                );
                errors.extend(
                    overlays::refusals(spec, slow_findings)
                        .into_iter()
                        .map(error(FindingKind::Collector, "spec")),
                );
            }
            Manifest::Tenant(spec) if is_changed => errors.extend(
                tenant_manifests::errors(documents, spec, manifests, slow_findings)
                    .into_iter()
                    .map(error(FindingKind::Manifest, "spec")),
            ),
            Manifest::Budget(_)
            | Manifest::Plan { .. }
            | Manifest::Overlay { .. }
            | Manifest::Policy(_)
            | Manifest::Tenant(_) => {}
            Manifest::Family(family) => {
                let mut findings = validation::by_itself(documents, family);
                if validation::is_needed(documents, family) {
                    // It was skipped if it still equalled the latest revision when the slow checks began.
                    let slow = slow_findings.get(&family.name);
                    let slow = slow.ok_or_else(|| Conflict::Family(family.name.clone()))?;
                    findings.extend(validation::line_ending_warnings(documents, family));
                    findings.extend(checks::paste_warnings(family));
                    findings.extend(slow.iter().cloned());
                }
                if !request.draft {
                    errors.extend(checks::refusals(&family.name, &findings));
                }
                all.insert(family.name.clone(), findings);
            }
        }
    }
    match errors.is_empty() {
        true => Ok(all),
        false => Err(Invalid::Manifests(errors).into()),
    }
}

fn error_in(object: &Object, kind: FindingKind, path: &str, message: String) -> Finding {
    Finding {
        object: format!("{}/{}", object.kind, object.name),
        path: path.to_owned(),
        ..checks::error(kind, "", message)
    }
}

fn duplicates(manifests: &[Manifest]) -> Vec<Finding> {
    let counts = manifests.iter().map(object_of).sorted().dedup_with_count();
    let error = |(count, object)| {
        let Object { kind, name } = &object;
        let message =
            format!("{kind} `{name}` appears {count} times in this request: remove all but one");
        error_in(&object, FindingKind::Manifest, "metadata.name", message)
    };
    counts.filter(|(count, _)| *count > 1).map(error).collect()
}

fn change_name(change: Change) -> &'static str {
    match change {
        Change::Create => "created",
        Change::Update => "changed",
        Change::Keep => "unchanged",
        Change::Prune => "pruned",
    }
}

fn stage_budget(
    tx: &mut Transaction<'_>,
    request: &ApplyRequest,
    budget: &Budget,
    manifest: &Manifest,
) {
    let before = tx.documents.budget().map(Manifest::Budget);
    let ([size, urgent], label) = ([budget.size, budget.urgent].map(size_text), &budget.label);
    let changes = audited_changes(before.as_ref(), manifest, &[]);
    let detail = format!("{size} of each {label}, {urgent} for urgent rollouts{changes}");
    let stored = store::Budget {
        source: request.source.clone(),
        ..budget_to_store(budget)
    };
    tx.save(&stored, "budget.apply", detail);
}

fn stage_plan(
    tx: &mut Transaction<'_>,
    request: &ApplyRequest,
    spec: &PlanSpec,
    manifest: &Manifest,
    outcome: &mut Outcome,
) {
    let before = objects::manifest_of(tx.documents, &object_of(manifest));
    if let Some(old) = tx.documents.plan(&outcome.name) {
        let weakened = weakened_plan(&old, spec).into_iter();
        outcome.findings = weakened
            .map(|what| checks::warning(FindingKind::Safeguard, "", what))
            .collect();
    }
    let changes = audited_changes(before.as_ref(), manifest, &outcome.findings);
    let stored = store::Plan {
        source: request.source.clone(),
        ..plan_to_store(&outcome.name, spec)
    };
    tx.save(&stored, "plan.apply", outcome.change.clone() + &changes);
}

/// `outcome` arrives with the family's findings.
fn stage_family(
    tx: &mut Transaction<'_>,
    request: &ApplyRequest,
    spec: &FamilySpec,
    change: Change,
    outcome: &mut Outcome,
) {
    let documents = tx.documents;
    let same = objects::same_revision(documents, spec);
    let previous = lookup::family(documents, &spec.name).map_or(0, |it| it.latest);
    let has_errors = outcome.findings.iter().any(checks::is_error);
    let fixed_draft = same.filter(|revision| is_draft(revision) && !has_errors);
    outcome.revision = same.map_or_else(
        || last_revision_number(documents, &spec.name) + 1,
        |it| it.number,
    );
    outcome.draft = has_errors && same.is_none_or(is_draft);
    match change {
        Change::Update if same.is_none() => outcome.change = "new revision".to_owned(),
        Change::Keep if fixed_draft.is_some() => outcome.change = "validated".to_owned(),
        _ => {}
    }
    let new = same
        .is_none()
        .then(|| new_revision(tx, request, spec, outcome.revision));
    let mut weakened = Vec::new();
    if change != Change::Keep {
        let before = objects::manifest_of(documents, &Kind::Family.named(&spec.name));
        if let Some(Manifest::Family(before)) = &before {
            weakened = checks::weakened(previous, before, spec);
        }
        let after = Manifest::Family(Box::new(spec.clone()));
        let changes = audited_changes(before.as_ref(), &after, &weakened);
        let hash = partition::control::digest(
            &same
                .or(new.as_ref())
                .map(|it| it.hash.clone())
                .unwrap_or_default(),
        );
        let (change, number) = (&outcome.change, outcome.revision);
        let draft = if outcome.draft { ", a draft" } else { "" };
        let detail = format!("{change}: revision {number} ({hash}){draft}{changes}");
        let family = updated_family(documents, request, spec, number);
        tx.save(&family, "family.apply", detail);
    }
    if let Some(revision) = new {
        tx.put(&checks::checked(&revision, &outcome.findings));
    }
    if let Some(draft) = fixed_draft {
        validation::store_findings(tx, draft, &outcome.findings);
    }
    outcome.findings.extend(same.and_then(checks::outdated));
    outcome.findings.extend(weakened);

    // A source's repository decides what its commits build on.
    if same.is_none() && request.source.is_empty() {
        let proposal = edits::Proposal {
            number: outcome.revision,
            author: tx.actor,
            spec,
        };
        outcome
            .findings
            .extend(edits::warnings(documents, &proposal));
    }
}

/// Numbers continue after a deletion, because old rollouts and agents still refer to them.
fn last_revision_number(documents: &Documents, name: &str) -> u64 {
    // A revision that was composed for an overlay can have a higher number than the team's latest.
    if let Some(newest) = lookup::revisions(documents, name).next_back() {
        return newest.number;
    }
    let rolled_out = documents.rollouts.summaries_of(name).map(|it| it.to).max();
    let deleted = documents.gone.get(name).map(|doc| doc.value.latest);
    rolled_out.max(deleted).unwrap_or(0)
}

fn updated_family(
    documents: &Documents,
    request: &ApplyRequest,
    spec: &FamilySpec,
    latest: u64,
) -> store::Family {
    let stored = lookup::family(documents, &spec.name).cloned();
    let mut family = stored.unwrap_or_else(|_| store::Family {
        name: spec.name.clone(),
        created_ms: now_ms(),
        ..store::Family::default()
    });
    // Once a family claims agents, a new precedence takes effect only when its revision is rolled out.
    if family.stable == 0 && objects::open_rollout(documents, &spec.name).is_none() {
        family.precedence = spec.precedence;
    }
    family.owner.clone_from(&spec.owner);
    family.source.clone_from(&request.source);
    family.latest = latest;
    family
}

fn new_revision(
    tx: &Transaction<'_>,
    request: &ApplyRequest,
    spec: &FamilySpec,
    number: u64,
) -> store::Revision {
    // Only a draft can fail to compose. It is composed when its rollout starts.
    let (composed, composition) = compose_spec(tx.documents, spec).unwrap_or((spec.clone(), None));
    store::Revision {
        number,
        author: tx.actor.to_owned(),
        created_ms: now_ms(),
        note: request.note.clone(),
        commit: request.commit.clone(),
        ..revision_of(&composed, composition)
    }
}

/// The weakened safeguards, then every changed setting, each after a semicolon. Empty for a new object.
fn audited_changes(before: Option<&Manifest>, after: &Manifest, warnings: &[Finding]) -> String {
    let changes = match before {
        None => return String::new(),
        Some(before @ Manifest::Overlay { .. }) => manifest::overlay_changes(before, after),
        Some(_) => manifest::changes(before, after),
    };
    let warnings = warnings.iter().map(|it| format!("warning: {}", it.message));
    let mut parts = warnings.chain(changes.iter().map(change_text));
    let mut text = String::new();
    while let Some(part) = parts.next() {
        if text.len() + part.len() > AUDITED_BYTES_MAX {
            return format!("{text}; and {} more", parts.count() + 1);
        }
        text += &format!("; {part}");
    }
    text
}
