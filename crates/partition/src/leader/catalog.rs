//! Keeps the partition's catalog current for queries.

use std::sync::atomic::Ordering;

use fleet::desired_state::SnapshotRole;
use fleet::reasons::DeliveryFilter;
use parking_lot::MutexGuard;
use proto::uid::Uid;
use state::catalog::Catalog;
use state::inventory::{Columns, Row};

use super::Partition;
use crate::ledger::now_ms;

/// For this long after a query, presence is read in the background, so that the next query need not wait for it.
const IN_USE_MS: u64 = 60_000;

/// Agents whose presence is read under one lock, which check-ins need too.
const BATCH: usize = 4096;

/// With fewer families, each has so large a share of the agents that reading every row costs less than finding them.
const MANY_FAMILIES: usize = 8;

/// A superset of the agents that one family owns or selects. `None` means all agents.
pub struct Concerned(Option<Vec<Uid>>);

impl Concerned {
    /// In uid order, and without aliases.
    pub fn agents<'c>(&self, columns: &'c Columns) -> impl Iterator<Item = &'c Row> {
        let mut rows = columns.rising();
        let uids = self.0.iter().flatten();
        let found = uids.filter_map(move |uid| rows.find(uid).filter(|row| !row.alias));
        let all = self.0.is_none().then(|| columns.agents());
        all.into_iter().flatten().chain(found)
    }
}

impl Partition {
    /// Narrows a scan to one family's agents, so that rollouts of hundreds of families do not each read the whole
    /// fleet. Call it with no other lock held.
    pub fn concerned<'r>(
        &self,
        family: &str,
        roles: impl IntoIterator<Item = &'r SnapshotRole>,
    ) -> Concerned {
        let snapshot = self.snapshot();
        Concerned((snapshot.families.len() >= MANY_FAMILIES).then(|| {
            let mut catalog = self.catalog.lock();
            // Owners and attributes do not depend on the desired state, and following that would cost a scan.
            let snapshot = catalog.snapshot().unwrap_or(snapshot);
            catalog.refresh_rows(&self.index, &snapshot, now_ms());
            catalog.owned_or_matching(family, roles.into_iter().map(|it| &it.selector))
        }))
    }

    /// The catalog, with every change that this replica has applied. Call it with no other lock held.
    pub fn catalog(&self) -> MutexGuard<'_, Catalog> {
        let mut catalog = self.refreshed();
        catalog.troubled = DeliveryFilter::ALL.map(|filter| {
            let usages = self.usages();
            let found = usages.troubled(now_ms()).filter(|it| filter.finds(it.1));
            found.map(|it| it.0).collect()
        });
        self.queried_ms
            .store(self.monotonic_ms(), Ordering::Relaxed);
        if catalog.needs_presence(self.monotonic_ms()) {
            let overdue = self.not_seen_recently(catalog.uids());
            catalog.set_presence(overdue, self.monotonic_ms());
        }
        catalog
    }

    /// Catches up ahead of queries on a node that answers them, and frees the memory on any other.
    pub fn maintain_catalog(&self, answers_queries: bool) {
        if !answers_queries {
            *self.catalog.lock() = Catalog::default();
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
            let overdue = self.not_seen_recently(&uids);
            self.catalog
                .lock()
                .set_presence(overdue, self.monotonic_ms());
        }
    }

    fn refreshed(&self) -> MutexGuard<'_, Catalog> {
        let mut catalog = self.catalog.lock();
        catalog.refresh(&self.index, &self.snapshot(), now_ms());
        catalog
    }

    /// The agents among `uids` that were not seen for two intervals, each with whether its connection is open.
    fn not_seen_recently(&self, uids: &[Uid]) -> Vec<(Uid, bool)> {
        let (now_ms, limit_ms) = (self.monotonic_ms(), self.silent_after_ms());
        let mut overdue = Vec::new();
        for batch in uids.chunks(BATCH) {
            let last_seen = batch.iter().zip(self.core().last_seen_at(batch));
            let late =
                last_seen.filter(|(_, (at_ms, _))| now_ms.saturating_sub(*at_ms) >= limit_ms);
            overdue.extend(late.map(|(uid, (_, open))| (*uid, open)));
        }
        overdue
    }
}
