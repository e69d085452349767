//! Git sources: who may apply them, and which objects they own. The rules of a sync are in [`fleet::source`].

use std::collections::{BTreeMap, BTreeSet};

use fleet::governance::grants::is_named;
use fleet::source::{self, Kind, Object};
use itertools::Itertools;
use otelconfig::family::check_name;
use partition::control::{BUDGET_KEY, Documents};
use partition::ledger::{now_ms, once};
use primitives::wording::plural;
use proto::api::{AdoptRequest, ApplyRequest, DeleteSourceRequest, SetSourceRequest};
use proto::store;

use super::error::Result;
use super::objects;
use super::outcome::{self, Outcome};
use super::transaction::{Transaction, commit};
use crate::context::Context;
use crate::documents::refusals::{Denied, Invalid, NotFound, Refused};

/// Enough for any hash or tag.
const COMMIT_CHARS_MAX: usize = 200;

/// Commits that a source remembers.
const COMMITS_MAX: usize = 200;

/// Refuses options of an apply that contradict each other.
pub(super) fn check_request(request: &ApplyRequest) -> Result<(), Invalid> {
    let (source, commit) = (&request.source, &request.commit);
    if request.draft && request.activate {
        return Err(Invalid::ActivatedDraft);
    }
    if source.is_empty() {
        return match (request.keep_gone, commit.is_empty()) {
            (true, _) => Err(Invalid::KeepGoneWithoutSource),
            (false, false) => Err(Invalid::CommitWithoutSource(commit.clone())),
            (false, true) => Ok(()),
        };
    }
    check_name("source", source)?;
    if request.manifests.is_empty() {
        return Err(Invalid::EmptySource(source.clone()));
    }
    if commit.chars().count() > COMMIT_CHARS_MAX || commit.contains(char::is_control) {
        return Err(Invalid::Commit {
            name: source.clone(),
            limit: COMMIT_CHARS_MAX,
        });
    }
    Ok(())
}

/// Without this, any editor could change a source's objects by passing `--source`.
pub(super) fn check_applier(documents: &Documents, name: &str, actor: &str) -> Result<(), Denied> {
    let appliers = stored_or_new(documents, name).appliers;
    match appliers.is_empty() || appliers.iter().any(|applier| is_named(actor, applier)) {
        true => Ok(()),
        false => Err(Denied::NotApplier {
            name: name.to_owned(),
            actor: actor.to_owned(),
            appliers,
        }),
    }
}

/// A rerun of an old CI job would otherwise return the fleet to that job's commit. A revert has a new hash.
pub(super) fn check_commit(documents: &Documents, request: &ApplyRequest) -> Result<(), Refused> {
    match commits(&stored_or_new(documents, &request.source)).split_last() {
        Some((latest, earlier))
            if earlier.iter().any(|it| is_same_commit(it, &request.commit))
                && !is_same_commit(latest, &request.commit)
                && !request.allow_earlier_commit =>
        {
            Err(Refused::EarlierCommit {
                name: request.source.clone(),
                commit: request.commit.clone(),
                latest: latest.clone(),
            })
        }
        _ => Ok(()),
    }
}

/// Git abbreviates a hash to seven digits or more.
fn is_same_commit(one: &str, other: &str) -> bool {
    let abbreviates = |short: &str, long: &str| {
        short.len() >= 7 && long.starts_with(short) && long.bytes().all(|it| it.is_ascii_hexdigit())
    };
    one == other || abbreviates(one, other) || abbreviates(other, one)
}

/// Oldest first. Releases before 0.3.0 stored only the last.
fn commits(source: &store::Source) -> Vec<String> {
    appended(source.commits.clone(), &source.commit)
}

fn appended(mut commits: Vec<String>, commit: &str) -> Vec<String> {
    commits.retain(|it| it != commit);
    commits.extend((!commit.is_empty()).then(|| commit.to_owned()));
    commits.split_off(commits.len().saturating_sub(COMMITS_MAX))
}

fn stored_or_new(documents: &Documents, name: &str) -> store::Source {
    match documents.sources.get(name) {
        Some(doc) => store::Source::clone(&doc.value),
        None => store::Source {
            name: name.to_owned(),
            ..store::Source::default()
        },
    }
}

/// Records the apply of a source if it changed an object or brought a new commit.
pub(super) fn record_sync(tx: &mut Transaction<'_>, request: &ApplyRequest, outcomes: &[Outcome]) {
    let before = tx.documents.sources.get(&request.source);
    let is_known =
        before.is_some_and(|doc| request.commit.is_empty() || doc.value.commit == request.commit);
    if request.source.is_empty() || is_known && tx.writes.is_empty() {
        return;
    }
    let stored = stored_or_new(tx.documents, &request.source);
    let source = store::Source {
        commits: appended(commits(&stored), &request.commit),
        commit: request.commit.clone(),
        applied_ms: now_ms(),
        applied_by: tx.actor.to_owned(),
        ..stored
    };
    let changes = outcomes.iter().map(|it| &it.change).sorted();
    let mut counts = changes
        .dedup_with_count()
        .map(|(n, change)| format!("{n} {change}"));
    let detail = with_commit(counts.join(", "), request);
    tx.save(&source, "source.apply", detail);
}

pub(super) fn with_commit(detail: String, request: &ApplyRequest) -> String {
    match request.commit.as_str() {
        "" => detail,
        commit => format!("{detail}, commit {commit}"),
    }
}

/// Sets the plan with which a source starts rollouts, and the operators who may apply it.
pub async fn set(cx: &Context, request: &SetSourceRequest, actor: &str) -> Result<store::Source> {
    let key = once("source.set", &request.name, &request.idempotency_key);
    commit(cx, actor, &key, |tx| stage_set(tx, request)).await
}

pub(super) fn stage_set(
    tx: &mut Transaction<'_>,
    request: &SetSourceRequest,
) -> Result<store::Source> {
    let (documents, name) = (tx.documents, &request.name);
    check_name("source", name).map_err(Invalid::from)?;
    let mut source = stored_or_new(documents, name);
    if !request.keep_plan {
        source.plan.clone_from(&request.plan);
    }
    if request.anybody {
        source.appliers.clear();
    } else if !request.appliers.is_empty() {
        source.appliers.clone_from(&request.appliers);
    }
    let mut detail = match source.plan.as_str() {
        "" => "writes drafts only".to_owned(),
        plan if documents.plan(plan).is_some() => {
            format!("activates with plan {plan}")
        }
        plan => return Err(NotFound::PlanForSource(plan.to_owned(), name.clone()).into()),
    };
    if !source.appliers.is_empty() {
        detail += &format!("; applied by {}", source.appliers.join(", "));
    }
    let before = documents.sources.get(name);
    if before.is_none_or(|doc| *doc.value != source) {
        tx.save(&source, "source.set", detail);
    }
    Ok(source)
}

/// Transfers objects to a source, or to the API if the request names none.
pub async fn adopt(cx: &Context, request: &AdoptRequest, actor: &str) -> Result<Vec<Outcome>> {
    let key = once("adopt", &request.source, &request.idempotency_key);
    commit(cx, actor, &key, |tx| stage_adoption(tx, request)).await
}

pub(super) fn stage_adoption(
    tx: &mut Transaction<'_>,
    request: &AdoptRequest,
) -> Result<Vec<Outcome>> {
    let (documents, source) = (tx.documents, &request.source);
    if !source.is_empty() {
        check_name("source", source).map_err(Invalid::from)?;
    }
    let families = request.families.iter().map(|name| Kind::Family.named(name));
    let plans = request.plans.iter().map(|name| Kind::Plan.named(name));
    let budget = request.budget.then(|| Kind::Budget.named(BUDGET_KEY));
    let overlays = request
        .overlays
        .iter()
        .map(|name| Kind::Overlay.named(name));
    let policies = request.policies.iter().map(|name| Kind::Policy.named(name));
    let mut seen = BTreeSet::new();
    let mut named: Vec<Object> = families
        .chain(plans)
        .chain(overlays)
        .chain(policies)
        .chain(request.tenants.iter().map(|name| Kind::Tenant.named(name)))
        .chain(budget)
        .collect();
    named.retain(|object| seen.insert(object.clone()));
    let unknown = named
        .iter()
        .filter(|object| objects::source_of(documents, object).is_none());
    let unknown = unknown.map(|Object { kind, name }| match kind {
        Kind::Budget => kind.to_string(),
        Kind::Family | Kind::Overlay | Kind::Plan | Kind::Policy | Kind::Tenant => {
            format!("{kind} `{name}`")
        }
    });
    let unknown: Vec<String> = unknown.collect();
    if !unknown.is_empty() {
        return Err(NotFound::Objects(unknown).into());
    }
    if named.is_empty() {
        return Err(Invalid::NothingToAdopt.into());
    }
    let outcomes = named.iter().map(|it| transfer(tx, it, source)).collect();
    if !source.is_empty() && !tx.writes.is_empty() && !documents.sources.contains_key(source) {
        tx.put(&stored_or_new(documents, source));
    }
    Ok(outcomes)
}

fn transfer(tx: &mut Transaction<'_>, object: &Object, to: &str) -> Outcome {
    let from = objects::source_of(tx.documents, object).unwrap_or_default();
    if from == to {
        return outcome::outcome(object, "unchanged");
    }
    let [old, new] = [from, to].map(|source| match source {
        "" => "API and console".to_owned(),
        source => format!("source {source}"),
    });
    objects::set_source(tx, object, to);
    objects::audit(tx, object, "adopt", format!("from {old} to {new}"));
    outcome::outcome(object, "adopted")
}

/// Deletes a source that owns nothing, or with `request.orphan` transfers its objects to the API first.
pub async fn delete(
    cx: &Context,
    request: &DeleteSourceRequest,
    actor: &str,
) -> Result<Vec<Outcome>> {
    let key = once("source.delete", &request.name, &request.idempotency_key);
    let mut outcomes = match cx.control_ledger.has_done(&key)? {
        true => vec![],
        false => commit(cx, actor, &key, |tx| stage_deletion(tx, request)).await?,
    };
    outcomes.push(Outcome {
        kind: "Source".to_owned(),
        name: request.name.clone(),
        change: "deleted".to_owned(),
        ..Outcome::default()
    });
    Ok(outcomes)
}

/// Returns the outcomes of the source's objects.
pub(super) fn stage_deletion(
    tx: &mut Transaction<'_>,
    request: &DeleteSourceRequest,
) -> Result<Vec<Outcome>> {
    let (documents, name) = (tx.documents, &request.name);
    let doc = documents.sources.get(name);
    let doc = doc.ok_or_else(|| NotFound::Source(name.clone()))?;
    let stored = objects::all(documents, &BTreeMap::new());
    let mut owned = source::orphaned(name, &stored, request.orphan).map_err(Refused::from)?;
    owned.sort_by_key(|object| object.kind == Kind::Budget); // last, as in an adoption
    let outcomes = owned.iter().map(|it| transfer(tx, it, "")).collect();
    let detail = match owned.len() {
        0 => "it owned nothing".to_owned(),
        count => format!(
            "{} transferred to the API and console",
            plural(count as u64, "object")
        ),
    };
    tx.delete(&*doc.value);
    tx.audit("source.delete", format!("source/{name}"), detail);
    Ok(outcomes)
}
