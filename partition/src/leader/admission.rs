//! Decides when a report is evaluated: now, after those before it, or not at all.
//!
//! Gateways and nodes limit the reports in flight without knowing whose they are. A leader refuses new agents at a lower
//! limit, which leaves the rest of those limits to the agents that it already manages.
//!
//! An admitted report waits for a slot. An offer expires if it is not sent soon after its evaluation, so under overload
//! reports must queue before that point and not after it.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use proto::edge::Report;
use proto::uid::Uid;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::{Error, Partition};

/// The default limit. Eight partitions at this limit hold three quarters of a gateway's `in_flight_reports`.
pub const SHED_REGISTRATIONS_AT: usize = 768;

/// Reports of one partition that are being evaluated or committed. With commits of 10 ms, that allows for about 8,000
/// a second.
const SLOTS: usize = 256;

pub(super) struct Admission {
    in_flight: AtomicUsize,
    shed: AtomicU64,
    slots: Semaphore,
}

impl Default for Admission {
    fn default() -> Self {
        Admission {
            in_flight: AtomicUsize::new(0),
            shed: AtomicU64::new(0),
            slots: Semaphore::new(SLOTS),
        }
    }
}

impl Admission {
    /// Slots are given out in the order of the calls. The semaphore is never closed, so the result is never `None`.
    pub(super) async fn slot(&self) -> Option<SemaphorePermit<'_>> {
        self.slots.acquire().await.ok()
    }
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
        let Admission {
            in_flight, shed, ..
        } = &self.admission;
        let others = in_flight.fetch_add(1, Ordering::Relaxed);
        let admitted = Admitted(in_flight);
        if others >= self.config.shed_registrations_at
            && report.message.is_some()
            && self.leads()
            && !self.index.read().rows.contains_key(&uid)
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

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use proto::opamp::AgentToServer;

    use super::*;
    use crate::testing;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_report_is_not_evaluated_until_a_slot_is_free() {
        let (partition, uid) = (testing::leader().await, Uid::from_wire(&[7; 16]).unwrap());
        let report = Report {
            instance_uid: uid.as_bytes().to_vec().into(),
            message: Some(AgentToServer::default().into()),
            ..Report::default()
        };
        let slots = (0..SLOTS).map(|_| partition.admission.slot());
        let mut taken = futures::future::join_all(slots).await;
        let mut reported = Box::pin(partition.report(&report));
        assert!(reported.as_mut().now_or_never().is_none());
        assert!(partition.agent(uid).unwrap().is_none());
        taken.pop();
        let answer = reported.await.unwrap();
        assert!(partition.agent(uid).unwrap().is_some());
        assert_eq!(answer.grant_ms, 0, "waiting grants nothing by itself");
    }
}
