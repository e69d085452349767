//! Limits the audit events that denied requests can cause. The audit log is never pruned.

use std::collections::{BTreeMap, BTreeSet};

/// Actors tracked separately in one window.
const ACTORS_MAX: usize = 50;
/// Distinct objects recorded for one actor in one window.
const OBJECTS_MAX: usize = 20;
/// Stands for all actors beyond the limit. No token can have this name.
const OTHERS: &str = "(others)";

/// The denials of one time window.
#[derive(Debug, Default)]
pub struct Window {
    actors: BTreeMap<String, Tally>,
}

#[derive(Debug, Default)]
struct Tally {
    recorded: BTreeSet<String>,
    suppressed: u64,
}

impl Window {
    /// Counts denials, and returns whether the first of them gets its own audit event.
    pub fn admit(&mut self, actor: &str, object: &str, count: u64) -> bool {
        let tracked = self.actors.len() < ACTORS_MAX || self.actors.contains_key(actor);
        let name = if tracked { actor } else { OTHERS };
        let tally = self.actors.entry(name.to_owned()).or_default();
        let admitted = tracked
            && tally.recorded.len() < OBJECTS_MAX
            && tally.recorded.insert(object.to_owned());
        tally.suppressed = tally
            .suppressed
            .saturating_add(count.saturating_sub(admitted.into()));
        admitted
    }

    /// The number of denials without an event of their own, by actor.
    pub fn suppressed(self) -> impl Iterator<Item = (String, u64)> {
        let counts = self
            .actors
            .into_iter()
            .map(|(actor, tally)| (actor, tally.suppressed));
        counts.filter(|(_, count)| *count > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_causes_a_bounded_number_of_events_and_is_counted_in_full() {
        let mut window = Window::default();
        let events = (0..10_000)
            .filter(|n| window.admit(&format!("a{}", n / 100), &format!("o{}", n % 50), 1))
            .count();
        assert_eq!(events, ACTORS_MAX * OBJECTS_MAX);
        let summaries: BTreeMap<_, _> = window.suppressed().collect();
        assert_eq!(summaries.len(), ACTORS_MAX + 1);
        assert_eq!(summaries.values().sum::<u64>() + events as u64, 10_000);
    }

    #[test]
    fn a_noisy_actor_does_not_hide_another() {
        let mut window = Window::default();
        assert!(window.admit("noisy", "Apply", 1_000));
        assert!(!window.admit("noisy", "Apply", 1));
        assert!(window.admit("quiet", "Apply", 1));
        assert_eq!(
            window.suppressed().collect::<Vec<_>>(),
            [("noisy".to_owned(), 1_000)]
        );
    }
}
