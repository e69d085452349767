//! One way in which a change has affected the flow of records, and what that means for its rollout.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::Symptom;
use crate::usage::components::Signal;

/// Of one wave, and of a rollout.
pub const DIFFERENCES_MAX: usize = 20;

/// What a difference measures, in the order in which records pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display(rename_all = "lowercase")]
pub enum DifferenceKind {
    /// What a receiver accepts.
    Source,
    /// What a receiver has read again after its restart.
    Reread,
    /// What a processor removes.
    Filter,
    /// What reaches no exporter, although no filter removes it.
    Undelivered,
    /// What a destination gets more than once.
    Repeated,
    /// What a destination gets.
    Destination,
}

/// From the least serious to the most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DifferenceResult {
    Stated,
    /// It will ask or fail if it lasts.
    Unconfirmed,
    Accepted,
    Asks,
    Fails,
}

/// Rates are records per second as measured, in total over `agents`.
#[derive(Clone, Debug, PartialEq)]
pub struct Difference {
    pub kind: DifferenceKind,
    pub signal: Signal,
    /// A component's ID, or a destination's hosts. Empty for undelivered records of no particular source.
    pub name: String,
    pub result: DifferenceResult,
    pub agents: u32,
    /// `None` if the change has added it.
    pub before: Option<f64>,
    /// `None` if the change has removed it.
    pub after: Option<f64>,
    /// Before and after: what reached the filter, or else what the collectors accepted of the signal.
    pub input: [f64; 2],
    /// A destination's, per second.
    pub bytes: Option<[f64; 2]>,
    /// `bytes` also covers the destination's other signals.
    pub has_shared_bytes: bool,
    /// The destination that gets the repeated records, or that a filter starves.
    pub destination: String,
    /// The change edits this source, whose rate varied as much before.
    pub is_within_variation: bool,
    /// An estimate of those that were read again. That happens once, so it has no rates.
    pub records: u64,
}

impl Difference {
    /// A stated one, of one agent.
    pub fn new(kind: DifferenceKind, signal: Signal, name: &str) -> Self {
        Difference {
            kind,
            signal,
            name: name.to_owned(),
            result: DifferenceResult::Stated,
            agents: 1,
            before: None,
            after: None,
            input: [0.0; 2],
            bytes: None,
            has_shared_bytes: false,
            destination: String::new(),
            is_within_variation: false,
            records: 0,
        }
    }

    /// Identifies it across agents and waves. A rollout stores those that an operator has accepted.
    pub fn id(&self) -> String {
        self.id_if(self.is_silence())
    }

    /// To accept a stream's silence is to accept its fall too, but not the other way round.
    pub(super) fn is_among(&self, accepted: &BTreeSet<String>) -> bool {
        accepted.contains(&self.id()) || accepted.contains(&self.id_if(true))
    }

    /// Whether it is more than a statement, about a stream that has no records at all.
    fn is_silence(&self) -> bool {
        let is_stream = matches!(
            self.kind,
            DifferenceKind::Source | DifferenceKind::Destination
        );
        is_stream && self.result > DifferenceResult::Stated && self.after == Some(0.0)
    }

    fn id_if(&self, is_silence: bool) -> String {
        let state = if is_silence { "silent " } else { "" };
        format!("{state}{} {} {}", self.kind, self.signal.name(), self.name)
    }

    pub(super) fn symptom(&self) -> Symptom {
        match self.kind {
            DifferenceKind::Source => Symptom::NoInput,
            DifferenceKind::Reread | DifferenceKind::Repeated => Symptom::Repeating,
            _ => Symptom::Dropping,
        }
    }

    /// The rate of the records that no longer arrive because of it.
    pub(super) fn missing(&self) -> f64 {
        let [before, after] = [self.before, self.after].map(Option::unwrap_or_default);
        let missing = match self.kind {
            DifferenceKind::Source | DifferenceKind::Destination => before - after,
            DifferenceKind::Filter | DifferenceKind::Undelivered => after - before,
            DifferenceKind::Reread | DifferenceKind::Repeated => 0.0,
        };
        missing.max(0.0)
    }

    fn add(&mut self, other: &Difference) {
        let sum = |a: Option<f64>, b: Option<f64>| a.into_iter().chain(b).reduce(|a, b| a + b);
        let pair = |a: [f64; 2], b: [f64; 2]| [a[0] + b[0], a[1] + b[1]];

        self.result = self.result.max(other.result);
        self.agents += other.agents;
        self.records += other.records;
        self.before = sum(self.before, other.before);
        self.after = sum(self.after, other.after);
        self.input = pair(self.input, other.input);
        self.bytes = self.bytes.zip(other.bytes).map(|(a, b)| pair(a, b));
        self.is_within_variation &= other.is_within_variation;
        if self.destination.is_empty() {
            self.destination.clone_from(&other.destination);
        }
    }

    /// Adds up those of several agents or waves, and keeps the most serious.
    pub fn total(parts: impl IntoIterator<Item = Difference>) -> Vec<Difference> {
        let mut all: Vec<Difference> = Vec::new();
        for part in parts {
            let is_same = |it: &&mut Difference| {
                (it.kind, it.signal, &it.name) == (part.kind, part.signal, &part.name)
                    && it.is_silence() == part.is_silence()
            };
            match all.iter_mut().find(is_same) {
                Some(sum) => sum.add(&part),
                None => all.push(part),
            }
        }

        all.sort_by(|a, b| a.rank().cmp(&b.rank()));
        all.truncate(DIFFERENCES_MAX);
        all
    }

    /// The lower, the sooner it is shown.
    pub fn rank(&self) -> impl Ord + '_ {
        let result = Reverse(self.result.max(DifferenceResult::Unconfirmed));
        (
            result,
            self.is_within_variation,
            self.kind,
            self.signal,
            &self.name,
        )
    }
}
