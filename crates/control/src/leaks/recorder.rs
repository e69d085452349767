//! Stores a partition's evidence about sensitive data, on its leader.
//!
//! Once a second it takes the exports that have arrived and the agents that have changed. A match that should have been
//! masked is committed at once, and sums within [`PAUSE_MAX_S`]. It needs no control leader, so a region that is cut off goes on.
//!
//! After any failure it starts again from the stored checkpoint. The collectors' running totals supply the matches
//! since then, and any time that they do not cover becomes a gap.

mod batch;
mod expiry;
mod names;
mod roster;
mod rules;
mod tracker;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use fleet::desired_state::Epoch;
use fleet::usage::counts::Interval;
use futures::future::BoxFuture;
use partition::ledger::{Fatal, ProposeError, ReadError, entry, now_ms, put, table};
use partition::runtime::{is_time_confirmed, sleep, unblock};
use partition::{Partition, chain};
use proto::store::{Entry, LeakCheckpoint};
use proto::uid::Uid;
use state::leaks::{CHECKPOINT_KEY, DAY_S};
use tokio_util::sync::CancellationToken;

use batch::Batch;
pub use rules::SharedRules;
use tracker::Tracker;

/// The longest time between two commits.
pub(super) const PAUSE_MAX_S: u64 = 10;
/// The pause grows by a second for each so many agents.
const AGENTS_PER_SECOND: usize = 500;
/// A pass runs this long after each full second, when the gateways have passed on that second's exports.
const DELAY_MS: u64 = 100;

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Read(#[from] Fatal),
    #[error(transparent)]
    Unconfirmed(#[from] ReadError),
    #[error(transparent)]
    Store(#[from] ProposeError),
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
    #[error("exports arrived faster than they were stored")]
    Overflow,
}

/// The task of one replica. It ends when `stop` is cancelled.
pub fn record(
    partition: Arc<Partition>,
    rules: SharedRules,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    let terms = async move {
        loop {
            if is_recording(&partition) {
                if let Err(error) = lead(&partition, &rules).await {
                    tracing::warn!(partition = partition.ledger.name(), error = %chain(&error), "cannot store counts of sensitive data; this leaves a gap");
                }
                partition.stop_queuing_counts();
            }
            next_pass().await;
        }
    };
    Box::pin(async move {
        stop.run_until_cancelled(terms).await;
    })
}

fn is_recording(partition: &Partition) -> bool {
    // Stored times never go back, so a wrong date would erase old evidence and spoil every later period.
    partition.leads() && !partition.lacks_quorum() && is_time_confirmed()
}

async fn next_pass() {
    sleep(Duration::from_millis(
        1000 - now_ms().saturating_sub(DELAY_MS) % 1000,
    ))
    .await;
}

/// Records until this node's term ends.
async fn lead(partition: &Arc<Partition>, rules: &SharedRules) -> Result<(), Error> {
    let term = partition.ledger.leadership();
    partition.ledger.linearize().await?;
    partition.queue_counts();
    let mut recorder = Recorder::load(partition.clone(), rules.clone())?;
    while is_recording(partition) && partition.ledger.leadership() == term {
        recorder.pass = [recorder.pass[1], now_ms()];
        recorder.exports = partition.take_counts().ok_or(Error::Overflow)?.into_iter();
        let mut has_more = !partition.control().read().overlays.is_empty();
        while has_more {
            let next;
            (next, recorder) = unblock(move || (recorder.next_entry(), recorder)).await?;
            if let Some(entry) = next? {
                recorder.version = partition.ledger.propose_here(entry).await?;
            }
            has_more = recorder.exports.len() > 0;
        }
        next_pass().await;
    }
    Ok(())
}

struct Recorder {
    partition: Arc<Partition>,
    rules: SharedRules,
    checkpoint: LeakCheckpoint,
    /// Of the stored checkpoint.
    version: u64,
    started_ms: u64,
    /// The times of the previous pass and of this one.
    pass: [u64; 2],
    exports: std::vec::IntoIter<(Uid, Interval)>,
    /// The end of the newest export, which readers show only once the checkpoint has reached it.
    newest_s: u64,
    committed_s: u64,
    next_expiry_s: u64,
    /// What the trackers' rules were made from. Exceptions end at the start of a day.
    ruled: Option<(Epoch, u64)>,
    /// By overlay.
    trackers: BTreeMap<String, Tracker>,
}

impl Recorder {
    fn load(partition: Arc<Partition>, rules: SharedRules) -> Result<Self, Fatal> {
        let stored = partition
            .ledger
            .get(table::LEAK_CHECKPOINT, CHECKPOINT_KEY)?;
        let ((version, checkpoint), started_ms) = (stored.unwrap_or_default(), now_ms());
        Ok(Recorder {
            partition,
            rules,
            checkpoint,
            version,
            started_ms,
            pass: [started_ms; 2],
            exports: Default::default(),
            newest_s: 0,
            committed_s: 0,
            next_expiry_s: 0,
            ruled: None,
            trackers: BTreeMap::new(),
        })
    }

    /// Takes as many of this pass's exports as fit in one entry. `None` if nothing needs to be committed yet.
    fn next_entry(&mut self) -> Result<Option<Entry>, Fatal> {
        let (has_changed, now_s) = (self.follow_rules(), self.pass[1] / 1000);
        let partition = self.partition.clone();
        let mut batch = Batch::new(&*partition.ledger, &self.checkpoint, now_s);
        for tracker in self.trackers.values_mut() {
            tracker.load(&partition)?;
            tracker.follow_agents(&partition, self.pass);
            tracker.recall_forgotten(&partition)?;
        }
        while !batch.is_full()
            && let Some((uid, export)) = self.exports.next()
        {
            for tracker in self.trackers.values_mut() {
                tracker.record(&partition, uid, &export, &mut batch)?;
                self.newest_s = self.newest_s.max(export.to_ms.div_ceil(1000));
            }
        }
        if !(has_changed || batch.has_matches() || self.is_due(now_s)) {
            return Ok(None);
        }
        for (name, recording) in &mut self.checkpoint.overlays {
            let tracker = self.trackers.get_mut(name);
            recording.ended = tracker.as_ref().is_none_or(|it| it.has_ended);
            let rows = tracker
                .map(|it| it.finish(&partition, recording, self.pass[1], self.exports.len() == 0));
            batch.append(name, rows.unwrap_or_default())?;
        }
        for tracker in self.trackers.values_mut() {
            tracker.names.store(&partition, &mut batch)?;
            tracker.roster.store(&mut batch)?;
        }
        self.trackers.retain(|_, it| !it.has_ended);
        let mut writes = vec![];
        if now_s >= self.next_expiry_s {
            (writes, self.next_expiry_s) =
                expiry::removals(&partition, &mut self.checkpoint, now_s)?;
        }
        (self.checkpoint.through_s, self.committed_s) = (batch.at_s, now_s);
        writes.extend(batch.into_writes());
        writes.push(put(
            table::LEAK_CHECKPOINT,
            CHECKPOINT_KEY,
            self.version,
            &self.checkpoint,
        ));
        Ok(Some(entry(writes, vec![])))
    }

    fn is_due(&self, now_s: u64) -> bool {
        let Some(agents) = self.trackers.values().map(Tracker::agents).max() else {
            return self.version != 0 && now_s >= self.next_expiry_s;
        };
        let pause_s = match self.newest_s > self.committed_s
            || self.trackers.values().any(Tracker::has_rows)
        {
            true => (agents / AGENTS_PER_SECOND) as u64,
            false => PAUSE_MAX_S,
        };
        now_s.abs_diff(self.committed_s) >= pause_s.min(PAUSE_MAX_S)
    }

    /// Gives each overlay that counts a tracker with its present rules. Returns whether one has begun or ended.
    fn follow_rules(&mut self) -> bool {
        let ruled = (
            self.partition.control().read().epoch(),
            self.pass[1] / 1000 / DAY_S,
        );
        if self.ruled.replace(ruled) == Some(ruled) {
            return false;
        }
        let all = self.rules.get(self.partition.control(), ruled);

        let has_changed = !all.keys().eq(self.trackers.keys());
        for (name, tracker) in &mut self.trackers {
            tracker.has_ended = !all.contains_key(name);
        }
        for (name, rules) in all {
            if let Some(tracker) = self.trackers.get_mut(&name) {
                tracker.set_rules(rules);
                continue;
            }
            let recording = self.checkpoint.overlays.entry(name.clone()).or_default();
            self.trackers.insert(
                name,
                Tracker::resume(
                    rules,
                    (recording, self.checkpoint.through_s),
                    self.started_ms,
                    self.pass,
                ),
            );
        }
        has_changed
    }
}
