//! The rate limit on full-state requests.

use std::collections::HashSet;

use proto::uid::Uid;

/// Both the rate and the burst size, per partition. After a power loss a million sessions may be unknown, and each
/// response is several KiB to store.
pub const FULL_ASKS_PER_S: u64 = 500;

/// A token bucket, and the agents that wait for it.
#[derive(Default)]
pub(super) struct FullStateLimiter {
    /// In thousandths of a request.
    used: u64,
    since_ms: u64,
    /// Agents with a gap that have not been asked for full state yet.
    postponed: HashSet<Uid>,
}

impl FullStateLimiter {
    /// Takes a token, if there is one.
    pub(super) fn may_ask(&mut self, now_ms: u64) -> bool {
        let earned = now_ms
            .saturating_sub(self.since_ms)
            .saturating_mul(FULL_ASKS_PER_S);
        self.used = self.used.saturating_sub(earned);
        self.since_ms = now_ms;
        let free = self.used + 1_000 <= FULL_ASKS_PER_S * 1_000;
        self.used += u64::from(free) * 1_000;
        free
    }

    pub(super) fn postpone(&mut self, uid: Uid, postponed: bool) {
        if postponed {
            self.postponed.insert(uid);
        } else {
            self.postponed.remove(&uid);
        }
    }

    pub(super) fn is_postponed(&self, uid: Uid) -> bool {
        self.postponed.contains(&uid)
    }

    pub(super) fn postponed(&self) -> usize {
        self.postponed.len()
    }
}
