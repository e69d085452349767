//! Adds up one partition's counts for one overlay.

use std::collections::{BTreeMap, BTreeSet};

use fleet::desired_state::Snapshot;
use fleet::gaps::{Cause, Demand, Situation, Verdict, cause};
use fleet::overlay::Overlay;
use fleet::sensitive::Sensitive;
use fleet::sensitive::status::{Evidence, Reporting, Status};
use fleet::usage::Usage;
use fleet::usage::counts::{SIGNALS, Step, Subject};
use fleet::usage::series::Series;
use fleet::wording::plural;
use partition::Partition;
use partition::client::Query;
use proto::opamp::AgentCapabilities;
use proto::store::{Link, Match};
use serde::{Deserialize, Serialize};
use state::inventory::Row;

use super::history::History;
use super::report::{Agent, Report};
use super::{Request, first_counts_ms};
use crate::survey::scope::{Scope, runs_no_collector};
use crate::survey::short;
use crate::survey::verdicts::Judge;

#[derive(Serialize, Deserialize)]
pub(super) struct Count {
    /// Has one check, for the versions that agents should run.
    pub scope: Scope,
    /// One for each counter and engine that agents may have. The first sets the rules.
    pub versions: Vec<Overlay>,
    /// The counters of the versions that agents should run.
    pub expected: Vec<u32>,
    pub in_history: Vec<u32>,
    pub intervals_ms: BTreeMap<String, u64>,
    pub request: Request,
    pub now_ms: u64,
}

partition::client::register!(Count, "leaks");

/// One agent, with the counter that it has.
struct Counted<'a> {
    row: &'a Row,
    series: Option<&'a Series>,
    counter: &'a Sensitive,
    /// On whether its effective config has that counter.
    verdict: &'a Verdict,
    /// On whether it can send its own metrics.
    own_metrics: &'a Verdict,
}

impl Query for Count {
    type Reply = Report;

    fn run(&self, partition: &Partition) -> Report {
        let snapshot = partition.snapshot();
        let counters = self
            .versions
            .iter()
            .map(|it| Demand::Counter(Box::new(it.clone())));
        let demands: Vec<_> = counters.chain([Demand::OwnMetrics]).collect();
        let selector = self.request.selector.as_ref();
        let is_wanted = |row: &Row| !row.alias && selector.is_none_or(|it| it.matches(row));
        let judge = Judge::new(demands.iter().collect());
        judge.scan(partition, is_wanted, |columns, verdicts| {
            let usages = partition.usages();
            let mut report = Report::default();
            if self.request.history {
                report.history = History::new(self.now_ms, self.request.period_ms);
            }
            for row in columns.rows.values().filter(|row| is_wanted(row)) {
                if let Some(agent) = self.counted(row, usages.series(row.uid), verdicts.of(row)) {
                    self.add(&mut report, &agent, &snapshot);
                }
            }
            report.trim(self.request.limit);
            report
        })
    }
}

impl Count {
    /// Its effective config tells which counter it has. If that has none whole, the one that it reported last does.
    fn counted<'a>(
        &'a self,
        row: &'a Row,
        series: Option<&'a Series>,
        verdicts: &'a [Verdict],
    ) -> Option<Counted<'a>> {
        let (own_metrics, verdicts) = verdicts.split_last()?;
        let steps = series.map_or(&[][..], Series::steps);
        let counters = self.versions.iter().filter_map(|it| it.sensitive.as_ref());
        let rank = |(counter, verdict): &(&Sensitive, &Verdict)| {
            let is_there = matches!(verdict, Verdict::Met | Verdict::Altered(_));
            (
                is_there,
                steps.iter().rposition(|it| it.counter == counter.counter),
            )
        };
        // Of equals, the first.
        let (counter, verdict) = counters
            .zip(verdicts)
            .min_by_key(|it| std::cmp::Reverse(rank(it)))?;
        Some(Counted {
            row,
            series,
            counter,
            verdict,
            own_metrics,
        })
    }

    fn in_period<'a>(
        &self,
        agent: &Counted<'a>,
    ) -> impl Iterator<Item = &'a Step> + Clone + use<'a> {
        let since_s = self.now_ms.saturating_sub(self.request.period_ms) / 1000;
        let steps = agent.series.map_or(&[][..], Series::steps).iter();
        steps.filter(move |it| u64::from(it.to_s) > since_s)
    }

    fn add(&self, report: &mut Report, agent: &Counted<'_>, snapshot: &Snapshot) {
        let row = agent.row;
        let has_counter = is_counted(agent) && row.owner().is_some();
        let scoped = (!has_counter).then(|| self.scope.agent(row, snapshot));
        let family = match &scoped {
            Some(scoped) => &*scoped.owner.family,
            None => row.owner().map_or("", |it| it.0),
        };
        if !self.request.family.is_empty() && self.request.family != family {
            return;
        }
        let kept = self.in_period(agent);
        self.add_history(report, kept.clone());
        let steps = kept.filter(|it| it.counter == agent.counter.counter);
        let is_there = row.link == Link::Connected && !runs_no_collector(row);
        let is_in_scope = *agent.verdict != Verdict::Unaffected
            && scoped.as_ref().is_none_or(|it| it.is_subject_to(0));
        if !is_there || !is_in_scope {
            report.absent += u64::from(is_in_scope && row.link != Link::Connected && !row.is_sdk());
            if !self.expected.contains(&agent.counter.counter) || steps.clone().next().is_none() {
                return;
            }
        }
        let evidence = self.evidence(agent, family, steps.clone(), is_there);
        let found = Status::of(evidence);
        let is_open = found.is_violation() || found.is_unverified();
        let mut exceptions = self.scope.checks[0].exceptions.iter();
        let exception = exceptions.find(|it| is_open && it.covers(family, row));
        let status = exception.map_or(found, |_| Status::Excepted);
        steps
            .clone()
            .for_each(|it| report.sources.add_step(family, it, agent.counter));
        let counts = report.family(family);
        counts.add(steps.clone(), agent.counter);
        if !(is_there && is_in_scope) && evidence.matched == 0 {
            return;
        }
        counts.statuses[status as usize] += 1;
        if status == Status::Clean && !self.request.list_clean {
            return;
        }
        let name = row.name_text();
        let listed = || Agent {
            uid: row.uid,
            name: short(&name).to_owned(),
            family: family.to_owned(),
            status,
            examined: evidence.examined,
            matched: evidence.matched,
            native: evidence.is_counted && agent.counter.is_native(),
            detail: match exception {
                Some(it) => format!("{} ({})", found.name(), it.terms()),
                None => short(&self.detail(agent, found, steps, snapshot)).to_owned(),
            },
        };
        let rank = (status, evidence.matched, short(&name));
        report.list(self.request.limit, rank, listed);
    }

    fn add_history<'a>(&self, report: &mut Report, steps: impl Iterator<Item = &'a Step>) {
        if self.request.history {
            let ours = steps.filter(|it| self.in_history.contains(&it.counter));
            ours.for_each(|it| report.history.add(it));
        }
    }

    fn evidence<'a>(
        &self,
        agent: &Counted<'_>,
        family: &str,
        steps: impl Iterator<Item = &'a Step>,
        is_there: bool,
    ) -> Evidence {
        let process = agent.series.filter(|_| is_there);
        let process = process.and_then(|it| current_process(agent.row, it));
        let is_current = || {
            agent
                .series
                .is_some_and(|it| it.current(self.now_ms).is_some())
        };
        let is_due = || {
            let applied_ms = agent
                .row
                .delivery
                .as_ref()
                .map_or(0, |it| it.converged_ms.max(it.offered_ms));
            self.now_ms >= applied_ms + first_counts_ms(self.intervals_ms.get(family))
        };
        let rules = self.versions.first().and_then(|it| it.sensitive.as_ref());
        let mut evidence = Evidence {
            is_counted: is_counted(agent),
            masks: agent.counter.masks,
            is_sampled: agent.counter.sample_percent < 100,
            should_mask: rules.is_some_and(|it| it.masks)
                && !self.expected.contains(&agent.counter.counter),
            reporting: match process {
                Some(usage) if is_current() => Reporting::Yes {
                    has_exported: usage.exported() > 0.0,
                },
                None if *agent.own_metrics == Verdict::Met && !is_due() => Reporting::NotYet,
                _ => Reporting::No,
            },
            examined: 0,
            matched: 0,
            unreadable: 0,
            matches_now: false,
        };
        for step in steps {
            evidence.examined += step.examined();
            evidence.matched += step.matched();
            evidence.unreadable += step.total(&Subject::Unreadable);
            evidence.matches_now |=
                step.matched() > 0 && process.is_some_and(|it| it.started_ms == step.started_ms);
        }
        evidence
    }

    fn detail<'a>(
        &self,
        agent: &Counted<'_>,
        status: Status,
        steps: impl Iterator<Item = &'a Step>,
        snapshot: &Snapshot,
    ) -> String {
        let text = match status {
            Status::Leaking | Status::Matched => return describe_matches(steps, agent.counter),
            Status::Leaked => {
                return describe_matches(steps, agent.counter)
                    + ", before its collector last stopped";
            }
            Status::Uncounted if is_counted(agent) => {
                match steps.map(|it| it.total(&Subject::Unreadable)).sum() {
                    0 => "it exports records, but its own metrics have no counts",
                    records => {
                        return format!(
                            "{} had bytes that cannot be examined",
                            plural(records, "record")
                        );
                    }
                }
            }
            Status::Uncounted => return self.why_uncounted(agent, snapshot),
            Status::Blind if matches!(agent.own_metrics, Verdict::Broken(_)) => {
                agent.own_metrics.detail()
            }
            Status::Blind => "its own metrics do not arrive",
            Status::Waiting => "its first counts have not arrived yet",
            Status::Idle => "no record was examined",
            Status::Excepted | Status::Clean => "",
        };
        text.to_owned()
    }

    fn why_uncounted(&self, agent: &Counted<'_>, snapshot: &Snapshot) -> String {
        let scoped = self.scope.agent(agent.row, snapshot);
        let situation = Situation {
            family_fault: scoped.family_fault(0),
            ..scoped.situation()
        };
        let text = match cause(situation) {
            _ if !agent.row.can(AgentCapabilities::AcceptsRemoteConfig) => fleet::gaps::REPORT_ONLY,
            Cause::Unassigned => "no active family manages it",
            Cause::Pinned => "it is pinned to a revision without the overlay",
            Cause::Skipped => "its family lacks this version of the overlay",
            Cause::MissingComponent => {
                return format!(
                    "its build lacks {}",
                    scoped.missing_components().unwrap_or_default()
                );
            }
            Cause::NotApplied => "it does not run its family's stable revision",
            _ => agent.verdict.detail(),
        };
        text.to_owned()
    }
}

/// The stored config is redacted, so a pattern can look altered. Its agreement with the delivery was judged before that.
fn is_counted(agent: &Counted<'_>) -> bool {
    let agrees = || {
        let delivery = agent.row.delivery.as_ref();
        delivery.is_some_and(|it| matches!(it.effective, Match::Yes | Match::More))
    };
    match agent.verdict {
        Verdict::Met => true,
        Verdict::Altered(_) => agrees(),
        _ => false,
    }
}

/// The agent's latest interval, unless that is from before it applied its present config.
pub(crate) fn current_process(row: &Row, series: &Series) -> Option<Usage> {
    let converged_ms = row.delivery.as_ref().map_or(0, |it| it.converged_ms);
    series.latest().filter(|it| it.to_ms > converged_ms)
}

/// `email in logs, card in traces`.
pub(crate) fn describe_matches<'a>(
    steps: impl Iterator<Item = &'a Step>,
    counter: &Sensitive,
) -> String {
    let matches = steps.flat_map(Step::exported_matches);
    let kinds: BTreeSet<_> = matches
        .filter_map(|(signal, pattern)| Some((pattern?, signal)))
        .collect();
    let describe = |(pattern, signal): (u8, u8)| {
        let pattern = counter.names().nth(usize::from(pattern))?;
        Some(format!("{pattern} in {}", SIGNALS[usize::from(signal)]))
    };
    kinds
        .into_iter()
        .filter_map(describe)
        .collect::<Vec<_>>()
        .join(", ")
}
