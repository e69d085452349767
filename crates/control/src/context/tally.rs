//! The controller's metrics. No decision depends on them.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::Duration;

use fleet::reasons::Waiting;
use fleet::rollout::{Step, Verdict};
use parking_lot::Mutex;
use proto::api::WaitingKind;

/// Written by the controller after each pass, and read when metrics are collected.
#[derive(Default)]
pub struct ControllerMetrics {
    counts: Mutex<Counts>,
    observer: OnceLock<Box<dyn Fn(Duration) + Send + Sync>>,
}

/// Totals since this node started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Completed reconcile passes.
    pub passes: u64,
    /// Their total duration.
    pub pass_time: Duration,
    /// Passes in which a partition could not be read, by partition name.
    pub unread: BTreeMap<String, u64>,
    /// Committed rollout steps, by name.
    pub steps: BTreeMap<&'static str, u64>,
    /// Attempts to advance a rollout that ended in an error. The next pass retries.
    pub failed: u64,
    /// The gate verdicts of the last pass. All zero while this node does not lead.
    pub gates: Gates,
}

/// The number of gates with each verdict.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Gates {
    pub pass: u64,
    pub fail: u64,
    pub inconclusive: u64,
}

// === impl ControllerMetrics ===

impl ControllerMetrics {
    pub fn counts(&self) -> Counts {
        self.counts.lock().clone()
    }

    /// Calls `observer` with the duration of each reconcile pass. Only the first observer is kept.
    pub fn on_pass(&self, observer: impl Fn(Duration) + Send + Sync + 'static) {
        self.observer.get_or_init(|| Box::new(observer));
    }

    pub(crate) fn record_pass(&self, took: Duration, unread: &[String], gates: Gates) {
        if let Some(observer) = self.observer.get() {
            observer(took);
        }
        let mut counts = self.counts.lock();
        counts.passes += 1;
        counts.pass_time += took;
        counts.gates = gates;
        for partition in unread {
            *counts.unread.entry(partition.clone()).or_default() += 1;
        }
    }

    /// Call it while this node does not lead.
    pub(crate) fn clear_gates(&self) {
        self.counts.lock().gates = Gates::default();
    }

    pub(crate) fn record_steps(&self, steps: &[&'static str]) {
        let mut counts = self.counts.lock();
        for step in steps {
            *counts.steps.entry(*step).or_default() += 1;
        }
    }

    pub(crate) fn record_error(&self) {
        self.counts.lock().failed += 1;
    }
}

// === impl Gates ===

impl Gates {
    pub(crate) fn add(&mut self, verdicts: &[Verdict]) {
        for verdict in verdicts {
            match verdict {
                Verdict::Pass => self.pass += 1,
                Verdict::Fail(_) => self.fail += 1,
                Verdict::Inconclusive(_) => self.inconclusive += 1,
            }
        }
    }
}

/// The keys of [`Counts::steps`].
pub const STEPS: [&str; 7] = [
    "open wave",
    "finish role",
    "complete",
    "stop",
    "pause",
    "open roll back",
    "finish roll back",
];

pub(crate) fn step_name(step: &Step) -> &'static str {
    match step {
        Step::OpenWave { .. } => STEPS[0],
        Step::FinishRole { .. } => STEPS[1],
        Step::Complete => STEPS[2],
        Step::Stop { .. } => STEPS[3],
        Step::Pause { .. } => STEPS[4],
        Step::OpenRollback { .. } => STEPS[5],
        Step::FinishRollback(_) => STEPS[6],
    }
}

/// The value of the metric's `for` label.
pub(super) fn waiting_name(waiting: &Waiting) -> &'static str {
    match crate::typed::waiting_kind(waiting) {
        _ if matches!(waiting, Waiting::FailuresRemain { .. }) => "members",
        WaitingKind::Role | WaitingKind::Wave => "role",
        WaitingKind::Freeze => "freeze",
        WaitingKind::Members | WaitingKind::Quota | WaitingKind::Remainder => "members",
        WaitingKind::Unreachable => "unreachable",
        WaitingKind::Soak => "soak",
        WaitingKind::Evidence | WaitingKind::Unspecified => "evidence",
        WaitingKind::Rollback => "returning",
        WaitingKind::Operator => "person",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passes_accumulate_and_gates_are_those_of_the_last_pass() {
        let tally = ControllerMetrics::default();
        let gates = Gates {
            pass: 1,
            ..Gates::default()
        };
        tally.record_pass(Duration::from_millis(3), &[], gates);
        let unread = ["inventory-2".to_owned()];
        tally.record_pass(Duration::from_millis(4), &unread, Gates::default());
        tally.record_steps(&["open wave", "open wave"]);
        tally.record_error();
        let expected = Counts {
            passes: 2,
            pass_time: Duration::from_millis(7),
            unread: BTreeMap::from([("inventory-2".to_owned(), 1)]),
            steps: BTreeMap::from([("open wave", 2)]),
            failed: 1,
            gates: Gates::default(),
        };
        assert_eq!(tally.counts(), expected);
    }

    #[test]
    fn a_node_that_does_not_lead_reports_no_gates() {
        let tally = ControllerMetrics::default();
        let gates = Gates {
            inconclusive: 2,
            ..Gates::default()
        };
        tally.record_pass(Duration::ZERO, &[], gates);
        assert_eq!(tally.counts().gates, gates);
        tally.clear_gates();
        assert_eq!(tally.counts().gates, Gates::default());
    }
}
