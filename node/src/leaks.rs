//! The control leader's latest scan of the counts of sensitive data. Notifications, metrics and the API share it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use control::leaks::{self, Request};
use partition::ledger::Log;

use crate::local::{LeakScan, Node};

/// Agents that a scan lists for each overlay. Those that leak come first.
const LISTED: usize = 200;

/// A smaller fleet is always read afresh. A larger one is read by the scans that look for leaks anyway.
const REUSED_FROM_AGENTS: u64 = 10_000;
/// Half of the default export interval, and longer than the pause between scans of 200,000 agents.
const MAX_AGE: Duration = Duration::from_secs(30);

impl Node {
    /// Reads every overlay's counts of the last hour, with their history. Blocks like any read of the partitions.
    pub(crate) fn scan_leaks(&self) -> Arc<LeakScan> {
        let (began, applied) = (Instant::now(), self.control_ledger.applied());
        let documents = self.control.shared();
        let request = Request {
            limit: LISTED,
            history: true,
            ..Request::default()
        };
        let read = |name: &String| leaks::of(self, &documents, name, &request);
        let (overlays, unreadable): (Vec<_>, _) = self.partial(|| {
            leaks::overlays(&documents)
                .iter()
                .filter_map(read)
                .collect()
        });
        let totals = overlays.iter().map(|it| it.report.total());
        let agents: u64 = totals.map(|it| it.agents(|_| true)).sum();
        let is_reusable = unreadable.is_empty() && agents >= REUSED_FROM_AGENTS;
        let reusable_until = if is_reusable { began + MAX_AGE } else { began };
        let scan = Arc::new(LeakScan {
            overlays,
            is_whole: unreadable.is_empty(),
            applied,
            reusable_until,
        });
        *self.leak_scan.lock() = Some(scan.clone());
        scan
    }

    /// The latest scan, unless it is old or incomplete, or an operator or a rollout has changed anything since.
    pub fn recent_leaks(&self) -> Option<Arc<LeakScan>> {
        let scan = self.leak_scan.lock().clone()?;
        (scan.applied == self.control_ledger.applied() && Instant::now() < scan.reusable_until)
            .then_some(scan)
    }
}
