//! An exporter's persistent queue and its retries.

use super::{Edition, STORAGE, budget, is_off, queue_storage, text};
use crate::read::model::write::Additions;
use crate::read::model::{Component, Trait};
use crate::value::Value;

/// For each signal, in a directory that the family has chosen. It holds what the default queue of 1,000 batches does, unless those average more than 1 MB.
const QUEUE_BYTES: i64 = 1 << 30;

const FIRST_EDITION_REQUESTS: i64 = 10_000;

/// A collector refuses `wait_for_result` together with storage. A reference may turn it on.
pub(super) fn may_wait_for_result(exporter: &Value) -> bool {
    let waits = exporter.at(&["sending_queue", "wait_for_result"]);
    !matches!(waits, None | Some(Value::Null | Value::Bool(false)))
}

/// Whether its headers come from the sender's authentication data, which a persistent queue does not store.
pub(super) fn forwards_identity(config: &Value, exporter: &Value) -> bool {
    text(exporter, &["auth", "authenticator"])
        .and_then(|id| config.at(&["extensions", id, "headers"])?.as_list())
        .is_some_and(|all| all.iter().any(|it| text(it, &["from_attribute"]).is_some()))
}

impl Additions<'_> {
    pub(super) fn protect_exporter(&mut self, exporter: &Component<'_>, edition: Edition) {
        let Component { id, settings, .. } = *exporter;
        let storage = ["exporters", id, "sending_queue", "storage"];
        let is_left_out = match edition {
            Edition::First => exporter.has(Trait::OwnRetries),
            Edition::Second | Edition::Budgeted => forwards_identity(self.config, settings),
        };
        let can_persist = (self.is_unset(&storage) || queue_storage(settings).is_some())
            && !is_off(settings, "sending_queue")
            && !may_wait_for_result(settings);
        if is_left_out || !can_persist {
            return;
        }
        self.set_default(&storage, STORAGE.into());
        self.size_queue(id, edition);
        let keeps_limit = exporter.has(Trait::OwnRetries)
            || exporter.has(Trait::RetriesRejections) && edition != Edition::First;
        if !keeps_limit && !is_off(settings, "retry_on_failure") {
            let limit = ["exporters", id, "retry_on_failure", "max_elapsed_time"];
            self.set_default(&limit, "0s".into());
        }
    }

    fn size_queue(&mut self, id: &str, edition: Edition) {
        let queue = |key| ["exporters", id, "sending_queue", key];
        if !self.is_unset(&queue("sizer")) || !self.is_unset(&queue("queue_size")) {
            return;
        }
        if edition == Edition::First {
            return self.set(&queue("queue_size"), Value::Int(FIRST_EDITION_REQUESTS));
        }
        // A batch without a unit counts items, but would take the queue's unit once that is set.
        match self.config.at(&queue("batch")) {
            None | Some(Value::Null) => {}
            Some(Value::Map(_)) => {
                let unit = ["exporters", id, "sending_queue", "batch", "sizer"];
                self.set_default(&unit, "items".into());
            }
            Some(_) => return,
        }
        self.set(&queue("sizer"), "bytes".into());
        let size = match edition {
            Edition::Budgeted => budget::share(self.config),
            _ => Value::Int(QUEUE_BYTES),
        };
        self.set(&queue("queue_size"), size);
    }
}
