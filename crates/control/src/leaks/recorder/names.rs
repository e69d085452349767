//! Stores which agents were exposed or unknown, when, and why. Incidents are read from this.
//!
//! Only the names are limited. Further agents with one cause share an entry, so that every incident keeps its times.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use fleet::protection::incident::PAUSE_S;
use partition::Partition;
use partition::ledger::{Fatal, View};
use proto::store::GapSpan;
use proto::uid::Uid;
use state::leaks::DAY_S;

use super::batch::Batch;
use crate::leaks::NAMED_MAX;
use crate::leaks::matches::{self, AHEAD_S_MAX, Matches};

/// A gap that goes on is stored ahead by its age, and at least by this, so that it is seldom written again.
const AHEAD_S_MIN: u64 = 30;

#[derive(Default)]
pub(super) struct Names {
    /// Each with the end that is stored.
    open: BTreeMap<Uid, (GapSpan, u64)>,
    unstored: VecDeque<(Uid, GapSpan)>,
    day: u64,
    /// That day's agents, by whether they were exposed and by cause.
    admitted: BTreeMap<(bool, String), BTreeSet<Uid>>,
}

impl Names {
    /// Goes on with the gaps that were open when the previous leader last stored anything.
    pub fn load(view: &View, overlay: &str, stored_s: u64) -> Result<Self, Fatal> {
        let period = stored_s.saturating_sub(AHEAD_S_MAX)..u64::MAX;
        let stored = Matches::stored(view, &matches::checkpoint(view)?, period, u64::MAX, |_| {
            false
        })?;

        let mut names = Names::default();
        for (uid, agent) in stored.gaps {
            let last = agent.gaps.into_iter().rfind(|it| it.overlay == overlay);
            if let Some(mut gap) = last.filter(|it| it.open && !it.cause.is_empty()) {
                gap.to_s = gap.to_s.min(stored_s + 1);
                gap.open = false;
                names.open.insert(uid, (gap, 0));
            }
        }
        Ok(names)
    }

    pub fn has_unstored(&self) -> bool {
        !self.unstored.is_empty()
    }

    pub fn open_gap(&self, uid: Uid) -> Option<&GapSpan> {
        self.open.get(&uid).map(|it| &it.0)
    }

    /// Begins an agent's gap, or extends its last one.
    pub fn add(&mut self, mut uid: Uid, mut gap: GapSpan) {
        if !self.admit(uid, &gap) {
            self.end(uid);
            uid = matches::unnamed(&gap);
            gap.detail.clear();
        }

        let continues = |open: &GapSpan| {
            (open.gap, open.exposed, &open.cause, &open.family)
                == (gap.gap, gap.exposed, &gap.cause, &gap.family)
                && gap.from_s <= open.to_s + PAUSE_S
        };
        if !self.open_gap(uid).is_none_or(continues) {
            self.end(uid);
        }

        let to_s = gap.to_s;
        let (open, stored_s) = self.open.entry(uid).or_insert((gap, 0));
        open.to_s = open.to_s.max(to_s);
        if open.to_s + super::PAUSE_MAX_S >= *stored_s {
            let age_s = open.to_s.saturating_sub(open.from_s);
            *stored_s = open.to_s + age_s.clamp(AHEAD_S_MIN, AHEAD_S_MAX);
            let ahead = GapSpan {
                to_s: *stored_s,
                open: true,
                ..open.clone()
            };
            self.unstored.push_back((uid, ahead));
        }
    }

    fn admit(&mut self, uid: Uid, gap: &GapSpan) -> bool {
        let day = gap.seen_ms / 1000 / DAY_S;
        if std::mem::replace(&mut self.day, day) != day {
            self.admitted.clear();
        }

        let admitted = self
            .admitted
            .entry((gap.exposed, gap.cause.clone()))
            .or_default();
        if admitted.len() < NAMED_MAX {
            admitted.insert(uid);
        }
        admitted.contains(&uid)
    }

    pub fn end(&mut self, uid: Uid) {
        self.unstored
            .extend(self.open.remove(&uid).map(|it| (uid, it.0)));
    }

    /// Ends the gaps of the agents whose time has ended.
    pub fn end_unless(&mut self, now_s: u64, goes_on: impl Fn(Uid) -> bool) {
        let has_ended = |uid: &Uid, (gap, _): &mut (GapSpan, u64)| match matches::is_unnamed(*uid) {
            true => gap.to_s + PAUSE_S < now_s,
            false => !goes_on(*uid),
        };
        let ended = self.open.extract_if(.., has_ended);
        self.unstored
            .extend(ended.map(|(uid, (gap, _))| (uid, gap)));
    }

    /// Moves as many as fit into the batch.
    pub fn store(&mut self, partition: &Partition, batch: &mut Batch<'_>) -> Result<(), Fatal> {
        while !batch.is_full()
            && let Some((uid, gap)) = self.unstored.pop_front()
        {
            batch.add_gap(uid, gap, || matches::names(partition, uid))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn beyond_the_limit_a_cause_keeps_its_time_and_another_its_names() {
        let uid = |number: u64| Uid::from_wire(&u128::from(number + 1).to_be_bytes()).unwrap();
        let gap = |cause: &str, from_s: u64| GapSpan {
            cause: cause.to_owned(),
            from_s,
            to_s: from_s + 5,
            ..GapSpan::default()
        };

        let mut names = Names::default();
        for number in 0..1_500 {
            names.add(uid(number), gap("starting", number));
        }
        names.add(uid(2_000), gap("pinned", 2_000));

        let shared = names
            .open_gap(matches::unnamed(&gap("starting", 0)))
            .unwrap();
        assert_eq!([shared.from_s, shared.to_s], [1_000, 1_504]);
        assert!(names.open_gap(uid(2_000)).is_some());
        assert_eq!(names.open.len(), NAMED_MAX + 2);
    }
}
