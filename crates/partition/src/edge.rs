//! A node's end of one gateway's stream. Nodes run it over gRPC, and the simulator over its own links.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt, Stream, StreamExt};
use proto::batch::batches;
use proto::edge::refused::Kind;
use proto::edge::{
    Answered, Answers, Ask, Closed, Downward, Notice, Notices, Presence, Presences, Refused,
    Report, Routes, Upward, answered, downward, upward,
};
use proto::kept_configs::KeptConfigs;
use proto::uid::Uid;
use tokio::sync::broadcast::{self, error::RecvError};
use tokio::sync::{Semaphore, mpsc};
use tonic::Status;

use crate::leader::{Error, LinkChange, Partition, chain};
use crate::ledger::Leadership;
use crate::runtime::{Instant, sleep};

/// The most responses in one message.
const BATCH_MAX: usize = 512;

/// Routes are checked for changes this often. Unchanged ones are sent as a heartbeat.
const ROUTES_POLL: Duration = Duration::from_millis(100);
const HEARTBEAT: Duration = Duration::from_secs(1);

/// A gateway that has not reconnected within this time is taken to have lost its agents' connections.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// What the stream of one gateway needs from its node.
pub trait Host: Send + Sync + 'static {
    /// The gateway's name.
    fn gateway(&self) -> &str;
    /// From the gateway's `Hello`.
    fn kept_config_bytes(&self) -> u32;
    /// Whether the gateway has an open stream. It may reconnect before its old one ends.
    fn is_connected(&self) -> bool;
    /// All of the node's replicas.
    fn hosted(&self) -> Vec<Arc<Partition>>;
    /// The node's replicas in the gateway's region.
    fn replicas(&self) -> Vec<Arc<Partition>>;
    fn replica_of(&self, uid: Uid) -> Option<Arc<Partition>>;
    /// Groups agents by their replica, and drops those that have none here.
    fn split(&self, agents: Vec<(Uid, Presence)>) -> Vec<(Arc<Partition>, Vec<Presence>)>;
    fn routes(&self) -> Routes;
    fn notices(&self) -> broadcast::Receiver<Arc<Vec<Notice>>>;
    /// Announces all pending work again. The gateway was too slow for `missed` batches of notices.
    fn resend_pending(&self, missed: u64);
    /// Stores the changes in the background.
    fn store(&self, partition: &Arc<Partition>, changes: Vec<(Uid, LinkChange)>);
    fn spawn(&self, traceparent: &str, work: impl Future<Output = ()> + Send + 'static);
    /// Checks the report's token.
    fn admit(&self, report: &Report) -> Result<(), TokenRefused>;
    /// Counts a report that was refused because too many are in progress.
    fn count_shed(&self);
    /// Handles a message that is not about agents' sessions. The response is dropped if the stream has a backlog.
    fn handle(&self, message: upward::What) -> Option<downward::What>;
}

pub struct GatewayStream<H> {
    pub host: H,
    pub down: mpsc::Sender<Result<Downward, Status>>,
    pub answers: mpsc::Sender<Answered>,
    /// Limits the reports in progress.
    pub permits: Arc<Semaphore>,
}

impl<H: Host> GatewayStream<H> {
    /// Serves until either direction ends. `answered` receives from `answers`. Call [`disconnected`] afterwards.
    pub async fn serve(
        &self,
        incoming: impl Stream<Item = Upward> + Send,
        answered: mpsc::Receiver<Answered>,
    ) {
        set_reachable(&self.host, true);
        let mut parts = FuturesUnordered::new();
        parts.push(self.receive(incoming).boxed());
        parts.push(self.send_responses(answered).boxed());
        parts.push(self.send_notices().boxed());
        parts.push(self.send_routes().boxed());
        parts.push(self.down.closed().boxed());
        parts.next().await;
    }

    /// Closes the stream.
    pub fn into_host(self) -> H {
        self.host
    }

    /// [`Self::serve`] notices a closed stream and ends all senders.
    pub async fn send(&self, what: downward::What) {
        let _closed = self.down.send(Ok(Downward { what: Some(what) })).await;
    }

    /// Handles each message without waiting, so that a slow one delays no other.
    async fn receive(&self, incoming: impl Stream<Item = Upward>) {
        let mut incoming = pin!(incoming);
        while let Some(message) = incoming.next().await {
            match message.what {
                Some(upward::What::Asks(asks)) => {
                    for ask in asks.asks {
                        self.dispatch(ask);
                    }
                }
                Some(upward::What::Presences(presences)) => self.record_presence(&presences),
                Some(upward::What::Closed(closed)) => self.closed(&closed),
                Some(other) => {
                    if let Some(response) = self.host.handle(other) {
                        let _full = self.down.try_send(Ok(Downward {
                            what: Some(response),
                        }));
                    }
                }
                None => {}
            }
        }
    }

    /// Handles a report in a task of its own, or refuses it at once.
    ///
    /// A refusal is dropped if the response queue is full, and the gateway then times out. Waiting instead could deadlock
    /// with a gateway that is waiting to send.
    pub fn dispatch(&self, request: Ask) {
        let id = request.id;
        let refuse = |kind, why: &str| _ = self.answers.try_send(refusal(id, kind, why));
        let uid = (request.report.as_ref()).map(|it| Uid::from_wire(&it.instance_uid));
        let (Some(report), Some(Ok(uid))) = (request.report, uid) else {
            return refuse(Kind::Rejected, "the agent's instance UID is invalid");
        };
        if let Err(TokenRefused(why)) = self.host.admit(&report) {
            return refuse(Kind::Rejected, &why);
        }
        let Ok(permit) = self.permits.clone().try_acquire_owned() else {
            self.host.count_shed();
            return refuse(Kind::Overloaded, "");
        };
        let Some(partition) = self.host.replica_of(uid) else {
            return refuse(Kind::NotLeader, "");
        };
        let answers = self.answers.clone();
        self.host.spawn(&request.traceparent, async move {
            let response = match partition.report(report.into()).await {
                Ok(answer) => {
                    let result = Some(answered::Result::Answer(answer));
                    Answered { id, result }
                }
                Err(error) => {
                    if kind(&error) == Kind::Unknown {
                        tracing::warn!(%uid, error = %chain(&error), "a report was not handled");
                    }
                    refusal(id, kind(&error), &error.to_string())
                }
            };
            // If the stream has ended, the gateway sends the report again.
            let _closed = answers.send(response).await;
            drop(permit);
        });
    }

    async fn send_responses(&self, mut queued: mpsc::Receiver<Answered>) {
        let mut responses = Vec::new();
        let mut kept = KeptConfigs::new(self.host.kept_config_bytes());
        while queued.recv_many(&mut responses, BATCH_MAX).await > 0 {
            kept.omit(&mut responses);
            for answers in batches(std::mem::take(&mut responses)) {
                self.send(downward::What::Answers(Answers { answers }))
                    .await;
            }
        }
    }

    pub fn record_presence(&self, presences: &Presences) {
        if presences.turned_away {
            for partition in self.host.replicas() {
                partition.record_gateway_overload();
            }
        }
        let agents = presences.agents.iter().cloned();
        let agents = agents.filter_map(|it| Some((Uid::from_wire(&it.instance_uid).ok()?, it)));
        for (partition, batch) in self.host.split(agents.collect()) {
            if presences.introduction {
                partition.record_sessions(self.host.gateway(), &batch);
            } else {
                let back = partition.record_presence(self.host.gateway(), &batch);
                self.host.store(&partition, back);
            }
        }
    }

    fn closed(&self, closed: &Closed) {
        if let Ok(uid) = Uid::from_wire(&closed.instance_uid)
            && let Some(partition) = self.host.replica_of(uid)
        {
            let change = partition.closed(uid, closed.connection, closed.clean);
            self.host.store(&partition, Vec::from_iter(change));
        }
    }

    pub async fn send_notices(&self) {
        let (gateway, mut notices) = (self.host.gateway(), self.host.notices());
        // The gateway missed the notices sent while it had no stream, and would keep responding from memory.
        self.host.resend_pending(0);
        let mut announced = Vec::new();
        loop {
            match notices.recv().await {
                // They are about agents of another region, and would only load the WAN.
                Ok(_) if self.host.replicas().is_empty() => {}
                Ok(batch) => {
                    // A gateway need not be told that it has taken over a session.
                    let is_due = |it: &&Notice| it.holder.is_empty() || it.holder != gateway;
                    let notices: Vec<Notice> = batch.iter().filter(is_due).cloned().collect();
                    if !notices.is_empty() {
                        self.announce_leadership(&mut announced).await;
                        self.send(downward::What::Notices(Notices { notices }))
                            .await;
                    }
                }
                Err(RecvError::Lagged(missed)) => self.host.resend_pending(missed),
                Err(RecvError::Closed) => return,
            }
        }
    }

    /// Sends the routes at once if a replica's role has changed. If a new leader's notice overtook them, the gateway would ask
    /// the deposed leader, which may know of no pending work, and would then forget the notice.
    async fn announce_leadership(&self, announced: &mut Vec<Leadership>) {
        let replicas = self.host.replicas();
        let current = Vec::from_iter(replicas.iter().map(|it| it.ledger.leadership()));
        if current != *announced {
            *announced = current;
            let routes = self.host.routes();
            self.send(downward::What::Routes(routes)).await;
        }
    }

    async fn send_routes(&self) {
        let (mut last, mut at) = (Routes::default(), Instant::now());
        loop {
            let routes = self.host.routes();
            if routes != last || at.elapsed() >= HEARTBEAT {
                (last, at) = (routes.clone(), Instant::now());
                self.send(downward::What::Routes(routes)).await;
            }
            // The streams of all gateways share one wake-up.
            sleep(Instant::now().until_multiple_of(ROUTES_POLL)).await;
        }
    }
}

/// Tells the replicas that a stream has ended, and later that its gateway is gone, unless it has reconnected.
pub async fn disconnected(host: impl Host) {
    // The gateway may be reconnecting concurrently, so repeat until the stored value is current.
    loop {
        let is_connected = host.is_connected();
        set_reachable(&host, is_connected);
        if is_connected == host.is_connected() {
            break;
        }
    }
    sleep(RECONNECT_TIMEOUT).await;
    if !host.is_connected() {
        for partition in host.hosted() {
            partition.gateway_gone(host.gateway());
        }
    }
}

fn set_reachable(host: &impl Host, is_connected: bool) {
    for partition in host.hosted() {
        partition.set_gateway_reachable(host.gateway(), is_connected);
    }
}

fn refusal(id: u64, kind: Kind, why: &str) -> Answered {
    let (kind, why) = (kind.into(), why.to_owned());
    let result = Some(answered::Result::Refused(Refused { kind, why }));
    Answered { id, result }
}

fn kind(error: &Error) -> Kind {
    match error {
        Error::Uid(_) | Error::Token { .. } | Error::OtherUser { .. } => Kind::Rejected,
        Error::Overloaded { .. } => Kind::Overloaded,
        _ if error.is_leaderless() => Kind::NotLeader,
        _ => Kind::Unknown,
    }
}

/// With the explanation that goes to the agent.
pub struct TokenRefused(pub String);
