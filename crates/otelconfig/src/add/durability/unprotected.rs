//! The components that can still lose accepted records in a config with durability.

use super::batching::{is_zero, needs_authored_sizes, senders_behind};
use super::exporters::{forwards_identity, may_wait_for_result};
use super::{acknowledges_early, is_off, queue_storage, text};
use crate::read::model::{Component, Config, Kind, Output, Trait};
use crate::value::Value;

/// Why durability does not protect a component of `config`. `None` if it does, or if there is nothing to protect.
pub(crate) fn unprotected(config: &Value, component: &Component<'_>) -> Option<&'static str> {
    match component.kind {
        Kind::Exporter if Output::of(component.id) == Output::Sent => {
            without_queue(config, component).or_else(|| weak_retries(component))
        }
        Kind::Receiver if component.has(Trait::Retries) => gives_up(component.settings),
        Kind::Receiver if lacks_position(component) => Some(
            "a restart can skip or repeat its records. If your collector's version takes it, set its storage to file_storage/muster",
        ),
        Kind::Processor
            if acknowledges_early(config, component.id) && feeds_queue(config, component.id) =>
        {
            Some(why_buffering(config, component))
        }
        _ => None,
    }
}

fn lacks_position(receiver: &Component<'_>) -> bool {
    let objects = receiver.settings.at(&["objects"]).and_then(Value::as_list);
    let is_pulled = |it: &Value| matches!(text(it, &["mode"]), None | Some("pull"));
    receiver.has(Trait::MayKeepPosition)
        && text(receiver.settings, &["storage"]).is_none()
        && !objects.is_some_and(|all| all.iter().all(is_pulled))
}

fn why_buffering(config: &Value, processor: &Component<'_>) -> &'static str {
    if processor.is_one_of(&["batch"]) && needs_authored_sizes(config, processor.id) {
        return "it drops accepted records when a queue behind it is full, and Muster can size batches only for OTLP exporters that send protobuf. Give each other exporter a sending_queue.batch that its backend accepts";
    }
    match processor.settings.at(&["send_batch_max_size"]) {
        Some(Value::Int(1..)) => {
            "it drops accepted records when a queue behind it is full. Remove its send_batch_max_size, so that the queue can batch by bytes instead"
        }
        _ if processor.is_one_of(&["batch"]) => {
            "it drops accepted records when a queue behind it is full, and Muster cannot move its batching into that queue. If you have set that queue's size, give it in bytes"
        }
        _ => {
            "it drops accepted records when a queue behind it is full. Use the exporter's sending_queue.batch instead"
        }
    }
}

fn without_queue(config: &Value, exporter: &Component<'_>) -> Option<&'static str> {
    let settings = exporter.settings;
    if forwards_identity(config, settings) {
        Some(
            "a persistent queue loses the authentication data that its from_attribute header needs",
        )
    } else if queue_storage(settings).is_some() {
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

fn weak_retries(exporter: &Component<'_>) -> Option<&'static str> {
    let settings = exporter.settings;
    if exporter.has(Trait::OwnRetries) {
        return Some(
            "its queue is on disk, but its own client can drop what it has taken from there",
        );
    }
    if !exporter.has(Trait::RetriesRejections) || is_off(settings, "retry_on_failure") {
        return gives_up(settings);
    }
    let limit = settings.at(&["retry_on_failure", "max_elapsed_time"]);
    Some(match limit.is_some_and(is_zero) {
        true => {
            "it retries rejected records forever, which can stop its queue. Give retry_on_failure.max_elapsed_time a limit"
        }
        false => {
            "it drops records after retry_on_failure.max_elapsed_time, which it needs because it also retries rejected records"
        }
    })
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
