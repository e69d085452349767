//! Masks and records the warnings and errors that collectors send from their own logs.

use std::collections::BTreeMap;
use std::sync::Arc;

use fleet::usage::errors::{Entry, Message, Record};
use proto::edge::{LogSample, LoggedError};
use proto::uid::Uid;
use state::control::masks::{self, Text};

use super::Partition;
use super::usage::accepts_token;
use crate::ledger::now_ms;

/// The family and revision whose secrets an agent may quote.
type Owner = Option<(Arc<str>, u64)>;

impl Partition {
    /// Records samples whose tokens are valid. Those of unknown agents, or with another agent's token, are dropped.
    pub fn record_logs(&self, samples: &[(Uid, LogSample)]) {
        let mut by_owner: BTreeMap<Owner, Vec<(Uid, &LoggedError)>> = BTreeMap::new();
        let columns = self.index.read();
        for (uid, sample) in samples {
            let row = columns.agent(uid);
            if let Some(row) = row.filter(|it| accepts_token(it, &sample.token)) {
                let owner = (row.delivery.as_ref()).map(|it| (it.family.clone(), it.revision));
                self.usages_mut().activity.note(row, self.monotonic_ms());
                let errors = sample.errors.iter().map(|it| (*uid, it));
                by_owner.entry(owner).or_default().extend(errors);
            }
        }
        drop(columns);
        for (owner, errors) in by_owner {
            self.record_errors(owner, &errors);
        }
    }

    fn record_errors(&self, owner: Owner, errors: &[(Uid, &LoggedError)]) {
        let (revisions, patterns) = {
            let documents = self.control.read();
            let running = owner
                .as_ref()
                .and_then(|(family, number)| documents.revision(family, *number));
            let of_owner = owner
                .map(|(family, number)| masks::recent(&documents, &family, number, Text::Error));
            (
                of_owner,
                masks::sensitive_patterns(&documents, running.map(|it| &*it.value)),
            )
        };
        let secrets = masks::of_revisions(&revisions.unwrap_or_default(), Text::Error);
        let secrets = secrets.with_stored(self.secret_values().fingerprints());
        let patterns = masks::finder(patterns);
        // When a backend fails, all agents log the same, so each text is masked once.
        let mut shared = BTreeMap::new();
        let now = now_ms();
        for (uid, error) in errors {
            if error.rejected > 0 {
                self.usages_mut().record_rejection(*uid, error, now);
                self.judge_delivery(*uid);
            }
            let message = shared.entry(record(error)).or_insert_with_key(|record| {
                let message = Message::of(*record, &secrets, &patterns);
                self.usages_mut().messages.intern(message)
            });
            let Some(message) = message.clone() else {
                continue;
            };
            self.usages_mut().logs.entry(*uid).or_default().add(Entry {
                message,
                records: error.records,
                rejected: error.rejected,
                first_ms: now,
                last_ms: now,
                logged_ms: error.time_ms,
            });
        }
    }
}

fn record(error: &LoggedError) -> Record<'_> {
    Record {
        kind: &error.kind,
        component: &error.component,
        message: &error.message,
        detail: &error.detail,
        is_warning: error.warning,
        is_rejection: error.rejected > 0,
    }
}
