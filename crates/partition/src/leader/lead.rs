//! Leadership of a partition: taking it, following the desired state, and the lease and fencing epoch that limit offers.

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use fleet::desired_state::{Difference, Snapshot};
use proto::edge::{Notice, notice};
use proto::store;
use proto::uid::Uid;
use state::inventory::{Columns, Row};
use state::partition::{is_affected, is_due, liveness, millis, quota};

use super::{GRANT_LIFE, LEASE, LEASE_OVER, Partition, chain};
use crate::ledger::{ProposeError, entry, now_ms};
use crate::runtime::Instant;

/// Notices in one message, about 256 KiB.
const NOTICES_PER_BATCH: usize = 10_000;

/// Rows that are read under one lock. Applying an entry needs that lock, and every report waits for its entry.
const ROWS_PER_LOCK: usize = 1024;

/// A lease on the desired state: when its confirming read was sent, on the partition's monotonic clock. 0 means none.
#[derive(Clone, Copy, Debug)]
pub struct Lease(u64);

impl Partition {
    /// Whether this node is the Raft leader and has finished [`Partition::take_lead`] for its term.
    pub fn leads(&self) -> bool {
        let leadership = self.ledger.leadership();
        let term = self.leader_term.load(Ordering::SeqCst);
        leadership.leads && leadership.term == term
    }

    /// Whether this node leads but has lost contact with a majority. It then refuses all reports.
    pub fn lacks_quorum(&self) -> bool {
        self.without_quorum.load(Ordering::Relaxed) && self.leads()
    }

    /// Updates [`Partition::lacks_quorum`]. Call it every second.
    pub fn check_quorum(&self) {
        let without_quorum = self.ledger.quorum_silence() > Some(self.config.timing.quorum);
        if without_quorum {
            // Restart the timers as for a new leader: without quorum, it sees neither presence nor responses to offers.
            let now = self.monotonic_ms();
            self.core().extend_grace(now);
            self.led_since_ms.store(now, Ordering::SeqCst);
        }
        self.without_quorum.store(without_quorum, Ordering::Relaxed);
    }

    /// Starts leading in `term`. Applies all committed entries, gives agents a grace period, and assumes that the
    /// previous leader's grants are still live.
    ///
    /// # Errors
    /// Leadership was lost again, or is not confirmed yet.
    pub async fn take_lead(&self, term: u64) -> Result<(), crate::ledger::ReadError> {
        self.ledger.linearize().await?;
        let now = self.monotonic_ms();
        self.core().begin(now);
        self.led_since_ms.store(now, Ordering::SeqCst);
        if self.has_peers {
            // The previous leader may still hold its lease, grant the offers that it stored, and receive presence.
            self.last_grant_ms
                .fetch_max(now + millis(LEASE_OVER), Ordering::SeqCst);
            self.core()
                .extend_grace(now + millis(self.config.timing.deposed()));
        }
        self.quotas.begin();
        *self.waiting() = None;
        self.try_read_components();
        self.sync_desired_state();
        self.leader_term.store(term, Ordering::SeqCst);
        if let Err(error) = self.load_sessions().await {
            tracing::warn!(partition = self.ledger.name(), error = %chain(&error), "written-down conversations cannot be read: agents will be asked for full state");
        }
        self.notify_pending(&self.snapshot());
        Ok(())
    }

    /// How long it has led, by its monotonic clock.
    pub(super) fn led_ms(&self) -> u64 {
        let since = self.led_since_ms.load(Ordering::SeqCst);
        self.monotonic_ms().saturating_sub(since)
    }

    /// See [`state::partition::evaluate::Context::offer_age_max_ms`]. It takes the core's lock.
    pub(super) fn offer_age_max_ms(&self) -> u64 {
        let overloaded_ago_ms = self.core().overloaded_ago_ms(self.monotonic_ms());
        self.led_ms().min(overloaded_ago_ms.unwrap_or(u64::MAX))
    }

    /// Loads the control group's newest desired state, and notifies the gateways of agents that now have pending work.
    pub fn sync_desired_state(&self) {
        let (before, snapshot, same_policy) = {
            let _guard = self.snapshot_update.lock();
            let before = self.snapshot();
            // Load the limits before the snapshot that needs them, so that none of its offers escapes them.
            let limits = quota::Limits::of(&self.control.read());
            {
                // Quotas that are still in transit may be for a wave that has ended.
                let mut counted = self.waiting();
                if self.quotas.set_limits(limits) {
                    *counted = None;
                }
            }
            let newest = self.control.read().epoch();
            if newest <= before.epoch {
                return;
            }
            let (snapshot, re_offering) = {
                let documents = self.control.read();
                let snapshot = self.control.snapshot(&documents);
                (snapshot, Arc::new(state::drift::re_offering(&documents)))
            };
            let policy = self.re_offering.swap(re_offering.clone());
            self.snapshot.store(snapshot.clone());
            (before, snapshot, policy == re_offering)
        };
        if !self.leads() {
            return;
        }
        let difference = match same_policy {
            true => Difference::between(&before, &snapshot),
            false => Difference::everything(),
        };
        if !difference.is_empty() {
            self.notify_affected(&snapshot, &difference);
        }
    }

    /// Notifies the gateways of agents that have pending work, or must confirm that they received their offer.
    pub fn notify_pending(&self, snapshot: &Snapshot) {
        self.notify_affected(snapshot, &Difference::everything());
    }

    fn notify_affected(&self, snapshot: &Snapshot, difference: &Difference) {
        // At startup no gateway listens yet, and the scan would delay readiness.
        if self.notices.receiver_count() == 0 {
            return;
        }
        let kind = notice::Kind::Pending.into();
        let re_offering = self.re_offering.load_full();
        let (age_max_ms, timeout_ms) = (self.offer_age_max_ms(), millis(self.config.offer_timeout));
        let mut pending = self.select_rows(|columns, row| {
            is_affected(columns, difference, row) && is_due(columns, snapshot, &re_offering, row)
        });
        let late = liveness::late(
            &self.index.read(),
            now_ms(),
            age_max_ms,
            u64::MAX,
            timeout_ms,
        );
        pending.extend(late.to_ask);
        let notice = |uid: &Uid| Notice {
            instance_uid: uid.as_bytes().to_vec().into(),
            kind,
            ..Notice::default()
        };
        for batch in pending.chunks(NOTICES_PER_BATCH) {
            self.notify(batch.iter().map(notice).collect());
        }
    }

    /// Scans every row, and lets entries be applied meanwhile.
    fn select_rows(&self, is_wanted: impl Fn(&Columns, &Row) -> bool) -> Vec<Uid> {
        let (mut selected, mut next) = (Vec::new(), Some(Unbounded));
        while let Some(start) = next.take() {
            let columns = self.index.read();
            let rows = columns.rows_from(start);
            for (uid, row) in rows.take(crate::runtime::batch(ROWS_PER_LOCK)) {
                selected.extend(is_wanted(&columns, row).then_some(*uid));
                next = Some(Excluded(*uid));
            }
        }
        selected
    }

    /// Renews the lease after a linearizable read of the control group that was sent at `sent`.
    pub async fn renew_lease(&self, sent: Instant) {
        self.try_read_components();
        self.sync_desired_state();
        if self.leads() {
            match self.ledger.linearize().await {
                Ok(()) => {
                    self.confirm(sent);
                    if self.owes_push.swap(false, Ordering::SeqCst) {
                        self.notify_pending(&self.snapshot());
                    }
                }
                Err(error) => {
                    tracing::debug!(partition = self.ledger.name(), %error, "the lead was not confirmed")
                }
            }
        }
    }

    /// Records that a read of the control group, sent at `sent`, confirmed the desired state.
    pub fn confirm(&self, sent: Instant) {
        let at = millis(sent.duration_since(self.started)).max(1);
        self.confirmed_ms.fetch_max(at, Ordering::SeqCst);
    }

    /// Whether this node may authorise offers now.
    pub fn has_lease(&self) -> bool {
        self.holds(self.lease())
    }

    /// The latest lease, which may have expired. Read it before the snapshot that it is to cover, and check the same
    /// lease again once the decision is committed.
    pub fn lease(&self) -> Lease {
        Lease(self.confirmed_ms.load(Ordering::SeqCst))
    }

    /// Whether this lease is still valid. A later lease of the same leader does not extend it.
    pub fn holds(&self, Lease(confirmed_ms): Lease) -> bool {
        confirmed_ms != 0 && self.monotonic_ms().saturating_sub(confirmed_ms) < millis(LEASE)
    }

    /// Returns once no offer from before `epoch` can be sent: the group refuses new ones, and all grants have expired.
    pub async fn raise_fencing_epoch(&self, epoch: u64) -> Result<(), ProposeError> {
        self.sync_desired_state();
        let entry = store::Entry {
            raise_floor: epoch,
            ..entry(vec![], vec![])
        };
        self.ledger.propose_here(entry).await?;
        let last = self.last_grant_ms.load(Ordering::SeqCst);
        let expires_ms = last + millis(GRANT_LIFE);
        let now = self.monotonic_ms();
        if last != 0 && expires_ms > now {
            crate::runtime::sleep(Duration::from_millis(expires_ms - now)).await;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing;

    #[tokio::test(flavor = "multi_thread")]
    async fn raising_the_fencing_epoch_waits_for_earlier_grants_to_expire() {
        let partition = testing::leader().await;
        let epoch = partition.snapshot().epoch.0;
        partition.last_grant_ms.store(0, Ordering::SeqCst);
        let began = Instant::now();
        partition.raise_fencing_epoch(epoch).await.unwrap();
        assert!(began.elapsed() < GRANT_LIFE, "there was none");
        let granted = partition.monotonic_ms().max(1);
        partition.last_grant_ms.store(granted, Ordering::SeqCst);
        partition.raise_fencing_epoch(epoch).await.unwrap();
        assert!(partition.monotonic_ms() >= granted + millis(GRANT_LIFE));
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn work_that_was_pulled_without_a_lease_is_announced_again_with_one() {
        let partition = testing::leader().await;
        let uid = Uid::from_wire(&[1; 16]).unwrap();
        let agent = store::Agent {
            uid: uid.as_bytes().to_vec(),
            link: store::Link::Connected.into(),
            capabilities: proto::opamp::AgentCapabilities::AcceptsRemoteConfig as u64,
            stopped: true,
            ..store::Agent::default()
        };
        let write = crate::ledger::put(crate::ledger::table::AGENT, *uid.as_bytes(), 0, &agent);
        partition
            .ledger
            .propose(entry(vec![write], vec![]))
            .await
            .unwrap();
        let mut notices = partition.notices.subscribe();
        partition.confirmed_ms.store(0, Ordering::SeqCst);
        let pull = proto::edge::Report {
            instance_uid: agent.uid.clone().into(),
            transport: proto::edge::Transport::Websocket.into(),
            ..Default::default()
        };
        assert_eq!(partition.report(pull.into()).await.unwrap().grant_ms, 0);
        assert!(notices.is_empty());
        partition.renew_lease(Instant::now()).await;
        assert_eq!(notices.try_recv().unwrap()[0].instance_uid, agent.uid);
        partition.renew_lease(Instant::now()).await;
        assert!(notices.is_empty());
    }
}
