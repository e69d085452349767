//! The present status of the agents without a stored match, from their configs and their latest exports.

use fleet::protection::roster::lasting_workload;
use fleet::protection::{Compliance, Protection};
use fleet::usage::counts::{Step, Subject};
use fleet::usage::series::Series;
use otelconfig::add::sensitive::Sensitive;
use otelconfig::add::sensitive::status::{Evidence, Reporting, Status};
use otelconfig::judge::gaps::{Cause, Verdict};
use primitives::wording::plural;
use proto::opamp::AgentCapabilities;
use proto::store::{LeakRowKind, Link};
use state::inventory::Row;

use super::named::is_assumed;
use super::{Count, Reader, describe, kinds};
use crate::leaks::examiner::{Examined, Examiner, OWN_METRICS, uncounted};
use crate::leaks::recorder::PAUSE_MAX_S;
use crate::leaks::report::{Agent, Collectors, Report};
use crate::leaks::{current_process, first_counts_ms};
use crate::survey::scope;
use crate::survey::short;
use crate::survey::verdicts::Judge;

/// One agent, with the counter that it has.
struct Counted<'a> {
    row: &'a Row,
    series: Option<&'a Series>,
    counter: &'a Sensitive,
    scoped: scope::Agent<'a>,
    examined: Examined<'a>,
    verdicts: &'a [Verdict],
}

impl Reader<'_> {
    pub(super) fn add_statuses(&self, report: &mut Report) {
        let Count {
            scope,
            versions,
            expected,
            request,
            ..
        } = self.query;
        let examiner = Examiner {
            scope,
            forms: versions,
            history: &self.counters,
            expected,
        };
        let (snapshot, demands) = (self.partition.snapshot(), examiner.demands());
        let is_wanted = |row: &Row| request.selector.as_ref().is_none_or(|it| it.matches(row));
        Judge::new(demands.iter().collect()).scan(
            self.partition,
            is_wanted,
            |columns, verdicts| {
                let usages = self.partition.usages();
                for row in columns.agents().filter(|row| is_wanted(row)) {
                    let (scoped, series, verdicts) = (
                        scope.agent(row, &snapshot),
                        usages.series(row.uid),
                        verdicts.of(row),
                    );
                    let examined = examiner.examine(&scoped, row, verdicts);
                    if (request.family.is_empty() || request.family == scoped.owner.family)
                        && let Some(counter) =
                            examined.counter.or_else(|| self.last_counter(series))
                    {
                        self.add(
                            report,
                            &Counted {
                                row,
                                series,
                                counter,
                                scoped,
                                examined,
                                verdicts,
                            },
                        );
                    }
                }
            },
        );
    }

    /// For a config that has no whole counter: the one that it reported last, or else the first.
    fn last_counter(&self, series: Option<&Series>) -> Option<&Sensitive> {
        let steps = series.map_or(&[][..], Series::steps);
        let counters = self
            .query
            .versions
            .iter()
            .filter_map(|it| it.sensitive.as_ref());
        counters
            .rev()
            .max_by_key(|counter| steps.iter().rposition(|it| it.counter == counter.counter))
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

    fn add(&self, report: &mut Report, agent: &Counted<'_>) {
        let (row, family) = (agent.row, &*agent.scoped.owner.family);
        self.add_steps(report, family, agent);
        let steps = self
            .steps(agent.series)
            .filter(|it| it.counter == agent.counter.counter);
        let is_in_scope = agent
            .examined
            .verdict
            .is_some_and(|it| it.protection != Protection::OutOfScope);
        let is_there = is_in_scope && row.link == Link::Connected;
        let exception = self.exception(family, row);
        report.absent += u64::from(is_in_scope && !is_there);
        self.count(&mut report.collectors, agent, is_in_scope);
        let evidence = self.evidence(agent, family, steps.clone());
        let has_matches =
            evidence.matched > 0 && self.query.expected.contains(&agent.counter.counter);
        if !(is_there || has_matches) || !self.matches.of(row.uid).is_empty() {
            return;
        }
        let found = Status::of(evidence);
        let exception = exception.filter(|_| found.is_unverified());
        let status = exception.map_or(found, |_| Status::Excepted);
        let protection = present_verdict(agent, status, evidence);
        report.collectors.masked_uncounted_now +=
            u64::from(status == Status::Uncounted && protection == Protection::Protected);
        report.collectors.counting_now += u64::from(is_there && protection == Protection::Counted);
        // An agent whose counter is incomplete may run either engine, so it counts for the one with more limits.
        let is_native = evidence.is_counted && agent.counter.is_native();
        report.collectors.native_now += u64::from(is_there && is_native);
        report.collectors.stock_now += u64::from(is_there && !is_native);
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
            protection,
            examined: evidence.examined,
            matched: evidence.matched,
            matched_s: None,
            native: is_native,
            detail: match exception {
                Some(it) => format!("{} ({})", found.name(), it.terms()),
                None => short(&self.detail(agent, found, steps)).to_owned(),
            },
        };
        let rank = (status, evidence.matched, short(&name));
        report.list(self.query.request.limit, rank, listed);
    }

    fn count(&self, collectors: &mut Collectors, agent: &Counted<'_>, is_in_scope: bool) {
        let (row, family) = (agent.row, &*agent.scoped.owner.family);
        collectors.all += u64::from(
            (is_in_scope || !family.is_empty()) && self.ran_in_period(&agent.scoped, row),
        );
        let by_config = agent.examined.protection();
        collectors.silent_now +=
            u64::from(agent.examined.is_silent() && by_config != Some(Protection::Updating));
        collectors.assumed_now += u64::from(is_in_scope && is_assumed(&agent.scoped, row));
        if agent.examined.has_vanished() {
            collectors
                .vanished
                .extend(lasting_workload(row).map(|it| short(&it).to_owned()));
        }
        if row.link != Link::Connected || agent.scoped.exception(0).is_some() {
            return;
        }

        if by_config == Some(Protection::BeforeMasking) && agent.examined.counter.is_none() {
            *collectors
                .unmasked_now
                .entry(family.to_owned())
                .or_default() += 1;
        }
        collectors.exposed_now += u64::from(by_config == Some(Protection::Exposed));
        let started_ms = agent
            .series
            .and_then(Series::latest)
            .map(|it| it.started_ms);
        let running = self.steps(agent.series).filter(|it| {
            agent.examined.verdict.is_some_and(|it| it.gap.is_none())
                && it.counter == agent.counter.counter
                && Some(it.started_ms) == started_ms
                && it.is_clean()
        });
        collectors.examined_now += running.map(Step::examined).sum::<u64>();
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
            let applied_ms = agent.row.applied_ms();
            let since_ms = applied_ms
                .max(agent.row.first_seen_ms)
                .max(self.partition.usage_since_ms());
            let is_due = self.query.now_ms
                >= since_ms + first_counts_ms(self.query.intervals_ms.get(family));
            return if agent.verdicts[OWN_METRICS].breaches().is_empty() && !is_due {
                Reporting::NotYet
            } else {
                Reporting::No
            };
        };
        let through_s = self.matches.through_s;
        let has_match = |it: &&Step| it.counter == agent.counter.counter && !it.is_clean();
        let ends_after = |step: &Step, at_s| u64::from(step.to_s) > at_s;
        // An export can arrive after the checkpoint has passed its time. The next commit then stores it.
        let is_late = (self.steps(agent.series).filter(has_match))
            .any(|it| ends_after(it, through_s.saturating_sub(PAUSE_MAX_S)));
        let is_ahead =
            (series.steps().iter().filter(has_match)).any(|it| ends_after(it, through_s));

        let stored = series
            .history()
            .rfind(|it| it.to_ms.div_ceil(1000) <= through_s);
        match stored.filter(|it| it.started_ms == process.started_ms) {
            _ if series.current(self.query.now_ms).is_none() => Reporting::No,
            Some(it) if !is_late && !is_ahead => Reporting::Yes {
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
            Status::Uncounted => return why_uncounted(agent),
            Status::Blind if !agent.verdicts[OWN_METRICS].breaches().is_empty() => {
                agent.verdicts[OWN_METRICS].detail()
            }
            Status::Blind => "its own metrics do not arrive",
            Status::Waiting => "its first counts have not arrived yet",
            Status::Idle => "no record was examined",
            Status::Leaking | Status::Leaked | Status::Excepted | Status::Clean => "",
        };
        text.to_owned()
    }
}

fn why_uncounted(agent: &Counted<'_>) -> String {
    let text = match &agent.examined.compliance {
        _ if !agent.row.can(AgentCapabilities::AcceptsRemoteConfig) => {
            otelconfig::judge::gaps::REPORT_ONLY
        }
        Compliance::Lacks(Cause::Unassigned, _) => "no active family manages it",
        Compliance::Lacks(Cause::Pinned, _) => "it is pinned to a revision without the overlay",
        Compliance::Lacks(Cause::Skipped, _) => "its family lacks this version of the overlay",
        Compliance::Lacks(Cause::MissingComponent, _) => {
            return format!(
                "its build lacks {}",
                agent.scoped.missing_components().unwrap_or_default()
            );
        }
        Compliance::Lacks(Cause::NotApplied, _) => agent
            .scoped
            .key_remedy(Cause::NotApplied)
            .unwrap_or("it does not run its family's stable revision"),
        Compliance::Lacks(_, detail) | Compliance::Unknown(detail) => detail,
        _ => uncounted(agent.verdicts),
    };
    text.to_owned()
}

/// Whether its counts decide its status. They cannot clear a config that is exposed or unknown.
fn is_counted(agent: &Counted<'_>) -> bool {
    let examined = &agent.examined;
    examined.is_provisional
        || examined.counter.is_some() && !examined.protection().is_some_and(Protection::is_incident)
}

/// By its config, unless its counts show records that the config does not mask.
fn present_verdict(agent: &Counted<'_>, status: Status, evidence: Evidence) -> Protection {
    match agent.examined.protection() {
        _ if status == Status::Excepted => Protection::Exempt,
        Some(Protection::Exposed) => Protection::Exposed,
        _ if evidence.has_backlog || evidence.unreadable > 0 => Protection::Unknown,
        Some(Protection::Protected) => Protection::Protected,
        _ if !evidence.is_counted => Protection::Unknown,
        _ if agent.counter.masks => Protection::Protected,
        _ => Protection::Counted,
    }
}
