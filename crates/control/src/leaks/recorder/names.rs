//! Stores which agents were exposed or unknown. The totals have all such time, so only the names are limited.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use partition::Partition;
use partition::ledger::Fatal;
use proto::store::GapSpan;
use proto::uid::Uid;
use state::leaks::DAY_S;

use super::batch::Batch;
use crate::leaks::{NAMED_MAX, matches};

/// A gap that goes on is stored ahead by its age, within these bounds, so that it is seldom written again.
const AHEAD_S: [u64; 2] = [30, 3_600];

#[derive(Default)]
pub(super) struct Names {
    /// Each with the end that is stored.
    open: BTreeMap<Uid, (GapSpan, u64)>,
    unstored: VecDeque<(Uid, GapSpan)>,
    day: u64,
    /// Of that day: the unknown agents, and the exposed ones.
    admitted: [BTreeSet<Uid>; 2],
}

impl Names {
    pub fn has_unstored(&self) -> bool {
        !self.unstored.is_empty()
    }

    /// Begins an agent's gap, or extends its last one.
    pub fn add(&mut self, uid: Uid, gap: GapSpan) {
        let day = gap.seen_ms / 1000 / DAY_S;
        if std::mem::replace(&mut self.day, day) != day {
            self.admitted = Default::default();
        }
        let admitted = &mut self.admitted[usize::from(gap.exposed)];
        if admitted.len() >= NAMED_MAX && !admitted.contains(&uid) {
            return self.end(uid);
        }
        admitted.insert(uid);
        if self.open.get(&uid).is_some_and(|(it, _)| {
            (it.gap, it.exposed, &it.family) != (gap.gap, gap.exposed, &gap.family)
        }) {
            self.end(uid);
        }
        let to_s = gap.to_s;
        let (open, stored_s) = self.open.entry(uid).or_insert((gap, 0));
        open.to_s = to_s;
        if to_s + super::PAUSE_MAX_S >= *stored_s {
            *stored_s = to_s
                + to_s
                    .saturating_sub(open.from_s)
                    .clamp(AHEAD_S[0], AHEAD_S[1]);
            self.unstored.push_back((
                uid,
                GapSpan {
                    to_s: *stored_s,
                    open: true,
                    ..open.clone()
                },
            ));
        }
    }

    pub fn end(&mut self, uid: Uid) {
        self.unstored
            .extend(self.open.remove(&uid).map(|it| (uid, it.0)));
    }

    /// Moves as many as fit into the batch.
    pub fn store(&mut self, partition: &Partition, batch: &mut Batch<'_>) -> Result<(), Fatal> {
        while !batch.is_full()
            && let Some((uid, gap)) = self.unstored.pop_front()
        {
            batch.add_gap(uid, gap, || matches::name(partition, uid))?;
        }
        Ok(())
    }
}
