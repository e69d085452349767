//! Decides which pass observes which rollouts, and keeps their memory between jobs.
//!
//! A pass over many rollouts takes seconds. The few that roll back or have just taken a step are the likeliest to need another, so
//! they get quick passes of their own.
//!
//! With more than 128 open rollouts, up to 32 that took a step in the last 30 s get quick passes beside the regular
//! ones, rollbacks first. A failure later in a soak waits for one regular pass, and its rollback then gets quick ones.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use partition::control::{Doc, Documents};
use proto::store::{self, RolloutState};

use super::job::{self, Job};
use super::memory::Memory;
use super::rest::LatestActivity;
use crate::context::tally::Gates;

/// Above this many open rollouts, up to a quarter as many get quick passes.
const MANY: usize = 128;
/// For how long after a step a rollout gets quick passes.
pub const QUICK_FOR: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Pass {
    Quick,
    Regular,
}

#[derive(Default)]
pub(super) struct Roster {
    /// By rollout ID. A job has those of its family.
    memory: BTreeMap<String, Memory>,
    /// The families that are in a pass, or have a job.
    busy: BTreeSet<String>,
    /// The families that get quick passes.
    quick: BTreeSet<String>,
    pub activity: LatestActivity,
}

/// A rollout for a pass, with its memory.
type Taken = (Doc<store::Rollout>, Option<Memory>);

impl Roster {
    /// Chooses the families for quick passes, and returns whether there are any.
    pub fn choose_quick(&mut self, documents: &Documents) -> bool {
        // The simulator's batches are tiny.
        let many = partition::runtime::batch(MANY).max(8);
        let rank = |it: &store::Rollout| {
            let age = match self.memory.get(&it.id) {
                Some(memory) => memory.since.elapsed(),
                None if self.busy.contains(&it.family) => {
                    self.quick.contains(&it.family).then_some(Duration::ZERO)?
                }
                None => (it.overlay.is_none()
                    && (it.prepared || it.state() == RolloutState::Planned))
                    .then_some(Duration::ZERO)?,
            };
            (age < QUICK_FOR).then(|| {
                (
                    it.state() != RolloutState::RollingBack,
                    age,
                    it.family.clone(),
                )
            })
        };
        let mut ranked = BTreeSet::new();
        if documents.rollouts.open().nth(many).is_some() {
            ranked.extend(documents.rollouts.open().filter_map(|it| rank(&it.value)));
        }
        self.quick = ranked
            .into_iter()
            .take(many / 4)
            .map(|(.., family)| family)
            .collect();
        !self.quick.is_empty()
    }

    /// The rollouts for a pass, and the IDs of those that rest. The families of the first are busy until [`Roster::finish`].
    pub fn take(&mut self, documents: &Documents, pass: Pass) -> (Vec<Taken>, Vec<String>) {
        self.choose_quick(documents);
        let is_due = |family: &String| {
            !self.busy.contains(family) && self.quick.contains(family) == (pass == Pass::Quick)
        };
        let due = documents
            .rollouts
            .open()
            .filter(|it| is_due(&it.value.family));
        let (resting, docs): (Vec<_>, Vec<_>) =
            due.partition(|it| pass == Pass::Regular && self.rests(documents, it));

        self.busy
            .extend(docs.iter().map(|it| it.value.family.clone()));
        let taken = docs
            .into_iter()
            .map(|it| (it.clone(), self.memory.remove(&it.value.id)));
        let resting = resting.iter().map(|it| it.value.id.clone());
        (taken.collect(), resting.collect())
    }

    fn rests(&self, documents: &Documents, doc: &Doc<store::Rollout>) -> bool {
        let rest = (self.memory.get(&doc.value.id)).and_then(|it| it.rest_at(doc.version));
        rest.is_some_and(|rest| self.activity.allows(rest, &doc.value.family))
            && job::interruption(documents, &doc.value).is_none()
    }

    pub fn finish(&mut self, job: Job) {
        self.busy.remove(&job.family);
        self.memory.extend(job.into_memory());
    }

    pub fn is_busy(&self) -> bool {
        !self.busy.is_empty()
    }

    /// Forgets all but the rollouts with these IDs, which are sorted.
    pub fn keep(&mut self, open: &[String]) {
        self.memory.retain(|id, _| open.binary_search(id).is_ok());
    }

    pub fn gates(&self) -> Gates {
        let mut gates = Gates::default();
        self.memory.values().for_each(|it| gates.add(&it.verdicts));
        gates
    }
}
