//! The connection to one node: asks go up together, answers and news come down. Made again whenever it breaks.

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use arc_swap::ArcSwap;
use proto::batch::{self, batches};
use proto::cluster_id::ClusterId;
use proto::edge::edge_client::EdgeClient;
use proto::edge::{Ask, Asks, Closed, Hello, Report, Samples, Upward, answered, downward, upward};
use rand::Rng;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::Request;
use tonic::metadata::MetadataMap;

use super::metrics::Held;
use super::node_route::{self, NodeRoute};
use super::{Cluster, trace};

/// A node says where everything is each second: silent for so long, it is gone.
const SILENT: Duration = Duration::from_secs(4);

/// After a line broke, with as much again by chance; longer each time, up to the second.
const AGAIN: Duration = Duration::from_millis(50);
const AGAIN_MAX: Duration = Duration::from_secs(2);

/// A stream reconnects after this long, plus up to 25% jitter, so that both ends present their certificates again. It must
/// be well below the age at which a node closes the stream.
const RENEW: Duration = Duration::from_secs(3600);
const RENEWED: &str = "periodic reconnect";
const DIRECT: &str = "the node is directly reachable again";

/// Messages before the first that says where everything is, which a node sends at once.
const EARLY: usize = 64;

/// Messages that wait to be sent; beyond it reports wait for their turn, and are given up by their own time.
const WAITING: usize = 1024;

/// Asks that go into one message.
const TOGETHER: usize = 512;

/// With more messages waiting for the stream, samples are dropped: they must not delay reports.
const BACKLOG_FOR_SAMPLES: usize = 32;

/// To one node.
pub struct NodeStream {
    address: String,
    /// Another one each time the line is made.
    node_route: ArcSwap<NodeRoute>,
    state: Mutex<State>,
    next: AtomicU64,
    /// When the node said something last, in milliseconds of the gateway's clock; 0: not since the line was made.
    heard_ms: AtomicU64,
    breaks: AtomicU64,
    stop: CancellationToken,
}

#[derive(Default)]
struct State {
    /// ID of the node at the other end.
    node: u64,
    up: Option<Up>,
    asked: HashMap<u64, oneshot::Sender<answered::Result>>,
    /// The groups whose replica at the other end knows where this gateway's conversations stand.
    introduced: BTreeSet<u32>,
    /// The groups for which the node says that it runs no replica.
    not_hosted: BTreeSet<u32>,
}

#[derive(Clone)]
struct Up {
    asks: mpsc::Sender<Ask>,
    others: mpsc::Sender<upward::What>,
    /// In a queue of their own: when thousands leave together, what is said of those who stay is not behind them.
    closes: mpsc::Sender<Closed>,
    /// The stream that those three queues feed.
    stream: mpsc::WeakSender<Upward>,
}

impl NodeStream {
    /// Begins to connect.
    pub fn start(
        cluster: Arc<Cluster>,
        address: String,
        stop: &CancellationToken,
    ) -> Arc<NodeStream> {
        let node_stream = Arc::new(NodeStream {
            node_route: ArcSwap::from_pointee(NodeRoute::to(&cluster.config, &address)),
            address,
            state: Mutex::default(),
            next: AtomicU64::new(1),
            heard_ms: AtomicU64::new(0),
            breaks: AtomicU64::new(0),
            stop: stop.child_token(),
        });
        let keeping = node_stream.clone();
        tokio::spawn(async move {
            keeping
                .stop
                .run_until_cancelled(keeping.keep(&cluster))
                .await;
            keeping.fall_silent();
        });
        node_stream
    }

    /// It is not made again.
    pub fn end(&self) {
        self.stop.cancel();
    }

    /// Makes it again whenever it breaks: directly, or through another node where no word arrives directly.
    async fn keep(&self, cluster: &Cluster) -> ! {
        let (mut pause, mut told, mut unreached) = (AGAIN, String::new(), false);
        loop {
            let renew = RENEW.mul_f64(rand::rng().random_range(1.0..1.25));
            let round = match unreached && node_route::is_cut_off(&self.address).await {
                true => cluster.way_round(&self.address),
                false => None,
            };
            let goes_round = round.is_some();
            let why = match round {
                None => {
                    let node_route = NodeRoute::to(&cluster.config, &self.address);
                    self.hold(cluster, node_route, renew).await
                }
                Some(node_route) => tokio::select! {
                    why = self.hold(cluster, node_route, renew) => why,
                    () = node_route::answers(&cluster.config, &self.address) => DIRECT.to_owned(),
                },
            };
            let heard = self.fall_silent();
            unreached = !heard && !goes_round;
            tracing::debug!(
                address = self.address,
                why,
                "cannot open a stream to a node"
            );
            if why == RENEWED || why == DIRECT {
                pause = AGAIN;
                continue;
            }
            if heard {
                self.breaks.fetch_add(1, Ordering::Relaxed);
                tracing::warn!(address = self.address, why, "lost the stream to a node");
                pause = AGAIN;
            } else if unreached && why != told {
                // Perhaps it refuses this gateway: that is for a person to mend.
                tracing::warn!(address = self.address, why, "a node is unreachable");
                told = why;
            }
            let chance = rand::rng().random_range(1.0..2.0);
            tokio::time::sleep(pause.mul_f64(chance)).await;
            pause = (pause * 2).min(AGAIN_MAX);
        }
    }

    /// Where its node is, as `host:port`.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Does it stand, and reach this node?
    pub fn reaches(&self, node: u64) -> bool {
        let state = self.state();
        state.node == node && state.up.is_some()
    }

    /// The node at the other end; none while the line does not stand.
    pub fn node(&self) -> Option<u64> {
        let state = self.state();
        state
            .up
            .as_ref()
            .map(|_| state.node)
            .filter(|node| *node != 0)
    }

    /// When the node said something last, on the gateway's clock.
    pub fn heard_ms(&self) -> u64 {
        self.heard_ms.load(Ordering::Relaxed)
    }

    /// What it holds now.
    pub(super) fn held(&self) -> Held {
        let state = self.state();
        let (reports_queued, messages_queued) = state.up.as_ref().map_or((0, 0), |up| {
            let messages = queued(&up.others) + queued(&up.closes);
            (queued(&up.asks), messages)
        });
        Held {
            node: state.node,
            connected: state.up.is_some(),
            passed_on: state.up.is_some() && self.node_route().beyond.is_some(),
            heard_ms: self.heard_ms(),
            reports_queued,
            messages_queued,
            unanswered: state.asked.len(),
            breaks: self.breaks.load(Ordering::Relaxed),
        }
    }

    /// The node has replicas of these groups: those of them to which this gateway is unknown. From now on it is known to
    /// all of them.
    pub fn introduce(&self, groups: BTreeSet<u32>) -> BTreeSet<u32> {
        let mut state = self.state();
        if state.up.is_none() {
            return BTreeSet::new();
        }
        // A leader names a new member before that has started its replica, which would miss the introduction.
        let groups = &groups - &state.not_hosted;
        let unheard = &groups - &state.introduced;
        state.introduced = groups;
        unheard
    }

    /// For calls beside the stream.
    pub fn node_route(&self) -> NodeRoute {
        NodeRoute::clone(&self.node_route.load())
    }

    /// Asks the node. None: the line broke, or the node has gone; whether it has handled the report is not known.
    pub async fn ask(&self, report: Report) -> Option<answered::Result> {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let (answer, answered) = oneshot::channel();
        let up = {
            let mut state = self.state();
            let up = state.up.clone()?;
            state.asked.insert(id, answer);
            up
        };
        let _forgotten = Forget {
            node_stream: self,
            id,
        };
        let ask = Ask {
            id,
            report: Some(report),
            traceparent: trace::traceparent(),
        };
        up.asks.send(ask).await.ok()?;
        answered.await.ok()
    }

    /// Tells the node something that needs no answer. What cannot be told is lost.
    pub async fn tell(&self, what: upward::What) {
        let up = self.state().up.clone();
        if let Some(up) = up {
            let _broke = up.others.send(what).await;
        }
    }

    /// Sends samples unless the stream is down or has a backlog. Returns whether they were sent.
    pub fn offer(&self, samples: Samples) -> bool {
        let stream = self.state().up.as_ref().and_then(|up| up.stream.upgrade());
        stream.is_some_and(|stream| {
            queued(&stream) < BACKLOG_FOR_SAMPLES
                && stream
                    .try_send(message(upward::What::Samples(samples)))
                    .is_ok()
        })
    }

    /// Tells the node that a connection has ended, as [`NodeStream::tell`].
    pub async fn close(&self, closed: Closed) {
        let up = self.state().up.clone();
        if let Some(up) = up {
            let _broke = up.closes.send(closed).await;
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Drops what waits for an answer. Says whether the node had been heard.
    fn fall_silent(&self) -> bool {
        let mut state = self.state();
        state.up = None;
        state.asked.clear();
        state.introduced.clear();
        self.heard_ms.swap(0, Ordering::Relaxed) > 0
    }

    /// Connects, and serves the stream until it breaks or is due to reconnect. Returns the reason.
    async fn hold(&self, cluster: &Cluster, node_route: NodeRoute, renew: Duration) -> String {
        let (up, said) = mpsc::channel(WAITING);
        let id = cluster.id();
        let hello = Hello {
            gateway: cluster.config.name.clone(),
            cluster: cluster.config.cluster.clone(),
            protocol: proto::protocol::LOWEST,
            protocol_highest: proto::protocol::HIGHEST,
            cluster_id: id.map(ClusterId::bytes).unwrap_or_default(),
            incarnation: id.map_or(0, ClusterId::incarnation),
            region: cluster.config.region.clone(),
        };
        if up.try_send(message(upward::What::Hello(hello))).is_err() {
            return "cannot write to the stream".to_owned();
        }
        let mut client = EdgeClient::new(node_route.channel())
            .max_decoding_message_size(batch::BYTES_MAX)
            .max_encoding_message_size(batch::BYTES_MAX);
        let mut headers = http::HeaderMap::new();
        node_route.mark(&mut headers);
        self.node_route.store(Arc::new(node_route.clone()));
        let mut conversation = Request::new(ReceiverStream::new(said));
        *conversation.metadata_mut() = MetadataMap::from_headers(headers);
        let connecting = client.converse(conversation);
        let mut down = match tokio::time::timeout(SILENT, connecting).await {
            Ok(Ok(answer)) => answer.into_inner(),
            Ok(Err(status)) => return status.message().to_owned(),
            Err(_) => return "the node is not responding".to_owned(),
        };
        let (asks, mut asked) = mpsc::channel(WAITING);
        let (others, mut other) = mpsc::channel(WAITING);
        let (closes, mut closed) = mpsc::channel(WAITING);
        let to = Up {
            asks,
            others,
            closes,
            stream: up.downgrade(),
        };
        let (asks_up, others_up, closes_up) = (up.clone(), up.clone(), up);
        let sending_asks = async move {
            loop {
                let mut asks = Vec::new();
                let mut broke = asked.recv_many(&mut asks, TOGETHER).await == 0;
                for asks in batches(asks) {
                    let asks = message(upward::What::Asks(Asks { asks }));
                    broke = broke || asks_up.send(asks).await.is_err();
                }
                if broke {
                    return "cannot send requests".to_owned();
                }
            }
        };
        let sending_others = async move {
            while let Some(what) = other.recv().await {
                if others_up.send(message(what)).await.is_err() {
                    break;
                }
            }
            "cannot send messages".to_owned()
        };
        // One message each, as nodes have always read them.
        let sending_closes = async move {
            while let Some(closed) = closed.recv().await {
                let closed = message(upward::What::Closed(closed));
                if closes_up.send(closed).await.is_err() {
                    break;
                }
            }
            "cannot send disconnect notifications".to_owned()
        };
        let hearing = async {
            // What comes before it has said of which cluster it is.
            let mut early = Some(Vec::new());
            let mut node = 0;
            loop {
                let heard = match tokio::time::timeout(SILENT, down.message()).await {
                    Ok(Ok(Some(heard))) => heard,
                    Ok(Ok(None)) => return "the node closed the stream".to_owned(),
                    Ok(Err(status)) => return status.message().to_owned(),
                    Err(_) => return format!("silent for {SILENT:?}"),
                };
                let Some(what) = heard.what else { continue };
                if let downward::What::Routes(routes) = &what {
                    node = routes.node;
                }
                if let Err(why) = cluster.hears(&node_route, node) {
                    return why;
                }
                if let downward::What::Routes(routes) = &what {
                    if let Err(why) = node_route
                        .leads_to(node)
                        .and_then(|()| cluster.admit(routes))
                    {
                        return why;
                    }
                } else if let Some(early) = &mut early {
                    early.push(what);
                    if early.len() > EARLY {
                        return "the node did not identify its cluster".to_owned();
                    }
                    continue;
                }
                self.heard_ms
                    .store(cluster.now_ms().max(1), Ordering::Relaxed);
                let early = early.take().into_iter().flatten();
                for what in std::iter::once(what).chain(early) {
                    if let Err(why) = self.take(cluster, what, &to) {
                        return why;
                    }
                }
            }
        };
        tokio::select! {
            () = tokio::time::sleep(renew) => RENEWED.to_owned(),
            why = sending_asks => why,
            why = sending_others => why,
            why = sending_closes => why,
            why = hearing => why,
        }
    }

    /// Handles one message without blocking, since responses queue behind it. An error is the reason to reconnect.
    fn take(&self, cluster: &Cluster, what: downward::What, to: &Up) -> Result<(), String> {
        match what {
            downward::What::Answers(answers) => {
                let mut state = self.state();
                for answered in answers.answers {
                    let waiting = state.asked.remove(&answered.id);
                    if let (Some(waiting), Some(result)) = (waiting, answered.result) {
                        let _gone = waiting.send(result);
                    }
                }
            }
            downward::What::Notices(notices) => {
                // A dropped notice is not resent, but on a new stream the node announces all pending work again.
                if let Err(TrySendError::Full(_)) = cluster.notices.try_send(notices.notices) {
                    return Err("this gateway fell behind on notices".to_owned());
                }
            }
            downward::What::Routes(mut routes) => {
                if routes.region != cluster.config.region {
                    // The node predates regions, and has named the partitions of another one.
                    routes.groups.retain(|route| route.group == 0);
                }
                let first = {
                    let mut state = self.state();
                    let blank = routes
                        .groups
                        .iter()
                        .filter(|route| route.members.is_empty());
                    state.not_hosted = blank.map(|route| route.group).collect();
                    state.node = routes.node;
                    let first = state.up.is_none();
                    state.up.get_or_insert_with(|| to.clone());
                    first
                };
                if first {
                    tracing::info!(
                        address = self.address,
                        node = routes.node,
                        passed_on = self.node_route().beyond.is_some(),
                        "connected to a node"
                    );
                }
                cluster.take_routes(&routes);
                if first {
                    cluster.changed.send_modify(|n| *n += 1);
                }
            }
            downward::What::Tokens(tokens) => cluster.take_tokens(&tokens),
        }
        Ok(())
    }
}

/// Removes a pending request when its caller stops waiting.
struct Forget<'a> {
    node_stream: &'a NodeStream,
    id: u64,
}

impl Drop for Forget<'_> {
    fn drop(&mut self) {
        self.node_stream.state().asked.remove(&self.id);
    }
}

fn queued<T>(queue: &mpsc::Sender<T>) -> usize {
    queue.max_capacity() - queue.capacity()
}

fn message(what: upward::What) -> Upward {
    Upward { what: Some(what) }
}

#[cfg(test)]
mod tests;
