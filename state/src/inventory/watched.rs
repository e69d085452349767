//! The agents that a leader checks every second, kept apart so that the check does not read every row.

use std::collections::{BTreeMap, BTreeSet};

use fleet::offer::State;
use proto::store::Link;
use proto::uid::Uid;

use super::Row;
use crate::partition::is_quiet;

#[derive(Default)]
pub struct Watched {
    /// Connected agents, each with [`is_quiet`].
    pub connected: BTreeMap<Uid, bool>,
    /// Agents with an offer that can time out.
    pub offered: BTreeSet<Uid>,
    pub lost: u64,
    pub left: u64,
}

impl Watched {
    /// Follows a row that is added, replaced or removed.
    pub(super) fn replace(&mut self, uid: Uid, old: Option<&Row>, new: Option<&Row>) {
        let link = |row: Option<&Row>| {
            row.filter(|row| !row.alias)
                .map(|row| (row.link, is_quiet(row)))
        };
        if link(old) != link(new) {
            match link(old) {
                Some((Link::Connected, _)) => _ = self.connected.remove(&uid),
                Some((Link::Left, _)) => self.left -= 1,
                Some(_) => self.lost -= 1,
                None => {}
            }
            match link(new) {
                Some((Link::Connected, quiet)) => _ = self.connected.insert(uid, quiet),
                Some((Link::Left, _)) => self.left += 1,
                Some(_) => self.lost += 1,
                None => {}
            }
        }
        let is_open = |row: Option<&Row>| {
            let delivery = row.and_then(|row| row.delivery.as_ref());
            delivery
                .is_some_and(|delivery| matches!(delivery.state, State::Offered | State::Applying))
        };
        match (is_open(old), is_open(new)) {
            (false, true) => _ = self.offered.insert(uid),
            (true, false) => _ = self.offered.remove(&uid),
            _ => {}
        }
    }
}
