//! Adds canaries for the parts of a change that no earlier wave exercises.

use std::cmp::Reverse;

use super::Assigned;

/// Each takes a soak of its own.
const FOLLOW_UPS_MAX: usize = 2;

/// Sends one member ahead of its wave, if it carries what no member of an earlier wave does. `carried` has a bit for each
/// such part, by candidate. Waves of whole groups stay as they are.
pub fn follow_up(assigned: &mut Assigned, carried: &[u32]) {
    let (mut wave, mut tried, mut added) = (0, 0, 0);
    while wave < assigned.ends.len() && added < FOLLOW_UPS_MAX && assigned.groups.is_empty() {
        let mut members =
            Vec::from_iter((0..carried.len()).filter(|at| assigned.waves[*at] as usize == wave));
        let untried = |at: &usize| (carried[*at] & !tried).count_ones();
        let best = members
            .iter()
            .copied()
            .min_by_key(|at| Reverse(untried(at)));

        if let Some(canary) = best.filter(|at| wave > 0 && members.len() > 1 && untried(at) > 0) {
            assigned.send_ahead(canary, wave);
            members = vec![canary];
            added += 1;
        }
        tried = members.iter().fold(tried, |all, at| all | carried[*at]);
        wave += 1;
    }
}

impl Assigned {
    /// The new wave has the soak and the gate of the one that it is taken from.
    fn send_ahead(&mut self, canary: usize, wave: usize) {
        for (at, own) in self.waves.iter_mut().enumerate() {
            *own += u32::from(*own as usize >= wave && at != canary);
        }
        self.ends.insert(wave, self.ends[wave - 1] + 1);
        self.specs.insert(wave, self.specs[wave]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rollout::quick_plan;
    use crate::waves::assign;

    fn waves(carried: &[u32]) -> Assigned {
        let mut assigned = assign(carried, &quick_plan().waves, |_, _| true, |_| None).unwrap();
        follow_up(&mut assigned, carried);
        assigned
    }

    #[test]
    fn an_idle_canary_is_followed_by_a_busy_one() {
        let assigned = waves(&[0, 0, 1, 1, 0]);
        assert_eq!(assigned.waves, [0, 2, 1, 2, 2]);
        assert_eq!(
            (assigned.ends, assigned.specs),
            (vec![1, 2, 5], vec![0, 1, 1])
        );
    }

    #[test]
    fn at_most_two_canaries_follow_and_none_that_tries_nothing_new() {
        assert_eq!(waves(&[1, 2, 4, 8, 16, 0]).ends, [1, 2, 3, 6]);
        assert_eq!(waves(&[3, 1, 2, 0]).ends, [1, 4]);
        assert_eq!(waves(&[0, 1]).ends, [1, 2]);
    }
}
