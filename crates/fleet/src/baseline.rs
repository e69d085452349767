//! Whether a rollback that has no revision to return to sends an agent the baseline, and which one.
//!
//! The baseline replaces the remote config that the agent had before, so an agent that still runs that is left alone.
//!
//! Running without a pipeline needs the feature gate `service.AllowNoPipelines`, which the Supervisor turns on from
//! collector 0.122. Muster sends a pipeline from `nop` to `nop` instead in these cases:
//!
//! - `rollout rollback`: the agent reports both `nop` components, or its collector is older than 0.122.
//! - `rollout back`: some member of the stable revision's rollout was older than 0.122. Builds without `nop` are then
//!   left out.

use std::sync::LazyLock;

use crate::offer::{Failure, State, failure_of};
use otelconfig::family::{default_baseline, delivery_hash, nop_baseline};
use otelconfig::judge::components::Available;
use otelconfig::read::model::NOP;
use primitives::digest::Digest;

/// A Supervisor turns this feature gate on if the collector has it, and otherwise needs the `nop` components.
pub const NO_PIPELINES_GATE: &str = "service.AllowNoPipelines";

/// Whether a collector of this `service.version` predates [`NO_PIPELINES_GATE`].
pub fn needs_pipeline(version: &str) -> bool {
    otelconfig::add::telemetry::is_before(version, (0, 122))
}

/// What an agent gets for a role's `baseline`. The default has two forms, and an agent keeps that of its `last` offer.
///
/// A build with the `nop` components gets the form with a pipeline, because a Supervisor on a busy host can miss the gate.
pub fn delivery(
    baseline: Digest,
    last: Option<Digest>,
    version: Option<&str>,
    build: Option<&Available>,
) -> Digest {
    static FORMS: LazyLock<[Digest; 2]> =
        LazyLock::new(|| [default_baseline(), nop_baseline()].map(|it| delivery_hash(&it)));
    let [default, nop] = *FORMS;
    let has_nop = |build: &Available| {
        let kinds = [&build.receivers, &build.exporters];
        kinds
            .iter()
            .all(|it| it.as_ref().is_some_and(|it| it.contains(NOP)))
    };
    match last {
        _ if baseline != default => baseline,
        Some(last) if FORMS.contains(&last) => last,
        _ if build.is_some_and(has_nop) || version.is_some_and(needs_pipeline) => nop,
        _ => default,
    }
}

/// Time for a Supervisor to stop a failed collector (up to 10 s) and start the last working config.
const RESTART_MS: u64 = 20_000;

/// Time for it to report that config as applied, which takes one `config_apply_timeout`.
const CONFIRM_MS: u64 = 120_000;

/// The outcome of the offer that is being rolled back.
#[derive(Clone, Copy, Debug)]
pub struct Outcome<'a> {
    pub state: State,
    /// The agent's error text.
    pub error: &'a str,
    /// Time since the agent answered the offer.
    pub age_ms: u64,
    pub healthy: bool,
    /// Health before the offer.
    pub was_healthy: bool,
    /// The agent had a remote config before the offer.
    pub had_config: bool,
}

/// What the rollback does with the agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Send nothing: the agent runs its earlier config.
    Keep,
    /// The Supervisor may be restoring the earlier config.
    Wait,
    /// Send the baseline.
    Send,
}

pub fn decide(outcome: &Outcome<'_>) -> Action {
    // After an apply timeout, the collector has been started with the new config.
    let rejected =
        failure_of(outcome.error) == Failure::Rejected && !outcome.error.contains("apply timeout");
    let unharmed = outcome.healthy || outcome.had_config && !outcome.was_healthy;
    let limit_ms = if outcome.healthy {
        CONFIRM_MS
    } else {
        RESTART_MS
    };
    match outcome.state {
        State::RolledBackByAgent => Action::Keep,
        State::Failed if rejected && unharmed => Action::Keep,
        State::Failed if outcome.had_config && outcome.age_ms < limit_ms => Action::Wait,
        _ => Action::Send,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nop_baseline_goes_only_to_agents_that_are_known_to_run_it() {
        let [default, nop] = [default_baseline(), nop_baseline()].map(|it| delivery_hash(&it));
        let own = Digest::of("test", &[]);
        let build =
            |receiver| Available::from_report([("receivers", receiver), ("exporters", "nop")]);
        let (full, slim) = (build("nop"), build("otlp"));
        for (baseline, last, version, build, expected) in [
            (default, own, "0.158.0", Some(&slim), default),
            (default, own, "0.158.0", Some(&full), nop),
            (default, own, "0.122.0", None, default),
            (default, own, "0.121.0", None, nop),
            (default, nop, "0.158.0", None, nop),
            (default, default, "0.158.0", Some(&full), default),
            (own, nop, "0.121.0", None, own),
        ] {
            let chosen = delivery(baseline, Some(last), Some(version), build);
            assert_eq!(chosen, expected, "{version} {build:?}");
        }
    }

    #[test]
    fn the_baseline_goes_only_to_agents_that_lost_their_earlier_config() {
        let (crash, timeout) = ("exit code 1", "Config apply timeout exceeded");
        for (state, error, age_ms, healthy, had_config, action) in [
            (State::Failed, "invalid keys", 0, true, false, Action::Keep),
            (State::RolledBackByAgent, crash, 0, true, true, Action::Keep),
            (State::Failed, crash, 0, false, true, Action::Wait),
            (State::Failed, crash, RESTART_MS, true, true, Action::Wait),
            (State::Failed, crash, RESTART_MS, false, true, Action::Send),
            (State::Failed, crash, 0, false, false, Action::Send),
            (State::Failed, timeout, CONFIRM_MS, true, true, Action::Send),
            (State::Applied, "", 0, true, true, Action::Send),
        ] {
            let outcome = Outcome {
                state,
                error,
                age_ms,
                healthy,
                was_healthy: true,
                had_config,
            };
            assert_eq!(decide(&outcome), action, "{outcome:?}");
        }
    }
}
