//! Judges the results of a whole run.

use serde::Serialize;

use super::{Counts, Distribution, Plan, Results, Scenario};

/// The server's count of lost agents must be read this close to the end.
const LAST_READING_MS: u64 = 10_000;

/// The figures of the measurement, without the warm-up, and the checks on them.
#[derive(Clone, Debug, Serialize)]
pub struct Verdict {
    pub passed: bool,
    pub checks: Vec<Check>,
    pub counts: Counts,
    pub check_ins_per_second: f64,
    pub latency_us: Option<Quantiles>,
    /// Since the start command, or since the first offer without one.
    pub convergence_ms: Option<Quantiles>,
    /// Since the end of the outage.
    pub recovery_ms: Option<Quantiles>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Quantiles {
    pub p50: u64,
    pub p99: u64,
    pub max: u64,
}

#[derive(Clone, Debug, Serialize)]
pub struct Check {
    /// For scripts.
    pub name: &'static str,
    pub description: &'static str,
    /// None: not measured, which does not fail the run.
    pub value: Option<u64>,
    pub limit: Limit,
    pub passed: Option<bool>,
}

#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Limit {
    AtMost(u64),
    AtLeast(u64),
}

impl Quantiles {
    pub fn of(values: &Distribution) -> Option<Self> {
        Some(Quantiles {
            p50: values.quantile(0.5)?,
            p99: values.quantile(0.99)?,
            max: values.quantile(1.0)?,
        })
    }

    fn since(self, origin: u64) -> Self {
        let [p50, p99, max] =
            [self.p50, self.p99, self.max].map(|value| value.saturating_sub(origin));
        Quantiles { p50, p99, max }
    }
}

impl Verdict {
    pub fn of(results: &Results) -> Self {
        let plan = &results.plan;
        let all = results.sum(|_| true);
        let measured = all.measured(plan);
        let seconds = measured.end_ms.saturating_sub(plan.warm_up_ms()).max(1) as f64 / 1e3;
        let mut verdict = Verdict {
            passed: true,
            checks: Vec::new(),
            counts: measured.counts,
            check_ins_per_second: measured.counts.check_ins as f64 / seconds,
            latency_us: Quantiles::of(&measured.latency_us),
            convergence_ms: None,
            recovery_ms: Quantiles::of(&all.recovered_ms),
        };
        let completed_ms = measured.end_ms.saturating_sub(plan.warm_up_ms());
        verdict.at_least(
            "duration_ms",
            "Time measured",
            completed_ms,
            plan.duration_ms,
        );
        verdict.at_least(
            "registered",
            "Agents registered during the warm-up",
            all.registered,
            plan.agents,
        );
        verdict.check_health(results);
        verdict.check_scenario(results);
        if let Some(limit) = plan.max_p99_us {
            verdict.at_most(
                "p99_us",
                "Latency p99",
                verdict.latency_us.map(|latency| latency.p99),
                limit,
            );
        }
        if !results.commands.is_empty() {
            let failed = results
                .commands
                .iter()
                .filter(|command| command.error.is_some());
            verdict.at_most("commands", "Commands that failed", failed.count() as u64, 0);
        }
        verdict
    }

    fn check_health(&mut self, results: &Results) {
        let plan = &results.plan;
        let calm = results.sum(|name| !plan.scenario.disrupts(name));
        let disrupted = results.sum(|name| plan.scenario.disrupts(name));
        let measured = calm.measured(plan);
        if let Scenario::ReconnectStorm { .. } = plan.scenario {
            // Shedding load is the right response to a storm, as long as the agents get through in time.
            self.at_most(
                "errors",
                "Errors that agents do not retry",
                self.counts.rejected,
                plan.max_errors,
            );
        } else {
            let [errors, silent, disconnected] = match plan.scenario {
                Scenario::RegionLoss { .. } => [
                    "Errors in the other regions",
                    "Agents of the other regions silent long enough to be lost",
                    "Agents of the other regions disconnected at the end",
                ],
                _ => [
                    "Errors",
                    "Agents silent long enough to be lost",
                    "Agents disconnected at the end",
                ],
            };
            self.at_most("errors", errors, measured.counts.errors(), plan.max_errors);
            self.at_most("silent", silent, calm.silent, plan.max_lost.unwrap_or(0));
            let away = measured.running.saturating_sub(measured.connected);
            self.at_most("disconnected", disconnected, away, plan.max_errors);
        }
        let silenced = calm.pods_ended
            + if outage_loses_agents(plan) {
                disrupted.agents
            } else {
                0
            };
        let until_ms = plan.total_ms().saturating_sub(LAST_READING_MS);
        let lost = results
            .sources
            .iter()
            .filter_map(|source| source.newly_lost(until_ms))
            .max();
        self.at_most(
            "lost",
            "Agents that the server marked as lost",
            lost,
            plan.max_lost.unwrap_or(silenced),
        );
    }

    fn check_scenario(&mut self, results: &Results) {
        let plan = &results.plan;
        match plan.scenario {
            Scenario::Steady => {
                // An agent waits for its response before it starts the next interval, so overload lowers the rate.
                let polls = plan.duration_ms * 100 / (plan.interval_ms * 105).max(1);
                self.at_least(
                    "check_ins",
                    "Check-ins",
                    self.counts.check_ins,
                    plan.agents * polls,
                );
            }
            Scenario::Rollout {
                expect,
                within_ms,
                by_command,
            } => {
                let all = results.sum(|_| true);
                let origin = all
                    .offered_ms
                    .quantile(0.0)
                    .filter(|_| !by_command)
                    .unwrap_or(0);
                self.convergence_ms =
                    Quantiles::of(&all.converged_ms).map(|times| times.since(origin));
                self.at_least(
                    "converged",
                    "Agents that applied their offer",
                    all.converged_ms.count(),
                    expect,
                );
                let last = self.convergence_ms.map(|times| times.max);
                self.at_most(
                    "convergence_ms",
                    "Time until the last of them",
                    last,
                    within_ms,
                );
                self.at_most(
                    "further_offers",
                    "Repeated offers and rollbacks",
                    all.further_offers,
                    0,
                );
            }
            Scenario::ReconnectStorm { within_ms, .. }
            | Scenario::RegionLoss {
                within_ms,
                outage_ms: Some(_),
                ..
            } => {
                let disrupted = results.sum(|name| plan.scenario.disrupts(name));
                let back = disrupted.recovered_ms.count();
                self.at_least(
                    "recovered",
                    "Agents back after the outage",
                    back,
                    disrupted.agents,
                );
                let last = self.recovery_ms.map(|times| times.max);
                self.at_most(
                    "recovery_ms",
                    "Time until the last of them",
                    last,
                    within_ms,
                );
            }
            Scenario::Churn | Scenario::RegionLoss { .. } => {}
        }
    }

    fn at_most(
        &mut self,
        name: &'static str,
        description: &'static str,
        value: impl Into<Option<u64>>,
        limit: u64,
    ) {
        self.check(name, description, value.into(), Limit::AtMost(limit));
    }

    fn at_least(&mut self, name: &'static str, description: &'static str, value: u64, limit: u64) {
        self.check(name, description, Some(value), Limit::AtLeast(limit));
    }

    fn check(
        &mut self,
        name: &'static str,
        description: &'static str,
        value: Option<u64>,
        limit: Limit,
    ) {
        let passed = value.map(|value| match limit {
            Limit::AtMost(limit) => value <= limit,
            Limit::AtLeast(limit) => value >= limit,
        });
        self.passed &= passed != Some(false);
        self.checks.push(Check {
            name,
            description,
            value,
            limit,
            passed,
        });
    }
}

/// Whether the outage lasts long enough that the server is right to mark its agents as lost.
fn outage_loses_agents(plan: &Plan) -> bool {
    plan.scenario.outage_ms().unwrap_or(plan.duration_ms) + plan.interval_ms >= plan.lost_after_ms
}
