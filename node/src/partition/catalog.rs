//! Keeps the partition's catalog current for queries.

use std::sync::atomic::Ordering;
use std::sync::{MutexGuard, PoisonError};

use state::catalog::Catalog;

use super::Partition;
use crate::ledger::now_ms;

/// For so long after a query, presence is read in the background, so that the next query need not wait for it.
const IN_USE_MS: u64 = 60_000;

impl Partition {
    /// The catalog, with every change that this replica has applied. Call it with no other lock held.
    pub fn catalog(&self) -> MutexGuard<'_, Catalog> {
        let mut catalog = self.refreshed();
        self.queried_ms
            .store(self.monotonic_ms(), Ordering::Relaxed);
        if catalog.needs_presence(self.monotonic_ms()) {
            self.read_presence(&mut catalog);
        }
        catalog
    }

    /// Catches up ahead of queries on a node that answers them, and frees the memory on any other.
    pub fn maintain_catalog(&self, answers_queries: bool) {
        if !answers_queries {
            *self.locked_catalog() = Catalog::default();
            return;
        }
        let mut catalog = self.refreshed();
        if self
            .monotonic_ms()
            .saturating_sub(self.queried_ms.load(Ordering::Relaxed))
            < IN_USE_MS
        {
            self.read_presence(&mut catalog);
        }
    }

    fn refreshed(&self) -> MutexGuard<'_, Catalog> {
        let mut catalog = self.locked_catalog();
        catalog.refresh(&self.index, &self.program(), now_ms());
        catalog
    }

    fn read_presence(&self, catalog: &mut Catalog) {
        let heard = self.core().heard_at(catalog.uids());
        catalog.set_presence(&heard, self.monotonic_ms(), self.silent_after_ms());
    }

    fn locked_catalog(&self) -> MutexGuard<'_, Catalog> {
        self.catalog.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
