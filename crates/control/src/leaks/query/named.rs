//! The agents that a period covers, and those among them that were exposed or unknown.

use std::collections::BTreeMap;

use fleet::protection::Protection;
use fleet::protection::period::Extent;
use proto::store::Link;
use state::inventory::Row;

use super::Reader;
use crate::leaks::report::{NamedGap, Report};
use crate::survey::scope::Agent;

impl Reader<'_> {
    /// A family's time is stored as a sum. It leaves the verdict if the question leaves out every agent that it names.
    pub(super) fn add_named(&self, report: &mut Report) {
        let (request, overlay) = (
            &self.query.request,
            self.query.versions.first().map_or("", |it| &it.name),
        );
        let mut is_asked: BTreeMap<(&str, Protection), bool> = BTreeMap::new();
        for (uid, (name, gaps)) in self.matches.gaps.iter().filter(|it| !it.1.1.is_empty()) {
            let (row, first) = (self.facts(*uid), report.named.len());
            for gap in gaps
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
                    report.named.push(NamedGap {
                        uid: *uid,
                        name: name.clone(),
                        family: gap.family.clone(),
                        protection,
                        cause: gap.gap,
                        detail: gap.detail.clone(),
                        from_s,
                        to_s,
                    });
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
                report
                    .family(family)
                    .graded
                    .retain(|key, _| key.0.protection() != protection);
            }
        }
    }

    /// For a report without present statuses.
    pub(super) fn count_collectors(&self, report: &mut Report) {
        let (snapshot, request) = (self.partition.snapshot(), &self.query.request);
        for row in self.partition.index().read().rows.values() {
            let agent = self.query.scope.agent(row, &snapshot);
            let is_wanted = request.selector.as_ref().is_none_or(|it| it.matches(row))
                && report.families.contains_key(&*agent.owner.family);
            report.collectors.all += u64::from(is_wanted && self.ran_in_period(&agent, row));
        }
    }

    pub(super) fn ran_in_period(&self, agent: &Agent<'_>, row: &Row) -> bool {
        // An agent that connected late has a gap from before its registration.
        let is_named = || {
            self.matches
                .gaps
                .get(&row.uid)
                .is_some_and(|it| !it.1.is_empty())
        };
        !row.alias
            && !row.is_sdk()
            && (row.first_seen_ms / 1000 < self.query.period.end_s() || is_named())
            && (row.link == Link::Connected || row.link_since_ms / 1000 >= self.since_s)
            && agent.is_subject_to(0)
    }
}

/// A family's time with this verdict.
fn total(report: &Report, family: &str, protection: Protection) -> Option<Extent> {
    let all = report.families.get(family)?.graded.iter();
    all.filter(|((grade, _), _)| grade.protection() == protection)
        .map(|it| *it.1)
        .reduce(Extent::join)
}
