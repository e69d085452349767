//! Keeps an agent's sources within 2 KiB.
//!
//! Every export repeats the names, so running totals need only a hash of them. The steps that an agent keeps name its largest
//! sources, and agents share those names.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use super::{Matches, SOURCES_MAX, Source, Step, Subject};

/// Entries for sources in all the steps of one agent. A source needs one in each step in which it had a match.
const ENTRIES_MAX: usize = 48;

/// Distinct sources in one [`Names`]. Further ones are in the totals, but no kept step names them.
const NAMES_MAX: usize = 16_384;

/// The sources of a partition's agents, each stored once.
#[derive(Default)]
pub(in crate::usage) struct Names(BTreeSet<Arc<Source>>);

impl Names {
    fn intern(&mut self, source: &Arc<Source>) -> Option<Arc<Source>> {
        if self.0.len() < NAMES_MAX {
            self.0.insert(source.clone());
        }
        self.0.get(source).cloned()
    }

    /// Frees those that no agent uses.
    pub(in crate::usage) fn sweep(&mut self) {
        self.0.retain(|it| Arc::strong_count(it) > 1);
    }
}

/// A hash of a counter, a signal and a source. Its lowest bit is [`Source::was_masked`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Id(u32);

impl Id {
    pub(super) fn of(counter: u32, signal: u8, source: &Source) -> Self {
        let mut hasher = DefaultHasher::new();
        (counter, signal, source).hash(&mut hasher);
        Id((hasher.finish() as u32) << 1 | u32::from(source.was_masked))
    }

    fn was_masked(self) -> bool {
        self.0 & 1 == 1
    }
}

/// The latest reading of each source of one process, modulo 2^32.
#[derive(Default)]
pub(super) struct Totals(pub(super) Vec<(Id, u32)>);

impl Totals {
    /// When it is full, an exported source replaces the smallest masked one. That one cannot return, so it is never counted twice.
    pub(super) fn entry(&mut self, id: Id) -> Option<&mut u32> {
        let all = &mut self.0;
        if let Some(at) = all.iter().position(|it| it.0 == id) {
            return Some(&mut all[at].1);
        }
        if all.len() == SOURCES_MAX {
            let replaceable =
                (0..all.len()).filter(|at| all[*at].0.was_masked() && !id.was_masked());
            all.swap_remove(replaceable.min_by_key(|at| all[*at].1)?);
        }
        all.reserve_exact(1);
        all.push((id, 0));
        all.last_mut().map(|it| &mut it.1)
    }

    fn get(&self, id: Id) -> u32 {
        self.0.iter().find(|it| it.0 == id).map_or(0, |it| it.1)
    }
}

/// A counter, a signal and a source.
type Key = (u32, u8, Arc<Source>);

fn key(counter: u32, matches: &Matches) -> Option<Key> {
    match &matches.subject {
        Subject::Source(source) => Some((counter, matches.signal, source.clone())),
        _ => None,
    }
}

/// Removes sources until the rest fit [`ENTRIES_MAX`]: masked ones before exported ones, and the smallest first.
pub(super) fn trim(steps: Vec<&mut Step>, totals: &Totals, names: &mut Names) {
    let mut sizes = BTreeMap::<Key, (usize, u32)>::new();
    for step in &steps {
        for matches in &step.matches {
            if let Some(key) = key(step.counter, matches) {
                let (entries, records) = sizes.entry(key).or_default();
                (*entries, *records) = (*entries + 1, matches.records.max(*records));
            }
        }
    }
    let mut ranked = Vec::from_iter(sizes);
    // Its running total lets a source that was removed catch up with those that were kept.
    ranked.sort_by_cached_key(|((counter, signal, source), (_, records))| {
        let total = totals.get(Id::of(*counter, *signal, source));
        (source.was_masked, Reverse(total.max(*records)))
    });
    let mut used = 0;
    let fitting = ranked.into_iter().map_while(|(key, (entries, _))| {
        used += entries;
        (used <= ENTRIES_MAX).then_some(key)
    });
    let shared = |(counter, signal, source): Key| Some((counter, signal, names.intern(&source)?));
    let kept = BTreeSet::from_iter(fitting.filter_map(shared));
    for step in steps {
        let keep = |matches: &Matches| match key(step.counter, matches) {
            Some(key) => kept.get(&key).map(|it| Matches {
                subject: Subject::Source(it.2.clone()),
                ..*matches
            }),
            None => Some(matches.clone()),
        };
        step.matches = step.matches.iter().filter_map(keep).collect();
    }
}
