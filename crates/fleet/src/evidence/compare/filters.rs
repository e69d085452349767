//! What each processor removes, and what goes missing without one.

use otelconfig::judge::drops::is_filter;

use super::{CONFIRM_SECONDS, FALL_SECONDS, NOTABLE, Pair, WAIT_SECONDS_MAX, is_beyond_chance};
use crate::evidence::{Difference, DifferenceKind, DifferenceResult, ITEMS_MIN};
use crate::usage::balance::{Destination, Filter, Remainder};
use crate::usage::episodes::PERSISTS_SECONDS;

/// A filter with sparse input is judged by its first records after this long.
const SETTLE_SECONDS: f32 = 145.0;

/// Four exports at the default interval, of which the first does not count.
const NEAR_FLOOR_SECONDS: f32 = 235.0;

/// Counters are read one after the other, so even an idle collector's need not add up exactly.
const REMAINDER_MIN: f32 = 0.005;

/// Where records went missing before, their share depends on the traffic. This much of the rest must be kept.
const REMAINDER_KEPT: f32 = 2.0 / 3.0;

/// A wave waits for a remainder to become clear if it is over this part of its timing error, which is what records on
/// their way usually amount to. It waits no longer than this, and four times as long as they take.
const USUAL_ERROR: f32 = 1.0 / 6.0;
const REMAINDER_SECONDS_MAX: f32 = 170.0;

impl<'a> Pair<'a> {
    /// A renamed filter has the same settings.
    fn filter_before(&self, filter: &Filter) -> Option<&'a Filter> {
        let is_renamed =
            |it: &&Filter| it.settings == filter.settings && self.after.filter(&it.id).is_none();
        self.before
            .filter(&filter.id)
            .or_else(|| self.before.filters.iter().find(is_renamed))
    }

    /// The new and edited filters, each with the share that it keeps of what it would have kept before.
    pub(super) fn edited_filters(&self) -> impl Iterator<Item = (&'a Filter, f32)> {
        self.after.filters.iter().filter_map(|after| {
            let before = self.filter_before(after);
            let kept_before = before.map_or(1.0, |it| it.kept.mean);
            let is_edited = before.is_none_or(|it| it.settings != after.settings);
            is_edited.then(|| (after, (after.kept.mean / kept_before).min(1.0)))
        })
    }

    /// The rate that the filters after this source remove because of the edit.
    pub(super) fn newly_removed_from(&self, source: &String) -> f32 {
        let later = self
            .edited_filters()
            .filter(|(it, _)| it.sources.contains(source));
        later.map(|(it, kept)| it.input * (1.0 - kept)).sum()
    }

    /// Whether `mayDrop` for the whole signal allows the role to deliver only this share of its input.
    pub(super) fn is_within_declared_share(&self, kept: f32) -> bool {
        self.required(1.0) < 1.0 && kept >= self.required(1.0) / 2.0
    }

    pub(super) fn compare_filters(&mut self) {
        let mut kept = Vec::new();
        for after in &self.after.filters {
            let before = self.filter_before(after);
            kept.extend(before.map(|it| &it.id));

            let result = match before {
                _ if after.returns_errors => None,
                _ if self.newly_removes_a_source(before, after) => Some(self.after_seconds(
                    self.settle_seconds(after, CONFIRM_SECONDS),
                    DifferenceResult::Asks,
                )),
                Some(before) if before.settings == after.settings => {
                    self.judge_unedited(before, after)
                }
                Some(before) => self
                    .has_new_share(before, after)
                    .then_some(DifferenceResult::Stated),
                None => (after.kept.mean != 1.0 || is_filter(&after.id))
                    .then_some(DifferenceResult::Stated),
            };
            if let Some(result) = result.filter(|_| after.records > 0.0) {
                self.found.differences.push(Difference {
                    result,
                    ..self.filter_difference(before, Some(after))
                });
            }
        }

        for before in self
            .before
            .filters
            .iter()
            .filter(|it| !kept.contains(&&it.id))
        {
            if before.removed() > 0.0 {
                self.found
                    .differences
                    .push(self.filter_difference(Some(before), None));
            }
        }

        for destination in &self.after.destinations {
            self.check_declared(destination);
        }
    }

    /// Whether an edit has made it remove every record of its sources, which have no other way out. That can be a small part
    /// of what their destination gets.
    fn newly_removes_a_source(&self, before: Option<&Filter>, after: &Filter) -> bool {
        let is_edited = before.is_none_or(|it| it.settings != after.settings && it.kept.mean > 0.0);
        let has_no_other_way = |id: &String| {
            let mut destinations = self
                .after
                .destinations
                .iter()
                .filter(|it| it.sources.contains(id));
            self.before.source(id).is_some_and(|it| it.copies > 0)
                && self.after.source(id).is_some_and(|it| it.copies == 1)
                && destinations.all(|it| it.filters.contains(&after.id))
        };
        is_edited
            && after.kept.mean == 0.0
            && after.records >= ITEMS_MIN
            && !self.is_declared(&after.id, 0.0)
            && self.required(1.0) == 1.0
            && after.sources.iter().any(has_no_other_way)
    }

    /// For an edited filter. One that only has other sources than before must also be beyond its own variation.
    fn has_new_share(&self, before: &Filter, after: &Filter) -> bool {
        let [old, new] =
            [self.before, self.after].map(|it| it.sources.iter().map(|source| &source.id));
        let may_be_noise = !old.eq(new) && before.kept.contains(after.kept.mean);
        (after.kept.mean - before.kept.mean).abs() > 0.005 * before.kept.mean && !may_be_noise
    }

    fn filter_difference(&self, before: Option<&Filter>, after: Option<&Filter>) -> Difference {
        Difference {
            before: before.map(|it| it.removed().into()),
            after: after.map(|it| it.removed().into()),
            input: [before, after].map(|it| it.map_or(0.0, |it| it.input.into())),
            ..self.difference(
                DifferenceKind::Filter,
                after.or(before).map_or("", |it| &it.id),
            )
        }
    }

    /// An edit before a filter can make it match other records.
    fn judge_unedited(&self, before: &Filter, after: &Filter) -> Option<DifferenceResult> {
        let is_touched = before.upstream != after.upstream || self.has_new_version;
        let floor = self.floor(before.kept, |it| {
            Some(it.filter(&before.id).filter(|it| it.input > 0.0)?.kept)
        });
        let expected = after.records * before.kept.mean;
        let missing = expected - after.records * after.kept.mean;
        if !self.is_own || !is_touched || before.input == 0.0 || after.kept.mean >= floor {
            return None;
        }

        // One that has never removed a record has no variation to allow for.
        let is_clear = match before.kept.floor == 1.0 {
            true => missing >= ITEMS_MIN,
            false => is_beyond_chance(missing, expected),
        };
        let is_large = missing >= NOTABLE * expected && self.rules.is_recent;
        let is_excused = self.is_declared(&after.id, after.kept.mean)
            || self.is_within_declared_share(after.kept.mean);

        // Its share varies with the traffic. Near its floor, it must stay low over several measurements.
        let is_near = floor - after.kept.mean < before.kept.mean - floor;
        let seconds = match is_near {
            true => NEAR_FLOOR_SECONDS,
            false => FALL_SECONDS,
        };
        let stays_low = after.kept.floor < after.kept.ceiling
            && after.kept.ceiling < before.kept.mean
            && after.latest_kept < floor;
        let result = match is_near && !stays_low {
            true => DifferenceResult::Stated,
            false => DifferenceResult::Asks,
        };
        is_clear.then(|| match is_large && !is_excused {
            true => self.after_seconds(self.settle_seconds(after, seconds), result),
            false => DifferenceResult::Stated,
        })
    }

    /// A processor such as `cumulativetodelta` removes all of the first records after a start, and few of the later ones.
    fn settle_seconds(&self, filter: &Filter, least: f32) -> f32 {
        let seconds = if filter.is_settled {
            least
        } else {
            least.max(SETTLE_SECONDS)
        };
        seconds + 2.0 * self.after.hold_seconds.floor()
    }

    /// Fails a new or edited filter that takes more than half of what a destination got, unless `mayDrop` allows that.
    fn check_declared(&mut self, destination: &Destination) {
        let Some(before) = self
            .destination_before(destination)
            .filter(|it| it.traffic.rate.mean > 0.0)
        else {
            return;
        };

        let upstream = self
            .edited_filters()
            .filter(|(it, _)| destination.filters.contains(&it.id) && it.records >= ITEMS_MIN);
        let (declared, undeclared): (Vec<_>, Vec<_>) =
            upstream.partition(|(it, _)| self.is_declared(&it.id, it.kept.mean));
        let [kept_by_declared, kept_by_others] =
            [&declared, &undeclared].map(|all| all.iter().map(|it| it.1).product::<f32>());

        // A filter on one of several paths can remove much, and yet take little from the destination.
        let kept_before = if before.share > 0.0 {
            before.share.min(1.0)
        } else {
            1.0
        };
        let least = self.required(kept_before) / 2.0;
        if self.still_delivered(before, destination) >= least * kept_by_declared {
            return;
        }

        // A filter in several pipelines can remove little of all its input, and yet all of one pipeline's. Only the
        // destination's own counts show that, so they must outlast its pauses.
        let mut least_seconds = 0.0;
        if kept_by_others >= least {
            least_seconds = self.patience(&before.traffic, |it| {
                Some(&it.destination(&before.name)?.traffic)
            });
            let is_judged = self.is_own && least_seconds <= WAIT_SECONDS_MAX;
            if !is_judged || self.least_kept_for(destination, &undeclared) >= least {
                return;
            }
        }

        let Some((filter, _)) = undeclared.into_iter().min_by(|a, b| a.1.total_cmp(&b.1)) else {
            return;
        };
        // A filter's share varies with the traffic, so it takes longer to tell if it is near the limit.
        let seconds = if kept_by_others < least / 4.0 {
            PERSISTS_SECONDS as f32
        } else {
            CONFIRM_SECONDS
        };
        let result = self.after_seconds(
            self.settle_seconds(filter, seconds.max(least_seconds)),
            DifferenceResult::Fails,
        );
        let is_its_own =
            |it: &&mut Difference| it.kind == DifferenceKind::Filter && it.name == filter.id;
        if let Some(difference) = self.found.differences.iter_mut().find(is_its_own) {
            difference.result = difference.result.max(result);
            difference.destination = destination.exporters.join(", ");
        }
    }

    /// The share that these filters leave a destination, if all that they newly remove came from its own sources.
    fn least_kept_for(&self, destination: &Destination, filters: &[(&Filter, f32)]) -> f32 {
        let sources = destination.sources.iter();
        let sources = sources.filter_map(|id| Some(self.after.source(id)?.traffic));
        let input: f32 = sources.clone().map(|it| it.rate.mean).sum();
        if destination.is_derived || sources.map(|it| it.records).sum::<f32>() < ITEMS_MIN {
            return 1.0;
        }

        let kept = |(filter, kept): &(&Filter, f32)| {
            (1.0 - (1.0 - kept) * (filter.input / input).max(1.0)).max(0.0)
        };
        filters.iter().map(kept).product()
    }

    /// Finds the records that a router or an unknown processor loses.
    pub(super) fn compare_remainder(&mut self) {
        let Some((before, after)) = self.before.remainder.zip(self.after.remainder) else {
            return;
        };
        let is_new = |it: &Destination| {
            self.before
                .destination(&it.name)
                .is_none_or(|old| old.upstream != it.upstream)
        };
        let is_touched = self.has_new_version || self.after.destinations.iter().any(is_new);
        let usual = usual_remainder(before);
        if !is_touched || !after.is_possible || (after.share - usual) * after.records < ITEMS_MIN {
            return;
        }

        let is_clear = (after.share - after.error - usual) * after.records >= ITEMS_MIN;
        let result = match is_clear {
            true if self.is_within_declared_share(1.0 - after.share) => DifferenceResult::Stated,
            true => self.after_seconds(
                CONFIRM_SECONDS + 2.0 * self.after.hold_seconds.floor(),
                DifferenceResult::Asks,
            ),
            false => {
                let has_time =
                    self.age_seconds < REMAINDER_SECONDS_MAX + 4.0 * self.after.hold_seconds;
                self.found.awaits_records |= self.rules.may_ask
                    && after.share - usual > USUAL_ERROR * after.error
                    && has_time;
                return;
            }
        };

        let rate = |it: Remainder, input: f32| f64::from(it.share.max(0.0) * input);
        let had_remainder = before.share - before.error > REMAINDER_MIN;
        self.found.differences.push(Difference {
            result,
            before: Some(if had_remainder {
                rate(before, self.before.input())
            } else {
                0.0
            }),
            after: Some(rate(
                after,
                self.after.input().min(after.records / self.age_seconds),
            )),
            ..self.difference(DifferenceKind::Undelivered, "")
        });
    }
}

/// The largest share that can go missing without the edit being the cause.
fn usual_remainder(before: Remainder) -> f32 {
    match before.share - before.error > REMAINDER_MIN {
        true => 1.0 - (1.0 - before.share) * REMAINDER_KEPT,
        false => REMAINDER_MIN,
    }
}
