//! Tracks the gateways that are connected to this node, and the depth of their queues.

mod expiring;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::{Mutex, MutexGuard};
use partition::LinkChange;
use proto::cluster::GatewayDescription;
use proto::edge::{Answered, Downward, Load, RegionLoad};
use proto::uid::Uid;
use raft::NodeId;
use tokio::sync::{Semaphore, mpsc};
use tonic::Status;

/// The most agent reports from one gateway that may be in progress. Further ones are rejected.
pub(crate) const REPORTS: usize = 16_384;

/// The open streams of each gateway. A gateway can have several, because it may reconnect before its old stream ends.
#[derive(Default)]
pub struct Gateways {
    streams: Mutex<BTreeMap<String, Vec<Queues>>>,
    pub(crate) shed: AtomicU64,
    pub(crate) missed: AtomicU64,
    pub(crate) expiring: expiring::Expiring,
    pub(crate) unnoted: AtomicU64,
}

/// The origin and the queues of one gateway stream.
pub(crate) struct Queues {
    pub(crate) address: String,
    /// The node that relays this stream, if the gateway is not connected directly.
    pub(crate) by: Option<NodeId>,
    pub(crate) permits: Arc<Semaphore>,
    pub(crate) answers: mpsc::WeakSender<Answered>,
    pub(crate) down: mpsc::WeakSender<Result<Downward, Status>>,
    pub(crate) region: String,
    pub(crate) signs: Weak<PresenceQueues>,
    pub(crate) load: Option<Load>,
}

pub(crate) type Queue = mpsc::Sender<(Uid, LinkChange)>;

/// Agent connect and disconnect events that wait to be stored. Each partition has its own queue, so that one without a
/// quorum does not delay the others.
#[derive(Default)]
pub struct PresenceQueues(Mutex<BTreeMap<usize, Queue>>);

impl PresenceQueues {
    pub(crate) fn waiting(&self) -> usize {
        let waiting = |queue: &Queue| queue.max_capacity() - queue.capacity();
        self.queues().values().map(waiting).sum()
    }

    pub(crate) fn queues(&self) -> MutexGuard<'_, BTreeMap<usize, Queue>> {
        self.0.lock()
    }
}

/// Totals over all gateway streams, for metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Streams {
    pub streams: usize,
    /// Agent reports in progress.
    pub reports: usize,
    /// Responses waiting to be batched into a message.
    pub answers: usize,
    /// Messages waiting to be sent to a gateway.
    pub messages: usize,
    /// Agent connect and disconnect events waiting to be stored.
    pub signs: usize,
    /// Reports rejected since startup because their gateway had too many in progress.
    pub shed: u64,
    /// Batches of notices that slow gateways have missed since startup.
    pub missed: u64,
    /// Connect and disconnect events dropped since startup because their queue was full.
    pub unnoted: u64,
}

impl Gateways {
    pub(crate) fn add_stream(&self, gateway: &str, queues: Queues) {
        self.streams
            .lock()
            .entry(gateway.to_owned())
            .or_default()
            .push(queues);
    }

    /// Removes the streams that have closed.
    pub(crate) fn remove_closed(&self) {
        let mut state = self.streams.lock();
        for streams in state.values_mut() {
            streams.retain(|stream| stream.down.strong_count() > 0);
        }
        state.retain(|_, streams| !streams.is_empty());
    }

    pub(crate) fn has(&self, gateway: &str) -> bool {
        self.streams.lock().contains_key(gateway)
    }

    /// Records a gateway's load, and returns that of the gateways whose `--region` passes `is_peer`.
    pub(crate) fn compare_load(
        &self,
        gateway: &str,
        load: Load,
        is_peer: impl Fn(&str) -> bool,
    ) -> RegionLoad {
        let mut state = self.streams.lock();
        if let Some(newest) = state.get_mut(gateway).and_then(|it| it.last_mut()) {
            newest.load = Some(load);
        }
        let newest = state.values().filter_map(|streams| streams.last());
        let peers = newest.filter(|it| is_peer(&it.region));
        let loads: Vec<Load> = peers.filter_map(|it| it.load).collect();
        let websockets = || loads.iter().map(|it| it.websockets);
        let total = websockets().fold(0, u64::saturating_add);
        RegionLoad {
            mean_websockets: total.div_ceil(loads.len().max(1) as u64),
            least_websockets: websockets().min().unwrap_or(0),
            least_uptime_ms: loads.iter().map(|it| it.uptime_ms).min().unwrap_or(0),
        }
    }

    /// Holds the lock throughout, so that no gateway is added or removed during the visit.
    pub(crate) fn each_name(&self, visit: impl Fn(&str)) {
        self.streams.lock().keys().for_each(|name| visit(name));
    }

    pub fn describe(&self) -> Vec<GatewayDescription> {
        let state = self.streams.lock();
        let all = state
            .iter()
            .filter_map(|(name, streams)| Some((name, streams.last()?)));
        all.map(|(name, newest)| GatewayDescription {
            name: name.clone(),
            address: newest.address.clone(),
            by: newest.by.map_or(0, |node| node.0),
            region: newest.region.clone(),
            expiring_certificates: self.expiring.of(name),
        })
        .collect()
    }

    pub fn streams(&self) -> Streams {
        let mut all = Streams {
            shed: self.shed.load(Ordering::Relaxed),
            missed: self.missed.load(Ordering::Relaxed),
            unnoted: self.unnoted.load(Ordering::Relaxed),
            ..Streams::default()
        };
        for queues in self.streams.lock().values().flatten() {
            all.streams += 1;
            all.reports += REPORTS.saturating_sub(queues.permits.available_permits());
            all.answers += waiting(&queues.answers);
            all.messages += waiting(&queues.down);
            all.signs += queues.signs.upgrade().map_or(0, |signs| signs.waiting());
        }
        all
    }
}

fn waiting<T>(queue: &mpsc::WeakSender<T>) -> usize {
    queue
        .upgrade()
        .map_or(0, |queue| queue.max_capacity() - queue.capacity())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::edge::WAITING;

    #[test]
    fn a_regions_load_omits_other_regions_and_gateways_that_report_none() {
        let gateways = Gateways::default();
        for (name, region) in [("a", "eu"), ("b", "eu"), ("older", "eu"), ("far", "us")] {
            let queues = Queues {
                region: region.to_owned(),
                address: String::new(),
                by: None,
                permits: Arc::new(Semaphore::new(0)),
                answers: mpsc::channel(1).0.downgrade(),
                down: mpsc::channel(1).0.downgrade(),
                signs: Weak::new(),
                load: None,
            };
            gateways.add_stream(name, queues);
        }
        let report = |name: &str, websockets, uptime_ms| {
            gateways.compare_load(
                name,
                Load {
                    websockets,
                    uptime_ms,
                },
                |it| it == "eu",
            )
        };
        report("far", 1, 1);
        report("a", 79, 500);
        let expected = RegionLoad {
            mean_websockets: 50,
            least_websockets: 20,
            least_uptime_ms: 500,
        };
        assert_eq!(report("b", 20, 900), expected);
    }

    #[test]
    fn queue_depths_are_reported_until_the_stream_closes() {
        let gateways = Gateways::default();
        let (down, _taken) = mpsc::channel(WAITING);
        let (answers, _answered) = mpsc::channel::<Answered>(REPORTS);
        let permits = Arc::new(Semaphore::new(REPORTS));
        let by_partition = Arc::new(PresenceQueues::default());
        let queues = Queues {
            region: String::new(),
            address: "10.0.0.7".to_owned(),
            by: Some(NodeId(2)),
            permits: permits.clone(),
            answers: answers.downgrade(),
            down: down.downgrade(),
            signs: Arc::downgrade(&by_partition),
            load: None,
        };
        gateways.add_stream("gateway-1", queues);
        let permit = permits.try_acquire_owned().unwrap();
        down.try_send(Ok(Downward::default())).unwrap();
        let full = Streams {
            streams: 1,
            reports: 1,
            messages: 1,
            ..Streams::default()
        };
        assert_eq!(gateways.streams(), full);
        let described = GatewayDescription {
            expiring_certificates: Default::default(),
            name: "gateway-1".to_owned(),
            address: "10.0.0.7".to_owned(),
            by: 2,
            region: String::new(),
        };
        assert_eq!(gateways.describe(), [described]);
        gateways.remove_closed();
        assert!(gateways.has("gateway-1"), "this stream is still open");
        drop((permit, down));
        gateways.remove_closed();
        assert!(!gateways.has("gateway-1"));
        assert_eq!(gateways.streams(), Streams::default());
    }
}
