//! OpAMP over WebSocket: the upgrade, and the life of one connection with the agents that it carries.
//!
//! Malformed messages are answered and the connection stays; only what breaks RFC 6455, is too large, or comes
//! malformed many times in a row closes it, always with a Close frame.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, Version, header};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use proto::uid::Uid;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::error::{CapacityError, ProtocolError};
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::CloseFrame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_util::sync::CancellationToken;

use crate::budget::{Budget, Share};
use crate::link::{Access, Link};
use crate::listen::{Connection, Shared};
use crate::opamp::http::{Answer, overloaded, text, with_header};
use crate::opamp::meter::Metered;
use crate::opamp::reply::Reply;
use crate::opamp::socket::Socket;
use crate::opamp::{Edge, frame, negotiate};
use crate::session::backlog::Backlogs;
use crate::session::exchange::{AgentMessage, Exchange, Outcome, Refusal, Source, Unwritten};
use crate::session::table::Heard;
use crate::session::{Holder, Order};
use crate::{guard, revocation};

/// Orders that a connection may have waiting; beyond it the pending bit alone remains.
const ORDERS: usize = 16;
/// After our Close frame the peer's is awaited for so long.
const LINGER: Duration = Duration::from_secs(1);

/// Answers an upgrade request, and serves the connection in a task of its own.
pub fn upgrade<L: Link, A: Access>(
    edge: &Arc<Edge<L, A>>,
    connection: Arc<Connection>,
    token: String,
    request: &mut Request<Incoming>,
    busy: bool,
) -> Answer {
    let key = match handshake(request) {
        Ok(key) => key,
        Err(answer) => return *answer,
    };
    if busy || edge.budget.take(1).is_none() {
        edge.exchange.metrics.refused.reports.inc();
        return overloaded();
    }
    let accept = derive_accept_key(&key);
    let Ok(accept) = HeaderValue::try_from(accept) else {
        return text(StatusCode::BAD_REQUEST, "bad Sec-WebSocket-Key\n");
    };
    let revoked = edge.revocations.watch(guard::bearer(request.headers()));
    let peer = connection.client(request.headers());
    let upgraded = hyper::upgrade::on(request);
    let tasks = connection.shared().tasks.clone();
    tasks.spawn(serve(
        edge.clone(),
        connection,
        peer,
        token,
        revoked,
        upgraded,
    ));
    let mut answer = Response::new(Full::default());
    *answer.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    let headers = answer.headers_mut();
    headers.insert(header::CONNECTION, HeaderValue::from_static("upgrade"));
    headers.insert(header::UPGRADE, HeaderValue::from_static("websocket"));
    headers.insert(header::SEC_WEBSOCKET_ACCEPT, accept);
    answer
}

/// The key of a legal handshake (RFC 6455, 4.2.1), or the answer to one that is none.
fn handshake(request: &Request<Incoming>) -> Result<Bytes, Box<Answer>> {
    let headers = request.headers();
    let wanted = negotiate::has_token(headers, header::CONNECTION, "upgrade")
        && negotiate::has_token(headers, header::UPGRADE, "websocket");
    if !wanted || request.version() != Version::HTTP_11 {
        let answer = text(
            StatusCode::UPGRADE_REQUIRED,
            "this is an OpAMP endpoint: POST application/x-protobuf, or upgrade to websocket\n",
        );
        let answer = with_header(answer, header::UPGRADE, "websocket");
        let answer = with_header(answer, header::CONNECTION, "upgrade");
        return Err(Box::new(answer));
    }
    if request.method() != Method::GET {
        return Err(Box::new(text(
            StatusCode::BAD_REQUEST,
            "a WebSocket handshake must use GET\n",
        )));
    }
    if !is_version_13(headers) {
        let answer = text(
            StatusCode::UPGRADE_REQUIRED,
            "only WebSocket version 13 is supported\n",
        );
        let answer = with_header(answer, header::SEC_WEBSOCKET_VERSION, "13");
        return Err(Box::new(answer));
    }
    match headers.get(header::SEC_WEBSOCKET_KEY) {
        Some(key) if key.len() == 24 => Ok(Bytes::copy_from_slice(key.as_bytes())),
        _ => Err(Box::new(text(
            StatusCode::BAD_REQUEST,
            "bad Sec-WebSocket-Key\n",
        ))),
    }
}

fn is_version_13(headers: &HeaderMap) -> bool {
    headers
        .get(header::SEC_WEBSOCKET_VERSION)
        .is_some_and(|version| version.as_bytes() == b"13")
}

async fn serve<L: Link, A: Access>(
    edge: Arc<Edge<L, A>>,
    connection: Arc<Connection>,
    peer: std::net::SocketAddr,
    token: String,
    revoked: Arc<CancellationToken>,
    upgraded: OnUpgrade,
) {
    let Ok(upgraded) = upgraded.await else {
        return;
    };
    connection.upgraded();
    let (orders, ear) = mpsc::channel(ORDERS);
    let holder = Holder {
        connection: connection.number,
        orders,
    };
    let source = Source {
        connection: connection.number,
        peer,
        token,
        holder: Some(holder),
    };
    let stream = TokioIo::new(upgraded);
    let Shared { drain, kill, .. } = connection.shared().clone();
    let conversation = std::pin::pin!(converse(
        &edge.exchange,
        &edge.budget,
        &source,
        stream,
        ear,
        drain,
        revoked,
    ));
    let _killed = kill.run_until_cancelled(conversation).await;
}

/// One connection from its first frame to its last.
pub async fn converse<L: Link, S: AsyncRead + AsyncWrite + Unpin>(
    exchange: &Exchange<L>,
    budget: &Budget,
    source: &Source,
    stream: S,
    mut orders: mpsc::Receiver<Order>,
    drain: CancellationToken,
    revoked: Arc<CancellationToken>,
) {
    let stream = Metered::new(stream, budget.clone(), exchange.limits.clone());
    let mut conversation = Conversation {
        exchange,
        source,
        socket: Socket::new(stream),
        agents: HashMap::new(),
        backlogs: Backlogs::default(),
        busy: FuturesUnordered::new(),
        malformed: 0,
        heard: Instant::now(),
        drain_at: None,
        was_idle: false,
        move_at: None,
        revoked,
        pinged: false,
    };
    let end = conversation.talk(&mut orders, &drain).await;
    // Boxed, so that its state takes no memory while the connection is open.
    Box::pin(conversation.finish(end)).await;
}

/// One connection.
struct Conversation<'e, L, S> {
    exchange: &'e Exchange<L>,
    source: &'e Source,
    socket: Socket<S>,
    /// The agents that spoke here.
    agents: HashMap<Uid, Peer>,
    backlogs: Backlogs,
    busy: FuturesUnordered<BoxFuture<'e, Done>>,
    /// Malformed messages in a row.
    malformed: u32,
    /// When something came last.
    heard: Instant,
    pinged: bool,
    drain_at: Option<Instant>,
    /// Whether the last exchange was an idle heartbeat.
    was_idle: bool,
    /// When to close, so that the agent moves to another gateway.
    move_at: Option<Instant>,
    /// Cancelled when the token of this connection stops being valid.
    revoked: Arc<CancellationToken>,
}

/// What a connection remembers of one of its agents.
#[derive(Default)]
struct Peer {
    /// It said that it leaves.
    has_left: bool,
    /// The hash of its last effective config.
    last_config: Option<u64>,
    /// Fetches of its offer that wait or are under way.
    fetches: u32,
}

enum Done {
    Message(Uid, Result<Outcome, Refusal>),
    Pull(Uid, Option<Outcome>),
}

/// How a connection ends.
enum End {
    /// The peer closed with this code.
    Peer(Option<CloseCode>),
    /// We close with this code.
    Ours(CloseCode, &'static str),
    /// The stream is broken or too slow.
    Broken,
}

// === impl Conversation ===

impl<'e, L: Link, S: AsyncRead + AsyncWrite + Unpin> Conversation<'e, L, S> {
    async fn finish(&mut self, end: End) {
        let clean = matches!(end, End::Peer(Some(CloseCode::Normal)));
        self.farewell(end).await;

        // A report that is cut off here would cost the agent a full one.
        let limit = self.exchange.limits.report_timeout;
        let _late = timeout(limit, self.finish_reports()).await;
        self.busy.clear();

        for (uid, peer) in &self.agents {
            let connection = self.source.connection;
            self.exchange.sessions.release(uid, connection);
            let link = &self.exchange.link;
            link.closed(*uid, connection, clean || peer.has_left).await;
        }
    }

    /// Reports all that waits on a closed connection, and gives back the offers in the responses.
    async fn finish_reports(&mut self) {
        loop {
            self.start_reports(None);
            let outcome = match self.busy.next().await {
                Some(Done::Message(uid, result)) => {
                    self.backlogs.reported(&uid);
                    result.ok()
                }
                Some(Done::Pull(_, outcome)) => outcome,
                None => return,
            };
            let Some(outcome) = outcome else {
                continue;
            };

            if let Some(uid) = outcome.uid {
                self.agents.entry(uid).or_default().has_left |= outcome.left;
            }
            if let Some(unwritten) = outcome.unwritten() {
                self.exchange.give_back(self.source, unwritten).await;
            }
        }
    }

    fn has_room(&self) -> bool {
        self.busy.len() + self.backlogs.waiting() < self.exchange.limits.messages_per_connection
    }

    async fn talk(&mut self, orders: &mut mpsc::Receiver<Order>, drain: &CancellationToken) -> End {
        loop {
            // Without room, the message that a held report waits for would not be read.
            let room = self.has_room();
            self.start_reports(room.then(Instant::now));
            if !room {
                // Nothing is read until something is done.
                self.socket.stream().excuse();
            }
            let next = self.next_check();
            // The handlers are boxed, so that their state takes no memory while the connection is idle.
            let step = tokio::select! {
                message = self.socket.next(), if room => Box::pin(self.received(message)).await,
                Some(done) = self.busy.next(), if !self.busy.is_empty() => Box::pin(self.all_done(done)).await,
                () = self.revoked.cancelled() => Err(End::Ours(CloseCode::Policy, revocation::REASON)),
                Some(order) = orders.recv() => self.obey(order),
                () = tokio::time::sleep_until(next.into()) => Box::pin(self.check()).await,
                () = drain.cancelled(), if self.drain_at.is_none() => {
                    let spread = self.exchange.limits.drain_spread.mul_f64(rand::random_range(0.0..1.0));
                    self.drain_at = Some(Instant::now() + spread);
                    Ok(())
                }
            };
            if let Err(end) = step {
                return end;
            }
        }
    }

    async fn received(&mut self, message: Option<Result<Message, Error>>) -> Result<(), End> {
        self.heard = Instant::now();
        self.pinged = false;
        match message {
            Some(Ok(Message::Binary(bytes))) => {
                let share = self.socket.stream().message();
                self.message(bytes, share).await
            }
            Some(Ok(Message::Text(_))) => {
                self.socket.stream().message();
                self.malformed(Reply::bad_request(
                    &[],
                    "OpAMP messages must be binary, not text",
                ))
                .await
            }
            Some(Ok(Message::Close(frame))) => Err(End::Peer(frame.map(|frame| frame.code))),
            Some(Ok(Message::Ping(_) | Message::Pong(_) | Message::Frame(_))) => Ok(()),
            Some(Err(Error::Capacity(CapacityError::MessageTooLong { .. }))) => {
                self.exchange.metrics.refused.too_large.inc();
                Err(End::Ours(CloseCode::Size, "message too large"))
            }
            Some(Err(Error::Protocol(ProtocolError::ResetWithoutClosingHandshake))) | None => {
                Err(End::Broken)
            }
            Some(Err(Error::Protocol(_))) => Err(End::Ours(CloseCode::Protocol, "protocol error")),
            Some(Err(Error::Utf8(_))) => Err(End::Ours(CloseCode::Invalid, "text is not UTF-8")),
            Some(Err(Error::Io(error))) if error.kind() == std::io::ErrorKind::OutOfMemory => {
                self.exchange.metrics.refused.bytes.inc();
                Err(End::Ours(CloseCode::Again, "too many bytes in flight"))
            }
            Some(Err(Error::Io(_))) if self.socket.stream().is_late() => {
                self.exchange.metrics.refused.late.inc();
                let why = "the message did not arrive in time";
                Err(End::Ours(CloseCode::Policy, why))
            }
            Some(Err(_)) => Err(End::Broken),
        }
    }

    async fn message(&mut self, mut bytes: Bytes, share: Option<Share>) -> Result<(), End> {
        let Ok(header) = frame::strip(&bytes) else {
            self.exchange.metrics.refused.malformed.inc();
            return self
                .malformed(Reply::bad_request(
                    &[],
                    "the message does not begin with the header 0",
                ))
                .await;
        };
        let message = match self.exchange.parse(self.source, bytes.split_off(header)) {
            Ok(message) => message,
            Err(reply) => return self.malformed(reply).await,
        };
        self.malformed = 0;

        match self.accept(message, share) {
            Some(reply) => self.write(reply).await,
            None => Ok(()),
        }
    }

    /// Puts a message into its agent's backlog, or returns the reply that it gets at once.
    fn accept(&mut self, message: AgentMessage, share: Option<Share>) -> Option<Reply> {
        let (exchange, uid) = (self.exchange, message.heard.uid);
        let heard = Heard {
            is_fetching: self.agents.get(&uid).is_some_and(|it| it.fetches > 0),
            ..message.heard
        };
        if !self.backlogs.contains(&uid)
            && let Some(reply) = exchange.answer_idle(&heard)
        {
            self.meet(uid);
            self.consider_moving();
            return Some(reply);
        }

        if self.agents.len() >= exchange.limits.agents_per_connection
            && !self.agents.contains_key(&uid)
        {
            exchange.metrics.refused.agents.inc();
            let why = "too many agents on one connection (limit agents_per_connection)";
            return Some(Reply::bad_request(uid.as_bytes(), why));
        }
        let Some(share) = share.or_else(|| self.socket.stream().take(message.bytes.len())) else {
            exchange.metrics.refused.bytes.inc();
            return Some(Refusal::Overloaded.reply(uid.as_bytes()));
        };

        exchange.hold(self.source, uid);
        let last_config = &mut self.agents.entry(uid).or_default().last_config;
        let hold_until = Instant::now() + exchange.limits.passing_state_hold;
        self.backlogs.push(message, share, last_config, hold_until);
        None
    }

    /// Called at an idle heartbeat. After two in a row the agent has nothing pending, and its whole timeout to reconnect.
    fn consider_moving(&mut self) {
        let exchange = self.exchange;
        if std::mem::replace(&mut self.was_idle, true)
            && self.agents.len() == 1
            && self.move_at.is_none()
            && let Ok(permit) = exchange.sessions.moves.try_acquire()
        {
            permit.forget();
            // By then the leader knows this heartbeat's sequence number, and does not ask for the full state.
            self.move_at = Some(Instant::now() + 3 * exchange.limits.presence_every);
        }
    }

    /// Starts the reports that are due. Their bytes count until they are done. Without `now`, none is held.
    fn start_reports(&mut self, now: Option<Instant>) {
        while let Some((message, shares)) = self.backlogs.pop(now) {
            let (exchange, source, uid) = (self.exchange, self.source, message.heard.uid);
            let work = async move {
                let _shares_of_the_budget = shares;
                Done::Message(uid, exchange.respond(source, message).await)
            };
            self.busy.push(work.boxed());
        }
    }

    async fn malformed(&mut self, reply: Reply) -> Result<(), End> {
        self.malformed += 1;
        self.write(reply).await?;
        if self.malformed < self.exchange.limits.malformed_in_a_row {
            return Ok(());
        }
        Err(End::Ours(CloseCode::Policy, "too many malformed messages"))
    }

    /// Answers whatever else is done, too: agents of one connection whose changes were stored together share one write.
    async fn all_done(&mut self, first: Done) -> Result<(), End> {
        self.done(first).await?;
        while let Some(Some(next)) = self.busy.next().now_or_never() {
            self.done(next).await?;
        }
        in_time(self.exchange, self.socket.flush()).await
    }

    async fn done(&mut self, done: Done) -> Result<(), End> {
        (self.was_idle, self.move_at) = (false, None);
        match &done {
            Done::Message(uid, _) => self.backlogs.reported(uid),
            Done::Pull(uid, _) => {
                if let Some(peer) = self.agents.get_mut(uid) {
                    peer.fetches = peer.fetches.saturating_sub(1);
                }
            }
        }

        let mut outcome = match done {
            Done::Pull(_, None) => return Ok(()),
            Done::Pull(_, Some(outcome)) | Done::Message(_, Ok(outcome)) => outcome,
            Done::Message(uid, Err(refusal)) => {
                return self.queue(refusal.reply(uid.as_bytes())).await;
            }
        };
        if let Some(uid) = outcome.uid {
            self.agents.entry(uid).or_default().has_left |= outcome.left;
        }
        if let Some(moved) = outcome.moved {
            self.meet(moved);
        }
        for at in 0..outcome.replies.len() {
            if let Some(unwritten) = self.exchange.at_write(&mut outcome) {
                self.fetch(unwritten.uid, Some(unwritten));
            }
            self.queue(outcome.replies[at].clone()).await?;
        }
        if outcome.disconnect {
            Err(End::Ours(CloseCode::Policy, "closed by the server"))
        } else {
            Ok(())
        }
    }

    fn obey(&mut self, order: Order) -> Result<(), End> {
        match order {
            Order::Close => Err(End::Ours(CloseCode::Policy, "closed by the server")),
            Order::Pull(uid) => {
                self.fetch(uid, None);
                Ok(())
            }
        }
    }

    /// Starts to fetch what is pending for an agent, after giving back an offer that has expired.
    fn fetch(&mut self, uid: Uid, expired: Option<Unwritten>) {
        if let Some(peer) = self.agents.get_mut(&uid) {
            peer.fetches += 1;
        }

        let (exchange, source) = (self.exchange, self.source);
        let work = async move { Done::Pull(uid, exchange.pull(source, uid, expired).await) };
        self.busy.push(work.boxed());
    }

    /// The agent can be reached here from now on.
    fn meet(&mut self, uid: Uid) {
        if let Entry::Vacant(new) = self.agents.entry(uid) {
            new.insert(Peer::default());
            self.exchange.hold(self.source, uid);
        }
    }

    fn next_check(&self) -> Instant {
        let limits = &self.exchange.limits;
        let silence = if self.pinged {
            limits.ws_read_timeout
        } else {
            limits.ws_ping.min(limits.ws_read_timeout)
        };
        let next = self.heard + silence;
        [self.drain_at, self.move_at, self.backlogs.held_until()]
            .into_iter()
            .flatten()
            .fold(next, Instant::min)
    }

    async fn check(&mut self) -> Result<(), End> {
        let now = Instant::now();
        if self.drain_at.is_some_and(|at| at <= now) {
            return Err(End::Ours(CloseCode::Away, "the server is shutting down"));
        }
        if self.move_at.take_if(|at| *at <= now).is_some() && self.busy.is_empty() {
            self.exchange.metrics.rebalanced.inc();
            return Err(End::Ours(CloseCode::Away, "rebalancing connections"));
        }
        let limits = &self.exchange.limits;
        if now >= self.heard + limits.ws_read_timeout {
            self.exchange.metrics.silent.inc();
            return Err(End::Broken);
        }
        if now >= self.heard + limits.ws_ping && !self.pinged {
            self.pinged = true;
            return in_time(self.exchange, self.socket.ping()).await;
        }
        Ok(())
    }

    async fn write(&mut self, reply: Reply) -> Result<(), End> {
        let write = async {
            self.socket.queue(&reply).await?;
            self.socket.flush().await
        };
        in_time(self.exchange, write).await
    }

    /// Written with the next flush; an offer at once, since its grant has just been looked at.
    async fn queue(&mut self, reply: Reply) -> Result<(), End> {
        if reply.is_offer() {
            return self.write(reply).await;
        }
        in_time(self.exchange, self.socket.queue(&reply)).await
    }

    /// The closing handshake, whoever began it.
    async fn farewell(&mut self, end: End) {
        match end {
            End::Broken => {}
            End::Peer(_) => {
                let _late = timeout(LINGER, async {
                    while let Some(Ok(_)) = self.socket.next().await {}
                })
                .await;
            }
            End::Ours(code, reason) => {
                let frame = CloseFrame {
                    code,
                    reason: reason.into(),
                };
                if !matches!(timeout(LINGER, self.socket.close(frame)).await, Ok(Ok(()))) {
                    return;
                }
                if code == CloseCode::Away {
                    let _late = timeout(LINGER, self.last_words()).await;
                } else {
                    let _late = timeout(LINGER, self.socket.discard()).await;
                }
            }
        }
    }

    /// Hears what the peer had sent before it saw our Close frame. Nothing can be answered any more, but a number
    /// that was not heard is a lost message to whoever serves this agent next, and costs a full state.
    async fn last_words(&mut self) {
        while self.has_room()
            && let Some(Ok(message)) = self.socket.next().await
        {
            let share = self.socket.stream().message();
            let Message::Binary(mut bytes) = message else {
                continue;
            };
            let Ok(header) = frame::strip(&bytes) else {
                continue;
            };
            if let Ok(message) = self.exchange.parse(self.source, bytes.split_off(header)) {
                let _unwritten = self.accept(message, share);
            }
        }
        self.socket.discard().await;
    }
}

/// A write, of a peer that has to take it within the limit.
async fn in_time<L>(
    exchange: &Exchange<L>,
    write: impl Future<Output = Result<(), Error>>,
) -> Result<(), End> {
    match timeout(exchange.limits.write_timeout, write).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(Error::ConnectionClosed | Error::AlreadyClosed)) => Err(End::Peer(None)),
        Ok(Err(_)) => Err(End::Broken),
        Err(_) => {
            exchange.metrics.slow.inc();
            Err(End::Broken)
        }
    }
}
