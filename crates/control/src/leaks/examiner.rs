//! Collects what `fleet::protection` needs to judge an agent under one overlay. The recorder and the report share it.

use fleet::protection::{Agreement, Counter, Judgement, Setup, Standing, has_counter};
use otelconfig::gaps::{Demand, Verdict};
use otelconfig::overlay::Overlay;
use otelconfig::sensitive::Sensitive;
use otelconfig::sensitive::gap::Gap;
use proto::opamp::AgentCapabilities;
use state::inventory::Row;

use crate::survey::scope::{Agent, Scope, agreement, is_applying};

/// Positions in [`Examiner::demands`].
const OVERLAY: usize = 0;
const PATTERNS: usize = 1;
pub(super) const OWN_METRICS: usize = 2;
const COUNTERS: usize = 3;

#[derive(Clone, Copy)]
pub(super) struct Examiner<'a> {
    /// Has one check, for the versions that agents should run.
    pub scope: &'a Scope,
    /// One for each counter and engine that agents may have. The first sets the rules.
    pub forms: &'a [Overlay],
    /// The counters of those versions, the newest last.
    pub expected: &'a [u32],
}

pub(super) struct Examined<'a> {
    pub judgement: Judgement,
    /// [`Setup::Undecided`] while it is between two configs.
    pub setup: Setup,
    /// The one that sees everything which it exports.
    pub counter: Option<&'a Sensitive>,
}

impl<'a> Examiner<'a> {
    fn counters(self) -> impl Iterator<Item = &'a Sensitive> {
        self.forms.iter().filter_map(|it| it.sensitive.as_ref())
    }

    fn patterns(self) -> impl Iterator<Item = &'a str> {
        self.counters().take(1).flat_map(Sensitive::names)
    }

    pub fn demands(self) -> Vec<Demand> {
        let general = [
            self.scope.checks[0].demand.clone(),
            Demand::Masks(self.patterns().map(str::to_owned).collect()),
            Demand::OwnMetrics,
        ];
        general
            .into_iter()
            .chain(
                self.forms
                    .iter()
                    .map(|it| Demand::Counter(Box::new(it.clone()))),
            )
            .collect()
    }

    /// Whether this counter finds less than the newest version.
    pub fn is_older(self, counter: &Sensitive) -> bool {
        let newest = self
            .counters()
            .find(|it| Some(&it.counter) == self.expected.last());
        newest.is_some_and(|it| it.counter != counter.counter && !counter.finds_all_of(it))
    }

    /// `verdicts` has one for each demand.
    pub fn examine(self, agent: &Agent<'_>, row: &Row, verdicts: &[Verdict]) -> Examined<'a> {
        let judgement = agent.judge(0, &verdicts[OVERLAY]);
        let found = self
            .counters()
            .zip(&verdicts[COUNTERS..])
            .find(|it| has_counter(it.1, agreement(row)))
            .map(|it| it.0);
        let counter = found.map(|it| Counter {
            id: it.counter,
            masks: it.masks,
            is_older: self.is_older(it),
        });
        let unwatched = if is_joining(agent, row) {
            Gap::Starting
        } else {
            Gap::NoOverlay
        };
        let is_reporting = row.can(AgentCapabilities::ReportsEffectiveConfig)
            && (is_applying(row)
                || row.effective.is_empty() && !row.healthy
                || found.is_some() && agreement(row) == Agreement::Pending);
        let setup = match judgement.standing {
            Standing::Unknown(_) if is_reporting => Setup::Undecided,
            _ => judgement.setup(counter, verdicts[PATTERNS].is_met(), unwatched),
        };
        Examined {
            judgement,
            setup,
            counter: found,
        }
    }

    /// For the time before its first offer, if it is known what it ran then.
    pub fn first_setup(self, agent: &Agent<'_>, row: &Row) -> Option<Setup> {
        let verdict = row.first_exits.as_ref()?.verdict(self.patterns());
        Some(
            agent
                .judge(0, &verdict)
                .setup(None, verdict.is_met(), Gap::Starting),
        )
    }
}

/// Why no counter sees everything that a config exports.
pub(super) fn uncounted(verdicts: &[Verdict]) -> &str {
    verdicts[COUNTERS..]
        .iter()
        .min()
        .map_or("", Verdict::detail)
}

/// Whether it is about to get its family's stable revision as its first config.
fn is_joining(agent: &Agent<'_>, row: &Row) -> bool {
    !agent.owner.family.is_empty()
        && agent.owner.lacks.is_none()
        && row
            .delivery
            .as_ref()
            .is_none_or(|it| it.converged_ms == 0 && it.error.is_empty() && it.rollout.is_empty())
}
