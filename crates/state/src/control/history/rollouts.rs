//! The rollouts of families and overlays.

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::Message;
use proto::store::{Rollout, RolloutState};

use super::{Disk, Slot, Slots, find, set};
use crate::control::{Doc, rollout_state};
use crate::ledger::table;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RolloutSummary {
    pub id: Box<str>,
    pub family: Arc<str>,
    pub to: u64,
    pub started_ms: u64,
    pub ended_ms: u64,
    pub state: RolloutState,
    pub prepared: bool,
    /// An overlay's rollout started it.
    pub is_child: bool,
    /// It is a child for which another rollout of its family waits.
    pub is_beside: bool,
    /// See [`Rollout::updates_target`].
    pub updates_target: bool,
    /// It only restarts some collectors, so it proves nothing about the others.
    pub is_restart: bool,
    /// It carries tenants' changes.
    pub is_train: bool,
    pub has_overrides: bool,
    pub awaits_review: bool,
}

/// By ID. IDs grow with time, so every iterator yields the oldest first.
#[derive(Clone, Default)]
pub struct Rollouts {
    all: Slots<RolloutSummary, Rollout>,
    open: Slots<RolloutSummary, Rollout>,
    by_family: Arc<BTreeMap<Arc<str>, Slots<RolloutSummary, Rollout>>>,
    pub(in crate::control) disk: Disk,
}

impl RolloutSummary {
    pub fn is_open(&self) -> bool {
        !rollout_state(self.state).is_final()
    }

    pub fn is_completed(&self) -> bool {
        self.state == RolloutState::Completed
    }
}

impl Rollouts {
    pub fn get(&self, id: &str) -> Option<&Doc<Rollout>> {
        self.load(find(&self.all, |it| (*it.id).cmp(id))?)
    }

    pub fn summary(&self, id: &str) -> Option<&RolloutSummary> {
        Some(&find(&self.all, |it| (*it.id).cmp(id))?.summary)
    }

    pub fn summaries(&self) -> impl DoubleEndedIterator<Item = &RolloutSummary> {
        self.all.iter().map(|it| &it.summary)
    }

    pub fn summaries_of<'r>(
        &'r self,
        family: &str,
    ) -> impl DoubleEndedIterator<Item = &'r RolloutSummary> + use<'r> {
        let slots = self.by_family.get(family).into_iter();
        slots.flat_map(|it| it.iter()).map(|it| &it.summary)
    }

    /// Those that have not ended.
    pub fn open(&self) -> impl DoubleEndedIterator<Item = &Doc<Rollout>> + Clone {
        self.open.iter().filter_map(|slot| self.load(slot))
    }

    /// Those of one family. Each is read only when the iterator reaches it.
    pub fn matching<'r, F: FnMut(&RolloutSummary) -> bool>(
        &'r self,
        family: &str,
        mut is_wanted: F,
    ) -> impl DoubleEndedIterator<Item = &'r Doc<Rollout>> + use<'r, F> {
        let slots = self
            .by_family
            .get(family)
            .into_iter()
            .flat_map(|it| it.iter());
        slots
            .filter(move |it| is_wanted(&it.summary))
            .filter_map(|slot| self.load(slot))
    }

    /// Those that the rollout of an overlay has started, earlier attempts included.
    pub fn children<'r>(&'r self, parent: &'r Rollout) -> impl Iterator<Item = &'r Doc<Rollout>> {
        let listed = parent.overlay.iter().flat_map(|it| &it.families);
        listed.flat_map(move |family| {
            let newest = family.children().max().unwrap_or_default();
            let is_candidate = move |it: &RolloutSummary| {
                it.is_child
                    && (family.children().any(|id| *id == *it.id)
                        || (&*parent.id..newest).contains(&&*it.id))
            };
            self.matching(&family.family, is_candidate)
                .filter(|it| it.value.parent == parent.id)
        })
    }

    /// The open children for which a rollout waits.
    pub fn beside<'r>(&'r self, rollout: &'r Rollout) -> impl Iterator<Item = &'r Rollout> {
        let open = self.matching(&rollout.family, |it| it.is_beside && it.is_open());
        open.map(|it| &*it.value)
            .filter(|it| it.beside == rollout.id)
    }

    /// Reads every rollout that was ever stored, so it is only for tests.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &Doc<Rollout>> + Clone {
        self.all.iter().filter_map(|slot| self.load(slot))
    }

    /// Adds a rollout that need not be on disk.
    pub fn insert(&mut self, id: &str, doc: Doc<Rollout>) {
        let summary = self.summarise(id, &doc.value.encode_to_vec());
        self.set(id, summary.map(|it| Slot::new(it, Some(doc))));
    }

    pub(in crate::control) fn take(
        &mut self,
        id: &str,
        document: Option<(u64, &[u8])>,
        is_on_disk: bool,
    ) {
        let slot = document.and_then(|(version, stored)| {
            let loaded = if is_on_disk {
                None
            } else {
                Some(decode(version, stored)?)
            };
            Some(Slot::new(self.summarise(id, stored)?, loaded))
        });
        self.set(id, slot);
    }

    pub(in crate::control) fn evict(&mut self) {
        for slot in Vec::from_iter(self.all.iter().filter_map(|it| it.evicted())) {
            self.set(&slot.summary.id, Some(slot.clone()));
        }
    }

    fn summarise(&self, id: &str, stored: &[u8]) -> Option<RolloutSummary> {
        let fields = proto::store::RolloutSummary::decode(stored).ok()?;
        let known = self.by_family.get_key_value(&*fields.family);
        Some(RolloutSummary {
            id: id.into(),
            family: known.map_or_else(|| fields.family.as_str().into(), |(name, _)| name.clone()),
            to: fields.to,
            started_ms: fields.started_ms,
            ended_ms: fields.ended_ms,
            state: fields.state(),
            prepared: fields.prepared,
            is_child: !fields.parent.is_empty(),
            is_beside: !fields.beside.is_empty(),
            is_restart: fields.restart.is_some(),
            is_train: fields.train.is_some(),
            updates_target: fields.updates_target,
            has_overrides: !fields.overrides.is_empty(),
            awaits_review: fields.debt.is_some_and(|it| it.reviewed_ms == 0),
        })
    }

    fn set(&mut self, id: &str, slot: Option<Arc<Slot<RolloutSummary, Rollout>>>) {
        let Some(summary) = slot
            .as_ref()
            .map(|it| &it.summary)
            .or_else(|| self.summary(id))
        else {
            return;
        };
        let (family, order) = (summary.family.clone(), |it: &RolloutSummary| {
            (*it.id).cmp(id)
        });
        set(
            Arc::make_mut(&mut self.by_family)
                .entry(family)
                .or_default(),
            order,
            slot.clone(),
        );
        set(
            &mut self.open,
            order,
            slot.clone().filter(|it| it.summary.is_open()),
        );
        set(&mut self.all, order, slot);
    }

    fn load<'s>(&self, slot: &'s Slot<RolloutSummary, Rollout>) -> Option<&'s Doc<Rollout>> {
        slot.get(|| {
            let (version, stored) = self
                .disk
                .as_ref()?
                .get(table::ROLLOUT, slot.summary.id.as_bytes())?;
            decode(version, &stored)
        })
    }
}

impl<Id: AsRef<str> + ?Sized> std::ops::Index<&Id> for Rollouts {
    type Output = Doc<Rollout>;

    fn index(&self, id: &Id) -> &Doc<Rollout> {
        self.get(id.as_ref()).expect("no rollout has this ID")
    }
}

fn decode(version: u64, stored: &[u8]) -> Option<Doc<Rollout>> {
    let value = Arc::new(Rollout::decode(stored).ok()?);
    Some(Doc { version, value })
}
