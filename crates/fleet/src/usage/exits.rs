//! What a collector's exporters had dropped when it stopped.
//!
//! A stopping exporter tries each queued request once, counts the failures, and removes its queue's gauges. The collector
//! then exports its metrics a last time. A collector that is killed sends no such export.

/// The process that an offer stops, and a successor that has no queue or fails to start.
const EXITS_MAX: usize = 2;

/// What one process has failed to send since it started.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Failed {
    /// When its counters began, on the collector's clock. It is the same on every replica.
    pub process: u64,
    pub total: u64,
    /// The part of `total` whose exporter is known.
    pub by_exporter: Vec<(String, u64)>,
}

/// An export that reported no queue. Times are on the server's clock.
#[derive(Clone, Debug, PartialEq)]
pub struct Exit {
    pub started_ms: u64,
    pub at_ms: u64,
    pub failed: Failed,
}

/// The last such export of each of an agent's latest processes, oldest first.
#[derive(Default)]
pub struct Exits(Vec<Exit>);

impl Failed {
    /// Leaves out the `persistent` exporters. They count an interrupted request as failed, but keep it.
    pub fn from_memory(&self, persistent: &[String]) -> u64 {
        let kept = self.by_exporter.iter();
        let kept = kept.filter(|(id, _)| persistent.contains(id));
        kept.fold(self.total, |rest, (_, items)| rest.saturating_sub(*items))
    }
}

impl Exits {
    pub(super) fn record(&mut self, exit: Exit) {
        self.0.retain(|it| it.started_ms != exit.started_ms);
        if self.0.len() == EXITS_MAX {
            self.0.remove(0);
        }
        self.0.reserve_exact(1);
        self.0.push(exit);
    }

    /// Of the process that was running at this time, if it has stopped since.
    pub fn after(&self, at_ms: u64) -> Option<&Failed> {
        let was_running = |it: &&Exit| (it.started_ms..=it.at_ms).contains(&at_ms);
        self.0.iter().find(was_running).map(|it| &it.failed)
    }
}
