//! What the collectors have counted for each overlay with `spec.sensitive`.

mod history;
mod query;
mod report;
mod sources;

use std::collections::{BTreeMap, BTreeSet};

use fleet::overlay::{Overlay, PREFIX, qualified};
use fleet::selector::Selector;
use fleet::sensitive::status::Status;
use fleet::telemetry::DEFAULT_INTERVAL_MS;
use fleet::usage::counts::{KEPT_MS, retired};
use partition::control::{Documents, settings};
use partition::ledger::now_ms;
use proto::store;
use serde::{Deserialize, Serialize};

pub(crate) use query::{current_process, describe_matches};
pub use report::{Agent, Counts, Report};

use crate::Context;
use crate::overlays::progress::listed;
use crate::survey::{accepted_versions, scope::Check};
use query::Count;

/// Versions of one overlay with different counters or engines whose agents are told apart. Agents of others are uncounted.
const VERSIONS_MAX: usize = 8;
/// The newest versions of an overlay whose counts are in its history.
const HISTORY_VERSIONS: u64 = 20;

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Request {
    pub selector: Option<Selector>,
    /// Empty for all.
    pub family: String,
    /// 0 for all that is kept.
    pub period_ms: u64,
    /// The number of agents to list.
    pub limit: usize,
    pub list_clean: bool,
    pub history: bool,
}

/// One overlay's counts.
pub struct Leaks {
    /// The stable version, or else the one in its first rollout.
    pub version: u64,
    pub overlay: Overlay,
    /// Why it should be generated again.
    pub outdated: Option<&'static str>,
    pub report: Report,
}

/// The names of the overlays that count, or are being rolled out to do so.
pub fn overlays(documents: &Documents) -> Vec<String> {
    let counts = |name: &&String| {
        let mut numbers = accepted_versions(documents, name).into_iter();
        numbers.any(|it| counter(documents, name, it).is_some())
    };
    let names = documents.overlays.keys().filter(counts);
    names
        .map(|it| it.trim_start_matches(PREFIX).to_owned())
        .collect()
}

/// `None` if the overlay does not count. Blocks like any read of the partitions.
pub fn of(cx: &Context, documents: &Documents, name: &str, request: &Request) -> Option<Leaks> {
    let name = qualified(name);
    of_versions(
        cx,
        documents,
        &name,
        accepted_versions(documents, &name),
        request,
    )
}

/// Agents are expected to run one of `numbers`, and the first that counts sets the rules.
pub(crate) fn of_versions(
    cx: &Context,
    documents: &Documents,
    name: &str,
    mut numbers: Vec<u64>,
    request: &Request,
) -> Option<Leaks> {
    numbers.retain(|it| counter(documents, name, *it).is_some());
    let version = *numbers.first()?;
    let check = Check::of_overlay(documents, name, &numbers);
    let expected: Vec<u32> = numbers
        .iter()
        .filter_map(|it| counter(documents, name, *it))
        .collect();
    numbers.extend(
        documents
            .families
            .keys()
            .map(|it| documents.adopted(it, name)),
    );
    let versions = distinct_forms(documents, name, &numbers);
    let mut distinct = Vec::from_iter(
        versions
            .iter()
            .filter_map(|it| Some(it.sensitive.as_ref()?.counter)),
    );
    let overlay = documents.overlay(name, version)?;
    let latest = documents.head(name)?.value.latest;
    let recent = latest.saturating_sub(HISTORY_VERSIONS)..=latest;
    distinct.extend(recent.filter_map(|it| counter(documents, name, it)));
    let period_ms = Some(request.period_ms).filter(|it| (1..KEPT_MS).contains(it));
    let query = Count {
        scope: crate::survey::scope::Scope::new(documents, vec![check]),
        versions,
        expected,
        in_history: distinct.iter().flat_map(|it| [*it, retired(*it)]).collect(),
        intervals_ms: intervals(documents),
        request: Request {
            period_ms: period_ms.unwrap_or(KEPT_MS),
            ..request.clone()
        },
        now_ms: now_ms(),
    };
    let report = cx
        .gather(&query)
        .reduce(|all, part| all.merge(part, request.limit));
    Some(Leaks {
        version,
        outdated: manifest::why_outdated(&overlay),
        overlay,
        report: report.unwrap_or_default(),
    })
}

/// One form for each pair of a counter and an engine that these versions have, in their order.
fn distinct_forms(documents: &Documents, name: &str, numbers: &[u64]) -> Vec<Overlay> {
    let (mut read, mut seen) = (BTreeSet::new(), BTreeSet::new());
    let numbers = numbers.iter().filter(|it| read.insert(**it));
    let forms = numbers
        .filter_map(|it| documents.overlay(name, *it))
        .flat_map(|it| it.forms());
    let is_new = |form: &Overlay| {
        form.sensitive
            .as_ref()
            .is_some_and(|it| seen.insert((it.counter, it.is_native())))
    };
    forms.filter(is_new).take(VERSIONS_MAX).collect()
}

fn counter(documents: &Documents, name: &str, version: u64) -> Option<u32> {
    let sensitive = documents.overlay_spec(name, version)?.sensitive.as_ref();
    sensitive.map(|it| it.counter)
}

/// By family, how often its collectors export their own metrics, unless that is the default.
fn intervals(documents: &Documents) -> BTreeMap<String, u64> {
    let interval = |name: &String| {
        let telemetry = settings(documents.stable_revision(name)?.settings.as_ref()).telemetry?;
        Some((name.clone(), telemetry.interval_ms))
    };
    documents.families.keys().filter_map(interval).collect()
}

/// How long after it has applied a config a collector may take to report counts.
fn first_counts_ms(interval_ms: Option<&u64>) -> u64 {
    2 * interval_ms.unwrap_or(&DEFAULT_INTERVAL_MS) + 5_000
}

/// The number of agents whose first counts the certificate of an overlay's rollout still waits for. New agents keep
/// arriving, so the wait ends when those that the rollout updated are overdue.
pub(crate) fn awaited(cx: &Context, documents: &Documents, parent: &store::Rollout) -> u64 {
    let intervals = intervals(documents);
    let is_recent = |family: &store::OverlayFamily| {
        let child = documents.rollouts.get(&family.child);
        child.is_some_and(|it| {
            now_ms() < it.value.ended_ms + first_counts_ms(intervals.get(&family.family))
        })
    };
    if !listed(parent).iter().any(is_recent) {
        return 0;
    }
    let leaks = of_versions(
        cx,
        documents,
        &parent.family,
        vec![parent.to],
        &Request::default(),
    );
    leaks.map_or(0, |it| it.report.total().agents(|it| it == Status::Waiting))
}
