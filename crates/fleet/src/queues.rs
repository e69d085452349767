//! Exporters' memory queues, which a restart empties, and when one has a backlog.

use std::collections::BTreeMap;

use crate::usage::episodes::{QUEUE_BUSY, QUEUE_FULL};
use otelconfig::add::durability::queue_storage;
use otelconfig::add::telemetry::DEFAULT_INTERVAL_MS;
use otelconfig::read::model::{Config, Kind, Output, type_of};
use otelconfig::value::Value;

/// A queue's size includes the requests in flight. This is the collector's default `num_consumers`.
pub const IN_FLIGHT_DEFAULT: u64 = 10;

/// A queue that holds data while it forms batches, or counts items or bytes, has a backlog from this fill on.
const BACKLOG_FILL: f32 = 0.5;

/// The directory that has the agent's uid, as the generated Supervisor config names it to the collector.
const SUPERVISOR_STORAGE: &str = "${env:MUSTER_STORAGE_DIR}";

/// A queue that may have a backlog, by its collector's latest metrics.
#[derive(Clone, Debug, PartialEq)]
pub struct Queue {
    pub exporter: String,
    pub size: u64,
    /// From 0 to 1.
    pub fill: f32,
    /// Nothing has left it for a whole interval.
    pub is_stalled: bool,
    /// It turns records away. On a full disk, it does so far below its capacity.
    pub is_overflowing: bool,
    /// How much longer these figures stand if the queue shrinks, but is not seen empty.
    pub lasts_seconds: f64,
}

/// What one config says about the exporters that send to a backend.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Exporters {
    by_id: BTreeMap<String, Exporter>,
    /// How often the collector sends its own metrics. `None` if it does not.
    pub interval_ms: Option<u64>,
}

#[derive(Clone, Debug, PartialEq)]
struct Exporter {
    is_persistent: bool,
    /// Its queue is written as a path within the Supervisor's storage.
    is_stored_with_uid: bool,
    /// How many requests it sends at once. `None` if its queue's size is not a number of requests to send.
    consumers: Option<u64>,
    /// The settings that can repair it: its own, and its authenticator's.
    sending: [Value; 2],
}

/// What one agent's exporters hold in memory.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Backlog {
    pub exporters: Vec<String>,
    /// An estimate.
    pub records: u64,
}

/// The offers of one role that wait for a backlog to drain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Draining {
    pub agents: u64,
    /// Until the last of them goes anyway.
    pub left_ms: u64,
}

fn number(value: &Value) -> Option<u64> {
    match value {
        Value::Int(number) => u64::try_from(*number).ok(),
        _ => None,
    }
}

impl Exporter {
    fn of(settings: &Value, config: &Value) -> Exporter {
        let queue = |key| settings.at(&["sending_queue", key]);
        let text = |key| queue(key).and_then(Value::as_str).unwrap_or("");
        let counts_requests =
            matches!(text("sizer"), "" | "requests") && queue("batch").is_none_or(Value::is_null);
        let consumers = queue("num_consumers").and_then(number);
        let authenticator = settings.at(&["auth", "authenticator"]);
        let authenticator = authenticator.and_then(|id| config.at(&["extensions", id.as_str()?]));
        // Turning on `durability` changes these two, and repairs nothing.
        let mut own = settings.as_map().cloned().unwrap_or_default();
        own.retain(|key, _| key != "sending_queue" && key != "retry_on_failure");
        own.extend(queue("num_consumers").map(|it| ("num_consumers".to_owned(), it.clone())));

        let storage = queue_storage(settings);
        let directory =
            storage.and_then(|id| config.at(&["extensions", id, "directory"])?.as_str());
        Exporter {
            is_persistent: storage.is_some(),
            is_stored_with_uid: directory
                .is_some_and(|it| it.starts_with(SUPERVISOR_STORAGE) && !it.contains("..")),
            consumers: counts_requests.then_some(consumers.unwrap_or(IN_FLIGHT_DEFAULT)),
            sending: [Value::Map(own), authenticator.cloned().unwrap_or_default()],
        }
    }

    fn is_backed_up(&self, queue: &Queue) -> bool {
        let has_waiting = self.consumers.map(|consumers| queue.size > consumers);
        queue.is_stalled || has_waiting.unwrap_or(queue.fill >= BACKLOG_FILL)
    }
}

impl Exporters {
    /// Only the exporters that a pipeline uses count.
    pub fn of(config: &Value) -> Exporters {
        let used = Config::of(config)
            .pipelines()
            .flat_map(|it| it.ends(Kind::Exporter));
        let exporter = |id: &str| {
            let settings = config.at(&["exporters", id]).unwrap_or(&Value::Null);
            (id.to_owned(), Exporter::of(settings, config))
        };
        let readers = config.at(&["service", "telemetry", "metrics", "readers"]);
        let readers = readers.and_then(Value::as_list).unwrap_or_default();
        let interval_ms = |reader: &Value| {
            let interval = reader.at(&["periodic"])?.as_map()?.get("interval");
            Some(interval.and_then(number).unwrap_or(DEFAULT_INTERVAL_MS))
        };
        let ids = used.filter(|id| Output::of(id) == Output::Sent);
        Exporters {
            by_id: ids.map(exporter).collect(),
            interval_ms: readers.iter().filter_map(interval_ms).min(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Whether a restart can drop data that waits to be sent.
    pub fn has_memory_queue(&self) -> bool {
        self.by_id.values().any(|it| !it.is_persistent)
    }

    pub fn persistent(&self) -> impl Iterator<Item = &str> {
        let persistent = self.by_id.iter().filter(|(_, it)| it.is_persistent);
        persistent.map(|(id, _)| id.as_str())
    }

    /// Whether a new agent with this config starts with empty queues, because they are stored with its uid. `written` is the
    /// config as it was delivered, which still has its references.
    pub fn is_stored_with_uid(&self, written: &Exporters) -> bool {
        self.persistent().all(|id| {
            written
                .by_id
                .get(id)
                .is_some_and(|it| it.is_stored_with_uid)
        })
    }

    /// Whether this persistent queue is so full that data may wait in memory before it, where no counter sees its loss.
    /// On a full disk, it also discards stored requests without counting them.
    pub fn is_full_on_disk(&self, queue: &Queue) -> bool {
        (queue.is_overflowing || f64::from(queue.fill) >= QUEUE_FULL)
            && self.persistent().any(|id| id == queue.exporter)
    }

    /// Whether this persistent queue has a backlog. A restart interrupts its requests, and some may have arrived in part.
    pub fn may_repeat(&self, written: &Exporters, queue: &Queue) -> bool {
        let exporter = self
            .by_id
            .get(&queue.exporter)
            .filter(|it| it.is_persistent);
        let exporter = exporter.map(|it| written.by_id.get(&queue.exporter).unwrap_or(it));
        exporter.is_some_and(|it| it.is_backed_up(queue) || f64::from(queue.fill) > QUEUE_BUSY)
    }

    /// Whether this queue has a backlog in memory. `written` is the config as it was delivered, since a collector leaves
    /// `sizer` out of the one that it reports.
    pub fn has_backlog(&self, written: &Exporters, queue: &Queue) -> bool {
        let [running, written] = [self, written].map(|it| it.by_id.get(&queue.exporter));
        self.is_full_on_disk(queue)
            || running.is_some_and(|it| !it.is_persistent && it.is_backed_up(queue))
                && written.is_none_or(|it| it.is_backed_up(queue))
    }

    /// Whether `next` has no exporter that sends like this one, which may be the repair that its backlog needs. A new name is none.
    pub fn is_changed_in(&self, next: &Exporters, exporter: &str) -> bool {
        let Some(old) = self.by_id.get(exporter) else {
            return next.by_id.contains_key(exporter);
        };
        let is_successor = |id: &str| {
            id == exporter || !self.by_id.contains_key(id) && type_of(id) == type_of(exporter)
        };
        !next
            .by_id
            .iter()
            .any(|(id, it)| is_successor(id) && it.sending == old.sending)
    }
}

impl Draining {
    pub fn merge(&mut self, other: Draining) {
        self.agents += other.agents;
        self.left_ms = self.left_ms.max(other.left_ms);
    }
}

#[cfg(test)]
mod tests;
