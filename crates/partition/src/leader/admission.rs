//! Sheds registrations under load.
//!
//! Gateways and nodes limit the reports in flight without distinguishing new agents from known ones. A leader refuses
//! new agents at a lower limit, which leaves the remaining capacity to the agents that it already manages.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use proto::edge::Report;
use proto::uid::Uid;

use super::{Error, Partition};

/// The default limit. Eight partitions at this limit hold three quarters of a gateway's `in_flight_reports`.
pub const SHED_REGISTRATIONS_AT: usize = 768;

#[derive(Default)]
pub(super) struct Admission {
    in_flight: AtomicUsize,
    shed: AtomicU64,
}

/// Counts a report as in flight until it is dropped.
pub(super) struct Admitted<'a>(&'a AtomicUsize);

impl Drop for Admitted<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Partition {
    pub(super) fn admit(&self, uid: Uid, report: &Report) -> Result<Admitted<'_>, Error> {
        let Admission { in_flight, shed } = &self.admission;
        let others = in_flight.fetch_add(1, Ordering::Relaxed);
        let admitted = Admitted(in_flight);
        if others >= self.config.shed_registrations_at
            && report.message.is_some()
            && self.leads()
            && self.index.read().row(&uid).is_none()
        {
            shed.fetch_add(1, Ordering::Relaxed);
            return Err(Error::Overloaded { uid });
        }
        Ok(admitted)
    }

    /// Reports of unknown agents that were refused since this node started.
    pub fn registrations_shed(&self) -> u64 {
        self.admission.shed.load(Ordering::Relaxed)
    }
}
