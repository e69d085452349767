//! What the processes of a scenario measured, and how their results add up.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::command::CommandResult;
use super::monitor::Source;
use super::{Distribution, Plan};
use crate::stats::Snapshot;

/// The results of a worker, of a shard or of a whole run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Results {
    pub plan: Plan,
    /// The shards included, from 1.
    pub shards: Vec<usize>,
    /// Their command lines, without secrets.
    pub command_lines: Vec<String>,
    pub interrupted: bool,
    pub regions: BTreeMap<String, Region>,
    pub sources: Vec<Source>,
    pub commands: Vec<CommandResult>,
}

/// What the agents of one region saw.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Region {
    pub agents: u64,
    /// Agents that had a response by the end of the warm-up.
    pub registered: u64,
    pub steps: Vec<Step>,
    /// Running agents that went without a response for the plan's `lost_after_ms`.
    pub silent: u64,
    pub pods_ended: u64,
    /// Each agent's first offer, since the start of the measurement.
    pub offered_ms: Distribution,
    /// When the server acknowledged that the agent had applied it.
    pub converged_ms: Distribution,
    /// Agents that reported that offer as failed.
    pub failed: u64,
    /// Offers after an agent's first.
    pub further_offers: u64,
    /// Each agent's first response, since the end of the outage.
    pub recovered_ms: Distribution,
}

/// One interval of the run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Step {
    pub end_ms: u64,
    /// How much later than planned the slowest worker ended the step.
    pub late_ms: u64,
    pub running: u64,
    pub connected: u64,
    pub counts: Counts,
    pub latency_us: Distribution,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    pub check_ins: u64,
    pub full_state_requests: u64,
    pub network_errors: u64,
    /// Responses with status 429 or 503, which agents retry.
    pub shed: u64,
    /// Other statuses, error responses and undecodable responses, which agents do not retry.
    pub rejected: u64,
}

#[derive(Debug, thiserror::Error)]
pub enum MergeError {
    #[error("it is from another run, since `{0}` differs; give every shard the same options")]
    OtherPlan(String),
    #[error("shard {0} is included twice; give each shard's file once")]
    Duplicate(usize),
}

impl Counts {
    pub fn of(totals: &Snapshot) -> Self {
        Counts {
            check_ins: totals.check_ins,
            full_state_requests: totals.full_state_requests,
            network_errors: totals.network_errors,
            shed: totals.shed,
            rejected: totals.discarded + totals.error_responses + totals.undecodable,
        }
    }

    pub fn errors(self) -> u64 {
        self.network_errors + self.shed + self.rejected
    }

    pub(super) fn combine(self, other: Counts, by: fn(u64, u64) -> u64) -> Counts {
        Counts {
            check_ins: by(self.check_ins, other.check_ins),
            full_state_requests: by(self.full_state_requests, other.full_state_requests),
            network_errors: by(self.network_errors, other.network_errors),
            shed: by(self.shed, other.shed),
            rejected: by(self.rejected, other.rejected),
        }
    }
}

impl Step {
    fn add_events(&mut self, other: &Step) {
        self.late_ms = self.late_ms.max(other.late_ms);
        self.counts = self.counts.combine(other.counts, u64::saturating_add);
        self.latency_us.add(&other.latency_us);
    }
}

impl Region {
    /// Adds agents that ran at the same time. Only the steps that both completed are kept.
    pub fn add(&mut self, other: &Region) {
        self.steps.truncate(other.steps.len());
        for (step, other) in self.steps.iter_mut().zip(&other.steps) {
            step.running += other.running;
            step.connected += other.connected;
            step.add_events(other);
        }
        self.agents += other.agents;
        self.registered += other.registered;
        self.silent += other.silent;
        self.pods_ended += other.pods_ended;
        self.offered_ms.add(&other.offered_ms);
        self.converged_ms.add(&other.converged_ms);
        self.failed += other.failed;
        self.further_offers += other.further_offers;
        self.recovered_ms.add(&other.recovered_ms);
    }

    pub fn warm_up(&self, plan: &Plan) -> Step {
        self.span(|step| step.end_ms <= plan.warm_up_ms())
    }

    pub fn measured(&self, plan: &Plan) -> Step {
        self.span(|step| step.end_ms > plan.warm_up_ms())
    }

    /// Consecutive steps as one, with the gauges of the last.
    fn span(&self, includes: impl Fn(&Step) -> bool) -> Step {
        let mut span = Step::default();
        for step in self.steps.iter().filter(|step| includes(step)) {
            (span.end_ms, span.running, span.connected) =
                (step.end_ms, step.running, step.connected);
            span.add_events(step);
        }
        span
    }
}

impl Results {
    pub fn new(plan: Plan) -> Self {
        Results {
            plan,
            shards: Vec::new(),
            command_lines: Vec::new(),
            interrupted: false,
            regions: BTreeMap::new(),
            sources: Vec::new(),
            commands: Vec::new(),
        }
    }

    /// # Errors
    ///
    /// If `other` is not another part of the same run.
    pub fn merge(&mut self, other: Results) -> Result<(), MergeError> {
        let (ours, theirs) = (serde_json::json!(self.plan), serde_json::json!(other.plan));
        let mut settings = ours.as_object().into_iter().flatten();
        if let Some((name, _)) = settings.find(|(name, value)| theirs[name.as_str()] != **value) {
            return Err(MergeError::OtherPlan(name.clone()));
        }
        if let Some(shard) = other
            .shards
            .iter()
            .find(|shard| self.shards.contains(shard))
        {
            return Err(MergeError::Duplicate(*shard));
        }
        self.shards.extend(other.shards);
        self.command_lines.extend(other.command_lines);
        self.interrupted |= other.interrupted;
        self.sources.extend(other.sources);
        self.commands.extend(other.commands);
        for (name, region) in other.regions {
            let sum = self.regions.entry(name).and_modify(|sum| sum.add(&region));
            sum.or_insert(region);
        }
        Ok(())
    }

    pub fn first_missing_shard(&self) -> Option<usize> {
        (1..=self.plan.shards).find(|shard| !self.shards.contains(shard))
    }

    /// The sum of the regions whose names `includes` accepts.
    pub fn sum(&self, includes: impl Fn(&str) -> bool) -> Region {
        let mut regions = self
            .regions
            .iter()
            .filter(|(name, _)| includes(name))
            .map(|(_, region)| region);
        let mut sum = regions.next().cloned().unwrap_or_default();
        regions.for_each(|region| sum.add(region));
        sum
    }
}
