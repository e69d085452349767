//! The versions of one overlay that count, and which of them an agent runs.

use std::collections::{BTreeMap, BTreeSet};

use otelconfig::add::overlay::{Overlay, qualified};
use otelconfig::add::sensitive::Sensitive;
use partition::control::Documents;
use state::control::history::RolloutSummary;
use state::control::overlays::sensitive;

/// Versions of one overlay with different counters or engines whose agents are told apart. Agents of others are uncounted.
const FORMS_MAX: usize = 16;

/// The settings behind each counter that an overlay has ever had.
pub(super) type Counters = BTreeMap<u32, Sensitive>;

pub(super) fn counters(documents: &Documents, name: &str) -> Counters {
    let name = qualified(name);
    let versions = documents.revisions.summaries(&name);
    let newest = BTreeMap::from_iter(versions.filter_map(|it| Some((it.counter?, it.number))));
    let stored = newest
        .into_values()
        .filter_map(|it| documents.overlay_spec(&name, it)?.sensitive.clone());
    stored.map(|it| (it.counter, sensitive(it))).collect()
}

pub(super) fn counter(documents: &Documents, name: &str, version: u64) -> Option<u32> {
    documents
        .revisions
        .summary(&qualified(name), version)?
        .counter
}

/// The started rollouts of `overlay/NAME` to a version that counts, newest first.
pub(super) fn rollouts<'d>(
    documents: &'d Documents,
    name: &'d str,
) -> impl Iterator<Item = &'d RolloutSummary> {
    let all = documents.rollouts.summaries_of(name).rev();
    all.filter(move |it| it.started_ms != 0 && counter(documents, name, it.to).is_some())
}

/// The version that was stable at a time, or else the first that was rolled out.
pub(super) fn stable_at(documents: &Documents, name: &str, at_ms: u64) -> Option<u64> {
    let stable = rollouts(documents, name).find(|it| it.is_completed() && it.ended_ms < at_ms);
    Some(stable.or_else(|| rollouts(documents, name).last())?.to)
}

/// The versions that were stable, or being rolled out, at some time in a period.
pub(super) fn during(
    documents: &Documents,
    name: &str,
    [from_ms, to_ms]: [u64; 2],
) -> BTreeSet<u64> {
    let running = rollouts(documents, name)
        .filter(|it| it.started_ms < to_ms && !(1..from_ms).contains(&it.ended_ms));
    running
        .map(|it| it.to)
        .chain(stable_at(documents, name, from_ms))
        .collect()
}

/// One form for each pair of a counter and an engine: those of these versions, then those that families still have.
pub(super) fn forms(documents: &Documents, name: &str, numbers: &[u64]) -> Vec<Overlay> {
    let (mut read, mut seen) = (BTreeSet::new(), BTreeSet::new());
    let adopted = documents
        .families
        .keys()
        .map(|it| documents.adopted(it, name));
    let numbers = numbers
        .iter()
        .copied()
        .chain(adopted)
        .filter(|it| read.insert(*it));
    let forms = numbers
        .filter_map(|it| documents.overlay(name, it))
        .flat_map(|it| it.forms());
    let is_new = |form: &Overlay| {
        form.sensitive
            .as_ref()
            .is_some_and(|it| seen.insert((it.counter, it.is_native())))
    };
    forms.filter(is_new).take(FORMS_MAX).collect()
}

/// Whether a match of this counter should have been masked. Agents should run one of `expected`, whose first sets the rules.
pub(super) fn should_mask(counters: &Counters, expected: &[u32], counter: u32) -> bool {
    let masks = |counter: &u32| counters.get(counter).is_some_and(|it| it.masks);
    masks(&counter) || expected.first().is_some_and(masks) && !expected.contains(&counter)
}

/// When the overlay began to count; 0 if that is no longer known.
pub(super) fn first_ms(documents: &Documents, name: &str) -> u64 {
    let first = rollouts(documents, name)
        .last()
        .and_then(|it| Some(&documents.rollouts.get(&it.id)?.value));
    // A first rollout that was removed by retention leaves one that has a predecessor.
    first
        .filter(|it| counter(documents, name, it.from).is_none())
        .map_or(0, |it| it.started_ms)
}
