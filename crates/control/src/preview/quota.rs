//! One operator's share of the stored previews. Beyond it, their new previews replace their own oldest ones, and so
//! cannot evict those of others.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;

/// A tenth of the previews that are kept.
const PREVIEWS_MAX: usize = 100;
/// A quarter of the members that are kept.
const MEMBERS_MAX: usize = 1_000_000;

tokio::task_local! {
    static CURRENT: PreviewQuota;
}

/// The IDs and weights of an operator's previews, oldest first. Held in the control leader's memory.
#[derive(Clone, Default)]
pub struct PreviewQuota(Arc<Mutex<VecDeque<(String, usize)>>>);

impl PreviewQuota {
    /// Runs an API call, and charges the previews that it stores to this quota.
    pub async fn scope<T>(self, call: impl Future<Output = T>) -> T {
        CURRENT.scope(self, call).await
    }

    /// Charges a new preview to the running call's quota, if it has one. Returns the IDs of those that it replaces.
    pub(crate) fn charge(id: &str, members: usize) -> Vec<String> {
        let replaced = CURRENT.try_with(|quota| quota.add(id, members));
        replaced.unwrap_or_default()
    }

    fn add(&self, id: &str, members: usize) -> Vec<String> {
        let mut own = self.0.lock();
        let mut total = members;
        let fitting = own.iter().rev().take(PREVIEWS_MAX - 1).take_while(|older| {
            total += older.1;
            total <= MEMBERS_MAX
        });
        let excess = own.len() - fitting.count();
        own.push_back((id.to_owned(), members));
        own.drain(..excess).map(|(id, _)| id).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_previews_replace_older_ones_but_the_newest_always_stays() {
        let quota = PreviewQuota::default();
        assert_eq!(quota.add("a", 400_000), [""; 0]);
        assert_eq!(quota.add("b", 400_000), [""; 0]);
        assert_eq!(quota.add("c", 400_000), ["a"]);
        assert_eq!(quota.add("d", 2_000_000), ["b", "c"]);
    }
}
