//! Stores what teams, sources and destinations send each day, on each partition's leader, and reads it.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use partition::client::Query;
use partition::ledger::{Fatal, delete_any, entry, now_ms, put, put_any, table};
use partition::runtime::{is_time_confirmed, sleep, unblock};
use partition::{Partition, VOLUME_SLOT_MS, chain};
use proto::store::{Entry, VolumeCheckpoint, VolumeDay, VolumeRow};
use proto::wire::Encoded;
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

pub const DAY_MS: u64 = 86_400_000;

/// The keys of days begin with zero bytes, so they sort before it.
const CHECKPOINT_KEY: &[u8] = b"checkpoint";

/// Of one day and partition, which is one document. Further rows lose their names, but not their counts.
const ROWS_MAX: usize = 10_000;

/// A day is written whole, so a larger one is written less often: the pause grows by a slot for each so many rows.
const ROWS_PER_SLOT: usize = 500;
const PAUSE_SLOTS_MAX: usize = 12;

/// Rows with equal names, added up.
#[derive(Default)]
pub struct Sums(BTreeMap<([u32; 2], [String; 3]), VolumeRow>);

impl Sums {
    pub fn add(&mut self, row: VolumeRow) {
        let key = (
            [row.kind, row.signal],
            [&row.team, &row.family, &row.name].map(String::clone),
        );
        let Some(sum) = self.0.get_mut(&key) else {
            self.0.insert(key, row);
            return;
        };
        sum.records = sum.records.saturating_add(row.records);
        sum.dropped = sum.dropped.saturating_add(row.dropped);
        sum.failed = sum.failed.saturating_add(row.failed);
        sum.bytes = sum.bytes.saturating_add(row.bytes);
    }

    pub fn into_rows(self) -> impl Iterator<Item = VolumeRow> {
        self.0.into_values()
    }

    fn within_limit(self) -> Vec<VolumeRow> {
        let mut rows = Vec::from_iter(self.into_rows());
        rows.sort_by_key(|it| (it.kind != 0, std::cmp::Reverse(it.records)));

        let mut rest = Sums::default();
        for row in rows.drain(ROWS_MAX.min(rows.len())..) {
            let [team, family, name] = [""; 3].map(str::to_owned);
            rest.add(VolumeRow {
                team,
                family,
                name,
                ..row
            });
        }
        rows.extend(rest.into_rows());
        rows
    }
}

/// The task of one replica. It ends when `stop` is cancelled.
pub fn record(partition: Arc<Partition>, stop: CancellationToken) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut slots = 1;
        while stop
            .run_until_cancelled(sleep(Duration::from_millis(slots as u64 * VOLUME_SLOT_MS)))
            .await
            .is_some()
        {
            match stop.run_until_cancelled(store(&partition)).await {
                Some(Ok(rows)) => slots = rows.div_ceil(ROWS_PER_SLOT).clamp(1, PAUSE_SLOTS_MAX),
                Some(Err(error)) => {
                    tracing::debug!(partition = partition.ledger.name(), error = %chain(&error), "cannot store the volume; retrying")
                }
                None => {}
            }
        }
    })
}

/// Returns the rows of the largest day that it has written. The checkpoint's version keeps a slot from being stored twice.
async fn store(partition: &Arc<Partition>) -> Result<usize, Fatal> {
    let shared = partition.clone();
    let next = unblock(move || next_entry(&shared)).await;
    let Some((entry, rows)) = next.map_err(|it| Fatal::because("add up the volume", it))?? else {
        return Ok(0);
    };

    let stored = partition.ledger.propose_here(entry).await;
    stored
        .map(|_| rows)
        .map_err(|it| Fatal::because("commit the volume", it))
}

/// With its version. A checkpoint from a wrong clock must not keep later slots from being stored.
fn checkpoint(partition: &Partition) -> Result<(u64, VolumeCheckpoint), Fatal> {
    let stored = partition
        .ledger
        .get::<VolumeCheckpoint>(table::VOLUME, CHECKPOINT_KEY)?;
    let (version, mut checkpoint) = stored.unwrap_or_default();
    if checkpoint.through_ms > now_ms() + 60 * VOLUME_SLOT_MS {
        checkpoint.through_ms = 0;
    }
    Ok((version, checkpoint))
}

fn stored_day(partition: &Partition, day: u64) -> Result<Vec<VolumeRow>, Fatal> {
    let stored = partition
        .ledger
        .get::<VolumeDay>(table::VOLUME, &day.to_be_bytes())?;
    Ok(stored.unwrap_or_default().1.rows)
}

fn next_entry(partition: &Partition) -> Result<Option<(Entry, usize)>, Fatal> {
    if !is_time_confirmed() {
        return Ok(None);
    }

    let (version, before) = checkpoint(partition)?;
    if !partition.leads() || partition.control().read().node_before("0.7.0").is_some() {
        partition.drop_volume_before(before.through_ms);
        return Ok(None);
    }

    let mut slots = partition.volume_since(before.through_ms);
    slots.retain(|(at_ms, _)| at_ms + VOLUME_SLOT_MS < now_ms());
    let (Some(first), Some(last)) = (slots.first(), slots.last()) else {
        return Ok(None);
    };
    let after = VolumeCheckpoint {
        first_ms: if version == 0 {
            first.0
        } else {
            before.first_ms
        },
        through_ms: last.0 + VOLUME_SLOT_MS,
    };

    let (mut writes, mut most_rows) =
        (vec![put(table::VOLUME, CHECKPOINT_KEY, version, &after)], 0);
    for of_day in slots.chunk_by(|a, b| a.0 / DAY_MS == b.0 / DAY_MS) {
        let (day, mut sums) = (of_day[0].0 / DAY_MS, Sums::default());
        let stored = stored_day(partition, day)?;
        if stored.is_empty() {
            writes.extend(
                expired(partition, day)?
                    .into_iter()
                    .map(|key| delete_any(table::VOLUME, key)),
            );
        }

        let new = of_day.iter().flat_map(|it| it.1.iter().cloned());
        stored.into_iter().chain(new).for_each(|it| sums.add(it));
        let rows = sums.within_limit();
        most_rows = most_rows.max(rows.len());
        writes.push(put_any(
            table::VOLUME,
            day.to_be_bytes().to_vec(),
            &VolumeDay { rows },
        ));
    }
    Ok(Some((entry(writes, vec![]), most_rows)))
}

/// At most two for each new day, so that a wrong date cannot erase much.
fn expired(partition: &Partition, today: u64) -> Result<Vec<Vec<u8>>, Fatal> {
    let kept_days = partition
        .retention()
        .evidence
        .as_secs()
        .div_ceil(DAY_MS / 1000);
    let cutoff = today.saturating_sub(kept_days).to_be_bytes();

    let view = partition.ledger.view()?;
    let oldest = view
        .scan::<()>(table::VOLUME, &[0])
        .take(2)
        .map(|it| Ok(it?.0));
    let mut keys: Vec<Vec<u8>> = oldest.collect::<Result<_, Fatal>>()?;
    keys.retain(|it| it[..] < cutoff[..]);
    Ok(keys)
}

/// The rows of one kind, added up for each of two ranges of days. It includes what is not stored yet.
#[derive(Serialize, Deserialize)]
pub struct ReadVolume {
    pub kind: u32,
    pub days: [Range<u64>; 2],
}

/// What one partition has.
#[derive(Default, Serialize, Deserialize)]
pub struct PartitionVolume {
    /// When its records begin.
    pub first_ms: Option<u64>,
    pub periods: Vec<Encoded<VolumeDay>>,
}

partition::client::register!(ReadVolume, "read_volume");

impl Query for ReadVolume {
    /// `None` if its disk cannot be read.
    type Reply = Option<PartitionVolume>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        // A commit between two reads would count a slot twice or not at all, so the days come from the checkpoint's view.
        let (view, unstored) = loop {
            let (version, checkpoint) = checkpoint(partition).ok()?;
            let unstored = partition.volume_since(checkpoint.through_ms);
            let view = partition.ledger.view().ok()?;
            let seen = view
                .get::<VolumeCheckpoint>(table::VOLUME, CHECKPOINT_KEY)
                .ok()?;
            if seen.map_or(0, |it| it.0) == version {
                break (view, unstored);
            }
        };
        let first = view
            .get::<VolumeCheckpoint>(table::VOLUME, CHECKPOINT_KEY)
            .ok()?;

        let mut periods = Vec::new();
        for days in &self.days {
            let mut sums = Sums::default();
            for day in days.clone() {
                let stored = view
                    .get::<VolumeDay>(table::VOLUME, &day.to_be_bytes())
                    .ok()?;
                let new = unstored
                    .iter()
                    .filter(|it| it.0 / DAY_MS == day)
                    .flat_map(|it| it.1.iter().cloned());
                let rows = stored.unwrap_or_default().1.rows.into_iter().chain(new);
                rows.filter(|it| it.kind == self.kind)
                    .for_each(|it| sums.add(it));
            }
            periods.push(Encoded(VolumeDay {
                rows: sums.within_limit(),
            }));
        }
        Some(PartitionVolume {
            first_ms: first
                .map(|it| it.1.first_ms)
                .or(unstored.first().map(|it| it.0)),
            periods,
        })
    }
}
