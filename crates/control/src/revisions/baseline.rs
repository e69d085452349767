//! Makes a revision from the baselines of another, so that a family can go back from its first one.
//!
//! Returning to it is an ordinary `rollout back`, which also covers new agents, offline agents and overlays. It is stored
//! when that rollout starts, and is never the family's latest revision. Agents that the family took from another return
//! there instead of getting it.

use std::collections::{BTreeMap, BTreeSet};

use fleet::baseline::needs_pipeline;
use manifest::{ComposeError, spec_of};
use otelconfig::family::{nop_baseline, outlined_baseline};
use partition::control::overlays::original_number;
use partition::control::{Documents, is_draft};
use partition::ledger::now_ms;
use proto::store::{self, RevisionState};

use super::compose::{compose_baseline, deliverable, revision_of};
use crate::documents::lookup;

/// By role, the outline of the local pipelines that must be masked. `None` if it is unknown, or differs between agents.
pub(crate) type Outlines = BTreeMap<String, Option<String>>;

/// What a rollout of the revision, or of its baselines, delivers. The result may not be stored yet.
///
/// With `with_defaults`, the revision also gets the defaults that it lacks. A baseline never does.
pub(crate) fn target(
    documents: &Documents,
    requested: &store::Revision,
    baseline: bool,
    with_defaults: bool,
    outlines: &Outlines,
) -> Result<store::Revision, ComposeError> {
    if with_defaults && !baseline {
        return super::compose::with_all_defaults(documents, requested);
    }
    if !baseline || requested.baseline_of != 0 {
        return deliverable(documents, requested);
    }
    let new = revision(documents, requested, outlines)?;
    let same = lookup::revisions(documents, &requested.family).find(|it| {
        (it.baseline_of, &it.hash) == (new.baseline_of, &new.hash)
            && it.returns_to == new.returns_to
            && !is_draft(it)
            && documents.original(it).rejected.is_empty()
    });
    Ok(same.cloned().unwrap_or(new))
}

/// It keeps the selectors and the safeguards, and drops what only the configs used.
fn revision(
    documents: &Documents,
    source: &store::Revision,
    outlines: &Outlines,
) -> Result<store::Revision, ComposeError> {
    let family = lookup::family(documents, &source.family).cloned();
    let mut spec = spec_of(&family.unwrap_or_default(), source);
    let has_old_collectors = source.versions.iter().any(|it| needs_pipeline(it));
    for role in &mut spec.roles {
        role.config = match outlines.get(&role.name) {
            Some(Some(outline)) => outlined_baseline(outline),
            _ if role.baseline.is_empty() && has_old_collectors => nop_baseline(),
            _ => role.baseline(),
        };
        role.collector = None;
        role.addons.clear();
    }

    (spec.variables, spec.settings.telemetry) = (None, None);
    spec.settings.durability = None;
    spec.settings.may_drop.0.clear();
    let (composed, composition) = compose_baseline(documents, &spec)?;
    let newest = lookup::revisions(documents, &source.family).next_back();
    let baseline_of = original_number(source);
    Ok(store::Revision {
        number: newest.map_or(0, |it| it.number) + 1,
        baseline_of,
        returns_to: earlier_families(documents, &source.family),
        author: source.author.clone(),
        created_ms: now_ms(),
        note: format!("baseline of r{baseline_of}"),
        state: RevisionState::Validated.into(),
        ..revision_of(&composed, composition)
    })
}

/// The active families that this one has taken agents from, and those to which they have given way since.
fn earlier_families(documents: &Documents, family: &str) -> Vec<String> {
    let opened = lookup::own_rollouts(documents, family).filter(|it| it.prepared);
    let stable = opened
        .flat_map(|it| &it.takes_from)
        .filter_map(|name| documents.stable_revision(name));
    let names: BTreeSet<_> = stable
        .flat_map(|it| it.returns_to.iter().chain([&it.family]))
        .collect();
    names
        .into_iter()
        .filter(|it| *it != family)
        .cloned()
        .collect()
}
