//! What one overlay expects of each agent, as far as the recorder needs it.

use std::collections::{BTreeMap, BTreeSet};

use fleet::usage::counts::{Interval, Step, Subject};
use fleet::usage::watch::Setup;
use otelconfig::exception::{self, Exception};
use otelconfig::gaps::Verdict;
use otelconfig::overlay::{Overlay, qualified};
use otelconfig::sensitive::gap::Gap;
use partition::control::Documents;
use proto::store::{LeakRow, LeakRowKind, Match};
use state::inventory::Row;

use crate::leaks::versions::{self, Counters};
use crate::leaks::{first_counts_ms, intervals, team};
use crate::survey::accepted_versions;
use crate::survey::scope::{Owner, runs_no_collector, selects_all};

#[derive(PartialEq)]
pub(super) struct Rules {
    /// The first sets the rules.
    pub forms: Vec<Overlay>,
    pub counters: Counters,
    /// The counters that agents should run: the stable one, then one that is being rolled out.
    pub expected: Vec<u32>,
    /// The counters that find less than the last of `expected`.
    older: BTreeSet<u32>,
    exceptions: Vec<Exception>,
    /// For each family, whether the overlay selects it.
    selected: BTreeMap<String, bool>,
    intervals_ms: BTreeMap<String, u64>,
}

/// Agents whose counts are added up.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Group {
    pub family: String,
    pub team: String,
    pub is_excepted: bool,
    pub overdue_ms: u64,
}

impl Group {
    pub fn row(&self, kind: LeakRowKind, counter: u32, [from_ms, to_ms]: [u64; 2]) -> LeakRow {
        LeakRow {
            family: self.family.clone(),
            team: self.team.clone(),
            counter,
            kind: kind.into(),
            from_s: from_ms / 1000,
            to_s: to_ms.div_ceil(1000).max(from_ms / 1000 + 1),
            ..LeakRow::default()
        }
    }
}

impl Rules {
    /// `name` is one of [`crate::leaks::overlays`].
    pub fn of(documents: &Documents, name: &str, now_ms: u64) -> Self {
        let numbers = accepted_versions(documents, &qualified(name));
        let (forms, counters) = (
            versions::forms(documents, name, &numbers),
            versions::counters(documents, name),
        );
        let expected = Vec::from_iter(
            numbers
                .iter()
                .filter_map(|it| versions::counter(documents, name, *it)),
        );
        let newest = expected.last().and_then(|it| counters.get(it));
        let older = counters
            .values()
            .filter(|it| newest.is_some_and(|newest| !it.finds_all_of(newest)));
        let selects = |family: &String| {
            (
                family.clone(),
                forms
                    .first()
                    .is_some_and(|it| documents.selects(it, family)),
            )
        };
        Rules {
            older: older.map(|it| it.counter).collect(),
            exceptions: forms
                .first()
                .map_or(vec![], |it| exception::live(&it.exceptions, now_ms)),
            selected: documents.families.keys().map(selects).collect(),
            intervals_ms: intervals(documents),
            forms,
            counters,
            expected,
        }
    }

    pub fn group(&self, row: &Row, family: &str) -> Group {
        Group {
            family: family.to_owned(),
            team: team(row).to_owned(),
            is_excepted: self.exceptions.iter().any(|it| it.covers(family, row)),
            overdue_ms: first_counts_ms(self.intervals_ms.get(family)),
        }
    }

    /// `verdicts` has one for each form, or none if the agent's config is unknown.
    pub fn setup(
        &self,
        row: &Row,
        owner: &Owner<'_>,
        verdicts: &[Verdict],
        before: Option<Setup>,
    ) -> Setup {
        if row.alias || runs_no_collector(row) || verdicts.first() == Some(&Verdict::Unaffected) {
            return Setup::Exempt;
        }
        let delivery = row.delivery.as_deref();
        // Until a new offer is applied, its agreement with the effective config is unknown.
        let is_updating = matches!(before, Some(Setup::Counter(_)))
            && delivery.is_some_and(|it| it.effective == Match::Unknown);
        let has = |verdict: &Verdict| {
            versions::is_counted(row, verdict)
                || is_updating && matches!(verdict, Verdict::Altered(_))
        };
        let form = self.forms.iter().zip(verdicts).find(|it| has(it.1));
        let is_joining = !owner.family.is_empty()
            && owner.lacks.is_none()
            && delivery.is_none_or(|it| {
                it.converged_ms == 0 && it.rollout.is_empty() && it.error.is_empty()
            });
        match form.and_then(|it| it.0.sensitive.as_ref()) {
            Some(it) if self.older.contains(&it.counter) => Setup::Lacking(Gap::OlderVersion),
            Some(it) => Setup::Counter(it.counter),
            None if !self.selects(owner) => Setup::Lacking(Gap::NotSelected),
            None if is_joining => Setup::Lacking(Gap::Starting),
            None => Setup::Lacking(Gap::NoOverlay),
        }
    }

    fn selects(&self, owner: &Owner<'_>) -> bool {
        self.forms
            .first()
            .is_some_and(|overlay| match self.selected.get(&*owner.family) {
                Some(is_selected) => {
                    *is_selected && (owner.role.is_empty() || overlay.selects_role(&owner.role))
                }
                None => selects_all(overlay),
            })
    }

    /// Why an export of an agent with this counter does not cover all of its records. `step` is this overlay's.
    pub fn gap(&self, export: &Interval, step: Option<&Step>, counter: u32) -> Option<Gap> {
        let is_sampled = || {
            self.counters
                .get(&counter)
                .is_some_and(|it| it.sample_percent < 100)
        };
        match step {
            Some(it) if self.older.contains(&it.counter) => Some(Gap::OlderVersion),
            Some(it) if it.total(&Subject::Unreadable) > 0 => Some(Gap::Unreadable),
            None if export.has_sent && !is_sampled() => Some(Gap::NoCounts),
            _ => None,
        }
    }
}
