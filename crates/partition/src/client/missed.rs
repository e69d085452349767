//! Which partitions a read missed.
//!
//! One read, such as a preview, sends many queries from many functions. They all run on one thread, so the thread
//! collects what they missed, and no function in between can drop it.

use std::cell::RefCell;
use std::collections::BTreeSet;

use proto::api::UnreadablePartition;
use state::layout::{DEFAULT_REGION, partition_name};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

use super::Partitions;

/// Older than this, a local replica is stale: leaders scan every second, and the controller syncs at least every 2.5 s.
const STALE_MS: u64 = 5_000;

/// Partitions that an error names.
const NAMED_MAX: usize = 16;

/// Error details repeat the message, and both must fit into a proxy's response headers.
const DETAILED_BYTES_MAX: usize = 700;

thread_local! {
    static MISSED: RefCell<Missed> = RefCell::default();
}

/// Partitions on other nodes, by index.
#[derive(Clone, Debug, Default)]
pub struct Missed {
    /// No replica responded.
    pub missing: BTreeSet<usize>,
    /// A replica responded that was not a confirmed leader.
    pub stale: BTreeSet<usize>,
}

impl Missed {
    pub fn is_empty(&self) -> bool {
        self.missing.is_empty() && self.stale.is_empty()
    }
}

pub(super) fn note(partition: usize, missing: bool, stale: bool) {
    MISSED.with_borrow_mut(|missed| {
        missed.missing.extend(missing.then_some(partition));
        missed.stale.extend(stale.then_some(partition));
    });
}

/// Runs a read, and returns what its queries missed. An enclosing `track` sees that too.
pub fn track<T>(read: impl FnOnce() -> T) -> (T, Missed) {
    let mut outer = MISSED.take();
    let result = read();
    let missed = MISSED.take();
    outer.missing.extend(&missed.missing);
    outer.stale.extend(&missed.stale);
    MISSED.set(outer);
    (result, missed)
}

/// Runs a read that handles missing replies itself.
pub(super) fn untracked<T>(read: impl FnOnce() -> T) -> T {
    let outer = MISSED.take();
    let result = read();
    MISSED.set(outer);
    result
}

/// A read needed partitions that did not respond.
#[derive(Debug, thiserror::Error)]
#[error("{0} cannot be read: see `muster cluster status`, and retry when a replica is reachable")]
pub struct Unreadable(String);

impl Unreadable {
    pub fn of(all: &Partitions, partitions: impl IntoIterator<Item = usize>) -> Self {
        let layout = all.layout();
        let name = |partition| match layout.region_of(partition) {
            Some(region) if region.name != DEFAULT_REGION => {
                format!("{} ({})", partition_name(partition), region.name)
            }
            _ => partition_name(partition),
        };
        let mut names: Vec<String> = partitions.into_iter().map(name).collect();
        if names.len() > NAMED_MAX {
            let more = names.split_off(NAMED_MAX).len();
            names.push(format!("and {more} more"));
        }
        Unreadable(names.join(", "))
    }
}

impl From<Unreadable> for Status {
    fn from(error: Unreadable) -> Self {
        let message = error.to_string();
        if message.len() > DETAILED_BYTES_MAX {
            return Status::unavailable(message);
        }
        let details = ErrorDetails::with_error_info("PARTITION_UNAVAILABLE", "muster", []);
        Status::with_error_details(Code::Unavailable, message, details)
    }
}

impl From<Unreadable> for crate::ledger::Fatal {
    fn from(error: Unreadable) -> Self {
        crate::ledger::Fatal::new(error.to_string())
    }
}

impl Partitions {
    /// Runs a read that must include every partition that it asks. Stale replies are accepted.
    pub fn complete<T>(&self, read: impl FnOnce() -> T) -> Result<T, Unreadable> {
        let (result, missed) = track(read);
        match missed.missing.is_empty() {
            true => Ok(result),
            false => Err(Unreadable::of(self, missed.missing)),
        }
    }

    /// As [`Partitions::complete`], and replies from other nodes must come from confirmed leaders. The caller syncs the local
    /// replicas.
    pub fn current<T>(&self, read: impl FnOnce() -> T) -> Result<T, Unreadable> {
        let (result, missed) = track(read);
        match missed.is_empty() {
            true => Ok(result),
            false => Err(Unreadable::of(self, &missed.missing | &missed.stale)),
        }
    }

    /// Runs a read that makes do with the partitions that respond, and names the missing and the stale ones.
    pub fn partial<T>(&self, read: impl FnOnce() -> T) -> (T, Vec<UnreadablePartition>) {
        let (result, missed) = track(read);
        (result, self.name_missed(&missed))
    }

    fn name_missed(&self, missed: &Missed) -> Vec<UnreadablePartition> {
        let layout = self.layout();
        let unreadable = |index: usize| {
            let missing = missed.missing.contains(&index);
            let is_old = || {
                self.client(index)
                    .local()
                    .is_some_and(|replica| replica.evidence_age_ms() > STALE_MS)
            };
            (missing || missed.stale.contains(&index) || is_old()).then(|| UnreadablePartition {
                name: partition_name(index),
                region: layout
                    .region_of(index)
                    .map(|region| region.name.clone())
                    .unwrap_or_default(),
                missing,
            })
        };
        layout.partitions().filter_map(unreadable).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_sees_what_its_parts_missed_and_nothing_from_before() {
        note(9, true, false);
        let (inner, outer) = track(|| {
            note(1, true, false);
            untracked(|| note(2, true, false));
            track(|| note(3, false, true)).1
        });
        assert_eq!((inner.missing, inner.stale), ([].into(), [3].into()));
        assert_eq!((outer.missing, outer.stale), ([1].into(), [3].into()));
    }
}
