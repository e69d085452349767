//! Calls to an agent's leader, and when they are repeated.

use std::future::Future;
use std::time::{Duration, Instant};

use bytes::Bytes;
use proto::edge;
use proto::uid::Uid;
use tokio::sync::oneshot;
use uuid::Uuid;

use super::{Exchange, Outcome, Refusal, Source, Unwritten};
use crate::link::{Link, LinkError};
use crate::session::{AgentGuard, pushes};

/// How often an agent's leader is asked for what it has for it, while there is none; each time for some seconds.
const PULLS_MAX: usize = 10;

/// How often a report from a WebSocket is sent to a leader that does not answer within `report_timeout`.
const ATTEMPTS_MAX: usize = 6;

impl<L: Link> Exchange<L> {
    /// Asks the leader what it has for an agent that said nothing. None: there is nothing to write.
    ///
    /// Until there is an answer it is the same asking, also to another leader: what the first one has granted is answered
    /// again, and does not get lost. An `expired` offer is given back first.
    ///
    /// In a wave, most of a gateway's agents wait here at once. The calls to the leader are boxed, so that their state
    /// takes no memory during that wait.
    pub async fn pull(
        &self,
        source: &Source,
        uid: Uid,
        expired: Option<Unwritten>,
    ) -> Option<Outcome> {
        if let Some(unwritten) = expired {
            Box::pin(self.give_back(source, unwritten)).await;
        }

        let asking = Bytes::copy_from_slice(Uuid::new_v4().as_bytes());
        for attempt in 0..PULLS_MAX {
            let request = self.pushes.fetch().await;
            let call = Box::pin(self.pull_once(source, uid, request, asking.clone(), attempt > 0));
            let pause = match call.await {
                Err(refusal @ (Refusal::Unavailable(_) | Refusal::Overloaded)) => {
                    refusal.retry_after()
                }
                answered => return answered.ok().flatten(),
            };
            tokio::time::sleep(pause).await;
        }
        None
    }

    async fn pull_once(
        &self,
        source: &Source,
        uid: Uid,
        request: Option<pushes::Request>,
        asking: Bytes,
        again: bool,
    ) -> Result<Option<Outcome>, Refusal> {
        // As in `finish`, it is not counted while the partition has no leader.
        let request = request.filter(|_| self.link.in_contact(uid));
        // In the order in which a message takes them, or each could wait for the other.
        let turn = self.turn(uid).await;
        let (Some(_turn), Ok(_permit)) = (turn, self.reports.acquire().await) else {
            return Ok(None);
        };
        let session = self.sessions.shard(&uid).table.known(&uid);
        // Who asks again has to know: what the agent said meanwhile was not an answer to what was granted before.
        if !again && session.as_ref().is_some_and(|session| !session.pending) {
            return Ok(None);
        }
        self.metrics.pushes.inc();
        let report = edge::Report {
            digest: asking,
            ..self.blank(source, &uid, session)
        };
        let answer = pushes::counted(request, self.report(report)).await?;
        Ok(Some(self.settle(source, uid, answer, false)))
    }

    async fn turn(&self, uid: Uid) -> Option<AgentGuard> {
        let turn = {
            let mut shard = self.sessions.shard(&uid);
            if !shard.agent_locks.is_taken(&uid) {
                shard.agent_locks.take(uid);
                drop(shard);
                return Some(AgentGuard::new(&self.sessions, uid));
            }
            let (waiter, turn) = oneshot::channel();
            shard.agent_locks.wait(&uid, waiter).ok()?;
            turn
        };
        turn.await.ok()
    }

    /// Returns the answer, and when the attempt that got it began.
    ///
    /// A WebSocket client repeats nothing, and a late answer may hold an offer that the leader has stored. So its report
    /// is repeated while the leader is only slow. A repeated report gets the same answer.
    pub(super) async fn report(
        &self,
        report: edge::Report,
    ) -> Result<(Instant, edge::Answer), Refusal> {
        let is_websocket = report.transport() == edge::Transport::Websocket;
        let uid = Uid::from_wire(&report.instance_uid)
            .ok()
            .filter(|_| is_websocket);

        let mut attempts = 0;
        let (asked, answer) = loop {
            let asked = Instant::now();
            let answer = timeout(self.limits.report_timeout, self.link.report(&report)).await;
            attempts += 1;

            let is_slow = answer.is_err()
                && asked.elapsed() >= self.limits.report_timeout
                && uid.is_some_and(|uid| self.link.in_contact(uid));
            if !is_slow || attempts == ATTEMPTS_MAX {
                break (asked, answer);
            }
        };

        self.metrics.report_duration.record(asked.elapsed());
        match answer {
            Ok(answer) => Ok((asked, answer)),
            Err(LinkError::Unavailable { retry_after }) => {
                self.metrics.refused.unavailable.inc();
                if asked.elapsed() >= self.limits.report_timeout {
                    self.metrics.refused.timed_out.inc();
                }
                Err(Refusal::Unavailable(retry_after))
            }
            Err(LinkError::Overloaded) => {
                self.metrics.refused.overloaded.inc();
                Err(Refusal::Overloaded)
            }
            Err(LinkError::Rejected(why)) => {
                self.metrics.refused.malformed.inc();
                Err(Refusal::Rejected(why))
            }
        }
    }

    /// Reports an offer that was not sent, so that the leader offers it again instead of waiting for the agent's response.
    pub async fn give_back(&self, source: &Source, unwritten: Unwritten) {
        let Unwritten { uid, unsent } = unwritten;
        self.sessions.shard(&uid).table.set_pending(&uid);
        let report = edge::Report {
            unsent: Some(unsent),
            ..self.blank(source, &uid, None)
        };
        // Offers expire when the leader is overloaded, which is also when it sheds this report or is replaced.
        let mut result = self.report(report.clone()).await;
        for pause_ms in [250, 1_000, 4_000] {
            if matches!(result, Err(Refusal::Overloaded | Refusal::Unavailable(_))) {
                tokio::time::sleep(Duration::from_millis(pause_ms)).await;
                result = self.report(report.clone()).await;
            }
        }
        if let Err(refusal) = result {
            tracing::debug!(%uid, ?refusal, "an unsent offer stays open until it times out");
        }
        // The response to a message that the leader handled before the withdrawal says that nothing is pending.
        let mut shard = self.sessions.shard(&uid);
        shard.table.set_pending(&uid);
        shard
            .agent_locks
            .notice(&uid, |noticed| noticed.pending = true);
    }
}

async fn timeout(
    limit: Duration,
    answer: impl Future<Output = Result<edge::Answer, LinkError>>,
) -> Result<edge::Answer, LinkError> {
    let late = LinkError::Unavailable {
        retry_after: Duration::from_secs(2),
    };
    tokio::time::timeout(limit, answer)
        .await
        .unwrap_or(Err(late))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::Cluster;

    fn size_of_future<F: Future>(
        _: fn(&'static Exchange<Cluster>, &'static Source, Uid, Option<Unwritten>) -> F,
    ) -> usize {
        size_of::<F>()
    }

    #[test]
    fn an_agent_that_waits_for_its_offer_takes_under_a_kibibyte() {
        let bytes = size_of_future(Exchange::pull);
        assert!(bytes < 1024, "{bytes}");
    }
}
