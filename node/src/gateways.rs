//! The gateways that are connected: where they are, and how full their streams.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use partition::Sign;
use proto::cluster::GatewayDescription;
use proto::edge::{Answered, Downward};
use proto::uid::Uid;
use raft::NodeId;
use tokio::sync::{Semaphore, mpsc};
use tonic::Status;

/// The most reports of one gateway that may be in progress. Further ones are shed.
pub(crate) const REPORTS: usize = 16_384;

/// The gateways that are connected, with the streams of each: a new one may begin before the old one ends.
#[derive(Default)]
pub struct Gateways {
    streams: Mutex<BTreeMap<String, Vec<Queues>>>,
    pub(crate) shed: AtomicU64,
    pub(crate) missed: AtomicU64,
    pub(crate) unnoted: AtomicU64,
}

/// Where one stream comes from, and what can fill up in it.
pub(crate) struct Queues {
    pub(crate) address: String,
    pub(crate) by: Option<NodeId>,
    pub(crate) places: Arc<Semaphore>,
    pub(crate) answers: mpsc::WeakSender<Answered>,
    pub(crate) down: mpsc::WeakSender<Result<Downward, Status>>,
    pub(crate) region: String,
    pub(crate) signs: Weak<Signs>,
}

pub(crate) type Queue = mpsc::Sender<(Uid, Sign)>;

/// One queue for each partition, so that one without quorum does not delay the others.
#[derive(Default)]
pub struct Signs(Mutex<BTreeMap<usize, Queue>>);

impl Signs {
    pub(crate) fn waiting(&self) -> usize {
        let waiting = |queue: &Queue| queue.max_capacity() - queue.capacity();
        self.queues().values().map(waiting).sum()
    }

    pub(crate) fn queues(&self) -> MutexGuard<'_, BTreeMap<usize, Queue>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The streams of all gateways together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Streams {
    /// How many there are.
    pub streams: usize,
    /// Reports under way.
    pub reports: usize,
    /// Answers that wait to be put into a message.
    pub answers: usize,
    /// Messages that wait to be taken by a gateway.
    pub messages: usize,
    /// Signs of agents that wait to be written down.
    pub signs: usize,
    /// Reports that were shed since this node runs: their gateway had too many under way.
    pub shed: u64,
    /// Batches of notices that slow gateways have missed since this node runs.
    pub missed: u64,
    /// Signs of agents that were dropped since this node runs: too many waited to be written down.
    pub unnoted: u64,
}

impl Gateways {
    fn state(&self) -> MutexGuard<'_, BTreeMap<String, Vec<Queues>>> {
        self.streams.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn began(&self, gateway: &str, queues: Queues) {
        self.state()
            .entry(gateway.to_owned())
            .or_default()
            .push(queues);
    }

    /// Streams whose conversation is over are forgotten.
    pub(crate) fn ended(&self) {
        let mut state = self.state();
        for streams in state.values_mut() {
            streams.retain(|stream| stream.down.strong_count() > 0);
        }
        state.retain(|_, streams| !streams.is_empty());
    }

    pub(crate) fn has(&self, gateway: &str) -> bool {
        self.state().contains_key(gateway)
    }

    /// Visits the connected gateways. None of them can disconnect meanwhile.
    pub(crate) fn each_name(&self, visit: impl Fn(&str)) {
        self.state().keys().for_each(|name| visit(name));
    }

    /// Who is connected.
    pub fn describe(&self) -> Vec<GatewayDescription> {
        let state = self.state();
        let all = state
            .iter()
            .filter_map(|(name, streams)| Some((name, streams.last()?)));
        all.map(|(name, newest)| GatewayDescription {
            name: name.clone(),
            address: newest.address.clone(),
            by: newest.by.map_or(0, |node| node.0),
            region: newest.region.clone(),
        })
        .collect()
    }

    /// How full everything is now.
    pub fn streams(&self) -> Streams {
        let mut all = Streams {
            shed: self.shed.load(Ordering::Relaxed),
            missed: self.missed.load(Ordering::Relaxed),
            unnoted: self.unnoted.load(Ordering::Relaxed),
            ..Streams::default()
        };
        for queues in self.state().values().flatten() {
            all.streams += 1;
            all.reports += REPORTS.saturating_sub(queues.places.available_permits());
            all.answers += waiting(&queues.answers);
            all.messages += waiting(&queues.down);
            all.signs += queues.signs.upgrade().map_or(0, |signs| signs.waiting());
        }
        all
    }
}

/// How many wait in a queue.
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
    fn streams_show_how_full_they_are_until_their_conversation_is_over() {
        let gateways = Gateways::default();
        let (down, _taken) = mpsc::channel(WAITING);
        let (answers, _answered) = mpsc::channel::<Answered>(REPORTS);
        let places = Arc::new(Semaphore::new(REPORTS));
        let by_partition = Arc::new(Signs::default());
        let queues = Queues {
            region: String::new(),
            address: "10.0.0.7".to_owned(),
            by: Some(NodeId(2)),
            places: places.clone(),
            answers: answers.downgrade(),
            down: down.downgrade(),
            signs: Arc::downgrade(&by_partition),
        };
        gateways.began("gateway-1", queues);
        let place = places.try_acquire_owned().unwrap();
        down.try_send(Ok(Downward::default())).unwrap();
        let full = Streams {
            streams: 1,
            reports: 1,
            messages: 1,
            ..Streams::default()
        };
        assert_eq!(gateways.streams(), full);
        let described = GatewayDescription {
            name: "gateway-1".to_owned(),
            address: "10.0.0.7".to_owned(),
            by: 2,
            region: String::new(),
        };
        assert_eq!(gateways.describe(), [described]);
        gateways.ended();
        assert!(gateways.has("gateway-1"), "another stream has ended");
        drop((place, down));
        gateways.ended();
        assert!(!gateways.has("gateway-1"));
        assert_eq!(gateways.streams(), Streams::default());
    }
}
