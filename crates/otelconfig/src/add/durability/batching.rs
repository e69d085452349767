//! Moves batching from `batch` processors into the persistent queues behind them.
//!
//! That processor acknowledges records before a queue has them, and drops them if the queue is full.
//!
//! A queue batches when it is read, so after an outage its timeout no longer keeps batches small. Its sizes are therefore
//! in bytes. A batch leaves once it has `min_size`, so it exceeds that by less than one incoming request.
//!
//! A queue counts the bytes of OTLP's protobuf. Any other encoding can be several times as large on the wire, so Muster
//! chooses sizes only for exporters that send that protobuf.

use std::collections::{BTreeMap, BTreeSet};

use super::{budget, is_on, queue_storage, text};
use crate::read::model::write::Additions;
use crate::read::model::{Config, Ids, Kind, Pipeline, Trait, type_of};
use crate::value::{Segment, Value};

/// The collector's defaults.
const BATCH_ITEMS: i64 = 8_192;
const BATCH_TIMEOUT: &str = "200ms";
const QUEUE_SIZE: i64 = 1_000;

/// The largest `min_size`. It leaves room for another request below 1 MB, which is a common limit.
const FLUSH_BYTES_MAX: i64 = 500_000;

/// gRPC's default limit. A queue drops a record above `max_size` with the rest of its request, so a lower one would lose
/// records that the backend takes.
const REQUEST_BYTES_MAX: i64 = 4 << 20;

/// A small record. Converting counts with it gives batches that are seldom larger than the processor's.
const RECORD_BYTES: i64 = 100;

/// Following connectors takes quadratic time, so a config with more pipelines keeps its processors.
const PIPELINES_MAX: usize = 256;

/// The settings of a `batch` processor. The least is the one with the smallest batches.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Batch {
    min_items: i64,
    timeout: Value,
}

/// An exporter's persistent queue.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Queue<'v> {
    exporter: &'v str,
    /// What it holds at least when it is full.
    capacity_bytes: i64,
}

impl Batch {
    /// `None` if the settings are unknown, or a queue cannot do the same.
    fn of(config: &Value, id: &str) -> Option<Batch> {
        let settings = config
            .at(&["processors", id])
            .filter(|it| it.as_str().is_none())?;
        // A queue measures its batches in one unit, so it cannot limit both records and bytes.
        let limits_records = number(settings.at(&["send_batch_max_size"]), 0)? != 0;
        if limits_records || !Ids::of(settings.at(&["metadata_keys"])).known()?.is_empty() {
            return None;
        }
        let (timeout, min_items) = match settings.at(&["timeout"]).filter(|it| !it.is_null()) {
            // A queue needs a positive timeout, and sends at once if it has no minimum.
            Some(timeout) if is_zero(timeout) => (None, 0),
            timeout => (
                timeout,
                number(settings.at(&["send_batch_size"]), BATCH_ITEMS)?,
            ),
        };
        Some(Batch {
            min_items,
            timeout: timeout.cloned().unwrap_or_else(|| BATCH_TIMEOUT.into()),
        })
    }

    /// The value of `sending_queue.batch`.
    fn in_queue(self, queue: &Queue<'_>) -> Value {
        // Requests stay in the queue while their batch fills, so a batch must not need all of it.
        let room = queue.capacity_bytes / 2;
        let wanted = self.min_items.saturating_mul(RECORD_BYTES);
        let settings = [
            ("sizer", "bytes".into()),
            ("flush_timeout", self.timeout),
            (
                "min_size",
                Value::Int(wanted.min(room).min(FLUSH_BYTES_MAX)),
            ),
            ("max_size", Value::Int(REQUEST_BYTES_MAX)),
        ];
        Value::Map(settings.map(|(key, value)| (key.to_owned(), value)).into())
    }
}

impl<'v> Queue<'v> {
    /// `None` if the exporter has no persistent queue that can batch.
    fn of(config: &'v Value, exporter: &'v str) -> Option<Self> {
        let can_batch = Kind::Exporter.has(exporter, Trait::Queues)
            && !Kind::Exporter.has(exporter, Trait::SplitsByToken)
            && !Kind::Exporter.has(exporter, Trait::OwnRetries);
        let settings = config.at(&["exporters", exporter]).filter(|_| can_batch)?;
        queue_storage(settings)?;
        let size = settings.at(&["sending_queue", "queue_size"]);
        let size = number(size, QUEUE_SIZE).or_else(|| budget::fixed_bytes(size?))?;
        Some(Queue {
            exporter,
            capacity_bytes: match text(settings, &["sending_queue", "sizer"]) {
                Some("bytes") => size,
                Some("items") => size.saturating_mul(RECORD_BYTES),
                // Its size would count incoming requests instead of batches, and so cover a shorter outage.
                _ => return None,
            },
        })
    }

    /// Whether its author has sized its batches, or Muster can.
    fn has_known_sizes(&self, config: &Value) -> bool {
        has_batch(config, self.exporter) || sends_protobuf(config, self.exporter)
    }
}

/// Whether the exporter's requests have the size that its queue counts.
pub(super) fn sends_protobuf(config: &Value, exporter: &str) -> bool {
    let encoding = config.at(&["exporters", exporter, "encoding"]);
    Kind::Exporter.has(exporter, Trait::SendsOtlp)
        && encoding.is_none_or(|it| it.is_null() || it.as_str() == Some("proto"))
}

/// Whether a queue behind the processor could batch if its author sized its batches.
pub(super) fn needs_authored_sizes(config: &Value, processor: &str) -> bool {
    let has_processor = |it: &Pipeline<'_>| {
        it.stage(Kind::Processor)
            .visible()
            .any(|id| id == processor)
    };
    let mut queues = Config::of(config)
        .pipelines()
        .filter(has_processor)
        .filter_map(|it| queues_behind(config, it))
        .flatten();
    queues.any(|it| !it.has_known_sizes(config)) && !uses_metadata(config)
}

/// Leaves a pipeline as it is unless every exporter behind it can take the batching over. `may_move` gets the IDs of both.
pub(super) fn move_into_queues(
    additions: &mut Additions<'_>,
    may_move: impl Fn(&str, &str) -> bool,
) {
    if uses_metadata(additions.config) {
        return;
    }
    let own = additions.config.as_map().cloned().unwrap_or_default();
    let config = &Value::Map(crate::read::merge::over(own, &additions.added));
    let limited = behind_fixed_batches(config);
    let mut moved: BTreeMap<Queue<'_>, Batch> = BTreeMap::new();
    for pipeline in Config::of(config).pipelines() {
        let processors = pipeline.stage(Kind::Processor).known().unwrap_or_default();
        let (batches, others): (Vec<_>, Vec<_>) = processors
            .into_iter()
            .partition(|id| type_of(id) == "batch");
        // `None` is the least, so one that cannot move keeps them all.
        let Some(batch) = batches
            .iter()
            .map(|id| Batch::of(config, id))
            .min()
            .flatten()
        else {
            continue;
        };
        let Some(queues) = queues_behind(config, pipeline).filter(|it| !it.is_empty()) else {
            continue;
        };
        let takes_over = |it: &Queue<'_>| {
            it.has_known_sizes(config)
                && !limited.contains(it.exporter)
                && may_move(pipeline.id, it.exporter)
        };
        if !queues.iter().all(takes_over) {
            continue;
        }
        for queue in queues {
            if moved.get(&queue).is_none_or(|other| batch < *other) {
                moved.insert(queue, batch.clone());
            }
        }
        additions.set_stage(pipeline.id, Kind::Processor, &others);
    }
    for (queue, batch) in moved {
        additions.set_default(
            &["exporters", queue.exporter, "sending_queue", "batch"],
            batch.in_queue(&queue),
        );
    }
}

/// Whether requests carry metadata such as a tenant. A queue batches for all pipelines of its exporter, and would mix them.
fn uses_metadata(config: &Value) -> bool {
    let is_about_metadata = |it: &Segment| matches!(it, Segment::Key(key) if key.starts_with("include_metadata") || key.ends_with("from_metadata_key"));
    config.leaves().iter().any(|(path, value)| {
        matches!(value, Value::Bool(true) | Value::String(_))
            && path.segments().iter().any(is_about_metadata)
    })
}

/// Whether durability batches the pipeline's data in queues, which satisfies a policy that requires `batch`.
pub(crate) fn batches_in_queues(config: &Value, pipeline: Pipeline<'_>) -> bool {
    let batches = |id: &&str| has_batch(config, id);
    is_on(config) && senders_behind(config, pipeline).is_some_and(|all| all.iter().any(batches))
}

pub(super) fn has_batch(config: &Value, exporter: &str) -> bool {
    config
        .at(&["exporters", exporter, "sending_queue", "batch"])
        .is_some_and(|it| !it.is_null())
}

/// The exporters whose queues must not batch in `config`, which includes the add-on.
pub(super) fn must_not_batch<'v>(config: &'v Value, addon: &Value) -> BTreeSet<&'v str> {
    let mut exporters = behind_fixed_batches(config);
    if uses_metadata(addon) {
        let own = Config::of(config)
            .pipelines()
            .filter(|it| Config::of(addon).pipeline(it.id).is_some());
        exporters.extend(own.filter_map(|it| senders_behind(config, it)).flatten());
    }
    exporters
}

/// The queues behind a pipeline. `None` if one of its exporters has none that can batch.
fn queues_behind<'v>(config: &'v Value, pipeline: Pipeline<'v>) -> Option<Vec<Queue<'v>>> {
    let senders = senders_behind(config, pipeline)?.into_iter();
    senders.map(|id| Queue::of(config, id)).collect()
}

/// The exporters behind a `batch` processor that cannot move. Their queues must not join its batches into larger ones.
fn behind_fixed_batches(config: &Value) -> BTreeSet<&str> {
    let is_fixed = |id: &str| type_of(id) == "batch" && Batch::of(config, id).is_none();
    Config::of(config)
        .pipelines()
        .filter(|it| it.stage(Kind::Processor).visible().any(is_fixed))
        .filter_map(|it| senders_behind(config, it))
        .flatten()
        .collect()
}

/// [`Pipeline::senders`], unless the config has too many pipelines to ask that for each.
pub(super) fn senders_behind<'v>(
    config: &Value,
    pipeline: Pipeline<'v>,
) -> Option<BTreeSet<&'v str>> {
    let is_small = Config::of(config).pipelines().nth(PIPELINES_MAX).is_none();
    is_small.then(|| pipeline.senders())?
}

/// Whether a duration is `0`, `0s` or the like.
pub(super) fn is_zero(duration: &Value) -> bool {
    let is_zero = |text: &str| text.starts_with('0') && !text.contains(|c| matches!(c, '1'..='9'));
    *duration == Value::Int(0) || duration.as_str().is_some_and(is_zero)
}

/// `None` for a reference.
fn number(setting: Option<&Value>, default: i64) -> Option<i64> {
    match setting {
        None | Some(Value::Null) => Some(default),
        Some(Value::Int(number)) => Some(*number),
        Some(_) => None,
    }
}
