//! Handles an agent's reports in order, and responds once their changes are committed.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use proto::edge::{Answer, Notice, Report, Transport, Unsent, notice};
use proto::sequence::is_fresh;
use proto::store::Agent;
use proto::uid::Uid;
use state::partition::presence::Core;
use state::partition::session::{answer, handled, is_contiguous};
use state::partition::timing::RECALL;
use state::partition::withdraw::{withdraw, withdrawn, without_offer};
use state::partition::{merge, millis};

use super::evaluation::Request;
use super::{Error, Partition};
use crate::ledger::now_ms;
use crate::runtime::{self, Instant};

impl Partition {
    /// Responds to a report, after committing what it changes.
    #[tracing::instrument(name = "report", skip_all, fields(uid = %hex::encode(&report.instance_uid), partition = self.ledger.name()))]
    pub async fn report(&self, mut report: Arc<Report>) -> Result<Answer, Error> {
        let uid = Uid::from_wire(&report.instance_uid)?;
        let _admitted = self.admit(uid, &report)?;
        let arrived = Instant::now();
        let _lock = self.agent_locks.lock(uid).await;
        self.check_leading(uid)?;
        // Read before the session can be discarded: an earlier leader may have seen the gap.
        let has_gap = report.session.as_ref().is_some_and(|session| session.lost);
        self.move_session(uid, &mut report).await;
        if let Some(unsent) = &report.unsent {
            // Rare paths are boxed, or they would enlarge the task of every report.
            Box::pin(self.withdraw_unsent(uid, report.connection, unsent)).await?;
            return Ok(Answer::default());
        }
        let request = Request::from_gateway(uid, report.clone(), has_gap);
        let evaluated = self.submit(request).await?;
        let mut evaluation = evaluated.evaluation;
        if evaluated.lease_expired {
            Box::pin(self.withdraw_expired(uid, report.connection)).await?;
            evaluation = without_offer(evaluation);
        }
        if evaluation.must_retry {
            return Err(Error::NotLeader { uid });
        }
        if let (Some(message), true) = (&report.message, evaluation.asks_full) {
            let last = self.core().last(uid).map(|(number, _)| number);
            let here = report.session.as_ref().map(|session| session.number);
            tracing::debug!(%uid, number = message.sequence_num, last, here, report.gateway, "asked for full state");
        }
        let seen_ms = millis(evaluated.began.duration_since(self.started));
        handled(&mut self.core(), uid, &report, &evaluation, seen_ms);
        evaluation.pending |= self.core().needs_full_state(uid);
        evaluation.pending |= evaluation.epoch != self.snapshot.load().epoch;
        let mut answer = answer(&report, evaluation);
        // The gateway counts a grant from its call, but the grant began only with the evaluation.
        if answer.grant_ms > 0 {
            let queued = evaluated.began.duration_since(arrived);
            answer.grant_ms += u32::try_from(queued.as_millis()).unwrap_or(0);
        }
        Ok(answer)
    }

    pub(super) fn check_leading(&self, uid: Uid) -> Result<(), Error> {
        match self.leads() && !self.lacks_quorum() {
            true => Ok(()),
            false => Err(Error::NotLeader { uid }),
        }
    }

    /// Makes other gateways give up the agent's session. If the report seems to skip a sequence number, this waits for
    /// the numbers that they have seen. It notifies all gateways, because a new leader may not know which had the
    /// session.
    async fn move_session(&self, uid: Uid, report: &mut Arc<Report>) {
        let before = self.core().holder(uid, &report.gateway);
        if before.is_some() {
            Arc::make_mut(report).session = None;
        }
        let here = report.session.as_ref().map(|session| session.number);
        let message = report.message.as_deref().filter(|m| !is_fresh(m));
        let number = message.map(|message| message.sequence_num);
        let is_contiguous = |core: &Core| is_contiguous(core, uid, here, number);
        // No other gateway has seen what is missing within one WebSocket. Waiting would hold up the agent's next messages
        // until its gateway drops some, and each of those gaps would be waited for again.
        let stayed = report.transport() == Transport::Websocket
            && self.core().connection(uid) == Some(report.connection);
        if before.is_none() && (!self.has_peers || stayed || is_contiguous(&self.core())) {
            return;
        }
        self.recalls.fetch_add(1, Ordering::Relaxed);
        self.notify(vec![Notice {
            instance_uid: uid.as_bytes().to_vec().into(),
            kind: notice::Kind::Moved.into(),
            holder: report.gateway.clone(),
        }]);
        let until = Instant::now() + RECALL;
        loop {
            let updated = self.presence_updated.notified();
            if is_contiguous(&self.core()) {
                break;
            }
            let left = until.duration_since(Instant::now());
            if runtime::timeout(left, pin!(updated)).await.is_none() {
                self.recalls_unanswered.fetch_add(1, Ordering::Relaxed);
                tracing::debug!(%uid, "no gateway knows of the messages before this one");
                return;
            }
        }
        let last_seen = self.core().last(uid).map(|(number, _)| number);
        if last_seen > here {
            Arc::make_mut(report).session = None;
        }
    }

    /// Withdraws an offer that was committed after its lease had expired.
    async fn withdraw_expired(&self, uid: Uid, connection: u64) -> Result<bool, Error> {
        let why = "the program lease ran out";
        let change = |agent: &mut Agent| withdraw(agent, connection, |_| true, why, now_ms());
        let events = vec![withdrawn(uid, why, now_ms())];
        self.change_with(uid, String::new(), events, change).await
    }

    /// Makes an offer or a restart due again, because its gateway did not send it.
    async fn withdraw_unsent(
        &self,
        uid: Uid,
        connection: u64,
        unsent: &Unsent,
    ) -> Result<bool, Error> {
        let why = "its gateway did not write it in time";
        let change = |agent: &mut Agent| {
            let restart = unsent.restart && !agent.restart_pending;
            agent.restart_pending |= unsent.restart;
            let is_unsent = |hash: &[u8]| *hash == unsent.config_hash;
            let not_restarted = || merge::transition(now_ms(), "restart not sent", "", "", "");
            withdraw(agent, connection, is_unsent, why, now_ms())
                .or_else(|| restart.then(not_restarted))
        };
        let events = vec![withdrawn(uid, why, now_ms())];
        self.change_with(uid, String::new(), events, change).await
    }

    /// How many sessions were requested from other gateways, and how many of those requests timed out.
    pub fn recalls(&self) -> (u64, u64) {
        let read = |n: &std::sync::atomic::AtomicU64| n.load(Ordering::Relaxed);
        (read(&self.recalls), read(&self.recalls_unanswered))
    }
}
