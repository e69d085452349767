//! Bytes of messages in flight, all connections together.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use prometheus_client::metrics::gauge::Gauge;
use tokio::sync::Notify;

/// The budget. Cloning shares it.
#[derive(Clone, Debug)]
pub struct Budget(Arc<Counted>);

#[derive(Debug)]
struct Counted {
    used: AtomicUsize,
    max: usize,
    gauge: Gauge,
    /// Wakes the next reader in [`Budget::room`].
    has_room: Notify,
}

/// A part of the budget, given back when dropped.
#[derive(Debug)]
pub struct Share {
    budget: Arc<Counted>,
    bytes: usize,
}

// === impl Budget ===

impl Budget {
    /// Of `max` bytes, shown in `gauge`.
    pub fn new(max: usize, gauge: Gauge) -> Self {
        Budget(Arc::new(Counted {
            used: AtomicUsize::new(0),
            max,
            gauge,
            has_room: Notify::new(),
        }))
    }

    /// A share of `bytes`, or none if the budget is spent.
    pub fn take(&self, bytes: usize) -> Option<Share> {
        let mut share = self.empty();
        share.grow(bytes).then_some(share)
    }

    /// A share of nothing, to grow with what arrives.
    pub fn empty(&self) -> Share {
        Share {
            budget: self.0.clone(),
            bytes: 0,
        }
    }

    /// Would `bytes` more fit at the moment? Nothing is taken, so others may be faster.
    pub fn has(&self, bytes: usize) -> bool {
        let used = self.0.used.load(Ordering::Relaxed);
        used.saturating_add(bytes) <= self.0.max
    }

    /// Whether no further large message should begin. A fragmented message does not announce its size, so half of the
    /// budget is left for those that have begun.
    pub fn is_short(&self) -> bool {
        self.0.is_short()
    }

    /// Completes once the budget is not short. Readers wake one by one, so that each sees what the last has taken.
    pub async fn room(self) {
        while self.is_short() {
            self.0.has_room.notified().await;
        }
        self.0.has_room.notify_one();
    }
}

impl Counted {
    fn is_short(&self) -> bool {
        self.used.load(Ordering::Relaxed) > self.max / 2
    }
}

// === impl Share ===

impl Share {
    /// Takes `bytes` more; says whether there were enough.
    pub fn grow(&mut self, bytes: usize) -> bool {
        let used = self.budget.used.fetch_add(bytes, Ordering::Relaxed) + bytes;
        if used > self.budget.max {
            self.budget.used.fetch_sub(bytes, Ordering::Relaxed);
            return false;
        }
        self.bytes += bytes;
        self.show(used);
        true
    }

    /// How much it is.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    fn show(&self, used: usize) {
        self.budget
            .gauge
            .set(i64::try_from(used).unwrap_or(i64::MAX));
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        let used = self.budget.used.fetch_sub(self.bytes, Ordering::Relaxed);
        self.show(used.saturating_sub(self.bytes));
        if !self.budget.is_short() {
            self.budget.has_room.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_never_exceed_the_budget_and_come_back() {
        let budget = Budget::new(10, Gauge::default());
        let mut first = budget.take(6).unwrap();
        assert!(budget.take(5).is_none());
        assert!(budget.has(4) && !budget.has(5) && !budget.has(usize::MAX));
        assert!(first.grow(4));
        assert!(!first.grow(1));
        drop(first);
        assert!(budget.take(10).is_some());
    }
}
