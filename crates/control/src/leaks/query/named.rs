//! The agents that a period covers, and those among them that were exposed or unknown.

use std::collections::BTreeMap;

use fleet::protection::Protection;
use fleet::protection::period::Extent;
use otelconfig::judge::gaps::Demand;
use partition::ledger::Fatal;
use proto::store::Link;
use state::inventory::Row;

use super::Reader;
use super::incidents::Stretches;
use crate::leaks::matches::is_unnamed;
use crate::leaks::report::{NamedGap, Report};
use crate::survey::scope::{Agent, runs_no_collector};
use crate::survey::short;
use crate::survey::verdicts::Judge;

/// Unreadable sources that one partition names.
const SOURCES_MAX: usize = 10;

impl Reader<'_> {
    /// A family's time is stored as a sum. It leaves the verdict if the question leaves out every agent that it names.
    pub(super) fn add_named(&self, report: &mut Report, stretches: &mut Stretches) {
        let (request, overlay) = (
            &self.query.request,
            self.query.versions.first().map_or("", |it| &it.name),
        );
        let mut is_asked: BTreeMap<(&str, Protection), bool> = BTreeMap::new();
        for (uid, agent) in &self.matches.gaps {
            let (row, first) = (self.facts(*uid), report.named.len());
            for gap in agent
                .gaps
                .iter()
                .filter(|it| it.overlay == overlay && request.covers(&it.family, &it.team, false))
            {
                let protection = if gap.exposed {
                    Protection::Exposed
                } else {
                    Protection::Unknown
                };
                // A span can reach over time that had no gap, so the totals decide.
                let Some(sum) = total(report, &gap.family, protection) else {
                    continue;
                };
                let is_excepted = request.is_recent()
                    && row
                        .as_ref()
                        .is_some_and(|it| self.exception(&gap.family, it).is_some());
                let (from_s, to_s) = (gap.from_s.max(sum.from_s), gap.to_s.min(sum.to_s));
                let is_wanted = self.selects(row.as_ref()) && !is_excepted;
                *is_asked.entry((&gap.family, protection)).or_default() |= is_wanted;
                if is_wanted && from_s < to_s {
                    let named = NamedGap {
                        uid: *uid,
                        name: agent.name.clone(),
                        family: gap.family.clone(),
                        protection,
                        cause: gap.gap,
                        detail: gap.detail.clone(),
                        from_s,
                        to_s,
                    };
                    stretches
                        .entry(*uid)
                        .or_default()
                        .push(self.gap(report, agent, gap, &named));
                    report.named.extend((!is_unnamed(*uid)).then_some(named));
                }
            }
            report.collectors.exposed += u64::from(
                report.named[first..]
                    .iter()
                    .any(|it| it.protection == Protection::Exposed),
            );
        }
        // Beyond the limit on names, a sum can have agents that are not named.
        if self.matches.gaps.len() < crate::leaks::NAMED_MAX {
            for ((family, protection), _) in is_asked.into_iter().filter(|it| !it.1) {
                let graded = &mut report.family(family).graded;
                for ((_, cause), extent) in
                    Vec::from_iter(graded.extract_if(.., |key, _| key.0.stated() == protection))
                {
                    extent.add_to(graded, (Protection::OutOfScope, cause));
                }
            }
        }
    }

    /// For a report without present statuses.
    pub(super) fn count_collectors(&self, report: &mut Report) {
        let (snapshot, ends_now) = (self.partition.snapshot(), self.query.request.ends_now);
        for row in self.partition.index().read().agents() {
            let agent = self.query.scope.agent(row, &snapshot);
            let is_wanted = self.is_wanted(report, &agent, row);
            report.collectors.all += u64::from(is_wanted && self.ran_in_period(&agent, row));
            report.collectors.assumed_now +=
                u64::from(is_wanted && ends_now && is_assumed(&agent, row));
        }
    }

    pub(super) fn count_archived(&self, report: &mut Report) -> Result<(), Fatal> {
        let snapshot = self.partition.snapshot();
        self.partition.each_departed(self.since_s * 1000, |row| {
            let agent = self.query.scope.agent(row, &snapshot);
            let has_run = self.is_wanted(report, &agent, row) && self.ran_in_period(&agent, row);
            report.collectors.all += u64::from(has_run);
        })
    }

    fn is_wanted(&self, report: &Report, agent: &Agent<'_>, row: &Row) -> bool {
        let selector = self.query.request.selector.as_ref();
        selector.is_none_or(|it| it.matches(row))
            && report.families.contains_key(&*agent.owner.family)
    }

    /// Their records look clean to the counter, so only the config shows them.
    pub(super) fn add_unreadable_sources(&self, report: &mut Report) {
        let request = &self.query.request;
        let is_wanted = |row: &Row| {
            row.link == Link::Connected
                && (request.family.is_empty()
                    || row.owner().is_some_and(|it| it.0 == request.family))
                && request.selector.as_ref().is_none_or(|it| it.matches(row))
        };

        let found = &mut report.unreadable_sources;
        Judge::new(vec![&Demand::ReadableSources]).scan(
            self.partition,
            is_wanted,
            |columns, verdicts| {
                let rows = columns.agents().filter(|it| is_wanted(it));
                for sentence in rows.flat_map(|it| verdicts.of(it)[0].breaches()) {
                    *found.entry(short(sentence).to_owned()).or_default() += 1;
                    if found.len() > SOURCES_MAX {
                        found.pop_last();
                    }
                }
            },
        );
    }

    pub(super) fn ran_in_period(&self, agent: &Agent<'_>, row: &Row) -> bool {
        // An agent that connected late has a gap from before its registration, and a silent one from after its loss.
        let is_named = || self.matches.gaps.contains_key(&row.uid);
        !row.is_sdk()
            && (row.first_seen_ms / 1000 < self.query.period.end_s() || is_named())
            && (row.link == Link::Connected
                || row.link_since_ms / 1000 >= self.since_s
                || is_named())
            && agent.is_subject_to(0)
    }
}

/// Whether the verdict rests on a silent agent's last config.
pub(super) fn is_assumed(agent: &Agent<'_>, row: &Row) -> bool {
    row.may_run_unseen()
        && !runs_no_collector(row)
        && agent.is_subject_to(0)
        && agent.exception(0).is_none()
}

/// A family's time with this verdict.
fn total(report: &Report, family: &str, protection: Protection) -> Option<Extent> {
    let all = report.families.get(family)?.graded.iter();
    all.filter(|((verdict, _), _)| verdict.stated() == protection)
        .map(|it| *it.1)
        .reduce(Extent::join)
}
