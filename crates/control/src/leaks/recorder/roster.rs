//! Keeps one overlay's [roster](state::leaks::roster) up to date.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use partition::ledger::{Fatal, View, table};
use proto::store::{RosterEntry, Standing};
use state::leaks::roster;

use super::batch::Batch;

/// The most names that a leader remembers as having left the scope.
const LEFT_SCOPE_MAX: usize = 50_000;
/// It is longer than the time in which a workload that has left is missed.
const RECENTLY_CLOSED_MS: u64 = 150_000;

/// A host or a workload in one family.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Listing {
    pub name: Box<str>,
    pub family: Box<str>,
    pub is_excepted: bool,
    pub standing: Standing,
}

/// With its time in Unix seconds.
enum Change {
    Enter(u64),
    Leave(u64),
}

#[derive(Default)]
pub(super) struct Roster {
    overlay: String,
    /// The number of agents of each open entry.
    open: BTreeMap<Arc<Listing>, u32>,
    /// By name, the agents that have ever left the scope. One that is forgotten or replaced can come back.
    left_scope: BTreeMap<Box<str>, Arc<Listing>>,
    /// By name, the entries that have lost their last agent lately, each with that time.
    closed: BTreeMap<Box<str>, (Arc<Listing>, u64)>,
    unstored: VecDeque<(Arc<Listing>, Change)>,
}

impl Roster {
    /// Has the entries that an earlier leader left open, as yet without agents.
    pub fn load(view: &View, overlay: &str) -> Result<Self, Fatal> {
        let mut loaded = Roster {
            overlay: overlay.to_owned(),
            ..Roster::default()
        };
        for stored in view.scan::<RosterEntry>(table::ROSTER, &roster::prefix(overlay)) {
            let (.., entry) = stored?;
            let is_open = roster::end_s(&entry) == roster::OPEN;
            let listing = Arc::new(Listing {
                standing: entry.standing(),
                name: entry.name.into(),
                family: entry.family.into(),
                is_excepted: entry.excepted,
            });

            loaded.remember(&listing);
            if is_open {
                loaded.open.insert(listing, 0);
            }
        }
        Ok(loaded)
    }

    fn remember(&mut self, listing: &Arc<Listing>) {
        if listing.standing == Standing::LeftScope && self.left_scope.len() < LEFT_SCOPE_MAX {
            self.left_scope
                .insert(listing.name.clone(), listing.clone());
        }
    }

    /// Closes the loaded entries that have got no agent. Returns whether there were any.
    pub fn close_unused(&mut self, at_ms: u64) -> bool {
        let unused = Vec::from_iter(self.open.extract_if(.., |_, agents| *agents == 0));
        for (listing, _) in &unused {
            self.close(listing.clone(), at_ms / 1000 * 1000);
        }
        !unused.is_empty()
    }

    fn close(&mut self, listing: Arc<Listing>, at_ms: u64) {
        self.closed
            .insert(listing.name.clone(), (listing.clone(), at_ms));
        self.unstored
            .push_back((listing, Change::Leave(at_ms.div_ceil(1000))));
    }

    /// The entry of this name that has lost its last agent lately, and when.
    pub fn recently_closed(&self, name: &str) -> Option<(&Listing, u64)> {
        let (listing, at_ms) = self.closed.get(name)?;
        Some((listing, *at_ms))
    }

    pub fn expire_closed(&mut self, now_ms: u64) {
        self.closed
            .retain(|_, (_, at_ms)| *at_ms + RECENTLY_CLOSED_MS > now_ms);
    }

    /// How an agent with this name was listed when it had left the scope.
    pub fn left_scope(&self, name: &str) -> Option<&Listing> {
        self.left_scope.get(name).map(Arc::as_ref)
    }

    /// Moves an agent from the listings that it has to the `wanted` ones.
    pub fn update(&mut self, listed: &mut Box<[Arc<Listing>]>, wanted: Vec<Listing>, at_ms: u64) {
        if listed.iter().map(Arc::as_ref).eq(&wanted) {
            return;
        }

        let entered = wanted.into_iter().map(|it| self.enter(it, at_ms)).collect();
        for listing in std::mem::replace(listed, entered) {
            self.leave(listing, at_ms);
        }
    }

    fn enter(&mut self, listing: Listing, at_ms: u64) -> Arc<Listing> {
        let shared = self.open.get_key_value(&listing).map(|it| it.0.clone());
        let listing = shared.unwrap_or_else(|| {
            let new = Arc::new(listing);
            self.remember(&new);
            self.unstored
                .push_back((new.clone(), Change::Enter(at_ms / 1000)));
            new
        });

        *self.open.entry(listing.clone()).or_default() += 1;
        listing
    }

    fn leave(&mut self, listing: Arc<Listing>, at_ms: u64) {
        if let Some(agents) = self.open.get_mut(&listing).filter(|it| **it > 1) {
            *agents -= 1;
            return;
        }
        self.open.remove(&listing);
        self.close(listing, at_ms);
    }

    pub fn has_unstored(&self) -> bool {
        !self.unstored.is_empty()
    }

    /// Moves as many changes as fit into the batch.
    pub fn store(&mut self, batch: &mut Batch<'_>) -> Result<(), Fatal> {
        while !batch.is_full()
            && let Some((listing, change)) = self.unstored.pop_front()
        {
            let empty = RosterEntry {
                overlay: self.overlay.clone(),
                name: listing.name.to_string(),
                family: listing.family.to_string(),
                excepted: listing.is_excepted,
                standing: listing.standing.into(),
                ..RosterEntry::default()
            };
            batch.update_roster(empty, |entry| match change {
                Change::Enter(at_s) => roster::enter(entry, at_s),
                Change::Leave(at_s) => roster::leave(entry, at_s),
            })?;
        }
        Ok(())
    }
}
