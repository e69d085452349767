//! Removes agent records, on an operator's request or when they expire.

use std::time::Duration;

use futures::StreamExt;
use proto::store;
use proto::uid::Uid;
use state::partition::expiry::is_expired;

use super::{Error, Partition, chain, history_key, merge, millis};
use crate::ledger::{ProposeError, act, delete, entry, now_ms, put_any, table};

/// Records that one partition removes in one pass.
const EXPIRED_PER_PASS: usize = 5_000;
/// Removals in flight, so that they share their fsyncs.
const CONCURRENCY: usize = 64;

impl Partition {
    /// Replaces this version of a record with a tombstone. History and audit events stay.
    pub async fn remove(
        &self,
        uid: Uid,
        (version, agent): (u64, store::Agent),
        event: store::Act,
        idempotency_key: String,
    ) -> Result<(), ProposeError> {
        let at_ms = event.at_ms;
        let gone_ms = match agent.link() {
            store::Link::Connected => at_ms,
            _ => agent.link_since_ms,
        };
        // Its last seconds can still become a gap in its family's evidence.
        let owner = agent.delivery.map(|it| store::Delivery {
            family: it.family,
            role: it.role,
            ..store::Delivery::default()
        });
        let tombstone = store::Agent {
            uid: agent.uid,
            attributes: agent.attributes,
            operator_labels: agent.operator_labels,
            token_labels: agent.token_labels,
            refused: agent.refused,
            last_seen_ms: at_ms,
            delivery: owner,
            link_since_ms: gone_ms,
            ..store::Agent::default()
        };
        let transition = merge::transition(at_ms, "forgotten", "", "", &event.actor);
        let key = history_key(uid, at_ms, version, 0);
        let writes = vec![
            delete(table::AGENT, *uid.as_bytes(), version),
            put_any(table::TOMBSTONE, *uid.as_bytes(), &tombstone),
            put_any(table::HISTORY, key, &transition),
        ];
        self.ledger
            .propose(store::Entry {
                idempotency_key,
                ..entry(writes, vec![event])
            })
            .await?;
        self.forget(uid);
        Ok(())
    }

    /// Removes the records of agents that have been absent for `keep`.
    pub async fn expire(&self, keep: Duration) {
        let expired: Vec<(Uid, u64)> = {
            let (snapshot, cutoff_ms) = (self.snapshot(), now_ms().saturating_sub(millis(keep)));
            let columns = self.index.read();
            let rows = columns
                .agents()
                .filter(|row| is_expired(row, &columns, &snapshot, cutoff_ms));
            rows.map(|row| (row.uid, row.version))
                .take(EXPIRED_PER_PASS)
                .collect()
        };
        let mut removals = futures::stream::iter(expired)
            .map(|(uid, version)| self.expire_one(uid, version, keep))
            .buffer_unordered(CONCURRENCY);
        while let Some(removed) = removals.next().await {
            if let Err(error) = removed {
                tracing::warn!(error = %chain(&error), "cannot remove expired agents; retrying on the next pass");
                return;
            }
        }
    }

    /// Keeps a record that has changed since the scan, because its agent may be back.
    async fn expire_one(&self, uid: Uid, version: u64, keep: Duration) -> Result<(), Error> {
        let Some(record) = self.stored(uid)?.filter(|(found, _)| *found == version) else {
            return Ok(());
        };
        let detail = format!("absent for more than {}", humantime::format_duration(keep));
        let event = act("partition", "agent.expire", format!("agent/{uid}"), detail);
        match self.remove(uid, record, event, String::new()).await {
            Ok(()) | Err(ProposeError::Conflict(_)) => Ok(()),
            Err(source) => Err(Error::Store { uid, source }),
        }
    }
}
