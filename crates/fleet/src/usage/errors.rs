//! The warnings and errors that one partition's collectors have logged, in a fixed amount of memory for each agent.

mod message;

use std::collections::BTreeSet;
use std::sync::Arc;

pub use message::{Message, Record, keeps_detail};

/// Groups that are kept for one agent.
pub const ENTRIES_MAX: usize = 8;

/// Distinct texts in one [`Messages`]. As many again can have only their component and cause.
const TEXTS_MAX: usize = 1024;

/// An error is over when it has not been logged for this long. Exporters retry at least once a minute.
pub const QUIET_MS: u64 = 300_000;

/// An error that is over is kept this long after its last record, to explain a gate that it failed.
pub const KEPT_MS: u64 = 3_600_000;

/// Messages, each stored once.
#[derive(Default)]
pub struct Messages(BTreeSet<Arc<Message>>);

impl Messages {
    /// Leaves out the text if there are too many different ones. `None` if that is not enough.
    pub fn intern(&mut self, mut message: Message) -> Option<Arc<Message>> {
        if self.0.len() >= TEXTS_MAX && !self.0.contains(&message) {
            self.sweep();
            if self.0.len() >= TEXTS_MAX {
                message.text.clear();
            }
        }
        if !self.0.contains(&message) && self.0.len() < 2 * TEXTS_MAX {
            self.0.insert(Arc::new(message.clone()));
        }
        self.0.get(&message).cloned()
    }

    /// Frees the messages that no agent has.
    pub fn sweep(&mut self) {
        self.0.retain(|it| Arc::strong_count(it) > 1);
    }
}

/// One agent's records of one group.
#[derive(Clone, Debug)]
pub struct Entry {
    pub message: Arc<Message>,
    pub records: u32,
    /// Items that a backend rejected.
    pub rejected: u64,
    /// When the first and the last record arrived, on the server's clock.
    pub first_ms: u64,
    pub last_ms: u64,
    /// When the last record was written, on the host's clock; 0: not stated.
    pub logged_ms: u64,
}

impl Entry {
    /// Whether the running collector has logged it lately. `started_ms` is when that became healthy, and
    /// `previous_process_ms` when the one before it last exported its metrics. Both are on the host's clock, or 0.
    pub fn is_current(&self, started_ms: u64, previous_process_ms: u64, now_ms: u64) -> bool {
        // A collector logs up to 100 ms before it is healthy. After a quick restart, that margin also holds the old
        // process's shutdown errors, so anything up to that process's last export is excluded too.
        let restarted_ms = started_ms.saturating_sub(100).max(previous_process_ms);
        let is_from_earlier_process = (1..=restarted_ms).contains(&self.logged_ms);
        !is_from_earlier_process && now_ms < self.last_ms + QUIET_MS
    }
}

/// One agent's entries.
#[derive(Default)]
pub struct Log(Vec<Entry>);

impl Log {
    pub fn entries(&self) -> &[Entry] {
        &self.0
    }

    pub fn add(&mut self, new: Entry) {
        let is_quiet = |it: &Entry| it.last_ms + QUIET_MS <= new.last_ms;
        if let Some(same) = (self.0.iter_mut()).find(|it| Arc::ptr_eq(&it.message, &new.message)) {
            *same = match is_quiet(same) {
                true => new,
                false => Entry {
                    records: same.records.saturating_add(new.records),
                    rejected: same.rejected.saturating_add(new.rejected),
                    first_ms: same.first_ms,
                    ..new
                },
            };
            return;
        }
        if self.0.len() < ENTRIES_MAX {
            self.0.reserve_exact(1);
            return self.0.push(new);
        }
        // A component whose errors all differ displaces its own entries, and not those of others.
        let worth = |it: &Entry| {
            let is_other = it.message.component != new.message.component;
            (!is_quiet(it), !it.message.is_warning, is_other, it.last_ms)
        };
        let least = self.0.iter_mut().min_by_key(|it| worth(it));
        let may_go =
            |it: &&mut Entry| is_quiet(it) || it.message.is_warning || !new.message.is_warning;
        if let Some(least) = least.filter(may_go) {
            *least = new;
        }
    }

    /// Drops what is older than [`KEPT_MS`]. Returns whether anything is left.
    pub fn expire(&mut self, now_ms: u64) -> bool {
        self.0.retain(|it| now_ms < it.last_ms + KEPT_MS);
        !self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(component: &str, text: impl ToString, is_warning: bool) -> Message {
        Message {
            component: component.to_owned(),
            text: text.to_string(),
            is_warning,
            ..Message::default()
        }
    }

    fn entry(messages: &mut Messages, message: Message, at_ms: u64) -> Entry {
        Entry {
            message: messages.intern(message).unwrap(),
            records: 1,
            rejected: 2,
            first_ms: at_ms,
            last_ms: at_ms,
            logged_ms: at_ms,
        }
    }

    #[test]
    fn an_error_ends_with_silence_or_a_restart_and_then_counts_from_zero() {
        let (mut log, messages) = (Log::default(), &mut Messages::default());
        let mut add = |at_ms| {
            log.add(entry(messages, message("otlp", "refused", false), at_ms));
            log.entries()[0].clone()
        };
        add(1_000);
        let both = add(61_000);
        assert_eq!((both.records, both.rejected, both.first_ms), (2, 4, 1_000));
        assert!(both.is_current(500, 0, 60_000 + QUIET_MS));
        assert!(!both.is_current(500, 0, 61_000 + QUIET_MS));
        assert!(!both.is_current(62_000, 0, 63_000));
        // The next process is healthy within 60 ms, or its start is never reported.
        assert!(!both.is_current(61_060, 61_000, 63_000));
        assert!(!both.is_current(500, 61_002, 63_000));
        assert!(both.is_current(61_060, 60_990, 63_000));
        let again = add(61_000 + QUIET_MS);
        assert_eq!((again.records, again.first_ms), (1, again.last_ms));
        assert!(log.expire(again.last_ms + KEPT_MS - 1));
        assert!(!log.expire(again.last_ms + KEPT_MS));
    }

    #[test]
    fn neither_warnings_nor_a_noisy_component_displace_an_error() {
        let (mut log, messages) = (Log::default(), &mut Messages::default());
        log.add(entry(messages, message("otlp", "refused", false), 1));
        for n in 2..5_000 {
            log.add(entry(messages, message("echo", n, n % 2 == 0), n));
        }
        assert_eq!(log.entries().len(), ENTRIES_MAX);
        assert_eq!(log.entries()[0].message.text, "refused");
        assert!(log.entries().iter().all(|it| !it.message.text.is_empty()));
    }

    #[test]
    fn beyond_the_limit_messages_keep_only_their_component() {
        let mut messages = Messages::default();
        let mut intern = |id: &str, n| messages.intern(message(id, n, false));
        let mut held = Vec::from_iter((0..=TEXTS_MAX).map(|n| intern("otlp", n)));
        assert_eq!(held[TEXTS_MAX].as_ref().unwrap().text, "");
        held.extend((0..TEXTS_MAX).map(|n| intern(&n.to_string(), n)));
        assert_eq!(held.iter().flatten().count(), 2 * TEXTS_MAX);
    }
}
