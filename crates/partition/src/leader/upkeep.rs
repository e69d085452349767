//! Saves sessions across a clean shutdown, and prunes expired history and tombstones.

use std::time::Duration;

use proto::store;
use proto::uid::Uid;
use state::partition::millis;

use super::{Partition, chain};
use crate::ledger::{self, entry, now_ms, put_any, table};
use crate::runtime::confirmed_ms;

/// How long a forgotten agent's refused hashes are kept.
const TOMBSTONE_LIFE: Duration = Duration::from_secs(30 * 24 * 3600);

/// Deletes in one entry, about 512 KiB.
pub(super) const PRUNED_PER_ENTRY: usize = 10_000;

/// Deletes per table and pass. A partition writes fewer documents than this in ten minutes.
const PRUNED_PER_PASS: usize = 200_000;

impl Partition {
    /// Stores each session's last sequence number and message digest.
    pub async fn save_sessions(&self) {
        let now = self.monotonic_ms();
        let wall = now_ms();
        let numbers: Vec<store::Number> = self
            .core()
            .sessions(now)
            .map(|(uid, number, digest, age)| store::Number {
                uid: uid.as_bytes().to_vec(),
                number,
                digest: digest.to_vec(),
                seen_ms: wall.saturating_sub(age),
            })
            .collect();
        for (i, chunk) in numbers.chunks(10_000).enumerate() {
            let key = u32::try_from(i).unwrap_or(u32::MAX).to_be_bytes();
            let numbers = chunk.to_vec();
            let write = put_any(table::NUMBERS, key, &store::Numbers { numbers });
            if let Err(error) = self.ledger.propose(entry(vec![write], vec![])).await {
                tracing::warn!(error = %chain(&error), "conversations were not written down: agents will be asked for full state");
                return;
            }
        }
    }

    /// Loads the sessions that a clean shutdown saved, and deletes them because they are valid for only one start.
    pub async fn load_sessions(&self) -> Result<(), crate::ledger::Fatal> {
        let found: Vec<(Vec<u8>, u64, store::Numbers)> = self
            .ledger
            .view()?
            .scan(table::NUMBERS, &[])
            .collect::<Result<_, _>>()?;
        let now = self.monotonic_ms();
        for number in found.iter().flat_map(|(_, _, numbers)| &numbers.numbers) {
            if let (Ok(uid), Ok(digest)) = (
                Uid::from_wire(&number.uid),
                number.digest.as_slice().try_into(),
            ) {
                self.core()
                    .handled(uid, number.number, digest, ("", 0), now);
            }
        }
        let writes: Vec<_> = found
            .into_iter()
            .map(|(key, ..)| ledger::delete_any(table::NUMBERS, key))
            .collect();
        if !writes.is_empty()
            && let Err(error) = self.ledger.propose(entry(writes, vec![])).await
        {
            tracing::warn!(error = %chain(&error), "written-down conversations were not removed");
        }
        Ok(())
    }

    /// Frees the in-memory state of agents that were forgotten through another node. Call it periodically.
    pub fn forget_gone(&self) {
        self.sweep_usage();
        let now = self.monotonic_ms();
        let index = self.index.read();
        let has_record = |uid| index.row(&uid).is_some();
        self.core().forget_gone(has_record, now);
    }

    /// The wall-clock time since which all transitions are retained.
    pub fn kept_from_ms(&self) -> u64 {
        confirmed_ms().saturating_sub(millis(self.config.history))
    }

    /// Removes expired transitions and tombstones. Call it periodically.
    pub async fn prune(&self) -> Result<(), crate::ledger::Fatal> {
        let transitions_before = self.kept_from_ms();
        let tombstones_before = confirmed_ms().saturating_sub(millis(TOMBSTONE_LIFE));
        // Keep a tombstone at least as long as the agent's history, which is found by the name in it.
        let tombstones_before = tombstones_before.min(transitions_before);
        let ledger = self.ledger.clone();
        // This reads whole tables, so it must not run on a thread that serves agents.
        let find = move || -> Result<Vec<store::Write>, crate::ledger::Fatal> {
            let view = ledger.view()?;
            let mut writes = expired::<store::Transition>(&view, table::HISTORY, |transition| {
                transition.at_ms < transitions_before
            })?;
            writes.extend(expired::<store::Agent>(&view, table::TOMBSTONE, |agent| {
                agent.last_seen_ms < tombstones_before
            })?);
            Ok(writes)
        };
        let writes = crate::runtime::unblock(find).await.map_err(|error| {
            crate::ledger::Fatal::because("look for what is past its time", error)
        })??;
        for part in writes.chunks(PRUNED_PER_ENTRY) {
            if let Err(error) = self.ledger.propose(entry(part.to_vec(), vec![])).await {
                tracing::warn!(error = %chain(&error), "what is past its time was not removed");
                break;
            }
        }
        Ok(())
    }
}

/// Deletes for a table's expired documents. Any beyond the limit are left to the next pass.
pub(super) fn expired<T: prost::Message + Default>(
    view: &ledger::View,
    table: u8,
    is_expired: impl Fn(&T) -> bool,
) -> Result<Vec<store::Write>, crate::ledger::Fatal> {
    let expired = view
        .scan::<T>(table, &[])
        .filter_map(|document| match document {
            Ok((key, _, document)) => {
                is_expired(&document).then(|| Ok(ledger::delete_any(table, key)))
            }
            Err(error) => Some(Err(error)),
        });
    expired.take(PRUNED_PER_PASS).collect()
}
