//! One partition's report for one overlay: stored totals, the agents that leaked, and the status of the others.

mod incidents;
mod named;
mod status;
mod unheard;

use std::collections::{BTreeMap, BTreeSet};

use fleet::protection::{Protection, incident};
use fleet::usage::counts::{SIGNALS, Step};
use fleet::usage::series::Series;
use itertools::Itertools;
use otelconfig::add::overlay::Overlay;
use otelconfig::add::sensitive::status::Status;
use otelconfig::judge::exception::Exception;
use partition::client::Query;
use partition::ledger::Fatal;
use partition::{Partition, chain};
use proto::store::{AgentMatches, LeakRow, LeakRowKind, MatchSpan};
use proto::uid::Uid;
use serde::{Deserialize, Serialize};
use state::inventory::Row;
use state::leaks::counts;
use state::leaks::matches::to_step;

use super::Request;
use super::matches::{self, Matches};
use super::report::{Agent, Report};
use super::request::Period;
use super::totals::{self, Totals};
use super::versions::{self, Counters};
use crate::survey::scope::Scope;
use crate::survey::short;

#[derive(Serialize, Deserialize)]
pub(super) struct Count {
    /// Has one check, for the versions that agents should run.
    pub scope: Scope,
    /// One for each counter and engine that agents may have. The first sets the rules.
    pub versions: Vec<Overlay>,
    /// The counters of the versions that agents should run. Empty if the overlay was removed.
    pub expected: Vec<u32>,
    pub intervals_ms: BTreeMap<String, u64>,
    pub request: Request,
    pub now_ms: u64,
    pub period: Period,
}

partition::client::register!(Count, "leaks");

/// A query with what it has read from the store.
struct Reader<'a> {
    query: &'a Count,
    partition: &'a Partition,
    counters: Counters,
    matches: Matches,
    /// Sorted uids.
    backlogs: Vec<Vec<u8>>,
    since_s: u64,
    /// Stored totals cannot tell the selected agents apart.
    sums_agents: bool,
}

impl Query for Count {
    type Reply = Report;

    fn run(&self, partition: &Partition) -> Report {
        let name = self.versions.first().map_or("", |it| &it.name);
        let mut reader = Reader {
            query: self,
            partition,
            counters: versions::counters(&partition.control().read(), name),
            matches: Matches::default(),
            backlogs: vec![],
            since_s: self.period.from_s,
            sums_agents: self.request.selects_agents(),
        };
        let mut report = reader.read_store(name, self.period).unwrap_or_else(|error| {
            tracing::warn!(partition = partition.ledger.name(), error = %chain(&error), "cannot read stored counts");
            Report::missing(self.period, &self.request, u64::MAX)
        });
        if self
            .versions
            .first()
            .is_some_and(|it| it.masking().is_some())
        {
            report.unheard_s = reader.unheard_since_ms().map(|it| it / 1000);
        }
        let mut stretches = incidents::Stretches::new();
        reader.add_named(&mut report, &mut stretches);
        match self.request.until_ms == 0 && !self.expected.is_empty() {
            true => reader.add_statuses(&mut report),
            false => reader.count_collectors(&mut report),
        }
        if let Err(error) = reader.count_archived(&mut report) {
            tracing::warn!(partition = partition.ledger.name(), error = %chain(&error), "cannot count archived pods");
        }
        if self.request.until_ms == 0 || self.request.is_signed {
            reader.add_unreadable_sources(&mut report);
        }
        for (uid, agent) in &reader.matches.agents {
            reader.add_leaker(&mut report, *uid, agent, &mut stretches);
        }
        let found = stretches.into_values().flat_map(incident::of_agent);
        report.incidents.extend(found);
        report.join_incidents(&self.request);

        if reader.sums_agents {
            let named = BTreeSet::from_iter(report.named.iter().map(|it| &it.family));
            report
                .families
                .retain(|name, it| it.agents(|_| true) + it.examined() > 0 || named.contains(name));
        }
        report.trim(self.request.limit);
        report
    }
}

impl Reader<'_> {
    fn read_store(&mut self, overlay: &str, period: Period) -> Result<Report, Fatal> {
        let (view, request, counters) = (
            self.partition.ledger.view()?,
            &self.query.request,
            &self.counters,
        );
        let (mut checkpoint, mut report) =
            (matches::checkpoint(&view)?, Report::of(period, request));
        Totals {
            overlay,
            counters,
            request,
            period,
        }
        .add_to(&mut report, &view, &checkpoint)?;
        // A span that was merged can reach over a period in which nothing matched.
        let has_matches = |family| {
            self.sums_agents
                || report
                    .families
                    .get(family)
                    .is_some_and(|it| it.last_match_s != 0)
        };
        let families = BTreeSet::from_iter(report.families.keys().filter(|it| has_matches(*it)));
        let is_wanted = |it: &MatchSpan| {
            counters.contains_key(&it.counter)
                && families.contains(&it.family)
                && request.covers(&it.family, &it.team, false)
        };
        self.matches = Matches::stored(
            &view,
            &checkpoint,
            period.from_s..period.end_s(),
            incident::PAUSE_S,
            is_wanted,
        )?;
        self.backlogs = checkpoint
            .overlays
            .remove(overlay)
            .unwrap_or_default()
            .backlogs;
        Ok(report)
    }

    /// The steps of an agent in memory that the stored totals include.
    fn steps<'s>(&'s self, series: Option<&'s Series>) -> impl Iterator<Item = &'s Step> + Clone {
        let until_s = self.query.period.end_s().min(self.matches.through_s);
        let steps = series.map_or(&[][..], Series::steps).iter();
        steps.filter(move |it| {
            (self.since_s + 1..=until_s).contains(&it.to_s.into())
                && self.counters.contains_key(&it.counter)
        })
    }

    /// Adds a step's sources, and its counts unless the stored totals have them.
    fn add_step(&self, report: &mut Report, family: &str, step: &Step, kind: LeakRowKind) {
        let counter = &self.counters[&step.counter];
        report.sources.add_step(family, step, counter);
        if self.sums_agents {
            let ([spans, points, logs], [from_s, to_s]) = (
                step.examined.map(u64::from),
                [step.from_s, step.to_s].map(u64::from),
            );
            let (kind, counts) = (
                kind.into(),
                step.matches.iter().map(counts::to_store).collect(),
            );
            let row = LeakRow {
                kind,
                from_s,
                to_s,
                spans,
                points,
                logs,
                counts,
                ..LeakRow::default()
            };
            report
                .family(family)
                .add(&row, [from_s.max(self.since_s), to_s], Some(counter));
            totals::chart(report, &row);
        }
    }

    fn exception(&self, family: &str, row: &Row) -> Option<&Exception> {
        self.query.scope.checks[0]
            .exceptions
            .iter()
            .find(|it| it.covers(family, row))
    }

    /// An agent's row. That of a forgotten one is read only if a selector or an exception needs it.
    fn facts(&self, uid: Uid) -> Option<Row> {
        let request = &self.query.request;
        let row = self.partition.index().read().row(&uid).cloned();
        let is_needed = request.selects_agents()
            || request.is_recent() && !self.query.scope.checks[0].exceptions.is_empty();
        row.or_else(|| is_needed.then(|| matches::forgotten(self.partition, uid))?)
    }

    /// For a stored agent. Its family and team are those of its spans.
    fn selects(&self, row: Option<&Row>) -> bool {
        !self.sums_agents
            || row
                .zip(self.query.request.selector.as_ref())
                .is_none_or(|(row, it)| it.matches(row))
    }

    /// Lists an agent with stored matches, once for each family that it had them in.
    fn add_leaker(
        &self,
        report: &mut Report,
        uid: Uid,
        agent: &AgentMatches,
        stretches: &mut incidents::Stretches,
    ) {
        let request = &self.query.request;
        let row = self.facts(uid);
        if !self.selects(row.as_ref()) {
            return;
        }
        let mut spans = Vec::from_iter(
            agent
                .spans
                .iter()
                .filter(|it| request.covers(&it.family, &it.team, false)),
        );
        spans.sort_by_key(|it| &it.family);
        for spans in spans.chunk_by(|a, b| a.family == b.family) {
            let mut listed = Agent {
                name: agent.name.clone(),
                ..self.leaker(uid, row.as_ref(), spans)
            };
            for span in spans.iter().filter(|it| self.counters[&it.counter].masks) {
                let kind = if span.excepted {
                    LeakRowKind::Matched
                } else {
                    LeakRowKind::Leaked
                };
                self.add_step(report, &span.family, &to_step(span), kind);
            }
            if listed.status.is_violation() {
                let leaks = spans.iter().filter(|it| !it.excepted);
                stretches
                    .entry(uid)
                    .or_default()
                    .extend(leaks.map(|it| self.leak(report, uid, agent, it)));
            }

            let family = report.family(&listed.family);
            family.statuses[listed.status as usize] += 1;
            if listed.status.is_violation() {
                family
                    .leaked_patterns
                    .extend(self.kinds(spans).into_iter().map(|it| it.0.to_owned()));
            }
            // Its spans can reach beyond the period.
            listed.matched = listed.matched.min(family.matched());
            listed.examined = listed.examined.min(family.examined());
            listed.matched_s = listed
                .matched_s
                .map(|(from_s, to_s)| (from_s.max(self.since_s), to_s.min(family.last_match_s)));
            report.list(
                request.limit,
                (listed.status, listed.matched, &agent.name),
                || listed,
            );
        }
    }

    /// `spans` are of one family. The result has no name.
    fn leaker(&self, uid: Uid, row: Option<&Row>, spans: &[&MatchSpan]) -> Agent {
        let (usages, family, request) = (
            self.partition.usages(),
            &spans[0].family,
            &self.query.request,
        );
        let series = usages.series(uid);
        let is_running =
            row.is_some_and(|row| spans.iter().any(|it| matches::is_running(it, row, series)));
        let found = if is_running && request.until_ms == 0 {
            Status::Leaking
        } else {
            Status::Leaked
        };
        let kinds = describe(self.kinds(spans));
        // A new exception clears the present, but does not change what a past period says.
        let (status, detail) = match row
            .filter(|_| request.is_recent())
            .and_then(|it| self.exception(family, it))
        {
            Some(exception) => (
                Status::Excepted,
                format!("{} ({})", found.name(), exception.terms()),
            ),
            None if spans.iter().all(|it| it.excepted) => {
                (Status::Excepted, kinds + ", under an exception")
            }
            None if is_running || !request.is_recent() => (found, kinds),
            None => (found, kinds + ", before its collector last stopped"),
        };
        let steps = self
            .steps(series)
            .filter(|step| spans.iter().any(|it| it.counter == step.counter));
        Agent {
            uid,
            name: String::new(),
            family: family.clone(),
            status,
            protection: if status.is_violation() {
                Protection::Exposed
            } else {
                Protection::Exempt
            },
            examined: steps
                .map(Step::examined)
                .sum::<u64>()
                .max(spans.iter().map(|it| it.examined).sum()),
            matched: spans.iter().map(|it| counts::matched(&it.counts)).sum(),
            detail: short(&detail).to_owned(),
            native: spans
                .iter()
                .all(|it| self.counters[&it.counter].is_native_in(family)),
            matched_s: spans
                .iter()
                .map(|it| (it.from_s, it.to_s))
                .reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))),
        }
    }

    fn kinds(&self, spans: &[&MatchSpan]) -> BTreeSet<(&str, &'static str)> {
        spans
            .iter()
            .flat_map(|it| kinds(&to_step(it), &self.counters[&it.counter]))
            .collect()
    }
}

/// The pattern and the signal of each kind of match.
pub(crate) fn kinds<'a>(
    step: &Step,
    counter: &'a otelconfig::add::sensitive::Sensitive,
) -> Vec<(&'a str, &'static str)> {
    let named = |(signal, pattern): (u8, Option<u8>)| {
        Some((
            counter.names().nth(pattern?.into())?,
            SIGNALS[usize::from(signal)],
        ))
    };
    step.exported_matches().filter_map(named).collect()
}

/// `card in traces, email in logs`.
pub(crate) fn describe(kinds: BTreeSet<(&str, &str)>) -> String {
    kinds
        .into_iter()
        .map(|(pattern, signal)| format!("{pattern} in {signal}"))
        .join(", ")
}
