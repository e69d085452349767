//! What the stored evidence of all partitions says about a period: its gaps and its watched share.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use fleet::protection::Protection;
use fleet::protection::period::{Extent, Graded};
use otelconfig::add::overlay::qualified;
use otelconfig::add::sensitive::gap::Gap;
use partition::control::Documents;
use proto::api;
use state::layout::{DEFAULT_REGION, stored_region};
use state::leaks::rows::ANY;

use super::counts::protection;
use super::request::Period;
use super::timeline::{Line, Timeline};
use super::totals::CleanRecords;
use super::{Counts, Report, Request, versions};
use crate::context::Context;

/// The newest ones are kept.
const ROLLOUTS_MAX: usize = 200;
/// The most that is shown for a period with a gap, however small.
pub(super) const NEARLY_ALL: f64 = 0.999_99;

/// The time with one cause, worst first. Exposed and unknown time each stand apart, so that no other time adds to them.
/// `graded` has the part of that time which was not protected.
fn by_verdict(whole: Extent, cause: u32, place: [&str; 2], graded: &Graded) -> Vec<api::LeakGap> {
    let mut parts: BTreeMap<Protection, Extent> = BTreeMap::new();
    for ((protection, _), extent) in graded.iter().filter(|it| it.0.1 == cause) {
        extent.add_to(&mut parts, protection.stated());
    }
    let unjudged = if cause == Gap::Pending as u32 {
        Protection::Exempt
    } else {
        Protection::Protected
    };
    let other = parts
        .keys()
        .copied()
        .find(|it| !it.is_incident())
        .unwrap_or(unjudged);
    parts.retain(|it, _| it.is_incident());

    // The gaps of whole partitions have no agent time, and are graded without their regions.
    if whole.agent_ms == 0 {
        return vec![gap(
            whole,
            cause,
            place,
            parts.into_keys().next().unwrap_or(other),
        )];
    }
    let agent_ms = whole
        .agent_ms
        .saturating_sub(parts.values().map(|it| it.agent_ms).sum());
    parts.extend((agent_ms > 0).then_some((other, Extent { agent_ms, ..whole })));
    Vec::from_iter(
        parts
            .into_iter()
            .map(|(verdict, it)| gap(it, cause, place, verdict)),
    )
}

fn gap(
    extent: Extent,
    cause: u32,
    [family, region]: [&str; 2],
    verdict: Protection,
) -> api::LeakGap {
    let (name, detail) = Gap::words(cause);
    api::LeakGap {
        cause: cause.cast_signed(),
        family: family.to_owned(),
        region: region.to_owned(),
        from_ms: extent.from_s * 1000,
        to_ms: extent.to_s * 1000,
        agent_ms: extent.agent_ms,
        name: name.to_owned(),
        detail: detail.to_owned(),
        protection: protection(verdict).into(),
    }
}

impl Report {
    /// An empty one for a partition.
    pub(super) fn of(period: Period, request: &Request) -> Self {
        let timeline = if request.history {
            Timeline::new(period)
        } else {
            Timeline::default()
        };
        Report {
            timeline,
            partitions: 1,
            ..Report::default()
        }
    }

    /// For a partition whose evidence until `until_s` cannot be read.
    pub(super) fn missing(period: Period, request: &Request, until_s: u64) -> Self {
        let mut report = Report::of(period, request);
        report.add_unrecorded(Gap::MissingRegion, period, 0..until_s);
        report.partitions = (until_s > period.from_s).into();
        report
    }

    /// Adds a gap of the whole partition.
    pub(super) fn add_gap(&mut self, cause: u32, protection: Protection, extent: Extent) {
        if protection != Protection::Protected {
            extent.add_to(&mut self.graded, (protection, cause));
        }
        if protection.is_incident() {
            self.incidents
                .push(super::incidents::without_agents(protection, cause, extent));
        }
        extent.add_to(&mut self.gaps, (cause, String::new()));
    }

    /// Adds a gap for which the number of agents is unknown.
    pub(super) fn add_unrecorded(&mut self, cause: Gap, period: Period, seconds: Range<u64>) {
        let (from_s, to_s) = (
            seconds.start.max(period.from_s),
            seconds.end.min(period.to_s),
        );
        if from_s < to_s {
            self.add_gap(
                cause as u32,
                Protection::of_stored(cause as u32, 0),
                Extent {
                    from_s,
                    to_s,
                    agent_ms: 0,
                },
            );
            self.unrecorded_s += to_s - from_s;
            self.timeline
                .add(Line::UnrecordedSeconds, [from_s, to_s], to_s - from_s);
        }
    }
}

/// Names the region in a partition's gaps. A partition that did not respond is one gap.
pub(super) fn located(
    documents: &Documents,
    (partition, reply): (usize, Option<Report>),
    period: Period,
    request: &Request,
) -> Report {
    let region = stored_region(documents, partition);
    let name = region.map_or("", |it| &it.name);
    let (name, until_s) = match region.zip(name.split_once('/')) {
        Some((abandoned, (name, _))) => (name, abandoned.abandoned_ms.div_ceil(1000)),
        None => (name, u64::MAX),
    };
    let mut report = reply.unwrap_or_else(|| Report::missing(period, request, until_s));
    // Counts that are on their way change no verdict, though a node of 0.5.0 calls their time unknown.
    report
        .graded
        .remove(&(Protection::Unknown, Gap::Pending as u32));
    // As in a report without an end, they do not change the counted share either.
    if request.ends_now
        && let Some(pending) = report.gaps.get(&(Gap::Pending as u32, String::new()))
    {
        report.unrecorded_s = report
            .unrecorded_s
            .saturating_sub(pending.to_s - pending.from_s);
    }
    if name != DEFAULT_REGION {
        report.gaps = report
            .gaps
            .into_iter()
            .map(|((cause, _), it)| ((cause, name.to_owned()), it))
            .collect();
    }
    report
}

/// Blocks like any read of the partitions.
pub(super) fn describe(
    cx: &Context,
    documents: &Documents,
    (overlay, version): (&str, u64),
    report: &Report,
    period: Period,
    request: &Request,
) -> api::LeakPeriod {
    let (total, graded) = (report.total(), report.all_graded());
    let (causes, gaps) = gaps(report, &total, request.limit);
    let is_apart = |cause: u32| {
        cause == Gap::NotSelected as u32 || request.ends_now && cause == Gap::Pending as u32
    };
    let in_scope = causes.iter().filter(|it| !is_apart(*it.0));
    let agent_ms = total.watched_ms + in_scope.clone().map(|it| it.1.agent_ms).sum::<u64>();
    let recorded =
        1.0 - report.unrecorded_s as f64 / (report.partitions * period.seconds()).max(1) as f64;
    let most = if in_scope.count() == 0 {
        1.0
    } else {
        NEARLY_ALL
    };
    let share = |ms: u64| (recorded * ms as f64 / agent_ms.max(1) as f64).clamp(0.0, most);
    let examined_since = examined_since(cx, overlay, total.last_match_s, period, request);
    let versions = versions::during(
        documents,
        &qualified(overlay),
        [period.from_s * 1000, period.to_s * 1000],
    );
    api::LeakPeriod {
        from_ms: period.from_s * 1000,
        to_ms: period.to_s * 1000,
        complete_ms: report
            .complete_s
            .unwrap_or(u64::MAX)
            .min(report.unheard_s.unwrap_or(u64::MAX))
            .clamp(period.from_s, period.to_s)
            * 1000,
        last_match_ms: total.last_match_s * 1000,
        examined_since,
        leaked: total.leaked,
        watched: share(total.watched_ms),
        masked: share(total.masked_ms),
        causes: causes
            .iter()
            .flat_map(|(cause, it)| by_verdict(*it, *cause, [ANY, ""], &graded))
            .collect(),
        gaps,
        rollouts: if request.history {
            rollouts(documents, overlay, report, period)
        } else {
            vec![]
        },
        other_versions: versions.into_iter().filter(|it| *it != version).collect(),
        headline: String::new(),
    }
}

/// By the number of their cause, and the longest by family and region.
fn gaps(
    report: &Report,
    total: &Counts,
    limit: usize,
) -> (BTreeMap<u32, Extent>, Vec<api::LeakGap>) {
    let (mut causes, mut gaps) = (total.gaps.clone(), vec![]);
    for (family, counts) in &report.families {
        gaps.extend(
            counts
                .gaps
                .iter()
                .flat_map(|(cause, it)| by_verdict(*it, *cause, [family, ""], &counts.graded)),
        );
    }
    for ((cause, region), extent) in &report.gaps {
        extent.add_to(&mut causes, *cause);
        gaps.extend(by_verdict(*extent, *cause, [ANY, region], &report.graded));
    }
    gaps.sort_by_key(|it| (it.family != ANY, Reverse(it.agent_ms)));
    gaps.truncate(limit);
    (causes, gaps)
}

/// The records without a match that were counted after this second; 0 if that is unknown.
pub(super) fn examined_since(
    cx: &Context,
    overlay: &str,
    last_match_s: u64,
    period: Period,
    request: &Request,
) -> u64 {
    if last_match_s == 0 || request.selects_agents() {
        return 0;
    }
    // The bucket of the last match's second has the exports of the second before.
    let seconds = last_match_s + 1..period.end_s();
    cx.gather(&CleanRecords {
        overlay: overlay.to_owned(),
        request: request.clone(),
        seconds,
    })
    .flatten()
    .sum()
}

/// The rollouts that can explain a change in the chart.
fn rollouts(
    documents: &Documents,
    overlay: &str,
    report: &Report,
    period: Period,
) -> Vec<api::LeakRollout> {
    let overlay = qualified(overlay);
    let has_leaked = |family| report.families.get(family).is_some_and(|it| it.leaked > 0);
    let all = documents.rollouts.summaries().rev();
    let started = all.filter(|it| {
        !it.is_child && (period.from_s.max(1)..period.to_s).contains(&(it.started_ms / 1000))
    });
    let marked = started
        .filter(|it| *it.family == *overlay || has_leaked(&*it.family))
        .filter_map(|it| Some(&documents.rollouts.get(&it.id)?.value))
        .take(ROLLOUTS_MAX);
    let mut marks = Vec::from_iter(marked.map(|it| api::LeakRollout {
        id: it.id.clone(),
        family: it.family.clone(),
        revision: it.to,
        started_ms: it.started_ms,
    }));
    marks.reverse();
    marks
}
