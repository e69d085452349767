//! One message in, its replies out: from memory if the session allows it, through the partition leader if not.

mod leader;

use std::hash::BuildHasher;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use prost::Message;
use proto::edge;
use proto::opamp::AgentToServer;
use proto::sequence::Digest;
use proto::uid::Uid;
use tokio::sync::{Semaphore, SemaphorePermit, oneshot};

use crate::limits::Limits;
use crate::link::Link;
use crate::metrics::Metrics;
use crate::opamp::reply::Reply;
use crate::opamp::wire;
use crate::session::table::{Decision, Heard, Settled};
use crate::session::{AgentGuard, Holder, Sessions, pushes};

/// Where a message came from; one per connection (WebSocket) or request (HTTP).
#[derive(Clone, Debug)]
pub struct Source {
    pub connection: u64,
    pub peer: SocketAddr,
    /// Name of the token.
    pub token: String,
    /// The connection to push over; none: HTTP.
    pub holder: Option<Holder>,
}

/// What is written to the agent.
#[derive(Debug, Default)]
pub struct Outcome {
    /// None for a message without a usable uid.
    pub uid: Option<Uid>,
    pub replies: Vec<Reply>,
    /// Replies with an offer may be written until then.
    pub grant: Option<Instant>,
    /// The agent goes by this uid from now on.
    pub moved: Option<Uid>,
    /// The agent said that it leaves.
    pub left: bool,
    /// Close the connection after the replies.
    pub disconnect: bool,
}

/// A message that was looked at.
pub enum First {
    /// Answered from memory.
    Done(Reply),
    /// A retry with several replies, answered from memory.
    Again(Arc<Vec<Reply>>),
    /// To be reported, now or when its turn comes.
    Later(Later),
    /// Too many messages of this agent wait.
    Queue,
}

/// A well-formed message, or several consecutive ones that were merged.
pub struct AgentMessage {
    pub heard: Heard,
    /// Bare protobuf.
    pub bytes: Bytes,
    /// The agent says that it leaves.
    left: bool,
    /// How many messages before this number it includes.
    merged: u64,
}

/// A message on its way to the leader.
pub struct Later {
    message: AgentMessage,
    stage: Stage,
}

enum Stage {
    Turn(AgentGuard, Option<edge::Session>),
    Wait(oneshot::Receiver<AgentGuard>),
}

/// Why a message has no answer. The number does not advance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// No leader.
    Unavailable(Duration),
    /// The leader sheds load, or this gateway does.
    Overloaded,
    /// The leader found it malformed.
    Rejected(String),
}

/// What all connections share.
pub struct Exchange<L> {
    pub link: Arc<L>,
    pub sessions: Arc<Sessions>,
    pub limits: Arc<Limits>,
    pub metrics: Metrics,
    pub reports: Semaphore,
    pub pushes: Arc<super::pushes::Pushes>,
    pub gateway: String,
}

// === impl Exchange ===

impl<L: Link> Exchange<L> {
    /// Reports that are under way.
    pub fn in_flight(&self) -> i64 {
        let limit = self.limits.in_flight_reports.min(Semaphore::MAX_PERMITS);
        let free = self.reports.available_permits();
        i64::try_from(limit.saturating_sub(free)).unwrap_or(i64::MAX)
    }

    /// Checks a message of bare protobuf. The error is the reply that says why it is malformed.
    pub fn parse(&self, source: &Source, bytes: Bytes) -> Result<AgentMessage, Reply> {
        let malformed = |uid: &[u8], why: String| {
            self.metrics.refused.malformed.inc();
            Reply::bad_request(uid, why)
        };
        let outline =
            wire::scan(&bytes, &self.limits).map_err(|error| malformed(&[], error.to_string()))?;
        let uid = Uid::from_wire(outline.instance_uid)
            .map_err(|error| malformed(outline.instance_uid, error.to_string()))?;

        let heard = Heard {
            uid,
            number: outline.sequence_num,
            digest: digest(&bytes),
            capabilities: outline.capabilities,
            bare: outline.bare,
            speaker: speaker(&source.token),
            connection: source.connection,
            websocket: source.holder.is_some(),
            in_contact: self.link.in_contact(uid),
            is_fetching: false,
        };
        Ok(AgentMessage {
            heard,
            left: outline.disconnect,
            bytes,
            merged: 0,
        })
    }

    /// Answers a heartbeat from memory, if that takes no more than the plain reply. Otherwise it changes nothing.
    pub fn answer_idle(&self, heard: &Heard) -> Option<Reply> {
        let mut shard = self.sessions.shard(&heard.uid);
        if !heard.bare || shard.agent_locks.is_taken(&heard.uid) {
            return None;
        }

        let decision = shard.table.hear(heard, self.sessions.now());
        matches!(decision, Decision::Plain).then(|| {
            self.metrics.memory.inc();
            Reply::plain(&heard.uid)
        })
    }

    /// Answers a message from memory if its session allows that.
    pub fn hear(&self, message: AgentMessage) -> First {
        let uid = message.heard.uid;
        let mut shard = self.sessions.shard(&uid);
        if shard.agent_locks.is_taken(&uid) {
            let (waiter, turn) = oneshot::channel();
            if shard.agent_locks.wait(&uid, waiter).is_err() {
                self.metrics.refused.queue.inc();
                return First::Queue;
            }
            let stage = Stage::Wait(turn);
            return First::Later(Later { message, stage });
        }

        match shard.table.hear(&message.heard, self.sessions.now()) {
            Decision::Plain => {
                self.metrics.memory.inc();
                First::Done(Reply::plain(&uid))
            }
            Decision::Repeat(replies) => {
                self.metrics.retried.inc();
                First::Again(replies)
            }
            Decision::Report(session) => {
                shard.agent_locks.take(uid);
                drop(shard);
                let stage = Stage::Turn(AgentGuard::new(&self.sessions, uid), session);
                First::Later(Later { message, stage })
            }
        }
    }

    /// Answers a message that has waited in a backlog. Each message that was merged into it gets a reply too.
    pub async fn respond(
        &self,
        source: &Source,
        message: AgentMessage,
    ) -> Result<Outcome, Refusal> {
        let (uid, merged) = (message.heard.uid, message.merged);
        self.metrics.merged.inc_by(merged);
        let mut outcome = match self.hear(message) {
            First::Done(reply) => Outcome::of(uid, vec![reply]),
            First::Again(replies) => Outcome::of(uid, replies.to_vec()),
            First::Queue => return Err(Refusal::Overloaded),
            First::Later(later) => self.finish(source, later).await?,
        };

        let earlier = (0..merged).map(|_| Reply::plain(&uid));
        outcome.replies = earlier.chain(outcome.replies).collect();
        Ok(outcome)
    }

    /// Goes on with a message that could not be answered at once.
    #[tracing::instrument(name = "check-in", skip_all, fields(uid = %later.message.heard.uid))]
    pub async fn finish(&self, source: &Source, later: Later) -> Result<Outcome, Refusal> {
        let Later { message, stage } = later;
        let heard = message.heard;
        let (turn, mut session) = match stage {
            Stage::Turn(turn, session) => (turn, session),
            Stage::Wait(turn) => {
                let turn = turn.await.map_err(|_| Refusal::Overloaded)?;
                let decision = self
                    .sessions
                    .shard(&heard.uid)
                    .table
                    .hear(&heard, self.sessions.now());
                match decision {
                    Decision::Report(session) => (turn, session),
                    Decision::Plain => {
                        self.metrics.memory.inc();
                        return Ok(Outcome::of(heard.uid, vec![Reply::plain(&heard.uid)]));
                    }
                    Decision::Repeat(replies) => {
                        self.metrics.retried.inc();
                        return Ok(Outcome::of(heard.uid, replies.to_vec()));
                    }
                }
            }
        };
        if let Some(session) = &mut session {
            message.close_gap(session);
        }

        // Requests to a partition without a leader are not counted, or they would hold up the offers of the others.
        let request = heard.in_contact.then(|| self.pushes.report());
        let _permit = self.permit(&heard).await?;
        let decoded = AgentToServer::decode(message.bytes)
            .map_err(|error| Refusal::Rejected(error.to_string()))?;
        self.metrics.reported.inc();
        let report = edge::Report {
            message: Some(Box::new(decoded)),
            digest: heard.digest.to_vec().into(),
            ..self.blank(source, &heard.uid, session)
        };
        let answer = pushes::counted(request, self.report(report)).await;
        if matches!(answer, Err(Refusal::Overloaded | Refusal::Unavailable(_))) {
            self.refused(&heard);
        }

        let mut outcome = self.settle(source, heard.uid, answer?, true);
        outcome.left = message.left;
        drop(turn);
        Ok(outcome)
    }

    /// A place among the reports in flight. An HTTP client repeats a refused message. A WebSocket client does not, so its
    /// message waits.
    async fn permit(&self, heard: &Heard) -> Result<SemaphorePermit<'_>, Refusal> {
        if let Ok(permit) = self.reports.try_acquire() {
            return Ok(permit);
        }

        self.refused(heard);
        if !heard.websocket {
            self.metrics.refused.reports.inc();
            return Err(Refusal::Overloaded);
        }
        let permit = self.reports.acquire().await;
        permit.map_err(|_| Refusal::Overloaded)
    }

    fn refused(&self, heard: &Heard) {
        let now = self.sessions.now();
        self.sessions.shard(&heard.uid).table.refused(heard, now);
    }

    /// A uid seen for the first time on a WebSocket connection can be pushed to from now on.
    pub fn hold(&self, source: &Source, uid: Uid) {
        if let Some(holder) = &source.holder {
            self.sessions.hold(uid, holder.clone());
        }
    }

    /// Makes the replies of an answer and stores its session. `spoke`: the agent had sent a message.
    fn settle(
        &self,
        source: &Source,
        uid: Uid,
        answer: (Instant, edge::Answer),
        spoke: bool,
    ) -> Outcome {
        let (asked, answer) = answer;
        let edge::Answer {
            replies,
            session,
            grant_ms,
            new_instance_uid,
            disconnect,
        } = answer;
        let mut replies: Vec<Reply> = replies
            .into_iter()
            .map(|reply| self.within_limit(&uid, reply))
            .collect();
        if spoke && replies.is_empty() {
            replies.push(Reply::plain(&uid));
        }
        if source.holder.is_none() {
            replies.truncate(1);
        }
        let moved = Uid::from_wire(&new_instance_uid).ok();
        let settled = session.map(|session| Settled {
            session,
            speaker: speaker(&source.token),
            connection: source.connection,
            sent: spoke.then(|| replies.clone()),
            noticed: Default::default(),
        });
        self.sessions.settle(&uid, moved, settled);
        let grant = (grant_ms > 0).then(|| asked + Duration::from_millis(grant_ms.into()));
        Outcome {
            uid: Some(uid),
            replies,
            grant,
            moved,
            left: false,
            disconnect,
        }
    }

    /// An answer that the agent would refuse for its size is not sent; that its message counted, is.
    fn within_limit(&self, uid: &Uid, reply: proto::opamp::ServerToAgent) -> Reply {
        let reply = Reply::of(uid, reply);
        if reply.size() <= self.limits.send_bytes {
            return reply;
        }
        self.metrics.oversized_answers.inc();
        tracing::error!(%uid, bytes = reply.size(), limit = self.limits.send_bytes, "dropping a response that exceeds the size limit");
        Reply::plain(uid)
    }

    fn blank(&self, source: &Source, uid: &Uid, session: Option<edge::Session>) -> edge::Report {
        let transport = match source.holder {
            Some(_) => edge::Transport::Websocket,
            None => edge::Transport::Http,
        };
        edge::Report {
            instance_uid: uid.as_bytes().to_vec().into(),
            message: None,
            digest: Bytes::new(),
            session,
            transport: transport.into(),
            peer: source.peer.to_string(),
            token: source.token.clone(),
            connection: source.connection,
            gateway: self.gateway.clone(),
            unsent: None,
        }
    }

    /// The last check before the write: an offer whose grant has run out becomes a plain reply. What is answered has
    /// to be given back.
    #[must_use]
    pub fn at_write(&self, outcome: &mut Outcome) -> Option<Unwritten> {
        let (Some(grant), Some(uid)) = (outcome.grant, outcome.uid) else {
            return None;
        };
        if Instant::now() < grant {
            return None;
        }
        let unwritten = outcome.unwritten();
        for reply in outcome.replies.iter_mut().filter(|reply| reply.is_offer()) {
            *reply = Reply::plain(&uid);
            self.metrics.grants_expired.inc();
        }
        unwritten
    }
}

/// An offer that a leader authorised and that never reached the wire.
#[derive(Debug)]
pub struct Unwritten {
    /// Whose, as the leader knows it now.
    pub uid: Uid,
    unsent: edge::Unsent,
}

// === impl Outcome ===

impl Outcome {
    /// What the leader has to be told if nothing of this is written.
    pub fn unwritten(&self) -> Option<Unwritten> {
        let uid = self.moved.or(self.uid)?;
        let mut offers = self.replies.iter().filter_map(Reply::to_give_back);
        let first = offers.next()?.clone();
        let unsent = offers.fold(first, |all, one| edge::Unsent {
            config_hash: if all.config_hash.is_empty() {
                one.config_hash.clone()
            } else {
                all.config_hash
            },
            restart: all.restart || one.restart,
        });
        Some(Unwritten { uid, unsent })
    }

    /// Nothing but replies.
    pub fn of(uid: Uid, replies: Vec<Reply>) -> Self {
        Outcome {
            uid: Some(uid),
            replies,
            ..Outcome::default()
        }
    }
}

// === impl AgentMessage ===

impl AgentMessage {
    /// This message, standing also for the one before it.
    pub fn following(mut self, earlier: &AgentMessage) -> AgentMessage {
        self.merged += earlier.merged + 1;
        // Even merged heartbeats skip numbers, which a session cannot answer from memory.
        self.heard.bare = false;
        self
    }

    /// Advances the session over the merged messages, so that the leader sees no gap.
    fn close_gap(&self, session: &mut edge::Session) {
        let first = self.heard.number - self.merged;
        if session.number.wrapping_add(1) == first {
            session.number = session.number.wrapping_add(self.merged);
        }
    }
}

// === impl Refusal ===

impl Refusal {
    /// As an OpAMP message.
    pub fn reply(&self, uid: &[u8]) -> Reply {
        match self {
            Refusal::Unavailable(_) => Reply::unavailable(
                uid,
                "no leader at the moment, try again",
                self.retry_after(),
            ),
            Refusal::Overloaded => {
                Reply::unavailable(uid, "overloaded, try again later", self.retry_after())
            }
            Refusal::Rejected(why) => Reply::bad_request(uid, why.clone()),
        }
    }

    /// With jitter: 1 to 5 s without a leader, 30 to 60 s for overload.
    pub fn retry_after(&self) -> Duration {
        match self {
            Refusal::Unavailable(wish) => {
                let jittered = wish.mul_f64(rand::random_range(1.0..1.5));
                jittered.clamp(Duration::from_secs(1), Duration::from_secs(5))
            }
            Refusal::Overloaded | Refusal::Rejected(_) => {
                Duration::from_secs(rand::random_range(30..=60))
            }
        }
    }
}

/// The first 16 bytes of the message's BLAKE3 hash.
pub fn digest(bytes: &[u8]) -> Digest {
    let mut digest = Digest::default();
    digest.copy_from_slice(&blake3::hash(bytes).as_bytes()[..16]);
    digest
}

/// A number for a token's name; the empty name is 0.
fn speaker(token: &str) -> u64 {
    if token.is_empty() {
        return 0;
    }
    // Only admins choose token names, so this needs no cryptographic hash.
    foldhash::quality::FixedState::default().hash_one(token)
}
