//! Revisions and rollouts, which only grow in number.
//!
//! Memory holds a summary of each. A document is read from the [`Archive`] on first use, and dropped again by
//! [`super::Documents::evict`]. To search them, filter the summaries first.

mod revisions;
mod rollouts;

use std::cmp::Ordering;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

pub use revisions::{RevisionSummary, Revisions};
pub use rollouts::{RolloutSummary, Rollouts};

use super::Doc;
use crate::ledger::Archive;

/// `None` where all documents are kept in memory, as in the simulator.
type Disk = Option<Arc<dyn Archive>>;

/// One version of a document. Copies of the documents share it.
struct Slot<S, T> {
    summary: S,
    document: OnceLock<Option<Doc<T>>>,
    is_used: AtomicBool,
}

impl<S: Clone, T> Slot<S, T> {
    fn new(summary: S, document: Option<Doc<T>>) -> Arc<Self> {
        Arc::new(Slot {
            summary,
            document: document.map(|it| Some(it).into()).unwrap_or_default(),
            is_used: AtomicBool::new(false),
        })
    }

    fn get(&self, read: impl FnOnce() -> Option<Doc<T>>) -> Option<&Doc<T>> {
        self.is_used.store(true, Relaxed);
        self.document.get_or_init(read).as_ref()
    }

    /// A slot without the document, if that was not used since the last call.
    fn evicted(&self) -> Option<Arc<Self>> {
        let is_idle = self.document.get().is_some() && !self.is_used.swap(false, Relaxed);
        is_idle.then(|| Slot::new(self.summary.clone(), None))
    }
}

/// Sorted, and copied only if it changes while it is shared.
type Slots<S, T> = Arc<Vec<Arc<Slot<S, T>>>>;

fn find<S, T>(slots: &Slots<S, T>, order: impl Fn(&S) -> Ordering) -> Option<&Arc<Slot<S, T>>> {
    slots.get(slots.binary_search_by(|it| order(&it.summary)).ok()?)
}

/// Inserts, replaces or removes the slot that `order` finds.
fn set<S, T>(
    slots: &mut Slots<S, T>,
    order: impl Fn(&S) -> Ordering,
    slot: Option<Arc<Slot<S, T>>>,
) {
    let found = match slots.last() {
        Some(last) if order(&last.summary).is_lt() => Err(slots.len()),
        _ => slots.binary_search_by(|it| order(&it.summary)),
    };
    match (found, slot) {
        (Ok(at), Some(slot)) => Arc::make_mut(slots)[at] = slot,
        (Err(at), Some(slot)) => Arc::make_mut(slots).insert(at, slot),
        (Ok(at), None) => drop(Arc::make_mut(slots).remove(at)),
        (Err(_), None) => {}
    }
}
