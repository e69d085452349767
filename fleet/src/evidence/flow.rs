//! The `flow` check: does data still leave the updated collectors?
//!
//! No single counter tells. A backend that answers 400 shows as failures, one that answers 503 only as a growing queue,
//! and a filter only as a smaller share of the input being sent. Shares are compared instead of rates, since load varies.

use super::{
    Agent, Baseline, ITEMS_MIN, Mean, Report, Status, Symptom, Wave, count, items, lost, quantile,
};
use crate::reasons::{describe_control_group, describe_regression};
use crate::rollout::CheckResult;
use crate::usage::Usage;

/// A member passes after this many intervals, if the last one has no symptom.
const CLEAN: usize = 2;

/// It fails after this many in a row with a symptom, and one more if only its queue grows.
const CONFIRM: usize = 3;

/// The most intervals that [`Baseline::lag`] adds to that.
const LAG_MAX: u32 = 2;

/// The share of lost items may rise by this much.
const LOSS_RISE: f64 = 0.1;

/// A queue counts as growing above twice its earlier peak plus this.
const QUEUE_NOISE: f64 = 0.005;

/// A queue that was already this full proves nothing about the revision.
const QUEUE_BACKED_UP: f64 = 0.25;
const QUEUE_FULL: f64 = 0.9;

/// Input can stop for other reasons, such as clients that stay with another gateway. It takes this many members.
const SILENT_MIN: u32 = 5;

/// The revision is blamed if the control group's rate of problems explains the failures with less than this probability.
const CHANCE_MAX: f64 = 0.15;

/// One interval in which the collector had data to move.
struct Interval<'a> {
    usage: &'a Usage,
    symptom: Option<Symptom>,
}

/// Judges a wave's flow.
pub fn flow(wave: &Wave) -> Report {
    let typical = typical_baseline(wave);
    let reference = |agent: &Agent| agent.baseline.filter(has_traffic).or(typical);
    let mut broken_since_ms = u64::MAX;
    let status = |member: &Agent| match reference(member) {
        None => member.baseline.map_or(Status::NoBaseline, |_| Status::Idle),
        Some(baseline) => wave.status(member, |usage| {
            let intervals = intervals(usage, &baseline, wave.may_drop);
            judge(
                member,
                usage.len(),
                &intervals,
                &baseline,
                &mut broken_since_ms,
            )
        }),
    };
    let mut statuses: Vec<Status> = wave.members.iter().map(status).collect();
    let has_lost_input = mark_lost_input(wave, &mut statuses);
    let report = wave.report(&statuses);
    let tally = report.tally;
    let judged = tally.passed + tally.failed + tally.collecting;
    let limit = if judged <= 3 {
        1
    } else {
        judged.div_ceil(10).max(2)
    };
    if tally.failed < limit {
        return report;
    }
    let problem = describe_regression(&report, judged);
    if has_lost_input {
        return report.with(CheckResult::Fail, problem);
    }
    let affected = |agent: &Agent| is_affected(agent, &reference(agent)?, broken_since_ms, wave);
    let control: Vec<bool> = wave.control.iter().filter_map(affected).collect();
    let report = Report {
        control: count(control.iter()),
        control_affected: count(control.iter().filter(|affected| **affected)),
        ..report
    };
    let rate = f64::from(report.control_affected) / f64::from(report.control.max(1));
    let answer = match chance_of(tally.failed, judged, rate) < CHANCE_MAX {
        true => CheckResult::Fail,
        false => CheckResult::Inconclusive,
    };
    let comparison = describe_control_group(&report, wave.control_updated);
    report.with(answer, format!("{problem}. {comparison}"))
}

/// A member's status after so many `samples`, or `None` if it needs more. A failure moves `broken_since_ms` back to its start.
fn judge(
    member: &Agent,
    samples: usize,
    intervals: &[Interval<'_>],
    baseline: &Baseline,
    broken_since_ms: &mut u64,
) -> Option<Status> {
    let clean = intervals.iter().rposition(|it| it.symptom.is_none());
    let streak = &intervals[clean.map_or(0, |at| at + 1)..];
    if let Some(symptom) = confirmed(streak, baseline) {
        *broken_since_ms = streak[0].usage.from_ms.min(*broken_since_ms);
        return Some(Status::Failed(symptom));
    }
    let only_discards = |it: &Interval<'_>| it.usage.exported() == 0.0 && it.usage.discarded > 0.0;
    let exports_nothing =
        streak.is_empty() && baseline.mean.sent == 0.0 && intervals.iter().all(only_discards);
    let idle_after = if is_steady(member) { CONFIRM } else { CLEAN };
    match intervals.is_empty() || exports_nothing {
        true => (samples >= idle_after).then_some(Status::Idle),
        false => (samples >= CLEAN && streak.is_empty()).then_some(Status::Passed),
    }
}

fn has_traffic(baseline: &Baseline) -> bool {
    baseline.items >= ITEMS_MIN
}

fn is_steady(agent: &Agent) -> bool {
    agent.baseline.is_some_and(|baseline| baseline.steady)
}

/// Items sent per item accepted. It is above 1 with several exporters.
fn sent_share(mean: &Mean) -> f64 {
    if mean.accepted > 0.0 {
        mean.sent / mean.accepted
    } else {
        0.0
    }
}

fn loss(failed: f64, sent: f64) -> f64 {
    if failed > 0.0 {
        failed / (failed + sent)
    } else {
        0.0
    }
}

/// For members without a baseline of their own, such as new pods: the lenient end of the agents not yet updated.
fn typical_baseline(wave: &Wave) -> Option<Baseline> {
    let peers = wave.control.iter().filter(|_| !wave.control_updated);
    let baseline = |peer: &Agent| {
        peer.baseline
            .or_else(|| Baseline::of(peer.current(), 0, wave.now_ms))
    };
    let peers: Vec<Baseline> = peers.filter_map(baseline).filter(has_traffic).collect();
    let at = |share, value: fn(&Baseline) -> f64| quantile(peers.iter().map(value), share);
    let accepted = at(0.5, |peer| peer.mean.accepted)?;
    let sent = accepted * at(0.1, |peer| sent_share(&peer.mean))?;
    let loss = at(0.9, |peer| loss(peer.mean.failed, peer.mean.sent))?;
    Some(Baseline {
        mean: Mean {
            accepted,
            sent,
            failed: if loss < 1.0 {
                sent * loss / (1.0 - loss)
            } else {
                accepted
            },
            queue_fill: at(0.9, |peer| peer.mean.queue_fill)?,
            ..Mean::default()
        },
        items: ITEMS_MIN,
        lag: peers.iter().map(|peer| peer.lag).max()?,
        stalled: at(0.9, |peer| peer.stalled.into())? as u32,
        ..Baseline::default()
    })
}

/// Leaves out idle intervals, and those in which a burst explains a backlog.
fn intervals<'a>(usage: &'a [Usage], baseline: &Baseline, may_drop: f64) -> Vec<Interval<'a>> {
    let before = &baseline.mean;
    let sent_share_min = sent_share(before).min(1.0 - may_drop) / 2.0;
    let loss_max = loss(before.failed, before.sent) + LOSS_RISE;
    let mut last_fill = 0.0;
    let interval = |usage: &'a Usage| {
        let (fill, sent) = (usage.queue_fill, usage.exported());
        let grows = fill > std::mem::replace(&mut last_fill, fill) || fill >= QUEUE_FULL;
        let symptom = if loss(lost(usage), sent) > loss_max {
            Some(Symptom::Failing)
        } else if grows
            && before.queue_fill < QUEUE_BACKED_UP
            && fill > 2.0 * before.queue_fill + QUEUE_NOISE
        {
            Some(Symptom::QueueGrowing)
        } else {
            (sent < usage.accepted * sent_share_min).then_some(Symptom::Dropping)
        };
        let is_burst = usage.accepted + usage.refused > 2.0 * before.accepted
            && sent >= before.sent
            && sent > 0.0;
        let stalled = (usage.stalled > baseline.stalled).then_some(Symptom::Stalled);
        // Under a lasting burst there is no better evidence to wait for, so such an interval counts as clean.
        (items(usage) > 0.0).then_some(Interval {
            usage,
            // A dead exporter also looks like a filter, which would send the operator the wrong way.
            symptom: match symptom.filter(|_| !is_burst) {
                None | Some(Symptom::Dropping) if stalled.is_some() => stalled,
                symptom => symptom,
            },
        })
    };
    usage.iter().filter_map(interval).collect()
}

/// The latest symptom of these consecutive intervals, if they are enough to fail a member.
fn confirmed(streak: &[Interval<'_>], baseline: &Baseline) -> Option<Symptom> {
    let (last, earlier) = streak.split_last()?;
    let only_queues = |interval: &Interval<'_>| {
        interval.symptom == Some(Symptom::QueueGrowing) && interval.usage.exported() > 0.0
    };
    let needed =
        CONFIRM + baseline.lag.min(LAG_MAX) as usize + usize::from(streak.iter().all(only_queues));
    // What came in the last interval may still be in a batch.
    let volume: f64 = earlier.iter().map(|interval| items(interval.usage)).sum();
    last.symptom
        .filter(|_| streak.len() >= needed && volume >= ITEMS_MIN)
}

/// Whether an agent of the control group has had symptoms since the members did. `None` if it moved no data meanwhile.
fn is_affected(agent: &Agent, baseline: &Baseline, since_ms: u64, wave: &Wave) -> Option<bool> {
    let mut intervals = intervals(agent.current(), baseline, wave.may_drop);
    intervals.retain(|interval| interval.usage.to_ms > since_ms);
    // Its intervals end at other times than the members', so it may be one behind them or have recovered first.
    let is_lasting = |pair: &[Interval<'_>]| pair.iter().all(|interval| interval.symptom.is_some());
    Some(intervals.last()?.symptom.is_some() || intervals.windows(2).any(is_lasting))
}

/// Fails the idle members if nearly all that had steady input have lost it, while the control group has not.
fn mark_lost_input(wave: &Wave, statuses: &mut [Status]) -> bool {
    let steady = || {
        wave.members
            .iter()
            .zip(statuses.iter())
            .filter(|(member, _)| is_steady(member))
    };
    // A collector that only has a debug exporter is idle too, but it has input.
    let is_silent = |member: &Agent, status: &Status| {
        *status == Status::Idle && member.updated().iter().all(|usage| usage.discarded == 0.0)
    };
    let silent = count(steady().filter(|(member, status)| is_silent(member, status)));
    let updated = count(steady().filter(|(member, _)| !member.updated().is_empty()));
    let control = || {
        wave.control
            .iter()
            .filter(|agent| is_steady(agent))
            .filter_map(|agent| agent.current().last())
    };
    let control_has_input =
        control().filter(|last| last.accepted > 0.0).count() * 2 > control().count();
    let is_lost = wave.may_drop < 1.0
        && silent >= SILENT_MIN
        && silent * 10 >= updated * 9
        && control_has_input;
    for (member, status) in wave.members.iter().zip(statuses) {
        if is_lost && is_steady(member) && is_silent(member, status) {
            *status = Status::Failed(Symptom::NoInput);
        }
    }
    is_lost
}

/// The probability that at least `failed` of `members` have a problem that strikes each with probability `rate`.
fn chance_of(failed: u32, members: u32, rate: f64) -> f64 {
    let (mut ways, mut fewer) = (1.0, 0.0);
    for k in 0..failed {
        fewer += ways * rate.powf(k.into()) * (1.0 - rate).powf((members - k).into());
        ways *= f64::from(members - k) / f64::from(k + 1);
    }
    1.0 - fewer
}
