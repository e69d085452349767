//! The components that can still lose accepted records in a config with durability.

use super::batching::{is_zero, senders_behind};
use super::{is_off, may_wait_for_result, queue_storage};
use crate::model::{Component, Config, Kind, Output, Trait};
use crate::value::Value;

/// Why durability does not protect a component of `config`. `None` if it does, or if there is nothing to protect.
pub(crate) fn unprotected(config: &Value, component: &Component<'_>) -> Option<&'static str> {
    match component.kind {
        Kind::Exporter if Output::of(component.id) == Output::Sent => {
            without_queue(component).or_else(|| gives_up(component.settings))
        }
        Kind::Receiver if component.has(Trait::Retries) => gives_up(component.settings),
        Kind::Processor if component.is_one_of(&["batch"]) && feeds_queue(config, component.id) => {
            Some(match component.settings.at(&["send_batch_max_size"]) {
                Some(Value::Int(1..)) => {
                    "it drops accepted records when a queue behind it is full. Remove its send_batch_max_size, so that the queue can batch by bytes instead"
                }
                _ => {
                    "it drops accepted records when a queue behind it is full, and Muster cannot move its batching into that queue"
                }
            })
        }
        _ => None,
    }
}

fn without_queue(exporter: &Component<'_>) -> Option<&'static str> {
    let settings = exporter.settings;
    if queue_storage(settings).is_some() {
        None
    } else if is_off(settings, "sending_queue") {
        Some("its sending_queue is disabled")
    } else if may_wait_for_result(settings) {
        Some("a queue with wait_for_result cannot be persistent")
    } else if exporter.has(Trait::Queues) {
        Some(
            "its queue is disabled, or its settings come from a local file or a reference. Set sending_queue.storage there",
        )
    } else {
        Some(
            "Muster does not know whether it has a persistent queue. If it does, set its sending_queue.storage to file_storage/muster",
        )
    }
}

fn gives_up(settings: &Value) -> Option<&'static str> {
    if is_off(settings, "retry_on_failure") {
        return Some("its retry_on_failure is disabled, so it drops records at the first error");
    }
    let limit = settings.at(&["retry_on_failure", "max_elapsed_time"])?;
    (!limit.is_null() && !is_zero(limit))
        .then_some("it drops records after retry_on_failure.max_elapsed_time. Set that to 0s")
}

fn feeds_queue(config: &Value, processor: &str) -> bool {
    let is_persistent = |id: &&str| {
        config
            .at(&["exporters", id])
            .and_then(queue_storage)
            .is_some()
    };
    Config::of(config).pipelines().any(|pipeline| {
        pipeline
            .stage(Kind::Processor)
            .known()
            .is_none_or(|all| all.contains(&processor))
            && senders_behind(config, pipeline).is_none_or(|all| all.iter().any(is_persistent))
    })
}
