//! The expiring certificates that gateways report. A gateway stops reporting once they are replaced.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// A gateway repeats its report twice a second.
const KEEP: Duration = Duration::from_secs(10);

/// Unix milliseconds by flag.
type Report = BTreeMap<String, u64>;

#[derive(Default)]
pub(crate) struct Expiring(Mutex<BTreeMap<String, (Instant, Report)>>);

impl Expiring {
    pub(crate) fn record(&self, gateway: &str, report: Report) {
        let mut reports = self.0.lock();
        reports.retain(|_, (at, _)| at.elapsed() < KEEP);
        reports.insert(gateway.to_owned(), (Instant::now(), report));
    }

    pub(super) fn of(&self, gateway: &str) -> Report {
        let reports = self.0.lock();
        let recent = reports.get(gateway).filter(|(at, _)| at.elapsed() < KEEP);
        recent.map(|(_, report)| report.clone()).unwrap_or_default()
    }
}
