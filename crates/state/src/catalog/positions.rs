//! Where each agent is in the catalog, as dense arrays in uid order. Presence and member lists are joined in that order.

use proto::uid::Uid;

#[derive(Clone, Copy, Default)]
pub(super) struct Position {
    pub table: u32,
    pub slot: u32,
}

#[derive(Default)]
pub(super) struct Positions {
    pub uids: Vec<Uid>,
    pub at: Vec<Position>,
}

impl Positions {
    pub(super) fn find(&self, uid: Uid) -> Option<usize> {
        self.uids.binary_search(&uid).ok()
    }

    /// Removes the agents at these indexes, which come in rising order.
    pub(super) fn remove(&mut self, indexes: &[usize]) {
        let len = self.uids.len();
        for (before, index) in indexes.iter().enumerate() {
            let kept = index + 1..indexes.get(before + 1).copied().unwrap_or(len);
            self.uids.copy_within(kept.clone(), index - before);
            self.at.copy_within(kept, index - before);
        }
        self.uids.truncate(len - indexes.len());
        self.at.truncate(len - indexes.len());
    }

    /// Adds new agents, which come in rising order.
    pub(super) fn insert(&mut self, added: &[(Uid, Position)]) {
        let mut end = self.uids.len();
        self.uids.extend(added.iter().map(|(uid, _)| *uid));
        self.at.resize(self.uids.len(), Position::default());
        for (before, (uid, at)) in added.iter().enumerate().rev() {
            let start = self.uids[..end].partition_point(|other| other < uid);
            self.uids.copy_within(start..end, start + before + 1);
            self.at.copy_within(start..end, start + before + 1);
            (self.uids[start + before], self.at[start + before]) = (*uid, *at);
            end = start;
        }
    }
}
