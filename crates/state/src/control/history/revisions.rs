//! The revisions of families and the versions of overlays.

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::Message;
use prost::bytes::Bytes;
use proto::store::{FilePart, Revision, RevisionState};

use super::{Disk, Slot, Slots, find, set};
use crate::control::{Doc, files, revision_key};
use crate::ledger::table;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RevisionSummary {
    pub number: u64,
    /// Of its document.
    pub version: u64,
    /// See [`crate::control::Documents::original_number`].
    pub original: u64,
    pub state: RevisionState,
    pub approvals: u32,
    pub precedence: i64,
    pub is_rejected: bool,
    pub is_baseline: bool,
    pub has_variables: bool,
    /// Set in a version of an overlay with `sensitive`.
    pub counter: Option<u32>,
}

/// By family and number.
#[derive(Clone, Default)]
pub struct Revisions {
    by_family: Arc<BTreeMap<Arc<str>, Slots<RevisionSummary, Revision>>>,
    pub(in crate::control) disk: Disk,
    /// Encoded parts that the disk lacks, by hash. Only a rehearsed change has any.
    pub(in crate::control) unstored_parts: BTreeMap<Vec<u8>, Bytes>,
}

impl RevisionSummary {
    /// Whether it passed its checks and was not rejected.
    pub fn has_passed(&self) -> bool {
        !matches!(
            self.state,
            RevisionState::Unspecified | RevisionState::Draft
        ) && !self.is_rejected
    }

    fn read(number: u64, version: u64, stored: &[u8]) -> Option<Self> {
        let fields = proto::store::RevisionSummary::decode(stored).ok()?;
        let original = fields.composition.map(|it| it.original);
        Some(RevisionSummary {
            number,
            version,
            original: original.filter(|it| *it != 0).unwrap_or(number),
            state: fields.state(),
            approvals: fields.approvals,
            precedence: fields.precedence,
            is_rejected: !fields.rejected.is_empty(),
            is_baseline: fields.baseline_of != 0,
            has_variables: fields.variables.is_some(),
            counter: fields.overlay.and_then(|it| Some(it.sensitive?.counter)),
        })
    }
}

impl Revisions {
    pub fn get(&self, (family, number): &(String, u64)) -> Option<&Doc<Revision>> {
        self.load(family, self.slot(family, *number)?)
    }

    pub fn summary(&self, family: &str, number: u64) -> Option<&RevisionSummary> {
        Some(&self.slot(family, number)?.summary)
    }

    /// Oldest first.
    pub fn summaries<'r>(
        &'r self,
        family: &str,
    ) -> impl DoubleEndedIterator<Item = &'r RevisionSummary> + use<'r> {
        let slots = self.by_family.get(family).into_iter();
        slots.flat_map(|it| it.iter()).map(|it| &it.summary)
    }

    /// Oldest first. Each is read only when the iterator reaches it.
    pub fn matching<'r, F: FnMut(&RevisionSummary) -> bool>(
        &'r self,
        family: &str,
        mut is_wanted: F,
    ) -> impl DoubleEndedIterator<Item = &'r Doc<Revision>> + use<'r, F> {
        let found = self.by_family.get_key_value(family);
        let (family, slots) = found.map_or(("", &[][..]), |(name, slots)| (name, slots));
        let wanted = slots.iter().filter(move |it| is_wanted(&it.summary));
        wanted.filter_map(move |slot| self.load(family, slot))
    }

    /// The families and overlays that have revisions.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.by_family.keys().map(|it| &**it)
    }

    /// A revision as it is stored, so possibly without the text of its files. It is not kept in memory.
    pub fn peek(&self, family: &str, number: u64) -> Option<Arc<Revision>> {
        match self.slot(family, number)?.document.get() {
            Some(Some(loaded)) => Some(loaded.value.clone()),
            _ => Revision::decode(self.stored(family, number)?)
                .ok()
                .map(Arc::new),
        }
    }

    /// Adds a revision that need not be on disk.
    pub fn insert(&mut self, (family, number): (String, u64), doc: Doc<Revision>) {
        if let Some(summary) =
            RevisionSummary::read(number, doc.version, &doc.value.encode_to_vec())
        {
            self.set(&family, number, Some(Slot::new(summary, Some(doc))));
        }
    }

    pub(in crate::control) fn take(
        &mut self,
        family: &str,
        number: u64,
        document: Option<(u64, &[u8])>,
        is_on_disk: bool,
    ) {
        let slot = document.and_then(|(version, stored)| {
            let loaded = if is_on_disk {
                None
            } else {
                Some(self.decode(version, stored)?)
            };
            Some(Slot::new(
                RevisionSummary::read(number, version, stored)?,
                loaded,
            ))
        });
        self.set(family, number, slot);
    }

    pub(in crate::control) fn evict(&mut self) {
        for (family, slots) in self.by_family.clone().iter() {
            for slot in slots.iter().filter_map(|it| it.evicted()) {
                self.set(family, slot.summary.number, Some(slot));
            }
        }
    }

    fn set(
        &mut self,
        family: &str,
        number: u64,
        slot: Option<Arc<Slot<RevisionSummary, Revision>>>,
    ) {
        let by_family = Arc::make_mut(&mut self.by_family);
        let slots = by_family.entry(family.into()).or_default();
        set(slots, |it| it.number.cmp(&number), slot);
        if slots.is_empty() {
            by_family.remove(family);
        }
    }

    fn slot(&self, family: &str, number: u64) -> Option<&Arc<Slot<RevisionSummary, Revision>>> {
        find(self.by_family.get(family)?, |it| it.number.cmp(&number))
    }

    fn load<'s>(
        &self,
        family: &str,
        slot: &'s Slot<RevisionSummary, Revision>,
    ) -> Option<&'s Doc<Revision>> {
        slot.get(|| {
            self.decode(
                slot.summary.version,
                &self.stored(family, slot.summary.number)?,
            )
        })
    }

    fn stored(&self, family: &str, number: u64) -> Option<Bytes> {
        Some(
            self.disk
                .as_ref()?
                .get(table::REVISION, &revision_key(family, number))?
                .1,
        )
    }

    fn decode(&self, version: u64, stored: &[u8]) -> Option<Doc<Revision>> {
        let mut revision = Revision::decode(stored).ok()?;
        let filled = files::fill(&mut revision, |hash| {
            let on_disk = || Some(self.disk.as_ref()?.get(table::FILE_PART, hash)?.1);
            let part = self.unstored_parts.get(hash).cloned().or_else(on_disk)?;
            Some(FilePart::decode(part).ok()?.text)
        });
        // Without its stable revision, a family would lose its agents to another.
        assert!(
            filled.is_some(),
            "a config file of {} revision {} is missing or damaged: replace this node, or restore a backup",
            revision.family,
            revision.number
        );
        Some(Doc {
            version,
            value: Arc::new(revision),
        })
    }
}
