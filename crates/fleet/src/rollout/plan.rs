//! Decides a rollout's next steps, and what it waits for.

use std::collections::BTreeMap;

use super::advance::{advance, watch};
use super::gate::Verdict;
use super::rollback::{RollbackCounts, plan_rollback};
use super::{AcceptedFailures, Clock, Observed, Rollout, State};
use crate::desired_state::Scope;
use crate::reasons::{Cause, Located, Waiting};

/// The result of one reconcile pass. The controller keeps the timers and `accepted` for the next pass.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// In order.
    pub steps: Vec<Step>,
    /// By role, how long its newest wave has soaked.
    pub soaked_ms: BTreeMap<String, u64>,
    /// By role.
    pub clocks: BTreeMap<String, Clock>,
    /// Only for roles in which an accepted failure has recovered.
    pub accepted: BTreeMap<String, Vec<AcceptedFailures>>,
    /// How long the gates have been undecided.
    pub inconclusive_ms: u64,
    pub waiting: Vec<Located<Waiting>>,
    /// The verdicts of the gates that were judged, up to the one that stopped the rollout.
    pub verdicts: Vec<Verdict>,
}

/// One change of a rollout. Waves count from 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    OpenWave {
        role: String,
        wave: u32,
    },
    FinishRole {
        role: String,
    },
    Complete,
    /// A gate failed. Without a scope to roll back, the rollout halts.
    Stop {
        role: String,
        wave: u32,
        cause: Cause,
        rollback: Option<Scope>,
    },
    /// `blocker` is what the rollout waited for too long.
    Pause {
        cause: Located<Cause>,
        blocker: Option<Located<Waiting>>,
    },
    OpenRollback {
        role: String,
    },
    FinishRollback(RollbackCounts),
}

/// `elapsed_ms` is the monotonic time since the last call. The cost does not depend on the number of agents.
pub fn plan(rollout: &Rollout, observed: &Observed, elapsed_ms: u64) -> Plan {
    let waiting = match rollout.state {
        State::Running => return advance(rollout, observed, elapsed_ms),
        State::RollingBack => return plan_rollback(rollout, observed),
        State::Halted if rollout.is_rollback_halted() => Some(Waiting::RollbackHalted),
        State::Paused | State::Halted => Some(Waiting::Decision),
        _ => None,
    };
    Plan {
        steps: watch(rollout, observed).into_iter().collect(),
        waiting: waiting.into_iter().map(Located::from).collect(),
        inconclusive_ms: rollout.inconclusive_ms,
        ..Plan::default()
    }
}
