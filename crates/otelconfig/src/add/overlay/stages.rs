//! Which families an overlay's rollout starts next: one family, then 10% of them, then the rest.
//!
//! A stage is a number of families, not a list of them, so a busy family holds no other family up. An urgent rollout has two
//! stages, and the second opens as soon as the first family's canary has passed.

/// One family's status in an overlay's rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    Pending,
    /// A freeze holds it, or it has an open rollout that the overlay must wait for.
    Busy,
    /// Its rollout for the overlay has not ended.
    Open,
    /// Its rollout for the overlay ended without completing, or could not start.
    Failed,
    Done,
    Skipped,
    /// It was deleted or deactivated.
    Gone,
}

#[derive(Clone, Copy, Debug)]
pub struct Family {
    pub status: Status,
    /// The overlay changes some agent's config. Other families prove nothing, so they go in the last stage.
    pub changes: bool,
    /// A wave of its rollout has passed its gate.
    pub has_passed_canary: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub struct Next {
    /// The open stage, from 1.
    pub stage: u32,
    /// Indexes of the families to start now.
    pub start: Vec<usize>,
}

impl Status {
    /// Whether the rollout needs nothing more from the family.
    pub fn is_settled(self) -> bool {
        matches!(self, Status::Done | Status::Skipped | Status::Gone)
    }

    fn takes_part(self) -> bool {
        !matches!(self, Status::Skipped | Status::Gone)
    }
}

/// For each stage but the last, how many families must have completed before the next stage opens.
fn thresholds(families: &[Family], urgent: bool) -> Vec<usize> {
    let all = families.iter().filter(|it| it.status.takes_part());
    let changing = all.clone().filter(|it| it.changes).count();
    let mut thresholds = vec![changing.min(1), changing.div_ceil(10)];
    thresholds.truncate(if urgent { 1 } else { 2 });
    thresholds.dedup();
    thresholds.retain(|it| (1..all.clone().count()).contains(it));
    thresholds
}

/// The number of families in each stage.
pub fn sizes(families: &[Family], urgent: bool) -> Vec<u32> {
    let total = families.iter().filter(|it| it.status.takes_part()).count();
    let ends = thresholds(families, urgent).into_iter().chain([total]);
    let sizes = ends.scan(0, |before, end| Some(end - std::mem::replace(before, end)));
    sizes.map(|size| size as u32).collect()
}

pub fn next(families: &[Family], urgent: bool) -> Next {
    let count = |status| {
        families
            .iter()
            .filter(|it| it.changes && it.status == status)
            .count()
    };
    let (done, thresholds) = (count(Status::Done), thresholds(families, urgent));
    let is_tested = |it: &&Family| it.changes && it.status == Status::Open && it.has_passed_canary;
    let tested = match urgent {
        true => done + families.iter().filter(is_tested).count(),
        false => done,
    };
    let passed = thresholds.iter().take_while(|it| tested >= **it).count();

    let pending = (0..families.len()).filter(|at| families[*at].status == Status::Pending);
    let start = match thresholds.get(passed) {
        None => pending.collect(),
        Some(threshold) => {
            let free = threshold.saturating_sub(done + count(Status::Open) + count(Status::Failed));
            pending
                .filter(|at| families[*at].changes)
                .take(free)
                .collect()
        }
    };
    let stage = passed as u32 + 1;
    Next { stage, start }
}

/// How long one family's rollout is expected to take.
#[derive(Clone, Copy, Debug)]
pub struct FamilyDuration {
    /// Until its first wave has passed.
    pub canary_ms: u64,
    pub total_ms: u64,
}

/// Each stage takes as long as its slowest family. `durations` has the families that change, in stage order.
pub fn expected_duration_ms(durations: &[FamilyDuration], urgent: bool) -> u64 {
    let pending = Family {
        status: Status::Pending,
        changes: true,
        has_passed_canary: false,
    };

    let mut left = durations.iter();
    let mut opens_ms: u64 = 0;
    let mut ends_ms = 0;
    for size in sizes(&vec![pending; durations.len()], urgent) {
        let mut next_opens_ms = opens_ms;
        for family in left.by_ref().take(size as usize) {
            let awaited_ms = if urgent {
                family.canary_ms
            } else {
                family.total_ms
            };
            next_opens_ms = next_opens_ms.max(opens_ms.saturating_add(awaited_ms));
            ends_ms = opens_ms.saturating_add(family.total_ms).max(ends_ms);
        }
        opens_ms = next_opens_ms;
    }
    ends_ms
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_stage_takes_as_long_as_its_slowest_family_and_urgent_stages_overlap() {
        let families = Vec::from_iter((1..=30).map(|it| FamilyDuration {
            canary_ms: it,
            total_ms: 10 * it,
        }));
        assert_eq!(expected_duration_ms(&families, false), 10 + 30 + 300);
        assert_eq!(expected_duration_ms(&families, true), 1 + 300);
        assert_eq!(expected_duration_ms(&[], false), 0);
    }
}
