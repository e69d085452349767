//! Marks the settings that a collector is known to leave out of its effective config, so that `apply` refuses the import.

use crate::judge::validate::marks::NOT_REPORTED;
use crate::read::model::{Kind, is_same_type, type_of};
use crate::value::{Map, Path, Value};

const NEVER_REPORTED: [(Kind, &str, &str); 2] = [
    (Kind::Receiver, "host_metrics", "scrapers"),
    (Kind::Receiver, "receiver_creator", "receivers"),
];

/// Left out when they are off or zero, which is not their default.
const OMITTED_WHEN_OFF: [(Kind, &str, &str); 4] = [
    (Kind::Receiver, "file_log", "include_file_name"),
    (Kind::Receiver, "file_log", "force_flush_period"),
    (Kind::Exporter, "otlp_http", "timeout"),
    (Kind::Exporter, "otlp_http", "force_attempt_http2"),
];

/// The `queue_size` of an exporter that sets none.
const QUEUE_SIZE_DEFAULT: Value = Value::Int(1_000);

/// Returns a warning for each mark. `has_defaults`: the collector has filled in every setting that it reports.
pub(super) fn mark(config: &mut Value, has_defaults: bool) -> Vec<String> {
    let known = NEVER_REPORTED
        .iter()
        .chain(OMITTED_WHEN_OFF.iter().filter(|_| has_defaults));
    for (kind, id) in crate::add::overlay::defined(config) {
        let Some(Value::Map(settings)) = config.at_mut(&[kind.section(), &id]) else {
            continue;
        };
        for (_, _, key) in known
            .clone()
            .filter(|(of, name, _)| *of == kind && is_same_type(kind, name, type_of(&id)))
        {
            mark_missing(settings, key);
        }
        match kind {
            // Log operators are printed as the collector's internal structure, without the fields that they name.
            Kind::Receiver => mark_list(settings, "operators", |it| it.at(&["builder"]).is_some()),
            Kind::Processor if type_of(&id) == "tail_sampling" => {
                mark_list(settings, "policies", |it| it.at(&["type"]).is_none())
            }
            Kind::Exporter => mark_sizers(settings),
            _ => {}
        }
    }
    let warning = |(path, _): (Path, _)| {
        format!(
            "{path} is not reported by the collector: copy it from the host's config, or delete it if that has none"
        )
    };
    config
        .leaves()
        .into_iter()
        .filter(|(_, it)| it.as_str() == Some(NOT_REPORTED))
        .map(warning)
        .collect()
}

fn mark_missing(settings: &mut Map, key: &str) {
    settings
        .entry(key.to_owned())
        .or_insert_with(|| NOT_REPORTED.into());
}

fn mark_list(settings: &mut Map, key: &str, is_incomplete: fn(&Value) -> bool) {
    if settings
        .get(key)
        .and_then(Value::as_list)
        .is_some_and(|it| it.iter().any(is_incomplete))
    {
        settings.insert(key.to_owned(), NOT_REPORTED.into());
    }
}

/// A sizer gives a queue's sizes their unit. Queues can be nested, as in the `load_balancing` exporter.
fn mark_sizers(settings: &mut Map) {
    for (key, value) in settings {
        match value {
            Value::Map(queue) if key == "sending_queue" => {
                if queue
                    .get("queue_size")
                    .is_some_and(|it| *it != QUEUE_SIZE_DEFAULT)
                {
                    mark_missing(queue, "sizer");
                }
                if let Some(Value::Map(batch)) = queue.get_mut("batch") {
                    mark_missing(batch, "sizer");
                }
            }
            Value::Map(inner) => mark_sizers(inner),
            _ => {}
        }
    }
}
