//! Keeps the partition's catalog current for queries.

use std::sync::atomic::Ordering;
use std::sync::{MutexGuard, PoisonError};

use proto::uid::Uid;
use state::catalog::Catalog;

use super::Partition;
use crate::ledger::now_ms;

/// For so long after a query, presence is read in the background, so that the next query need not wait for it.
const IN_USE_MS: u64 = 60_000;

/// Agents whose presence is read under one lock, which check-ins need too.
const BATCH: usize = 4096;

impl Partition {
    /// The catalog, with every change that this replica has applied. Call it with no other lock held.
    pub fn catalog(&self) -> MutexGuard<'_, Catalog> {
        let mut catalog = self.refreshed();
        self.queried_ms
            .store(self.monotonic_ms(), Ordering::Relaxed);
        if catalog.needs_presence(self.monotonic_ms()) {
            let overdue = self.not_heard(catalog.uids());
            catalog.set_presence(overdue, self.monotonic_ms());
        }
        catalog
    }

    /// Catches up ahead of queries on a node that answers them, and frees the memory on any other.
    pub fn maintain_catalog(&self, answers_queries: bool) {
        if !answers_queries {
            *self.locked_catalog() = Catalog::default();
            return;
        }
        let catalog = self.refreshed();
        if self
            .monotonic_ms()
            .saturating_sub(self.queried_ms.load(Ordering::Relaxed))
            < IN_USE_MS
        {
            // Without the lock, or queries would follow this pass from partition to partition.
            let uids = catalog.uids().to_vec();
            drop(catalog);
            let overdue = self.not_heard(&uids);
            self.locked_catalog()
                .set_presence(overdue, self.monotonic_ms());
        }
    }

    fn refreshed(&self) -> MutexGuard<'_, Catalog> {
        let mut catalog = self.locked_catalog();
        catalog.refresh(&self.index, &self.program(), now_ms());
        catalog
    }

    /// Those of these agents that have not been heard for two intervals, each with whether its connection is open.
    fn not_heard(&self, uids: &[Uid]) -> Vec<(Uid, bool)> {
        let (now_ms, limit_ms) = (self.monotonic_ms(), self.silent_after_ms());
        let mut overdue = Vec::new();
        for batch in uids.chunks(BATCH) {
            let heard = batch.iter().zip(self.core().heard_at(batch));
            let late = heard.filter(|(_, (at_ms, _))| now_ms.saturating_sub(*at_ms) >= limit_ms);
            overdue.extend(late.map(|(uid, (_, open))| (*uid, open)));
        }
        overdue
    }

    fn locked_catalog(&self) -> MutexGuard<'_, Catalog> {
        self.catalog.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
