//! Collects what `fleet::protection` needs to judge an agent under one overlay. The recorder and the report share it.

use fleet::protection::{
    AgentVerdict, Agreement, Compliance, Counter, Masking, Protection, has_counter,
};
use otelconfig::add::overlay::Overlay;
use otelconfig::add::sensitive::Sensitive;
use otelconfig::add::sensitive::exits::Exits;
use otelconfig::add::sensitive::gap::Gap;
use otelconfig::judge::gaps::{Cause, Demand, Verdict};
use proto::opamp::AgentCapabilities;
use proto::store;
use state::inventory::Row;

use super::versions::Counters;
use crate::survey::scope::{Agent, Scope, agreement, is_applying};

/// Positions in [`Examiner::demands`].
const OVERLAY: usize = 0;
const PATTERNS: usize = 1;
pub(super) const OWN_METRICS: usize = 2;
const SUFFICIENT: usize = 3;
const WEAKER: usize = 4;
const COUNTERS: usize = 5;

#[derive(Clone, Copy)]
pub(super) struct Examiner<'a> {
    /// Has one check, for the versions that agents should run.
    pub scope: &'a Scope,
    /// One for each counter and engine that agents may have. The first sets the rules.
    pub forms: &'a [Overlay],
    /// The counters of those versions, the newest last.
    pub expected: &'a [u32],
    /// Every counter that the overlay has had.
    pub history: &'a Counters,
}

pub(super) struct Examined<'a> {
    pub compliance: Compliance,
    /// `None` if it exports nothing.
    pub verdict: Option<AgentVerdict>,
    /// It is between two configs, so an earlier verdict holds if there is one.
    pub is_provisional: bool,
    /// The one that sees everything which it exports.
    pub counter: Option<&'a Sensitive>,
}

impl Examined<'_> {
    /// `None` if it exports nothing, or is between two configs.
    pub fn protection(&self) -> Option<Protection> {
        Some(self.verdict.filter(|_| !self.is_provisional)?.protection)
    }

    /// Whether it is lost, and its last config may not mask.
    pub fn is_silent(&self) -> bool {
        self.verdict.is_some_and(|it| it.gap == Some(Gap::Silent))
    }

    /// Whether it was among the last pods of a masked workload.
    pub fn has_vanished(&self) -> bool {
        self.verdict.is_some_and(|it| it.gap == Some(Gap::Vanished))
    }
}

impl<'a> Examiner<'a> {
    fn counters(self) -> impl Iterator<Item = &'a Sensitive> {
        self.forms.iter().filter_map(|it| it.sensitive.as_ref())
    }

    fn patterns(self) -> impl Iterator<Item = &'a str> {
        self.counters().take(1).flat_map(Sensitive::names)
    }

    /// The counters of the versions that mask all that the stable one does, and those of the others.
    fn sufficient_and_weaker(self) -> (Vec<u32>, Vec<u32>) {
        self.history.keys().partition(|counter| {
            let version = &self.history[counter];
            version.masks
                && self
                    .counters()
                    .take(1)
                    .all(|stable| version.finds_all_of(stable))
        })
    }

    pub fn demands(self) -> Vec<Demand> {
        let (sufficient, weaker) = self.sufficient_and_weaker();
        let general = [
            self.scope.checks[0].demand.clone(),
            Demand::Masks(self.patterns().map(str::to_owned).collect()),
            Demand::OwnMetrics,
            Demand::AnyCounter(sufficient),
            Demand::AnyCounter(weaker),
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
        let compliance = agent.judge(0, &verdicts[OVERLAY]);
        let found = self
            .counters()
            .zip(&verdicts[COUNTERS..])
            .find(|it| has_counter(it.1, agreement(row)))
            .map(|it| it.0);
        let escape = match verdicts[OVERLAY] {
            Verdict::Escapes(it) => Some(it),
            _ => None,
        };
        let masking = Masking {
            is_due: agent.is_masking_due(0),
            counter: found.map(|it| Counter {
                masks: it.masks,
                is_older: self.is_older(it),
            }),
            has_patterns: verdicts[PATTERNS].is_met()
                && !verdicts[WEAKER].is_met()
                && escape.is_none(),
            is_sufficient: verdicts[SUFFICIENT].is_met() && !has_drifted(row),
        };
        let gap = match escape {
            Some(it) => it.gap(),
            None if is_joining(agent, row, &compliance) => Gap::Starting,
            None => Gap::NoOverlay,
        };

        let is_provisional = matches!(compliance, Compliance::Unknown(_))
            && row.can(AgentCapabilities::ReportsEffectiveConfig)
            && (is_applying(row)
                || row.effective.is_empty() && !row.healthy
                || found.is_some() && agreement(row) == Agreement::Pending);
        let assumed = match is_provisional && masking.has_patterns && masking.is_sufficient {
            true => &Compliance::Follows,
            false => &compliance,
        };
        let mut examined = Examined {
            verdict: AgentVerdict::of(assumed, masking, gap),
            compliance,
            is_provisional,
            counter: found,
        };

        let absent = match self.must_mask(agent) {
            true if row.has_vanished() => Some(Protection::Unknown.because(Gap::Vanished)),
            true if row.may_run_unseen() => while_silent(agent, &examined),
            _ => None,
        };
        if absent.is_some() {
            examined.verdict = absent;
            examined.is_provisional = false;
        }
        examined
    }

    fn must_mask(self, agent: &Agent<'_>) -> bool {
        let mut overlays = self.scope.checks[0].overlays();
        overlays.any(|it| it.masking().is_some())
            && agent.is_subject_to(0)
            && agent.exception(0).is_none()
    }

    /// For what an agent ran before an offer. `ran` is `None` if that is unknown.
    pub fn before_offer(
        self,
        agent: &Agent<'_>,
        ran: Option<&store::FirstConfig>,
        gap: Gap,
    ) -> Option<AgentVerdict> {
        let (_, weaker) = self.sufficient_and_weaker();
        let is_outdated =
            |counter: &u32| weaker.contains(counter) && !self.expected.contains(counter);
        let exits = ran.map(|it| Exits {
            pipelines: it.pipelines.clone(),
            // A weaker version can have patterns with the same names.
            masked: match it.counters.iter().any(is_outdated) {
                true => Vec::new(),
                false => it.masked.clone(),
            },
        });
        let config = exits.map_or_else(Verdict::unreported, |it| it.verdict(self.patterns()));

        let masking = Masking {
            is_due: agent.is_masking_due(0),
            has_patterns: config.is_met(),
            ..Masking::default()
        };
        AgentVerdict::of(&agent.judge(0, &config), masking, gap)
    }
}

/// `None` if every config that a lost agent could run masks.
fn while_silent(agent: &Agent<'_>, last: &Examined<'_>) -> Option<AgentVerdict> {
    if agent.may_have_got_worse(0) && agent.is_masking_due(0) {
        return Some(Protection::Unknown.because(Gap::Silent));
    }
    last.verdict
        .filter(|_| !last.is_provisional)?
        .while_silent()
}

fn has_drifted(row: &Row) -> bool {
    let delivery = row.delivery.as_ref().filter(|_| row.has_converged());
    delivery.is_some_and(|it| it.effective == store::Match::No) && !is_applying(row)
}

/// Why no counter sees everything that a config exports.
pub(super) fn uncounted(verdicts: &[Verdict]) -> &str {
    verdicts[COUNTERS..]
        .iter()
        .min()
        .map_or("", Verdict::detail)
}

/// Whether it is about to get its family's stable revision as its first config.
fn is_joining(agent: &Agent<'_>, row: &Row, compliance: &Compliance) -> bool {
    !matches!(compliance, Compliance::Lacks(Cause::Pinned, _))
        && !agent.owner.family.is_empty()
        && agent.owner.lacks.is_none()
        && row
            .delivery
            .as_ref()
            .is_none_or(|it| it.converged_ms == 0 && it.error.is_empty() && it.rollout.is_empty())
}
