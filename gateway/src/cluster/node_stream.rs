//! The handle through which a gateway sends to one node. `driver` keeps the stream behind it open.

mod driver;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use proto::edge::{Ask, Closed, RegionLoad, Report, Samples, Upward, answered, upward};
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use super::metrics::StreamStats;
use super::node_route::NodeRoute;
use super::{Cluster, trace};

/// With more messages waiting for the stream, samples are dropped: they must not delay reports.
const BACKLOG_FOR_SAMPLES: usize = 32;

pub struct NodeStream {
    address: String,
    /// Replaced on each reconnect.
    route: ArcSwap<NodeRoute>,
    state: Mutex<State>,
    next: AtomicU64,
    /// The gateway's uptime at the node's last message, or 0 while the stream is down.
    last_seen_ms: AtomicU64,
    breaks: AtomicU64,
    stop: CancellationToken,
}

#[derive(Default)]
struct State {
    /// ID of the node at the other end.
    node: u64,
    queues: Option<Queues>,
    pending: HashMap<u64, oneshot::Sender<answered::Result>>,
    /// The groups whose replica on the node has been sent this gateway's sessions.
    introduced: BTreeSet<u32>,
    /// The groups for which the node says that it runs no replica.
    not_hosted: BTreeSet<u32>,
    region_load: Option<RegionLoad>,
}

#[derive(Clone)]
struct Queues {
    reports: mpsc::Sender<Ask>,
    others: mpsc::Sender<upward::What>,
    /// A separate queue, so that thousands of disconnects do not delay the presence of the remaining agents.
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
        let stream = Arc::new(NodeStream {
            route: ArcSwap::from_pointee(NodeRoute::direct(&cluster.config, &address)),
            address,
            state: Mutex::default(),
            next: AtomicU64::new(1),
            last_seen_ms: AtomicU64::new(0),
            breaks: AtomicU64::new(0),
            stop: stop.child_token(),
        });
        let task = stream.clone();
        tokio::spawn(supervise::task("node-stream", async move {
            task.stop.run_until_cancelled(task.run(&cluster)).await;
            task.reset();
        }));
        stream
    }

    /// Closes the stream for good.
    pub fn end(&self) {
        self.stop.cancel();
    }

    /// The node's `host:port`.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// The node at the other end, while the stream is established.
    pub fn node(&self) -> Option<u64> {
        let state = self.state.lock();
        (state.queues.is_some() && state.node != 0).then_some(state.node)
    }

    pub fn last_seen_ms(&self) -> u64 {
        self.last_seen_ms.load(Ordering::Relaxed)
    }

    pub(super) fn stats(&self) -> StreamStats {
        let state = self.state.lock();
        let (reports_queued, messages_queued) = state.queues.as_ref().map_or((0, 0), |queues| {
            let messages = queued(&queues.others) + queued(&queues.closes);
            (queued(&queues.reports), messages)
        });
        StreamStats {
            node: state.node,
            connected: state.queues.is_some(),
            passed_on: state.queues.is_some() && self.route().is_relayed(),
            last_seen_ms: self.last_seen_ms(),
            reports_queued,
            messages_queued,
            unanswered: state.pending.len(),
            breaks: self.breaks.load(Ordering::Relaxed),
        }
    }

    /// Records that the node has replicas of these groups. Returns those that still need this gateway's sessions.
    pub fn introduce(&self, groups: BTreeSet<u32>) -> BTreeSet<u32> {
        let mut state = self.state.lock();
        if state.queues.is_none() {
            return BTreeSet::new();
        }
        // A leader names a new member before that has started its replica, which would miss the introduction.
        let groups = &groups - &state.not_hosted;
        let new = &groups - &state.introduced;
        state.introduced = groups;
        new
    }

    /// The node's response to the last `Load`, once.
    pub fn take_region_load(&self) -> Option<RegionLoad> {
        self.state.lock().region_load.take()
    }

    /// For calls beside the stream.
    pub fn route(&self) -> NodeRoute {
        NodeRoute::clone(&self.route.load())
    }

    /// Returns `None` if the stream ends first. The node may then have handled the report or not.
    pub async fn ask(&self, report: Report) -> Option<answered::Result> {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let (answer, answered) = oneshot::channel();
        let queues = {
            let mut state = self.state.lock();
            let queues = state.queues.clone()?;
            state.pending.insert(id, answer);
            queues
        };
        let _guard = PendingGuard { stream: self, id };
        let ask = Ask {
            id,
            report: Some(report),
            traceparent: trace::traceparent(),
        };
        queues.reports.send(ask).await.ok()?;
        answered.await.ok()
    }

    /// Sends a message that has no response. It is dropped if the stream is down.
    pub async fn tell(&self, what: upward::What) {
        let queues = self.state.lock().queues.clone();
        if let Some(queues) = queues {
            let _closed = queues.others.send(what).await;
        }
    }

    /// Sends samples unless the stream is down or has a backlog. Returns whether they were sent.
    pub fn offer(&self, samples: Samples) -> bool {
        let stream = (self.state.lock().queues.as_ref()).and_then(|it| it.stream.upgrade());
        let stream = stream.filter(|stream| queued(stream) < BACKLOG_FOR_SAMPLES);
        stream.is_some_and(|it| it.try_send(message(upward::What::Samples(samples))).is_ok())
    }

    /// Reports that an agent has disconnected. It is dropped if the stream is down.
    pub async fn close(&self, closed: Closed) {
        let queues = self.state.lock().queues.clone();
        if let Some(queues) = queues {
            let _closed = queues.closes.send(closed).await;
        }
    }

    /// Marks the stream as down, and fails the pending requests.
    fn reset(&self) {
        let mut state = self.state.lock();
        state.queues = None;
        state.pending.clear();
        state.introduced.clear();
        state.region_load = None;
        self.last_seen_ms.store(0, Ordering::Relaxed);
    }
}

/// Removes a pending request when its caller stops waiting.
struct PendingGuard<'a> {
    stream: &'a NodeStream,
    id: u64,
}

impl Drop for PendingGuard<'_> {
    fn drop(&mut self) {
        self.stream.state.lock().pending.remove(&self.id);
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
