//! The part of a period's certificate that an auditor samples.

use std::collections::{BTreeMap, BTreeSet};

use formats::certificate::period::audit::{Audit, Covered, Incident, Pattern, TestResult};
use itertools::Itertools;
use partition::control::Documents;
use primitives::wording::{percent, thousands};
use proto::store::Rollout;

use super::overlay::{test, with_tests};
use super::second;
use crate::context::Context;
use crate::leaks::Leaks;
use crate::leaks::roster::{Listed, ReadRoster};
use crate::revisions::overlay_progress::results;

/// Agents, covered names, and gaps by family.
pub(super) const LISTED_MAX: usize = 200_000;

/// `rollouts` are the overlay's in the period, and `family` is empty for all. Blocks like any read of the partitions.
pub(super) fn of(
    cx: &Context,
    documents: &Documents,
    leaks: &Leaks,
    rollouts: &[&Rollout],
    family: &str,
) -> Audit {
    let query = ReadRoster {
        overlay: leaks.overlay.name.clone(),
        family: family.to_owned(),
        period_s: leaks.verdict.from_ms / 1000..leaks.period.to_ms / 1000,
    };
    let roster = query.gather(cx);
    let covered_incomplete = if roster.listed.len() > LISTED_MAX {
        format!(
            "it has only the first {} names",
            thousands(LISTED_MAX as u64)
        )
    } else if roster.complete_from_s > query.period_s.start {
        format!(
            "names and times before {} can be missing",
            second(roster.complete_from_s * 1000)
        )
    } else {
        String::new()
    };

    Audit {
        covered: roster
            .listed
            .into_iter()
            .take(LISTED_MAX)
            .map(|it| covered(it, leaks))
            .collect(),
        covered_incomplete,
        incidents: leaks
            .verdict
            .incidents
            .iter()
            .map(|it| Incident::of(it, second))
            .collect(),
        installation: cx.installation.to_string(),
        patterns: patterns(documents, rollouts),
        protected: leaks
            .verdict
            .protected_share
            .map(percent)
            .unwrap_or_default(),
        tests: tests(documents, rollouts, family),
    }
}

fn covered(listed: Listed, leaks: &Leaks) -> Covered {
    let incidents = leaks.report.incidents.iter().filter(|it| {
        let mut times = listed.stays_s.iter().chain(&listed.assumed_s);
        let may_include = it.has_unnamed && times.any(|[from_s, to_s]| it.overlaps(*from_s, *to_s));
        (it.families.is_empty() || it.families.contains(&listed.family))
            && (may_include || it.listed_as.contains(&listed.name))
    });
    let times = |all: &[[u64; 2]]| {
        all.iter()
            .map(|it| it.map(|at_s| second(at_s * 1000)))
            .collect()
    };
    Covered {
        assumed: times(&listed.assumed_s),
        left_scope: times(&listed.left_scope_s),
        excepted: listed.is_excepted,
        incidents: incidents.map(|it| it.id()).collect(),
        intermittent: listed.is_intermittent,
        times: times(&listed.stays_s),
        family: listed.family,
        name: listed.name,
    }
}

fn patterns(documents: &Documents, rollouts: &[&Rollout]) -> Vec<Pattern> {
    let mut all: BTreeMap<(String, String), BTreeSet<u64>> = BTreeMap::new();
    for rollout in rollouts {
        let overlay = super::overlay_of(documents, rollout);
        for defined in otelconfig::add::sensitive::definitions::of(&overlay) {
            all.entry(defined).or_default().insert(rollout.to);
        }
    }
    all.into_iter()
        .map(|((name, definition), versions)| Pattern {
            definition,
            name,
            versions,
        })
        .collect()
}

/// From the newest rollout of each version.
fn tests(documents: &Documents, rollouts: &[&Rollout], family: &str) -> Vec<TestResult> {
    let mut configs: BTreeMap<TestResult, u64> = BTreeMap::new();
    for (version, rollout) in BTreeMap::from_iter(rollouts.iter().map(|it| (it.to, *it))) {
        let tested = with_tests(documents, rollout).into_iter();
        let own = tested.filter(|it| family.is_empty() || it.family == family);
        for result in own.flat_map(results) {
            let found = test(result, true);
            let alike = TestResult {
                accepted: found.accepted,
                binary: found.binary,
                configs: 0,
                detail: found.detail,
                keeps: found.keeps,
                outcome: found.outcome,
                value: found.value,
                version,
            };
            *configs.entry(alike).or_default() += 1;
        }
    }

    let all = configs
        .into_iter()
        .map(|(it, configs)| TestResult { configs, ..it });
    all.sorted_by_key(|it| it.version).collect()
}
