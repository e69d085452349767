//! The present status of the agents without a stored match, from their configs and their latest exports.

use fleet::desired_state::Snapshot;
use fleet::usage::counts::{Step, Subject};
use fleet::usage::series::Series;
use otelconfig::gaps::{Cause, Situation, Verdict, cause};
use otelconfig::sensitive::Sensitive;
use otelconfig::sensitive::status::{Evidence, Reporting, Status};
use primitives::wording::plural;
use proto::opamp::AgentCapabilities;
use proto::store::{LeakRowKind, Link};
use state::inventory::Row;

use super::{Reader, describe, kinds};
use crate::leaks::report::{Agent, Report};
use crate::leaks::{current_process, first_counts_ms, versions};
use crate::survey::scope::runs_no_collector;
use crate::survey::short;
use crate::survey::verdicts::Judge;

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

impl Reader<'_> {
    pub(super) fn add_statuses(&self, report: &mut Report) {
        let (snapshot, demands) = (
            self.partition.snapshot(),
            versions::demands(&self.query.versions),
        );
        let selector = self.query.request.selector.as_ref();
        let is_wanted = |row: &Row| !row.alias && selector.is_none_or(|it| it.matches(row));
        Judge::new(demands.iter().collect()).scan(
            self.partition,
            is_wanted,
            |columns, verdicts| {
                let usages = self.partition.usages();
                for row in columns.rows.values().filter(|row| is_wanted(row)) {
                    if let Some(agent) = self.counted(row, usages.series(row.uid), verdicts.of(row))
                    {
                        self.add(report, &agent, &snapshot);
                    }
                }
            },
        );
    }

    /// Its effective config tells which counter it has. If that has none whole, the one that it reported last does.
    fn counted<'a>(
        &'a self,
        row: &'a Row,
        series: Option<&'a Series>,
        verdicts: &'a [Verdict],
    ) -> Option<Counted<'a>> {
        let (own_metrics, verdicts) = verdicts.split_last()?;
        let steps = series.map_or(&[][..], Series::steps);
        let counters = self
            .query
            .versions
            .iter()
            .filter_map(|it| it.sensitive.as_ref());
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

    /// Matches under `mask` are left out, because only stored ones are shown.
    fn add_steps(&self, report: &mut Report, family: &str, agent: &Counted<'_>) {
        for step in self.steps(agent.series) {
            if step.is_clean() || !self.counters[&step.counter].masks {
                self.add_step(report, family, step, LeakRowKind::Matched);
                continue;
            }
            let matches = step
                .matches
                .iter()
                .filter(|it| !it.subject.is_exported_match())
                .cloned()
                .collect();
            self.add_step(
                report,
                family,
                &Step { matches, ..*step },
                LeakRowKind::Clean,
            );
        }
    }

    fn add(&self, report: &mut Report, agent: &Counted<'_>, snapshot: &Snapshot) {
        let row = agent.row;
        let has_counter = is_counted(agent) && row.owner().is_some();
        let scoped = (!has_counter).then(|| self.query.scope.agent(row, snapshot));
        let family = match &scoped {
            Some(scoped) => &*scoped.owner.family,
            None => row.owner().map_or("", |it| it.0),
        };
        if !self.query.request.family.is_empty() && self.query.request.family != family {
            return;
        }
        self.add_steps(report, family, agent);
        let steps = self
            .steps(agent.series)
            .filter(|it| it.counter == agent.counter.counter);
        let is_there = row.link == Link::Connected && !runs_no_collector(row);
        let is_in_scope = *agent.verdict != Verdict::Unaffected
            && scoped.as_ref().is_none_or(|it| it.is_subject_to(0));
        report.absent += u64::from(is_in_scope && row.link != Link::Connected && !row.is_sdk());
        let evidence = self.evidence(agent, family, steps.clone());
        let has_matches =
            evidence.matched > 0 && self.query.expected.contains(&agent.counter.counter);
        if !(is_there && is_in_scope || has_matches) || !self.matches.of(row.uid).is_empty() {
            return;
        }
        let found = Status::of(evidence);
        let exception = found
            .is_unverified()
            .then(|| self.exception(family, row))
            .flatten();
        let status = exception.map_or(found, |_| Status::Excepted);
        let counts = report.family(family);
        counts.last_from_s = counts
            .last_from_s
            .max(steps.clone().next().map_or(0, |it| it.from_s));
        counts.statuses[status as usize] += 1;
        if status == Status::Clean && !self.query.request.list_clean {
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
            matched_s: None,
            native: evidence.is_counted && agent.counter.is_native(),
            detail: match exception {
                Some(it) => format!("{} ({})", found.name(), it.terms()),
                None => short(&self.detail(agent, found, steps, snapshot)).to_owned(),
            },
        };
        let rank = (status, evidence.matched, short(&name));
        report.list(self.query.request.limit, rank, listed);
    }

    fn evidence<'a>(
        &self,
        agent: &Counted<'_>,
        family: &str,
        steps: impl Iterator<Item = &'a Step>,
    ) -> Evidence {
        let mut evidence = Evidence {
            is_counted: is_counted(agent),
            is_sampled: agent.counter.sample_percent < 100,
            reporting: self.reporting(agent, family),
            examined: 0,
            matched: 0,
            unreadable: 0,
            has_backlog: self.has_backlog(agent.row),
        };
        for step in steps {
            evidence.examined += step.examined();
            evidence.matched += if agent.counter.masks {
                0
            } else {
                step.matched()
            };
            evidence.unreadable += step.total(&Subject::Unreadable);
        }
        evidence
    }

    fn reporting(&self, agent: &Counted<'_>, family: &str) -> Reporting {
        let process = agent.series.and_then(|it| current_process(agent.row, it));
        let Some((series, process)) = agent.series.zip(process) else {
            let applied_ms = agent
                .row
                .delivery
                .as_ref()
                .map_or(0, |it| it.converged_ms.max(it.offered_ms));
            let is_due = self.query.now_ms
                >= applied_ms + first_counts_ms(self.query.intervals_ms.get(family));
            return if *agent.own_metrics == Verdict::Met && !is_due {
                Reporting::NotYet
            } else {
                Reporting::No
            };
        };
        let through_s = self.matches.through_s;
        let is_unstored = |it: &Step| {
            it.counter == agent.counter.counter && u64::from(it.to_s) > through_s && !it.is_clean()
        };
        let stored = series
            .history()
            .rfind(|it| it.to_ms.div_ceil(1000) <= through_s);
        match stored.filter(|it| it.started_ms == process.started_ms) {
            _ if series.current(self.query.now_ms).is_none() => Reporting::No,
            Some(it) if !series.steps().iter().any(is_unstored) => Reporting::Yes {
                has_exported: it.exported() > 0.0 && it.to_ms.div_ceil(1000) > self.since_s,
            },
            _ => Reporting::NotYet,
        }
    }

    fn has_backlog(&self, row: &Row) -> bool {
        self.backlogs
            .binary_search_by(|it| it[..].cmp(row.uid.as_bytes()))
            .is_ok()
    }

    fn detail<'a>(
        &self,
        agent: &Counted<'_>,
        status: Status,
        steps: impl Iterator<Item = &'a Step>,
        snapshot: &Snapshot,
    ) -> String {
        let text = match status {
            Status::Matched => {
                return describe(steps.flat_map(|it| kinds(it, agent.counter)).collect());
            }
            Status::Uncounted if is_counted(agent) && self.has_backlog(agent.row) => {
                "its queue still holds earlier records that may be unmasked"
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
            Status::Leaking | Status::Leaked | Status::Excepted | Status::Clean => "",
        };
        text.to_owned()
    }

    fn why_uncounted(&self, agent: &Counted<'_>, snapshot: &Snapshot) -> String {
        let scoped = self.query.scope.agent(agent.row, snapshot);
        let situation = Situation {
            family_fault: scoped.family_fault(0),
            ..scoped.situation()
        };
        let text = match cause(situation) {
            _ if !agent.row.can(AgentCapabilities::AcceptsRemoteConfig) => {
                otelconfig::gaps::REPORT_ONLY
            }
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

fn is_counted(agent: &Counted<'_>) -> bool {
    versions::is_counted(agent.row, agent.verdict)
}
