//! Who is there: what gateways say of agents, who falls silent, and whose offers run out of time.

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

/// Agents whose records are changed at once because time has passed.
const CONCURRENCY: usize = 256;

/// Offers whose time has passed between two looks are asked about by one of them at least: better by both than by none.
const TWICE_MS: u64 = 500;

/// What the record of an agent should say of it from now on, as its gateway has told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sign {
    /// It was silent, or had left, and has spoken.
    Back,
    /// It has left, and closed this connection.
    Left {
        /// Of its gateway.
        connection: u64,
    },
}

impl Partition {
    /// Agents spoke without saying anything new. Who is back by that is to be [noted](Partition::note).
    pub fn heard(&self, gateway: &str, batch: &[Presence]) -> Vec<(Uid, Sign)> {
        let leads = self.leads();
        let heard = self
            .core()
            .heard(gateway, batch, leads, self.monotonic_ms());
        self.told.notify_waiters();
        if !leads {
            return Vec::new();
        }
        let columns = self.index.read();
        // A gateway's sessions outlive a partition that was abandoned or restored empty. It would answer them from memory
        // for ever, so it has to report them.
        let uids = heard.iter().map(|(uid, _)| *uid);
        let unknown: Vec<Uid> = uids.filter(|uid| !columns.rows.contains_key(uid)).collect();
        let back = liveness::back(&columns, heard);
        drop(columns);
        for uid in unknown {
            self.tell(uid, notice::Kind::Pending);
        }
        back.into_iter().map(|uid| (uid, Sign::Back)).collect()
    }

    /// Where the conversations of a gateway stand that was not heard before. Nobody is back for that: who has gone stays
    /// in its gateway's memory for a while.
    pub fn introduced(&self, gateway: &str, batch: &[Presence]) {
        let leads = self.leads();
        let now = self.monotonic_ms();
        let _known = self.core().heard(gateway, batch, leads, now);
        self.told.notify_waiters();
    }

    /// A gateway can be heard from now on, or cannot be for now: its silence says nothing of its agents.
    pub fn gateway_is_here(&self, gateway: &str, here: bool) {
        let now = self.monotonic_ms();
        self.core().gateway_is_here(gateway, here, now);
    }

    /// A connection ended. Only a clean end says that the agent has left, which is to be [noted](Partition::note).
    pub fn closed(&self, uid: Uid, connection: u64, clean: bool) -> Option<(Uid, Sign)> {
        self.core().closed(uid, connection);
        let left = clean && self.owns(uid, connection) && self.leads();
        left.then_some((uid, Sign::Left { connection }))
    }

    /// A newer connection may own the agent already.
    fn owns(&self, uid: Uid, connection: u64) -> bool {
        let owner = self.core().connection(uid);
        owner.is_none_or(|owner| owner == connection)
    }

    /// Writes down what gateways have told; of each agent the last word counts. Without a quorum it takes until the group
    /// gives up: nobody who listens to a gateway may wait for it.
    pub async fn note(&self, signs: impl IntoIterator<Item = (Uid, Sign)>) {
        let last: BTreeMap<Uid, Sign> = signs.into_iter().collect();
        futures::stream::iter(last)
            .for_each_concurrent(CONCURRENCY, |(uid, sign)| async move {
                match sign {
                    Sign::Back => self.link(uid, Link::Connected, "heard again").await,
                    Sign::Left { connection } => {
                        let detail = "connection closed by the agent";
                        let came_elsewhere = |_: &Agent| !self.owns(uid, connection);
                        self.link_unless(came_elsewhere, uid, Link::Left, detail)
                            .await;
                    }
                }
            })
            .await;
    }

    /// A gateway has been gone for a while: whoever it held is silent from now on if it does not come elsewhere.
    pub fn gateway_gone(&self, gateway: &str) {
        let now = self.monotonic_ms();
        self.core().gateway_gone(gateway, now);
    }

    /// A gateway has told agents to come back later. Which ones it does not know, so that silence until now proves little.
    pub fn turned_away(&self) {
        let now = self.monotonic_ms();
        self.core().turned_away(now);
    }

    /// Whether Muster's own load keeps agents from being heard.
    pub fn load(&self) -> Load {
        let (now, core) = (self.monotonic_ms(), self.core());
        match (core.is_liveness_suspended(now), core.is_overloaded(now)) {
            (true, _) => Load::Saturated,
            (false, true) => Load::Shedding,
            (false, false) => Load::Normal,
        }
    }

    /// Would somebody who says nothing for so long from now on be lost?
    pub fn is_lost_after(&self, uid: Uid, silent_ms: u64) -> bool {
        let then = self.monotonic_ms() + silent_ms;
        self.core().is_lost(uid, then)
    }

    /// Looks for silent agents and for offers whose time has passed. Call it every second.
    pub async fn tick(&self) {
        let now = self.monotonic_ms();
        let before = self.scanned_ms.load(Ordering::SeqCst);
        {
            let mut core = self.core();
            core.rest(now);
            core.looks(before, now);
        }
        let (lost, late) = self.overdue();
        self.link_all(lost, Link::Lost, "silent").await;
        let now = self.monotonic_ms();
        self.scanned_ms.store(now, Ordering::SeqCst);
        for uid in late.asked {
            self.tell(uid, notice::Kind::Pending);
        }
        // Many at a time, so that they share their fsyncs.
        futures::stream::iter(late.over)
            .for_each_concurrent(CONCURRENCY, |uid| self.close_late(uid))
            .await;
    }

    fn overdue(&self) -> (Vec<Uid>, Late) {
        let timeout_ms = millis(self.config.offer_timeout);
        let now = self.monotonic_ms();
        let before = self.late_from_ms.swap(now, Ordering::SeqCst);
        let since_ms = now.saturating_sub(before) + TWICE_MS;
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

    /// An offer's time has passed: it has no answer.
    async fn close_late(&self, uid: Uid) {
        let _lock = self.agent_locks.lock(uid).await;
        match self.submit(Request::timeout(uid)).await {
            // As with liveness: whoever leads next sees it anew.
            Err(error) if error.is_leaderless() => {
                tracing::debug!(%uid, "that an offer's time has passed was left to the next leader");
            }
            Err(error) => {
                tracing::warn!(%uid, error = %chain(&error), "an offer's time has passed and that was not stored");
            }
            Ok(_) => {}
        }
    }

    /// Many at a time, so that they share their fsyncs.
    async fn link_all(&self, uids: Vec<Uid>, link: Link, detail: &str) {
        futures::stream::iter(uids)
            .for_each_concurrent(CONCURRENCY, |uid| self.link(uid, link, detail))
            .await;
    }

    async fn link(&self, uid: Uid, link: Link, detail: &str) {
        let is_past = |agent: &Agent| match link {
            Link::Lost => !self.is_still_lost(uid, agent),
            _ => self.was_heard_before_goodbye(uid, agent),
        };
        self.link_unless(is_past, uid, link, detail).await;
    }

    /// Heartbeats arrive in batches, so a goodbye can overtake them. The time limit covers an agent that has restarted its
    /// sequence numbers.
    fn was_heard_before_goodbye(&self, uid: Uid, agent: &Agent) -> bool {
        let heard = self.core().last(uid);
        agent.link() == Link::Left
            && heard.is_some_and(|(number, _)| number <= agent.number)
            && now_ms().abs_diff(agent.link_since_ms) < self.lost_after_ms()
    }

    /// Presence learns of a report only after it is stored. Until then, only the record shows that the agent has just arrived.
    fn is_still_lost(&self, uid: Uid, agent: &Agent) -> bool {
        now_ms().abs_diff(agent.last_seen_ms) >= self.lost_after_ms()
            && self.core().is_lost(uid, self.monotonic_ms())
    }

    /// `is_past`: it is not so any more. Asked each time before it is stored.
    async fn link_unless(
        &self,
        is_past: impl Fn(&Agent) -> bool,
        uid: Uid,
        link: Link,
        detail: &str,
    ) {
        let through = match link {
            // It has said so itself.
            Link::Left => Through::Leader,
            _ => Through::ThisNode,
        };
        let changed = self
            .change_through(through, uid, (String::new(), vec![]), |agent| {
                if is_past(agent) {
                    return None;
                }
                liveness::link(agent, link, detail, now_ms())
            })
            .await;
        match changed {
            // Another node leads now, or nobody does: whoever leads next sees it anew.
            Err(error) if error.is_leaderless() => {
                tracing::debug!(%uid, "liveness change was left to the next leader");
            }
            Err(error) => {
                tracing::warn!(%uid, error = %chain(&error), "liveness change was not stored");
            }
            // Nothing was pushed to it meanwhile, and it may have no reason to speak.
            Ok(true) if link == Link::Connected => self.tell(uid, notice::Kind::Pending),
            Ok(_) => {}
        }
    }

    /// Those of another node's: its leader looked so long before the question, which was sent at `sent`, reached it.
    pub fn record_remote_scan(&self, sent: Instant, scanned_ms: u64) {
        let sent = millis(sent.duration_since(self.started));
        self.remote_scan_ms
            .fetch_max(sent.saturating_sub(scanned_ms), Ordering::SeqCst);
    }

    /// How long ago this partition looked at its agents last: what it says of them is no younger. Who was cut off believes
    /// that it leads until it hears otherwise, so that its looks count, then and later, only as far as a quorum has confirmed
    /// the lead.
    pub fn evidence_age_ms(&self) -> u64 {
        let [looked, sure, told] = [&self.scanned_ms, &self.confirmed_ms, &self.remote_scan_ms]
            .map(|at| at.load(Ordering::SeqCst));
        self.monotonic_ms()
            .saturating_sub(looked.min(sure).max(told))
    }

    /// Whether no leader has confirmed this replica since it started. Its evidence age is then only its uptime.
    pub fn is_unconfirmed(&self) -> bool {
        let never = |at: &AtomicU64| at.load(Ordering::SeqCst) == 0;
        never(&self.confirmed_ms) && never(&self.remote_scan_ms)
    }

    /// Agents that have lost a message and are still to be asked for full state.
    pub fn full_asks_postponed(&self) -> u64 {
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

    fn speaks(number: u64, connection: u64) -> [Presence; 1] {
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
    async fn who_has_left_and_has_come_again_before_that_is_written_down_has_not_left() {
        let partition = with_agent().await;
        let link = || partition.agent(uid()).unwrap().unwrap().1.link();
        assert_eq!(partition.heard("g", &speaks(1, 1)), []);
        let left = partition.closed(uid(), 1, true);
        assert_eq!(left, Some((uid(), Sign::Left { connection: 1 })));
        assert_eq!(partition.heard("g", &speaks(2, 2)), []);
        partition.note(left).await;
        assert_eq!(link(), Link::Connected);
        assert_eq!(partition.closed(uid(), 1, true), None, "it came elsewhere");
        assert_eq!(partition.closed(uid(), 2, false), None, "it only broke");
        partition.note(partition.closed(uid(), 2, true)).await;
        assert_eq!(link(), Link::Left);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_connection_that_stands_brings_back_who_was_lost_and_not_who_has_said_goodbye() {
        let partition = with_agent().await;
        partition.heard("g", &speaks(1, 1));
        for (link, back) in [(Link::Left, 0), (Link::Lost, 1)] {
            partition.link_unless(|_| false, uid(), link, "").await;
            assert_eq!(partition.heard("g", &speaks(1, 1)).len(), back, "{link:?}");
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
            let signs = partition.heard("g", &speaks(number, 1));
            assert_eq!(signs, [(uid(), Sign::Back)]);
            partition.note(signs).await;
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
            partition.link(uid, Link::Lost, "silent").await;
            assert_eq!(partition.agent(uid).unwrap().unwrap().1.link(), link);
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn looks_of_a_leader_that_was_not_confirmed_are_no_evidence_also_when_it_leads_no_more() {
        let partition = with_agent().await;
        let confirmed = partition.confirmed_ms.load(Ordering::SeqCst);
        tokio::time::sleep(Duration::from_millis(300)).await;
        let now = partition.monotonic_ms();
        partition.scanned_ms.store(now, Ordering::SeqCst);
        assert!(partition.evidence_age_ms() >= now - confirmed);
        // Whoever leads has looked just now.
        partition.record_remote_scan(Instant::now(), 0);
        assert!(partition.evidence_age_ms() < now - confirmed);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn of_what_is_written_down_together_the_last_word_counts() {
        let partition = with_agent().await;
        let link = || partition.agent(uid()).unwrap().unwrap().1.link();
        let left = (uid(), Sign::Left { connection: 1 });
        partition.note([(uid(), Sign::Back), left]).await;
        assert_eq!(link(), Link::Left);
        let back = partition.heard("g", &speaks(1, 2));
        assert_eq!(back, [(uid(), Sign::Back)]);
        partition.note([left].into_iter().chain(back)).await;
        assert_eq!(link(), Link::Connected);
    }
}
