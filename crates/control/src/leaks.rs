//! What the collectors have counted for each overlay with `spec.sensitive`.

mod counts;
mod examiner;
pub mod incidents;
pub(crate) mod lost_agents;
mod matches;
mod period;
mod query;
mod recorder;
mod report;
mod request;
pub(crate) mod roster;
mod sources;
mod timeline;
mod totals;
mod verdict;
mod versions;
pub(crate) mod workloads;

use std::collections::BTreeMap;

use fleet::governance::grants::TEAM_LABEL;
use fleet::reasons::AgentCondition;
use otelconfig::add::overlay::{Overlay, PREFIX, qualified};
use otelconfig::add::sensitive::status::Status;
use otelconfig::add::telemetry::DEFAULT_INTERVAL_MS;
use partition::Partition;
use partition::control::Documents;
use partition::ledger::now_ms;
use primitives::selector::Facts;
use proto::{api, store};
use state::control::{metrics_interval_ms, role_metrics_interval_ms};
use state::inventory::Row;

pub use counts::Counts;
pub(crate) use matches::{Matches, checkpoint, current_process, is_running};
pub(crate) use query::{describe, kinds};
pub use recorder::{SharedRules, record};
pub use report::{Agent, Report};
pub use request::{InvalidPeriod, Request};

use crate::context::Context;
use crate::revisions::overlay_progress::newest_children;
use crate::survey::scope::{Check, Scope, accepted_versions};
use query::Count;
use versions::counter;

/// Agents that one partition names in a day, for each verdict and cause.
const NAMED_MAX: usize = 1_000;
/// Lost agents of one partition for which one pass seeks successors.
pub(crate) const SILENT_MAX: usize = 1_000;

/// One overlay's counts.
pub struct Leaks {
    /// The stable version, or else the one in its first rollout, or else the last that counted. For a past period, as of its end.
    pub version: u64,
    pub overlay: Overlay,
    pub is_removed: bool,
    /// Why it should be generated again.
    pub outdated: Option<&'static str>,
    pub report: Report,
    pub period: api::LeakPeriod,
    pub verdict: api::LeakVerdict,
    /// By the agents' present state alone.
    pub present: api::LeakVerdict,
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

/// The names of the overlays that have counted, and no longer do.
pub fn removed(documents: &Documents) -> Vec<String> {
    let names = documents
        .overlays
        .keys()
        .filter(|it| versions::rollouts(documents, it).next().is_some());
    let active = overlays(documents);
    names
        .map(|it| it.trim_start_matches(PREFIX).to_owned())
        .filter(|it| !active.contains(it))
        .collect()
}

/// `None` if the overlay has never counted. Blocks like any read of the partitions.
pub fn of(cx: &Context, documents: &Documents, name: &str, request: &Request) -> Option<Leaks> {
    let name = qualified(name);
    of_versions(
        cx,
        documents,
        &name,
        accepted_versions(documents, &name),
        request,
    )
    .or_else(|| {
        let last = versions::rollouts(documents, &name).next()?.to;
        read(cx, documents, (&name, &[last]), vec![], request)
    })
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
    let expected = numbers
        .iter()
        .filter_map(|it| counter(documents, name, *it))
        .collect();
    read(cx, documents, (name, &numbers), expected, request)
}

fn read(
    cx: &Context,
    documents: &Documents,
    (name, numbers): (&str, &[u64]),
    expected: Vec<u32>,
    request: &Request,
) -> Option<Leaks> {
    let (present, now_ms) = (*numbers.first()?, now_ms());
    let past =
        (request.until_ms != 0).then(|| versions::stable_at(documents, name, request.until_ms));
    let version = past.flatten().unwrap_or(present);
    let overlay = documents.overlay(name, version)?;
    let period = request.period(now_ms, versions::first_ms(documents, name));
    let mut check = Check::of_overlay(documents, name, numbers);
    if request.is_completing {
        check.is_masking_due = overlay.masking().is_some();
    }
    let query = Count {
        scope: Scope::new(documents, vec![check]),
        versions: versions::forms(documents, name, numbers),
        expected,
        intervals_ms: intervals(documents),
        request: Request {
            period_ms: request.age_ms(now_ms),
            ..request.clone()
        },
        now_ms,
        period,
    };
    let replies = cx.gather_each(&query).into_iter().enumerate();
    let parts = replies.map(|reply| period::located(documents, reply, period, request));
    let report = parts
        .reduce(|all, part| all.merge(part, request.limit))
        .unwrap_or_default();
    let described = period::describe(
        cx,
        documents,
        (&overlay.name, version),
        &report,
        period,
        request,
    );
    let mut leaks = Leaks {
        version,
        is_removed: query.expected.is_empty(),
        outdated: manifest::why_outdated(&overlay),
        period: described,
        overlay,
        report,
        verdict: Default::default(),
        present: Default::default(),
    };
    verdict::add(&mut leaks, cx, documents, request, period);
    Some(leaks)
}

/// The condition of a connected agent under a masking overlay whose own metrics do not arrive. Hold no lock.
pub fn no_counts(partition: &Partition, row: &Row) -> Option<AgentCondition> {
    let delivery = row
        .delivery
        .as_ref()
        .filter(|_| row.counts_as_healthy() && !row.stopped)?;
    let now_ms = now_ms();
    if partition
        .usages()
        .series(row.uid)
        .is_some_and(|it| it.current(now_ms).is_some())
    {
        return None;
    }

    let documents = partition.control().read();
    let revision = &documents
        .revision(&delivery.family, delivery.revision)?
        .value;
    let applies =
        |used: &store::OverlayUse| used.exempt_roles.iter().all(|it| **it != *delivery.role);
    let (used, _) = documents
        .masking(revision)
        .into_iter()
        .find(|it| applies(it.0))?;

    let interval_ms = role_metrics_interval_ms(revision, &delivery.role);
    let since_ms = [delivery.offered_ms, row.link_since_ms, row.health_since_ms]
        .into_iter()
        .fold(partition.usage_since_ms(), u64::max);
    let is_overdue = now_ms > since_ms + first_counts_ms(interval_ms.as_ref());
    is_overdue.then(|| AgentCondition::NoCounts {
        name: used.name.clone(),
    })
}

/// Empty if it has none.
fn team(agent: &impl Facts) -> &str {
    agent.label(TEAM_LABEL).unwrap_or_default()
}

/// By family, how often its collectors export their own metrics, unless that is the default. During a rollout, the longer interval.
fn intervals(documents: &Documents) -> BTreeMap<String, u64> {
    let interval = |family: &store::Family| {
        let revisions = [family.stable, family.target]
            .into_iter()
            .filter_map(|it| documents.numbered(&family.name, it));
        let intervals = revisions.map(|it| metrics_interval_ms(it).unwrap_or(DEFAULT_INTERVAL_MS));
        Some((
            family.name.clone(),
            intervals.max().filter(|it| *it != DEFAULT_INTERVAL_MS)?,
        ))
    };
    documents
        .families
        .values()
        .filter_map(|it| interval(&it.value))
        .collect()
}

/// How long after it has applied a config a collector may take to report counts.
fn first_counts_ms(interval_ms: Option<&u64>) -> u64 {
    fleet::usage::watch::overdue_ms(*interval_ms.unwrap_or(&DEFAULT_INTERVAL_MS))
}

/// The number of agents whose first counts the certificate of an overlay's rollout still waits for. New agents keep
/// arriving, so the wait ends when those that the rollout updated are overdue.
pub(crate) fn awaited(cx: &Context, documents: &Documents, parent: &store::Rollout) -> u64 {
    let intervals = intervals(documents);
    let is_recent = |child: &store::Rollout| {
        now_ms()
            < child.ended_ms
                + recorder::PAUSE_MAX_S * 1000
                + first_counts_ms(intervals.get(&child.family))
    };
    if !newest_children(documents, parent).any(|it| is_recent(&it.value)) {
        return 0;
    }
    let leaks = of_versions(
        cx,
        documents,
        &parent.family,
        vec![parent.to],
        &Request {
            period_ms: 1,
            ..Request::default()
        },
    );
    leaks.map_or(0, |it| it.report.total().agents(|it| it == Status::Waiting))
}
