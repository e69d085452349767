//! Takes agents' records out of memory: on an operator's request, when they expire, or into the archive.

use std::time::Duration;

use fleet::desired_state::Snapshot;
use futures::{StreamExt, TryStreamExt};
use proto::store;
use proto::uid::Uid;
use state::inventory::{Columns, Interner, Row};
use state::partition::expiry::{archived, is_departed, is_expired};

use super::upkeep::{PRUNED_PER_ENTRY, expired};
use super::{Error, Partition, chain, history_key, merge, millis};
use crate::ledger::{Fatal, ProposeError, act, delete, entry, now_ms, put_any, table};
use crate::runtime::{confirmed_ms, unblock};

/// Records that one partition removes in one pass.
const REMOVED_PER_PASS: usize = 5_000;
/// Removals in flight, so that they share their fsyncs.
const CONCURRENCY: usize = 64;

/// Whether a record is due, given the time since which its agent must have been absent.
type IsDue = fn(&Row, &Columns, &Snapshot, u64) -> bool;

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
        let transition = merge::transition(at_ms, "forgotten", "", "", &event.actor);
        let key = history_key(uid, at_ms, version, 0);
        let also = store::Entry {
            idempotency_key,
            ..entry(vec![put_any(table::HISTORY, key, &transition)], vec![event])
        };
        self.bury(uid, (version, agent), at_ms, also).await
    }

    /// Removes the records of agents that have been absent for `keep`.
    pub async fn expire(&self, keep: Duration) {
        let detail = &format!("absent for more than {}", humantime::format_duration(keep));
        let expire = |uid, record| {
            let event = act(
                "partition",
                "agent.expire",
                format!("agent/{uid}"),
                detail.clone(),
            );
            self.remove(uid, record, event, String::new())
        };
        if let Err(error) = self.each_due(is_expired, keep, expire).await {
            tracing::warn!(error = %chain(&error), "cannot remove expired agents; retrying on the next pass");
        }
    }

    /// Moves the records of pods that have been gone for `after` from memory to the archive.
    pub async fn archive(&self, after: Duration) {
        // As the leader, an older node would enrol a returning pod without its labels.
        if self.control.read().node_before("0.7.0").is_some() {
            return;
        }

        let archive = |uid: Uid, record: (u64, store::Agent)| {
            let departure = store::Agent {
                uid: record.1.uid.clone(),
                link_since_ms: record.1.link_since_ms,
                ..store::Agent::default()
            };
            let key = [
                &(!departure.link_since_ms).to_be_bytes()[..],
                uid.as_bytes(),
            ]
            .concat();
            let writes = vec![
                put_any(
                    table::ARCHIVE,
                    *uid.as_bytes(),
                    &archived(&record.1, now_ms()),
                ),
                put_any(table::DEPARTURE, key, &departure),
            ];
            self.bury(uid, record, now_ms(), entry(writes, vec![]))
        };
        if let Err(error) = self.each_due(is_departed, after, archive).await {
            tracing::warn!(error = %chain(&error), "cannot archive departed pods; retrying on the next pass");
        }
    }

    /// Visits the archived pods that left at or after a time.
    pub fn each_departed(&self, since_ms: u64, mut visit: impl FnMut(&Row)) -> Result<(), Fatal> {
        let (view, mut interner) = (self.ledger.view()?, Interner::default());
        for departure in view.scan::<store::Agent>(table::DEPARTURE, &[]) {
            let (_, _, departure) = departure?;
            if departure.link_since_ms < since_ms {
                break;
            }

            // A pod that has returned leaves its departure behind.
            let record = view.get::<store::Agent>(table::ARCHIVE, &departure.uid)?;
            let record = record.filter(|(_, it)| it.link_since_ms == departure.link_since_ms);
            if let (Some((version, agent)), Ok(uid)) = (record, Uid::from_wire(&departure.uid)) {
                visit(&Row::new(uid, version, &agent, &mut interner));
            }
        }
        Ok(())
    }

    /// Removes the archived records of pods that have been gone for `keep`. It reads the whole archive.
    pub async fn expire_archive(&self, keep: Duration) -> Result<(), Fatal> {
        let (view, cutoff_ms) = (
            self.ledger.view()?,
            confirmed_ms().saturating_sub(millis(keep)),
        );
        let is_old = move |agent: &store::Agent| agent.link_since_ms <= cutoff_ms;
        let find = move || [table::ARCHIVE, table::DEPARTURE].map(|it| expired(&view, it, is_old));

        for writes in unblock(find).await.map_err(Fatal::storage)? {
            for part in writes?.chunks(PRUNED_PER_ENTRY) {
                let stored = self.ledger.propose(entry(part.to_vec(), vec![])).await;
                stored.map_err(Fatal::storage)?;
            }
        }
        Ok(())
    }

    /// Skips a record that has changed since the scan, because its agent may be back.
    async fn each_due<F: Future<Output = Result<(), ProposeError>>>(
        &self,
        is_due: IsDue,
        absence: Duration,
        remove: impl Fn(Uid, (u64, store::Agent)) -> F,
    ) -> Result<(), Error> {
        let due: Vec<(Uid, u64)> = {
            let cutoff_ms = confirmed_ms().saturating_sub(millis(absence));
            let (snapshot, columns) = (self.snapshot(), self.index.read());
            let absent = columns
                .agents()
                .take_while(|_| columns.watched.lost + columns.watched.left > 0);
            let rows = absent.filter(|row| is_due(row, &columns, &snapshot, cutoff_ms));
            Vec::from_iter(
                rows.map(|row| (row.uid, row.version))
                    .take(REMOVED_PER_PASS),
            )
        };

        let remove = &remove;
        let one = |(uid, version)| async move {
            let Some(record) = self.stored(uid)?.filter(|(found, _)| *found == version) else {
                return Ok(());
            };
            match remove(uid, record).await {
                Ok(()) | Err(ProposeError::Conflict(_)) => Ok(()),
                Err(source) => Err(Error::Store { uid, source }),
            }
        };
        let removals = futures::stream::iter(due).map(one);
        removals.buffer_unordered(CONCURRENCY).try_collect().await
    }

    /// Commits `also` together with a tombstone in place of the record, by which history and evidence find the agent's name.
    async fn bury(
        &self,
        uid: Uid,
        (version, agent): (u64, store::Agent),
        at_ms: u64,
        mut also: store::Entry,
    ) -> Result<(), ProposeError> {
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

        also.writes.extend([
            delete(table::AGENT, *uid.as_bytes(), version),
            put_any(table::TOMBSTONE, *uid.as_bytes(), &tombstone),
        ]);
        self.ledger.propose(also).await?;
        self.forget(uid);
        Ok(())
    }
}
