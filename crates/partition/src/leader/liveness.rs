//! Tracks liveness from the gateways' presence updates, and detects lost agents and overdue offers.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use fleet::rollout::Load;
use futures::StreamExt;
use proto::edge::{Presence, notice};
use proto::store::{Agent, Link};
use proto::uid::Uid;
use state::partition::liveness::{self, Late};
use state::partition::millis;

use super::changes::Through;
use super::evaluation::Request;
use super::{Partition, chain};
use crate::ledger::now_ms;
use crate::runtime::Instant;

/// Concurrent record updates, so that they share their fsyncs.
const CONCURRENCY: usize = 256;

/// Consecutive scans for overdue offers overlap by this much. Reporting an offer twice is better than missing it.
const SCAN_OVERLAP_MS: u64 = 500;

/// A change of an agent's link state that a gateway has reported and that is not stored yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkChange {
    /// The agent was lost or had left, and has sent a message.
    Returned,
    /// The agent closed its connection cleanly.
    Left {
        /// The gateway's ID for that connection.
        connection: u64,
    },
}

impl Partition {
    /// Records heartbeats. Returns the agents that have reconnected, for [`Partition::store_link_changes`].
    pub fn record_presence(&self, gateway: &str, batch: &[Presence]) -> Vec<(Uid, LinkChange)> {
        let leads = self.leads();
        let seen = self
            .core()
            .record_presence(gateway, batch, leads, self.monotonic_ms());
        self.presence_updated.notify_waiters();
        if !leads {
            return Vec::new();
        }
        let columns = self.index.read();
        // A gateway's sessions outlive a partition that was abandoned or restored empty. It would answer them from memory
        // for ever, so it has to report them.
        let uids = seen.iter().map(|(uid, _)| *uid);
        let unknown: Vec<Uid> = uids.filter(|uid| columns.row(uid).is_none()).collect();
        let back = liveness::returned(&columns, seen);
        drop(columns);
        for uid in unknown {
            self.notify_agent(uid, notice::Kind::Pending);
        }
        back.into_iter()
            .map(|uid| (uid, LinkChange::Returned))
            .collect()
    }

    /// Records the sessions of a newly connected gateway. They reconnect no agent, because a gateway keeps the session
    /// of a departed agent for a while.
    pub fn record_sessions(&self, gateway: &str, batch: &[Presence]) {
        let leads = self.leads();
        let now = self.monotonic_ms();
        let _known = self.core().record_presence(gateway, batch, leads, now);
        self.presence_updated.notify_waiters();
    }

    /// While a gateway is unreachable, a lack of presence updates is no evidence about its agents.
    pub fn set_gateway_reachable(&self, gateway: &str, reachable: bool) {
        let now = self.monotonic_ms();
        self.core().set_gateway_connected(gateway, reachable, now);
    }

    /// Records the end of a connection. Only a clean close means that the agent left, and yields a change to store.
    pub fn closed(&self, uid: Uid, connection: u64, clean: bool) -> Option<(Uid, LinkChange)> {
        self.core().closed(uid, connection);
        let left = clean && self.owns(uid, connection) && self.leads();
        left.then_some((uid, LinkChange::Left { connection }))
    }

    /// A newer connection may own the agent already.
    fn owns(&self, uid: Uid, connection: u64) -> bool {
        let owner = self.core().connection(uid);
        owner.is_none_or(|owner| owner == connection)
    }

    /// Stores the last change of each agent. Without quorum this blocks until the proposals fail, so a task that reads a
    /// gateway's stream must not await it.
    pub async fn store_link_changes(&self, changes: impl IntoIterator<Item = (Uid, LinkChange)>) {
        let last: BTreeMap<Uid, LinkChange> = changes.into_iter().collect();
        futures::stream::iter(last)
            .for_each_concurrent(CONCURRENCY, |(uid, change)| async move {
                match change {
                    LinkChange::Returned => {
                        self.set_link(uid, Link::Connected, "heard again").await
                    }
                    LinkChange::Left { connection } => {
                        let detail = "connection closed by the agent";
                        let reconnected = |_: &Agent| !self.owns(uid, connection);
                        self.set_link_unless(reconnected, uid, Link::Left, detail)
                            .await;
                    }
                }
            })
            .await;
    }

    /// Closes the connections of a gateway that is gone. Its agents have a grace period to connect to another one.
    pub fn gateway_gone(&self, gateway: &str) {
        let now = self.monotonic_ms();
        self.core().gateway_gone(gateway, now);
    }

    /// Records that a gateway shed load. It does not know which agents that affected, so silence until now proves
    /// little.
    pub fn record_gateway_overload(&self) {
        let now = self.monotonic_ms();
        self.core().note_overload(now);
    }

    /// Whether Muster's own load keeps agents' messages from arriving.
    pub fn load(&self) -> Load {
        let (now, core) = (self.monotonic_ms(), self.core());
        match (core.is_liveness_suspended(now), core.is_overloaded(now)) {
            (true, _) => Load::Saturated,
            (false, true) => Load::Shedding,
            (false, false) => Load::Normal,
        }
    }

    /// Whether the agent would be lost after a further `silent_ms` without a message.
    pub fn is_lost_after(&self, uid: Uid, silent_ms: u64) -> bool {
        let then = self.monotonic_ms() + silent_ms;
        self.core().is_lost(uid, then)
    }

    /// Scans for lost agents and overdue offers. Call it every second.
    pub async fn tick(&self) {
        let now = self.monotonic_ms();
        let before = self.scanned_ms.load(Ordering::SeqCst);
        {
            let mut core = self.core();
            core.prune_budgets(now);
            core.note_scan(before, now);
        }
        let (lost, late) = self.overdue();
        self.set_links(lost, Link::Lost, "silent").await;
        let now = self.monotonic_ms();
        self.scanned_ms.store(now, Ordering::SeqCst);
        let (drained, mut unaccounted) = self.overdue_queues();
        unaccounted.extend(self.usages_mut().troubled.take_unstored());
        for uid in late.to_ask.into_iter().chain(drained) {
            self.notify_agent(uid, notice::Kind::Pending);
        }
        futures::stream::iter(late.timed_out.into_iter().chain(unaccounted))
            .for_each_concurrent(CONCURRENCY, |uid| self.close_overdue_offer(uid))
            .await;
    }

    fn overdue(&self) -> (Vec<Uid>, Late) {
        let timeout_ms = millis(self.config.offer_timeout);
        let now = self.monotonic_ms();
        let before = self.overdue_scan_ms.swap(now, Ordering::SeqCst);
        let since_ms = now.saturating_sub(before) + SCAN_OVERLAP_MS;
        let suspects = self.core().suspects(now);
        let age_max_ms = self.offer_age_max_ms();
        let (mut connected, late) = {
            let columns = self.index.read();
            (
                match &suspects {
                    Some(suspects) => liveness::connected_among(&columns, suspects),
                    None => liveness::connected(&columns),
                },
                liveness::late(&columns, now_ms(), age_max_ms, since_ms, timeout_ms),
            )
        };
        let now = self.monotonic_ms();
        if suspects.is_none() {
            let (overdue, snapshot) = (self.core().overdue(&connected, now), self.snapshot());
            let overdue = liveness::outside_rollouts(&self.index.read(), &overdue, &snapshot);
            self.core().note_silence(overdue, connected.len(), now);
            self.core().find_suspects(&mut connected, now);
        }
        (liveness::lost(&self.core(), connected, now), late)
    }

    /// Closes an overdue offer as *no answer*, or ends the wait for the last export of a restarted collector.
    async fn close_overdue_offer(&self, uid: Uid) {
        let _lock = self.agent_locks.lock(uid).await;
        match self.submit(Request::timeout(uid)).await {
            // The next leader's scan finds the offer again.
            Err(error) if error.is_leaderless() => {
                tracing::debug!(%uid, "that an offer's time has passed was left to the next leader");
            }
            Err(error) => {
                tracing::warn!(%uid, error = %chain(&error), "an offer's time has passed and that was not stored");
            }
            Ok(_) => {}
        }
    }

    async fn set_links(&self, uids: Vec<Uid>, link: Link, detail: &str) {
        futures::stream::iter(uids)
            .for_each_concurrent(CONCURRENCY, |uid| self.set_link(uid, link, detail))
            .await;
    }

    async fn set_link(&self, uid: Uid, link: Link, detail: &str) {
        let is_outdated = |agent: &Agent| match link {
            Link::Lost => !self.is_still_lost(uid, agent),
            _ => self.predates_goodbye(uid, agent),
        };
        self.set_link_unless(is_outdated, uid, link, detail).await;
    }

    /// Heartbeats arrive in batches, so a goodbye can overtake them. The time limit covers an agent that has restarted its
    /// sequence numbers.
    fn predates_goodbye(&self, uid: Uid, agent: &Agent) -> bool {
        let last = self.core().last(uid);
        agent.link() == Link::Left
            && last.is_some_and(|(number, _)| number <= agent.number)
            && now_ms().abs_diff(agent.link_since_ms) < self.lost_after_ms()
    }

    /// Presence learns of a report only after it is stored. Until then, only the record shows that the agent has just arrived.
    fn is_still_lost(&self, uid: Uid, agent: &Agent) -> bool {
        now_ms().abs_diff(agent.last_seen_ms) >= self.lost_after_ms()
            && self.core().is_lost(uid, self.monotonic_ms())
    }

    /// Stores the link state, unless `is_outdated` holds. That is checked before each attempt.
    async fn set_link_unless(
        &self,
        is_outdated: impl Fn(&Agent) -> bool,
        uid: Uid,
        link: Link,
        detail: &str,
    ) {
        let through = match link {
            // The agent reported this itself, so it does not depend on this node's presence data.
            Link::Left => Through::Leader,
            _ => Through::ThisNode,
        };
        let changed = self
            .change_through(through, uid, (String::new(), vec![]), |agent| {
                if is_outdated(agent) {
                    return None;
                }
                liveness::link(agent, link, detail, now_ms())
            })
            .await;
        match changed {
            // The next leader detects the change again.
            Err(error) if error.is_leaderless() => {
                tracing::debug!(%uid, "liveness change was left to the next leader");
            }
            Err(error) => {
                tracing::warn!(%uid, error = %chain(&error), "liveness change was not stored");
            }
            // Nothing was pushed to the agent while it was away, and it may have nothing to report.
            Ok(true) if link == Link::Connected => self.notify_agent(uid, notice::Kind::Pending),
            Ok(true) => self.usages_mut().note_absence(uid),
            Ok(false) => {}
        }
    }

    /// Records that a leader on another node scanned `scanned_ms` before it received a request that was sent at `sent`.
    pub fn record_remote_scan(&self, sent: Instant, scanned_ms: u64) {
        let sent = millis(sent.duration_since(self.started));
        self.remote_scan_ms
            .fetch_max(sent.saturating_sub(scanned_ms), Ordering::SeqCst);
    }

    /// The time since the leader's last liveness scan, which dates everything it reports about agents. A leader that is
    /// cut off may not know that it was deposed, so its scans count only up to the last time that a quorum confirmed it.
    pub fn evidence_age_ms(&self) -> u64 {
        let [scanned, confirmed_at, remote] =
            [&self.scanned_ms, &self.confirmed_ms, &self.remote_scan_ms]
                .map(|at| at.load(Ordering::SeqCst));
        self.monotonic_ms()
            .saturating_sub(scanned.min(confirmed_at).max(remote))
    }

    /// Whether no leader has confirmed this replica since it started. Its evidence age is then only its uptime.
    pub fn is_unconfirmed(&self) -> bool {
        let never = |at: &AtomicU64| at.load(Ordering::SeqCst) == 0;
        never(&self.confirmed_ms) && never(&self.remote_scan_ms)
    }

    /// The number of agents with a sequence gap whose full-state request is still postponed.
    pub fn postponed_full_state_requests(&self) -> u64 {
        self.core().full_asks_postponed() as u64
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::ledger::{entry, put, table};
    use crate::testing;

    fn uid() -> Uid {
        Uid::from_wire(&[7; 16]).unwrap()
    }

    fn heartbeat(number: u64, connection: u64) -> [Presence; 1] {
        [Presence {
            instance_uid: uid().as_bytes().to_vec().into(),
            number,
            connection,
            ..Presence::default()
        }]
    }

    /// A leader with one connected agent.
    async fn with_agent() -> std::sync::Arc<Partition> {
        let agent = proto::store::Agent {
            uid: uid().as_bytes().to_vec(),
            link: Link::Connected.into(),
            transport: "websocket".to_owned(),
            ..proto::store::Agent::default()
        };
        let write = put(table::AGENT, *uid().as_bytes(), 0, &agent);
        let partition = testing::leader().await;
        partition
            .ledger
            .propose(entry(vec![write], vec![]))
            .await
            .unwrap();
        partition
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_departure_is_not_stored_if_the_agent_has_reconnected_meanwhile() {
        let partition = with_agent().await;
        let link = || partition.agent(uid()).unwrap().unwrap().1.link();
        assert_eq!(partition.record_presence("g", &heartbeat(1, 1)), []);
        let left = partition.closed(uid(), 1, true);
        assert_eq!(left, Some((uid(), LinkChange::Left { connection: 1 })));
        assert_eq!(partition.record_presence("g", &heartbeat(2, 2)), []);
        partition.store_link_changes(left).await;
        assert_eq!(link(), Link::Connected);
        assert_eq!(partition.closed(uid(), 1, true), None, "it came elsewhere");
        assert_eq!(partition.closed(uid(), 2, false), None, "it only broke");
        partition
            .store_link_changes(partition.closed(uid(), 2, true))
            .await;
        assert_eq!(link(), Link::Left);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn an_open_connection_reconnects_a_lost_agent_but_not_one_that_left() {
        let partition = with_agent().await;
        partition.record_presence("g", &heartbeat(1, 1));
        for (link, back) in [(Link::Left, 0), (Link::Lost, 1)] {
            partition.set_link_unless(|_| false, uid(), link, "").await;
            assert_eq!(
                partition.record_presence("g", &heartbeat(1, 1)).len(),
                back,
                "{link:?}"
            );
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_heartbeat_that_a_goodbye_has_overtaken_does_not_reconnect_the_agent() {
        let partition = testing::leader().await;
        let link = || partition.agent(uid()).unwrap().unwrap().1.link();
        for (sequence_num, agent_disconnect) in [(1, None), (3, Some(Default::default()))] {
            let message = proto::opamp::AgentToServer {
                sequence_num,
                agent_disconnect,
                ..Default::default()
            };
            let report = proto::edge::Report {
                instance_uid: uid().as_bytes().to_vec().into(),
                gateway: "g".to_owned(),
                message: Some(message.into()),
                ..Default::default()
            };
            partition.report(report.into()).await.unwrap();
        }
        assert_eq!(link(), Link::Left);
        for (number, expected) in [(2, Link::Left), (3, Link::Left), (4, Link::Connected)] {
            let changes = partition.record_presence("g", &heartbeat(number, 1));
            assert_eq!(changes, [(uid(), LinkChange::Returned)]);
            partition.store_link_changes(changes).await;
            assert_eq!(link(), expected, "after message {number}");
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn an_agent_is_not_lost_between_the_commit_of_its_registration_and_the_response() {
        let partition = testing::leader_with(crate::Config {
            agent_interval: Duration::from_secs(1),
            ..crate::Config::default()
        })
        .await;
        // Until then, the leader's own grace period covers every agent.
        let timeout_ms = partition.lost_after_ms();
        tokio::time::sleep(Duration::from_millis(timeout_ms)).await;
        for (byte, age_ms, link) in [(1, 0, Link::Connected), (2, timeout_ms, Link::Lost)] {
            let uid = Uid::from_wire(&[byte; 16]).unwrap();
            let agent = Agent {
                uid: uid.as_bytes().to_vec(),
                link: Link::Connected.into(),
                last_seen_ms: now_ms() - age_ms,
                ..Agent::default()
            };
            let write = put(table::AGENT, *uid.as_bytes(), 0, &agent);
            let stored = partition.ledger.propose(entry(vec![write], vec![]));
            stored.await.unwrap();
            assert!(partition.is_lost_after(uid, 0), "presence has not seen it");
            partition.set_link(uid, Link::Lost, "silent").await;
            assert_eq!(partition.agent(uid).unwrap().unwrap().1.link(), link);
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn scans_after_the_last_confirmation_are_not_evidence() {
        let partition = with_agent().await;
        let confirmed = partition.confirmed_ms.load(Ordering::SeqCst);
        tokio::time::sleep(Duration::from_millis(300)).await;
        let now = partition.monotonic_ms();
        partition.scanned_ms.store(now, Ordering::SeqCst);
        assert!(partition.evidence_age_ms() >= now - confirmed);
        // The current leader has just scanned.
        partition.record_remote_scan(Instant::now(), 0);
        assert!(partition.evidence_age_ms() < now - confirmed);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn the_last_link_change_of_a_batch_wins() {
        let partition = with_agent().await;
        let link = || partition.agent(uid()).unwrap().unwrap().1.link();
        let left = (uid(), LinkChange::Left { connection: 1 });
        partition
            .store_link_changes([(uid(), LinkChange::Returned), left])
            .await;
        assert_eq!(link(), Link::Left);
        let back = partition.record_presence("g", &heartbeat(1, 2));
        assert_eq!(back, [(uid(), LinkChange::Returned)]);
        partition
            .store_link_changes([left].into_iter().chain(back))
            .await;
        assert_eq!(link(), Link::Connected);
    }
}
