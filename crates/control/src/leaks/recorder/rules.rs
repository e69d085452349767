//! What one overlay expects of each agent, as far as the recorder needs it.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use fleet::desired_state::Epoch;
use fleet::protection::{AgentVerdict, Protection};
use fleet::usage::counts::{Interval, Step, Subject};
use otelconfig::add::overlay::{Overlay, qualified};
use otelconfig::add::sensitive::gap::Gap;
use otelconfig::add::telemetry::DEFAULT_INTERVAL_MS;
use otelconfig::judge::gaps::Demand;
use parking_lot::Mutex;
use partition::control::{Control, Documents};
use primitives::digest::Digest;
use proto::store::{LeakRow, LeakRowKind};
use state::inventory::Row;

use crate::leaks::examiner::Examiner;
use crate::leaks::versions::{self, Counters};
use crate::leaks::{intervals, team};
use crate::survey::scope::{Agent, Check, Scope, accepted_versions};
use crate::survey::verdicts::Judge;

/// By overlay.
type All = BTreeMap<String, Arc<Rules>>;

/// The newest rules on one node, with their epoch and day. Its recorders share them, because making them reads every family.
#[derive(Clone, Default)]
pub struct SharedRules(Arc<Mutex<Option<(Epoch, u64, All)>>>);

impl SharedRules {
    /// At least as new as `epoch`.
    pub(super) fn get(&self, control: &Control, (epoch, day): (Epoch, u64)) -> All {
        let mut newest = self.0.lock();
        newest.take_if(|it| it.0 < epoch || it.1 != day);
        let (.., all) = newest.get_or_insert_with(|| {
            let documents = control.shared();
            let rules = |name: String| (name.clone(), Arc::new(Rules::of(&documents, &name)));
            (
                documents.epoch(),
                day,
                crate::leaks::overlays(&documents)
                    .into_iter()
                    .map(rules)
                    .collect(),
            )
        });
        all.clone()
    }
}

pub(super) struct Rules {
    pub name: String,
    pub scope: Scope,
    forms: Vec<Overlay>,
    demands: OnceLock<(Arc<[Demand]>, Digest)>,
    pub counters: Counters,
    /// The counters that agents should run: the stable one, then one that is being rolled out.
    pub expected: Vec<u32>,
    intervals_ms: BTreeMap<String, u64>,
    /// When the cluster was last restored from a backup; 0 if never.
    pub restored_ms: u64,
    /// When the newest rollout of the overlay started or ended.
    pub rolled_out_ms: u64,
}

/// Agents whose counts are added up.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Group {
    pub family: String,
    pub team: String,
    pub is_excepted: bool,
    /// Between two exports.
    pub interval_ms: u64,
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
    pub fn of(documents: &Documents, name: &str) -> Self {
        let rule = qualified(name);
        let numbers = accepted_versions(documents, &rule);
        Rules {
            name: name.to_owned(),
            demands: OnceLock::new(),
            scope: Scope::new(
                documents,
                vec![Check::of_overlay(documents, &rule, &numbers)],
            ),
            forms: versions::forms(documents, name, &numbers),
            counters: versions::counters(documents, name),
            expected: numbers
                .iter()
                .filter_map(|it| versions::counter(documents, name, *it))
                .collect(),
            intervals_ms: intervals(documents),
            rolled_out_ms: versions::rollouts(documents, &rule)
                .next()
                .map_or(0, |it| it.started_ms.max(it.ended_ms)),
            restored_ms: documents
                .identity
                .values()
                .map(|it| it.value.restored_ms)
                .max()
                .unwrap_or(0),
        }
    }

    pub fn is_like(&self, other: &Rules) -> bool {
        self.scope.is_like(&other.scope)
            && (&self.forms, &self.counters, &self.intervals_ms)
                == (&other.forms, &other.counters, &other.intervals_ms)
    }

    /// What effective configs are judged by, with its digest.
    pub fn demands(&self) -> &(Arc<[Demand]>, Digest) {
        self.demands.get_or_init(|| {
            let demands = self.examiner().demands();
            let digest = Judge::new(demands.iter().collect()).digest();
            (demands.into(), digest)
        })
    }

    pub fn examiner(&self) -> Examiner<'_> {
        Examiner {
            scope: &self.scope,
            forms: &self.forms,
            expected: &self.expected,
            history: &self.counters,
        }
    }

    pub fn group(&self, agent: &Agent<'_>, row: &Row) -> Group {
        Group {
            family: agent.owner.family.to_string(),
            team: team(row).to_owned(),
            is_excepted: agent.exception(0).is_some(),
            interval_ms: self
                .intervals_ms
                .get(&*agent.owner.family)
                .copied()
                .unwrap_or(DEFAULT_INTERVAL_MS),
        }
    }

    /// Why an export of an agent with this counter does not cover all of its records. `step` is this overlay's.
    pub fn incomplete(
        &self,
        export: &Interval,
        step: Option<&Step>,
        counter: u32,
    ) -> Option<AgentVerdict> {
        let counter = self.counters.get(&counter)?;
        match step {
            Some(_) if self.examiner().is_older(counter) => {
                Some(Protection::Updating.because(Gap::OlderVersion))
            }
            Some(it) if it.total(&Subject::Unreadable) > 0 => {
                Some(Protection::Unknown.because(Gap::Unreadable))
            }
            None if export.has_sent && counter.sample_percent == 100 => {
                Some(Protection::Protected.because(Gap::NoCounts))
            }
            _ => None,
        }
    }
}
