//! What each backend gets.

use std::collections::BTreeSet;

use super::{CONFIRM_SECONDS, NOTABLE, Pair, WAIT_SECONDS_MAX, is_notable, is_worth_waiting};
use crate::evidence::{Difference, DifferenceKind, DifferenceResult};
use crate::usage::balance::{Balance, Destination};
use crate::usage::components::Signal;

/// The mix of signals moves the mean size of an exporter's records, so it takes a larger change to state that.
const SHARED_BYTES_NOTABLE: f32 = 0.25;

/// So many records must be missing after a filter that the edit has not changed.
const SELECTED_RECORDS_MIN: f32 = 100.0;

impl<'a> Pair<'a> {
    /// A new destination succeeds one that the edit has removed.
    pub(super) fn destination_before(&self, after: &Destination) -> Option<&'a Destination> {
        let removed = self
            .before
            .destinations
            .iter()
            .filter(|it| self.after.destination(&it.name).is_none());
        let busiest = || removed.max_by(|a, b| a.traffic.rate.mean.total_cmp(&b.traffic.rate.mean));
        self.before.destination(&after.name).or_else(busiest)
    }

    /// The rate that a destination would get now without the edit. New sources are left out.
    fn expected(&self, before: &Destination, after: &Destination) -> f32 {
        let sources = self
            .after
            .sources
            .iter()
            .filter(|it| after.sources.contains(&it.id));
        let input: f32 = sources
            .filter(|it| self.source_before(it).is_some())
            .map(|it| it.traffic.rate.mean)
            .sum();
        match before.share > 0.0 && input > 0.0 {
            true => before.share * input,
            false => before.traffic.rate.mean,
        }
    }

    /// The share of its expected records that it gets, or that the edit has sent to other destinations.
    pub(super) fn still_delivered(&self, before: &Destination, after: &Destination) -> f32 {
        let shares_a_source =
            |other: &Destination| other.sources.iter().any(|it| after.sources.contains(it));

        let mut delivered = after.traffic.rate.mean;
        for other in self
            .after
            .destinations
            .iter()
            .filter(|it| it.name != after.name)
        {
            delivered += match self.before.destination(&other.name) {
                None => other.traffic.rate.mean,
                Some(old) if old.upstream == other.upstream || !shares_a_source(other) => 0.0,
                Some(old) => {
                    (other.traffic.rate.mean - (1.0 + NOTABLE) * self.expected(old, other)).max(0.0)
                }
            };
        }
        delivered / self.expected(before, after)
    }

    /// Call it last, since the other differences explain these.
    pub(super) fn compare_destinations(&mut self) {
        for after in &self.after.destinations {
            let before = self.before.destination(&after.name);
            let is_empty = after.traffic.records == 0.0 && !after.has_queued && self.is_fed(after);
            let result = match before {
                Some(before) if is_empty && before.traffic.is_active() => {
                    self.judge_empty(before, after)
                }
                Some(before) => self
                    .has_changed(before, after)
                    .then_some(DifferenceResult::Stated),
                None => {
                    self.found.awaits_records |=
                        is_empty && self.age_seconds < self.after.hold_seconds + CONFIRM_SECONDS;
                    self.is_fed(after).then_some(DifferenceResult::Stated)
                }
            };
            if let Some(result) = result {
                self.found.differences.push(Difference {
                    result,
                    ..self.destination_difference(before, Some(after))
                });
            }
        }

        for before in self
            .before
            .destinations
            .iter()
            .filter(|it| it.traffic.rate.mean > 0.0)
        {
            if self.after.destination(&before.name).is_none() {
                self.found
                    .differences
                    .push(self.destination_difference(Some(before), None));
            }
        }
    }

    fn destination_difference(
        &self,
        before: Option<&Destination>,
        after: Option<&Destination>,
    ) -> Difference {
        let rate = |it: &Destination| f64::from(it.traffic.rate.mean);
        Difference {
            before: before.map(rate),
            after: after.map(rate),
            ..self.difference(
                DifferenceKind::Destination,
                after.or(before).map_or("", |it| &it.name),
            )
        }
    }

    /// Whether any of its sources has had a record.
    fn is_fed(&self, destination: &Destination) -> bool {
        let mut sources = destination
            .sources
            .iter()
            .filter_map(|id| self.after.source(id));
        sources.any(|it| it.traffic.records > 0.0) || destination.is_derived && self.has_input
    }

    /// Whether a difference before it accounts for a change of its rate.
    fn follows(&self, before: &Destination, after: &Destination, kinds: &[DifferenceKind]) -> bool {
        let is_before = |it: &Difference| {
            let mut ids = [before, after]
                .into_iter()
                .flat_map(|it| it.sources.iter().chain(&it.filters));
            it.name.is_empty() || it.after.is_none() || ids.any(|id| *id == it.name)
        };
        let mut found = self.found.differences.iter();
        found.any(|it| kinds.contains(&it.kind) && !it.is_within_variation && is_before(it))
    }

    /// Whether the edit has changed its sources by enough to show in its own rate, and that has followed.
    fn follows_sources(&self, before: &Destination, after: &Destination) -> bool {
        let sources = self.found.differences.iter().filter(|it| {
            let is_own = it.after.is_none() || after.sources.contains(&it.name);
            it.kind == DifferenceKind::Source && is_own && !it.is_within_variation
        });
        let change: f64 = sources
            .map(|it| it.after.unwrap_or_default() - it.before.unwrap_or_default())
            .sum();

        let (usual, rate) = (before.traffic.rate.mean, after.traffic.rate.mean);
        is_notable(usual, usual + change as f32)
            && is_notable(usual, rate)
            && (change > 0.0) == (rate > usual)
    }

    /// Whether its rate has changed because of the edit.
    fn has_changed(&mut self, before: &Destination, after: &Destination) -> bool {
        use DifferenceKind::{Filter, Repeated, Undelivered};

        let (usual, rate) = (before.traffic.rate, after.traffic.rate.mean);
        let is_stalled = after.traffic.records == 0.0 && after.has_queued;
        if is_stalled || !is_notable(usual.mean, rate) && !is_notable(before.share, after.share) {
            return false;
        }

        // Load moves the rate, and not the share of its input.
        let has_moved =
            before.share == 0.0 || after.share == 0.0 || is_notable(before.share, after.share);
        let is_rerouted = before.route != after.route;

        // What is still in a batch is a visible part of the first figures.
        let is_first_span = self.age_seconds < 1.5 * after.traffic.pause_seconds;
        let batches = if is_first_span { 10.0 } else { 3.0 };
        if self.age_seconds < batches * self.after.hold_seconds {
            self.found.awaits_records |=
                has_moved && is_rerouted && self.age_seconds < WAIT_SECONDS_MAX;
            return false;
        }

        let is_touched = before.upstream != after.upstream || self.has_new_version;
        let is_clear =
            self.rules.is_recent && self.age_seconds >= CONFIRM_SECONDS && !usual.contains(rate);
        let has_cause = is_rerouted
            || self.follows(before, after, &[Filter, Undelivered, Repeated])
            || is_touched && is_clear;
        self.follows_sources(before, after) || has_moved && has_cause
    }

    /// For a destination that has got nothing since the update, although its sources have.
    fn judge_empty(
        &mut self,
        before: &Destination,
        after: &Destination,
    ) -> Option<DifferenceResult> {
        if self.follows(
            before,
            after,
            &[DifferenceKind::Filter, DifferenceKind::Undelivered],
        ) && self.age_seconds >= 2.0 * self.after.hold_seconds
        {
            return Some(DifferenceResult::Stated);
        }

        let is_touched = before.upstream != after.upstream || self.has_new_version;
        let patience = self.patience(&before.traffic, |it| {
            Some(&it.destination(&before.name)?.traffic)
        });
        // A filter may pass a few records in bursts, of which the baseline has seen only one.
        let is_selective = before.route == after.route && !after.filters.is_empty();
        let patience = match is_selective {
            true => patience.max(SELECTED_RECORDS_MIN / before.traffic.rate.mean),
            false => patience,
        };
        let patience = patience + 2.0 * self.after.hold_seconds.floor();
        let is_judged = match is_touched {
            true => patience <= WAIT_SECONDS_MAX,
            false => is_worth_waiting(&before.traffic, patience),
        };
        if !self.is_own || !is_judged {
            return None;
        }
        if self.age_seconds < patience {
            self.found.awaits_records = true;
            return None;
        }

        let has_others = self
            .after
            .destinations
            .iter()
            .any(|it| it.traffic.records > 0.0);
        let is_explained = self.may_drop_all()
            || has_others && before.route != after.route
            || self.follows(before, after, &[DifferenceKind::Source]);
        Some(match has_others {
            _ if !is_touched || is_explained || !before.traffic.is_steady() => {
                DifferenceResult::Stated
            }
            true => DifferenceResult::Asks,
            false => DifferenceResult::Fails,
        })
    }
}

/// The bytes and the records per second that one destination gets of these signals.
fn bytes_and_records(balance: &Balance, name: &str, signals: &[Signal]) -> Option<[f32; 2]> {
    let (mut bytes, mut records) = (0.0, 0.0);
    for destination in signals
        .iter()
        .filter_map(|it| balance.signal(*it)?.destination(name))
    {
        let rate = destination.traffic.rate.mean;
        bytes += destination.bytes.or((rate == 0.0).then_some(0.0))?;
        records += rate;
    }
    Some([bytes, records])
}

/// Adds bytes to the destinations' differences, and a difference where an edit has only changed the size of the records.
pub(super) fn add_bytes(differences: &mut Vec<Difference>, before: &Balance, after: &Balance) {
    let mut pairs = Vec::new();
    for balance in &after.signals {
        for new in &balance.destinations {
            let old = before
                .signal(balance.signal)
                .and_then(|it| it.destination(&new.name));
            pairs.extend(old.map(|old| (balance.signal, old, new)));
        }
    }

    // Shared bytes are stated once, with a signal that has changed if there is one.
    let position = |differences: &[Difference], signal, name: &str| {
        let mut all = differences.iter();
        all.position(|it| {
            (it.kind, it.signal, &*it.name) == (DifferenceKind::Destination, signal, name)
        })
    };
    pairs.sort_by_key(|(signal, old, new)| {
        (
            position(differences, *signal, &new.name).is_none(),
            old.upstream == new.upstream,
        )
    });
    let mut shared = BTreeSet::new();

    for (signal, old, new) in pairs {
        let is_shared = old.has_shared_bytes || new.has_shared_bytes;
        if is_shared && !shared.insert(&new.name) {
            continue;
        }
        let signals = if is_shared {
            &Signal::ALL[..]
        } else {
            &[signal]
        };
        let [Some(then), Some(now)] =
            [before, after].map(|it| bytes_and_records(it, &new.name, signals))
        else {
            continue;
        };
        if then[0] == 0.0 {
            continue;
        }

        let notable = if is_shared {
            SHARED_BYTES_NOTABLE
        } else {
            NOTABLE
        };
        let growth = (now[0] / now[1]) / (then[0] / then[1]);
        let is_resized = old.upstream != new.upstream && (growth - 1.0).abs() >= notable;
        let at = position(differences, signal, &new.name).unwrap_or(differences.len());
        if at == differences.len() && is_resized {
            differences.push(Difference {
                before: Some(old.traffic.rate.mean.into()),
                after: Some(new.traffic.rate.mean.into()),
                ..Difference::new(DifferenceKind::Destination, signal, &new.name)
            });
        }
        if let Some(difference) = differences.get_mut(at) {
            difference.bytes = Some([then[0].into(), now[0].into()]);
            difference.has_shared_bytes = is_shared;
        }
    }
}
