//! What each follower has told this leader that it has on its disk.
//!
//! A node that is started from an older copy of its directory cannot know that by itself: its durable mark is as old as
//! its data. Its leader does, and says so with each append.
//! Invariant: only what was said to the same leader in the same term counts, since another one may rightly truncate.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::NodeId;
use crate::types::Vote;

/// Of each follower: to which leader, and up to which index.
#[derive(Default)]
pub(crate) struct Acknowledged(Mutex<BTreeMap<NodeId, (Vote, u64)>>);

impl Acknowledged {
    /// The follower has flushed this leader's log up to `index`. Answers may come in any order.
    pub(crate) fn note(&self, follower: NodeId, leader: Vote, index: u64) {
        let mut followers = self.0.lock();
        let known = followers.entry(follower).or_insert((leader, index));
        if *known < (leader, index) {
            *known = (leader, index);
        }
    }

    /// Has the follower said so of this entry?
    pub(crate) fn covers(&self, follower: NodeId, leader: Vote, index: u64) -> bool {
        let known = self.0.lock().get(&follower).copied();
        known.is_some_and(|(to, upto)| to == leader && index <= upto)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_is_held_only_to_what_it_has_said_itself_in_this_term() {
        let (first, second) = (Vote::new_committed(1, 1), Vote::new_committed(3, 1));
        let said = Acknowledged::default();
        said.note(NodeId(2), first, 9);
        said.note(NodeId(2), first, 7);
        assert!(said.covers(NodeId(2), first, 9));
        assert!(!said.covers(NodeId(2), first, 10));
        assert!(!said.covers(NodeId(3), first, 1));
        assert!(!said.covers(NodeId(2), second, 1));
        said.note(NodeId(2), second, 4);
        said.note(NodeId(2), first, 12);
        assert!(said.covers(NodeId(2), second, 4));
        assert!(!said.covers(NodeId(2), second, 5));
    }
}
