//! The `flow` check: do the updated collectors still deliver what they should?
//!
//! Each member is judged by its [episodes of loss](super::losing), and by a [comparison](super::compare) of its balance with
//! the one before its update. A finding counts against the revision if enough members have it and the control group does
//! not. The members' [senders](super::senders) are judged too.

mod losses;
mod peers;
mod returns;

use std::collections::BTreeMap;

use super::compare::{Comparison, Rules};
use super::losing::{Assessment, KnownLosses, commonly_known};
use super::{
    Agent, CONTROL_MAX, Difference, DifferenceKind, DifferenceResult, ITEMS_MIN, MEMBERS_MAX, Mean,
    Progress, Report, Status, Symptom, WITHOUT_METRICS, Wave, chance_of, count, first_sample_ms,
    items, seconds, senders, tenants,
};
use crate::reasons::{
    describe_blindness, describe_control_group, describe_finding, describe_regression,
    describe_untested_key,
};
use crate::rollout::CheckResult;
use crate::usage::Usage;
use crate::usage::balance::Balance;
use crate::usage::episodes::{Episode, QUEUE_BUSY};

/// The revision is blamed if the control group's rate of problems explains the failures with less than this probability.
const CHANCE_MAX: f64 = 0.15;

/// Without a balance, a collector that exports far too little fails after this long.
const TOTALS_SECONDS: f64 = 30.0;

/// What one member's samples show.
struct Member<'a> {
    agent: &'a Agent,
    status: Status,
    /// The one behind a status that keeps it from passing.
    episode: Option<Episode>,
    /// `None` if it has no balance to compare.
    comparison: Option<Comparison>,
}

/// A difference that enough members have to stop the wave.
struct Finding {
    /// Their total.
    difference: Difference,
    /// The members that could have had it.
    judged: u32,
    control: u32,
    control_affected: u32,
}

/// Judges a wave's flow.
pub fn flow(wave: &Wave) -> Report {
    let sampled = wave.members.iter().chain(&wave.control);
    let rules = Rules {
        declared: &wave.declared,
        sample: sampled
            .filter_map(|it| it.balance_before.as_ref())
            .collect(),
        control: Vec::from_iter(wave.control.iter().filter_map(|it| it.balance.as_ref())),
        role: whole_role(wave),
        is_recent: !wave.has_passed,
        may_ask: wave.may_ask,
    };
    let common = commonly_known(wave);
    let mut members = Vec::from_iter(
        wave.members
            .iter()
            .map(|it| Member::judge(it, wave, &rules, &common)),
    );

    let finding = weigh_differences(wave, &mut members);
    let compared = Vec::from_iter(members.iter().filter_map(|it| it.comparison.as_ref()));
    let report = Report {
        compared: count(compared.iter()),
        differences: Difference::total(
            compared
                .iter()
                .flat_map(|it| it.differences.iter().cloned()),
        ),
        missing: members
            .iter()
            .filter_map(|it| it.missing_records(wave))
            .collect(),
        ..wave.report(&Vec::from_iter(members.iter().map(|it| it.status)))
    };

    // A failure comes first, and a question last, since the losses may end or explain it.
    let verdicts = [
        losses::judge(wave, &members, &report),
        fail_by_totals(&members, &report),
        finding.map(|it| it.stop(wave, report.clone())),
    ];
    let stops = verdicts.into_iter().flatten();
    let report = stops
        .min_by_key(|it| !matches!(it.answer, CheckResult::Fail(_)))
        .unwrap_or(report);
    let report = senders::judge(wave, report);
    match wave.is_return {
        true => returns::ask_for_new_loss(wave, report),
        false => ask_if_blind(
            wave,
            ask_if_key_is_untested(wave, &members, tenants::judge(wave, report)),
        ),
    }
}

/// See [`Rules::role`].
fn whole_role(wave: &Wave) -> Option<Vec<&Balance>> {
    let is_whole = wave.control_updated
        && !wave.has_passed
        && wave.members.len() < MEMBERS_MAX
        && wave.control.len() < CONTROL_MAX;
    let all = wave.members.iter().chain(&wave.control);
    is_whole.then(|| all.map(|it| it.balance.as_ref()).collect())?
}

/// A check that has heard from no updated member cannot tell a change that works from one that loses everything.
fn ask_if_blind(wave: &Wave, mut report: Report) -> Report {
    let is_running = |it: &&Agent| matches!(it.progress, Progress::Running { .. });
    let updated = count(wave.members.iter().filter(is_running));
    let is_blind = updated > 0 && !wave.members.iter().any(is_heard);

    let may_ask = wave.needs_metrics && wave.may_ask && !wave.has_passed;
    if !is_blind
        || !may_ask
        || wave.accepted.contains(WITHOUT_METRICS)
        || report.answer != CheckResult::Pass
    {
        return report;
    }

    report.asks = true;
    report.with(CheckResult::Inconclusive, describe_blindness(updated))
}

/// A wrong key changes nothing on an idle collector, during an outage, or once the old key is revoked. Every collector
/// would get it, so this asks under an urgent plan too.
fn ask_if_key_is_untested(wave: &Wave, members: &[Member<'_>], mut report: Report) -> Report {
    let Some(senders) = wave.untested_key.as_ref().filter(|_| !wave.has_passed) else {
        return report;
    };
    let has_sent = |balance: &Balance| {
        let mut destinations = balance.signals.iter().flat_map(|it| &it.destinations);
        senders.is_empty()
            || destinations.any(|it| {
                it.traffic.records > 0.0 && it.exporters.iter().any(|id| senders.contains(id))
            })
    };
    let has_tested = |it: &Member<'_>| {
        let mut of_tenants = it.agent.tenants.iter();
        it.status == Status::Passed
            && (it.agent.balance.as_ref().is_none_or(has_sent)
                || of_tenants.any(|(key, totals)| totals.passed > 0 && senders.contains(&key.id)))
    };

    let is_updated = |it: &Agent| matches!(it.progress, Progress::Running { .. });
    let updated = count(wave.members.iter().filter(|it| is_updated(it)));
    if updated == 0 || report.answer != CheckResult::Pass || members.iter().any(has_tested) {
        return report;
    }

    report.asks = true;
    report.with(CheckResult::Inconclusive, describe_untested_key(updated))
}

/// A member whose config stays the same, as in a renamed role, goes on exporting from its old process.
fn is_heard(member: &Agent) -> bool {
    let Progress::Running { applied_ms, .. } = member.progress else {
        return false;
    };
    !member.updated().is_empty() || member.current().iter().any(|it| it.to_ms > applied_ms)
}

/// How many of the judged members must have a problem.
fn quorum(judged: u32) -> u32 {
    match judged {
        ..=3 => 1,
        _ => judged.div_ceil(10).max(2),
    }
}

fn is_blamed(affected: u32, judged: u32, [control_affected, control]: [u32; 2]) -> bool {
    let rate = f64::from(control_affected) / f64::from(control.max(1));
    chance_of(affected, judged.max(affected), rate) < CHANCE_MAX
}

impl<'a> Member<'a> {
    fn judge(agent: &'a Agent, wave: &Wave, rules: &Rules<'_>, common: &KnownLosses) -> Self {
        let (mut episode, mut comparison) = (None, None);
        let status = wave.status(agent, |usage| {
            let latest = usage.last()?;
            let losses = Assessment::of(agent, usage, common);
            comparison = compare(agent, wave, rules);
            if let Some((found, status)) = losses.obstacle {
                episode = Some(found);
                return Some(status);
            }

            let by_totals = (comparison.is_none() && !wave.is_return)
                .then(|| judge_totals(agent, wave, usage))
                .flatten();
            let is_pending = losses.is_pending
                || !wave.is_return && comparison.as_ref().is_some_and(Comparison::is_pending);
            if is_pending || by_totals == Some(Status::Collecting) {
                // Each of these waits ends by itself, unless the exports stop.
                let overdue_ms = latest.to_ms + first_sample_ms(wave.interval_ms.unwrap_or(0));
                return (wave.now_ms < overdue_ms).then_some(Status::Collecting);
            }

            let has_exported = usage.iter().any(|it| it.exported() > 0.0);
            by_totals.or(Some(match has_exported {
                _ if losses.was_losing => Status::WasLosing,
                true if agent.balance.as_ref().is_some_and(Balance::hides_delivery) => {
                    Status::Unverifiable
                }
                true => Status::Passed,
                false => Status::Idle,
            }))
        });
        Member {
            agent,
            status,
            episode,
            comparison,
        }
    }

    fn differences(&mut self) -> impl Iterator<Item = &mut Difference> {
        self.comparison
            .iter_mut()
            .flat_map(|it| &mut it.differences)
    }

    /// Extends the rate at which records go missing over the time since its update.
    fn missing_records(&self, wave: &Wave) -> Option<u64> {
        let Progress::Running { offered_ms, .. } = self.agent.progress else {
            return None;
        };

        // Input that a sender holds or drops is in that sender's account.
        let is_with_senders = wave.senders.losing + wave.senders.failing > 0;
        let differences = self.comparison.as_ref()?.differences.iter().filter(|it| {
            let is_counted_there = is_with_senders && it.kind == DifferenceKind::Source;
            let is_intended = matches!(
                it.result,
                DifferenceResult::Stated | DifferenceResult::Accepted
            );
            !is_counted_there && !is_intended
        });
        let rate: f64 = differences.map(Difference::missing).sum();
        let records = rate * wave.now_ms.saturating_sub(offered_ms) as f64 / 1000.0;
        Some(records.round() as u64).filter(|it| *it > 0)
    }
}

/// A member without a balance of its own, such as a new pod, is compared with the busiest agent that is not updated yet.
fn compare(agent: &Agent, wave: &Wave, rules: &Rules<'_>) -> Option<Comparison> {
    let after = agent.balance.as_ref()?;
    if let Some(before) = &agent.balance_before {
        return Some(rules.compare(before, after, true));
    }

    let input = |balance: &Balance| balance.signals.iter().map(|it| it.input()).sum::<f32>();
    let peers = wave
        .control
        .iter()
        .filter(|_| !wave.control_updated && !wave.has_passed);
    let peers = peers.filter_map(|it| it.balance_before.as_ref().or(it.balance.as_ref()));
    let peer = peers.max_by(|a, b| input(a).total_cmp(&input(b)))?;
    Some(rules.compare(peer, after, false))
}

/// For a collector whose components are too many or unknown. It fails if it exports under half its usual share of its input.
fn judge_totals(agent: &Agent, wave: &Wave, usage: &[Usage]) -> Option<Status> {
    let before = agent.baseline.filter(|_| !wave.has_passed)?.mean;
    let after = Mean::of(usage)?;

    // Totals do not tell components or signals apart, so the largest declared drop applies to them.
    let declared = &wave.declared;
    let least_kept = |shares: &[f64]| 1.0 - shares.iter().copied().fold(0.0, f64::max);
    let kept = (before.sent / before.accepted).min(least_kept(&declared.signals))
        * least_kept(&declared.overlays)
        * least_kept(&Vec::from_iter(declared.components.values().copied()));
    let is_short = before.sent > 0.0 && after.sent + after.failed < after.accepted * kept / 2.0;
    if !is_short
        || usage
            .iter()
            .any(|it| it.stalled > 0 || it.queue_fill > QUEUE_BUSY)
    {
        return None;
    }

    // What came in the latest interval may still be in a batch.
    let (latest, earlier) = usage.split_last()?;
    let age_seconds = latest.to_ms.saturating_sub(latest.started_ms) as f64 / 1000.0;
    let has_lasted = age_seconds - seconds(latest) >= TOTALS_SECONDS;
    match earlier.iter().map(items).sum::<f64>() >= f64::from(ITEMS_MIN) {
        _ if !has_lasted => Some(Status::Collecting),
        is_enough => is_enough.then_some(Status::Failed(Symptom::Dropping)),
    }
}

/// The report of a wave in which enough members have failed by [`judge_totals`].
fn fail_by_totals(members: &[Member<'_>], report: &Report) -> Option<Report> {
    let by_totals = members
        .iter()
        .filter(|it| it.episode.is_none() && it.comparison.is_none());
    let failed = count(by_totals.filter(|it| matches!(it.status, Status::Failed(_))));
    let judged = report.tally.judged();

    (failed >= quorum(judged)).then(|| {
        let problem = describe_regression(report, judged);
        let summary = format!("{problem}. If that is intended, set `mayDrop`");
        report.clone().with(CheckResult::Fail, summary)
    })
}

/// Decides each difference for the wave as a whole, and marks the members that have one which stops it. Returns the worst.
fn weigh_differences(wave: &Wave, members: &mut [Member<'_>]) -> Option<Finding> {
    let mut by_id: BTreeMap<String, Vec<Difference>> = BTreeMap::new();
    for member in members.iter_mut().filter(|it| it.episode.is_none()) {
        for difference in member
            .differences()
            .filter(|it| it.result >= DifferenceResult::Asks)
        {
            by_id
                .entry(difference.id())
                .or_default()
                .push(difference.clone());
        }
    }

    let mut findings = BTreeMap::new();
    for (id, differences) in by_id {
        let finding = Finding::of(wave, members, Difference::total(differences).swap_remove(0));
        findings.insert(id, finding);
    }

    for member in members.iter_mut() {
        let (is_explained, mut symptom) = (member.episode.is_some(), None);
        for difference in member.differences() {
            if wave.has_accepted(difference) && difference.result > DifferenceResult::Stated {
                difference.result = DifferenceResult::Accepted;
            } else if difference.result >= DifferenceResult::Asks {
                let finding = findings.get(&difference.id()).filter(|_| !is_explained);
                difference.result =
                    finding.map_or(DifferenceResult::Stated, |it| it.difference.result);
            }
            if difference.result >= DifferenceResult::Asks {
                symptom.get_or_insert(difference.symptom());
            }
        }
        member.status = symptom.map_or(member.status, Status::Failed);
    }

    let stopping = findings
        .into_values()
        .filter(|it| it.difference.result >= DifferenceResult::Asks);
    stopping.min_by(|a, b| a.difference.rank().cmp(&b.difference.rank()))
}

impl Finding {
    /// `difference` is the total of the members on which it asks or fails.
    fn of(wave: &Wave, members: &[Member<'_>], mut difference: Difference) -> Finding {
        let compared = members.iter().filter(|it| it.comparison.is_some());
        let judged = count(compared.filter(|it| peers::could_have(it.agent, &difference)));
        let peers = Vec::from_iter(
            wave.control
                .iter()
                .filter_map(|it| peers::shares(it, &difference)),
        );
        let (control, control_affected) =
            (count(peers.iter()), count(peers.iter().filter(|it| **it)));

        let is_explained = !is_blamed(difference.agents, judged, [control_affected, control]);
        if wave.has_accepted(&difference) {
            difference.result = DifferenceResult::Accepted;
        } else if difference.agents < quorum(judged) || is_explained {
            difference.result = DifferenceResult::Stated;
        } else if peers::has_moved(wave, &difference) {
            difference.result = DifferenceResult::Asks;
        }
        let cannot_stop = match difference.result {
            DifferenceResult::Asks => !wave.may_ask,
            DifferenceResult::Fails => wave.is_return,
            _ => false,
        };
        if cannot_stop {
            difference.result = DifferenceResult::Stated;
        }

        Finding {
            judged: judged.max(difference.agents),
            difference,
            control,
            control_affected,
        }
    }

    fn stop(self, wave: &Wave, mut report: Report) -> Report {
        (report.control, report.control_affected) = (self.control, self.control_affected);
        let problem = describe_finding(&self.difference, self.judged);
        if self.difference.result == DifferenceResult::Asks {
            report.asks = true;
            return report.with(CheckResult::Inconclusive, problem);
        }

        let summary = match self.difference.kind {
            DifferenceKind::Filter => {
                format!("{problem}. If that is intended, declare it in `mayDrop`")
            }
            DifferenceKind::Source => format!(
                "{problem}. {}",
                describe_control_group(&report, wave.control_updated)
            ),
            _ => problem,
        };
        report.with(CheckResult::Fail, summary)
    }
}
