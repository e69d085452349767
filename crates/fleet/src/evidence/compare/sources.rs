//! What each receiver accepts, and how many copies of it the config makes.

use otelconfig::read::model::{Kind, is_same_type, type_of};

use super::{
    FALL_SECONDS, Pair, SILENT_PAUSES, WAIT_SECONDS_MAX, is_beyond_chance, is_notable,
    is_worth_waiting,
};
use crate::evidence::{Difference, DifferenceKind, DifferenceResult, ITEMS_MIN};
use crate::usage::balance::{Balance, Source};

impl<'a> Pair<'a> {
    /// A renamed source has the same settings.
    pub(super) fn source_before(&self, source: &Source) -> Option<&'a Source> {
        let is_renamed =
            |it: &&Source| it.settings == source.settings && self.after.source(&it.id).is_none();
        self.before
            .source(&source.id)
            .or_else(|| self.before.sources.iter().find(is_renamed))
    }

    /// The source that a new one replaces: one of its type that is gone, while none of the new ones of that type has had a record.
    fn source_replaced_by(&self, source: &Source) -> Option<&'a Source> {
        let is_alike =
            |it: &&Source| is_same_type(Kind::Receiver, type_of(&it.id), type_of(&source.id));
        let alike = self.after.sources.iter().filter(is_alike);
        let mut new = alike.filter(|it| self.before.source(&it.id).is_none());
        if new.any(|it| it.traffic.records > 0.0) {
            return None;
        }

        let alike = self.before.sources.iter().filter(is_alike);
        alike
            .filter(|it| self.after.source(&it.id).is_none() && it.traffic.is_active())
            .max_by(|a, b| a.traffic.rate.mean.total_cmp(&b.traffic.rate.mean))
    }

    pub(super) fn compare_sources(&mut self) {
        let mut kept = Vec::new();
        for after in &self.after.sources {
            let before = self.source_before(after);
            let Some(before) = before.or_else(|| self.source_replaced_by(after)) else {
                self.state_source(None, Some(after));
                continue;
            };

            kept.push(&before.id);
            self.check_copies(before, after);
            if self.is_own {
                if !self.is_elsewhere(after) {
                    self.check_volume(before, after);
                }
                self.check_protocols(before, after);
                self.check_position(before, after);
            }
        }

        for before in self
            .before
            .sources
            .iter()
            .filter(|it| !kept.contains(&&it.id))
        {
            self.state_source(Some(before), None);
        }
    }

    /// Whether other collectors of the role may have taken over the records of a source that they share.
    fn is_elsewhere(&self, source: &Source) -> bool {
        let has_records = |balance: &&Balance| {
            let own = balance
                .signal(self.signal)
                .and_then(|it| it.source(&source.id));
            own.is_some_and(|it| it.traffic.records > 0.0 && it.traffic.is_active())
        };
        source.is_shared
            && self
                .rules
                .role
                .as_ref()
                .is_none_or(|all| all.iter().any(has_records))
    }

    pub(super) fn may_fall_silent(&self, source: &Source) -> bool {
        self.may_drop_all() || self.is_declared(&source.id, 0.0)
    }

    fn source_difference(&self, before: Option<&Source>, after: Option<&Source>) -> Difference {
        let rate = |it: &Source| f64::from(it.traffic.rate.mean);
        Difference {
            before: before.map(rate),
            after: after.map(rate),
            ..self.difference(
                DifferenceKind::Source,
                after.or(before).map_or("", |it| &it.id),
            )
        }
    }

    /// For one that is added or removed. A receiver such as `otlp` is often in pipelines of signals that it never gets.
    fn state_source(&mut self, before: Option<&Source>, after: Option<&Source>) {
        let has_records = |it: &Source| it.traffic.rate.mean > 0.0;
        if !after.is_some_and(is_pulled) && !after.or(before).is_some_and(has_records) {
            return;
        }

        // The edit does not show that it takes a local file's source away, as by a pipeline of the same name.
        let is_unseen = |it: &Source| {
            self.is_own && it.is_local && it.traffic.is_active() && !self.is_declared(&it.id, 0.0)
        };
        let result =
            match before.is_some_and(|it| is_unseen(it) || self.is_own && self.is_closed(it)) {
                true => DifferenceResult::Asks,
                false => DifferenceResult::Stated,
            };
        self.found.differences.push(Difference {
            result,
            ..self.source_difference(before, after)
        });
    }

    /// The config says whether a receiver reads its files again after the restart, and the counts say how much that was.
    fn check_position(&mut self, before: &Source, after: &Source) {
        let has_position = after.position != 0 && after.position == before.position;
        if !after.starts_at_beginning || has_position || !before.traffic.is_active() {
            return;
        }

        let (usual, now) = (before.traffic.rate, after.traffic);
        let expected = usual.mean.min(now.rate.mean) * self.age_seconds;
        let extra = now.records - expected;
        if now.records <= usual.ceiling * self.age_seconds || !is_beyond_chance(extra, expected) {
            return;
        }

        let did_at_every_restart = before.starts_at_beginning && before.position == 0;
        self.found.differences.push(Difference {
            result: match did_at_every_restart {
                true => DifferenceResult::Stated,
                false => DifferenceResult::Asks,
            },
            records: extra.round() as u64,
            ..self.difference(DifferenceKind::Reread, &after.id)
        });
    }

    /// The wiring says how many copies of each record a backend gets, so no rate has to be compared.
    fn check_copies(&mut self, before: &Source, after: &Source) {
        if after.traffic.records == 0.0 {
            return;
        }
        let rate = after.traffic.rate.mean;

        if after.copies == 0 && before.copies > 0 {
            let delivered = self.after.sources.iter().filter(|it| it.copies > 0);
            let delivered: f32 = delivered.map(|it| it.traffic.rate.mean).sum();
            let result = match self.after.destinations.is_empty() {
                _ if self.is_within_declared_share(delivered / self.after.input()) => {
                    DifferenceResult::Stated
                }
                true => DifferenceResult::Fails,
                false => DifferenceResult::Asks,
            };
            self.found.differences.push(Difference {
                result,
                before: Some(0.0),
                after: Some(rate.into()),
                ..self.difference(DifferenceKind::Undelivered, &after.id)
            });
        }

        // Two pipelines whose filters divide the records between them make no copies.
        let extra = rate * after.copies.saturating_sub(before.copies.max(1)) as f32;
        if extra > 0.0 && self.newly_removed_from(&after.id) < extra / 2.0 {
            self.found.differences.push(Difference {
                result: DifferenceResult::Asks,
                before: Some(0.0),
                after: Some(extra.into()),
                destination: after.copied_to.clone(),
                ..self.difference(DifferenceKind::Repeated, &after.id)
            });
        }
    }

    fn check_volume(&mut self, before: &Source, after: &Source) {
        let is_edited = before.settings != after.settings;
        let is_touched = is_edited || self.has_new_version;
        let (usual, rate) = (before.traffic.rate, after.traffic.rate.mean);

        let result = match after.traffic.records == 0.0 {
            true => self.judge_silence(before, after, is_touched),
            false => self.judge_fall(before, after).filter(|_| is_touched),
        };
        let is_explained = before.schedule != after.schedule;
        let is_enough = usual.mean.max(rate) * self.age_seconds >= ITEMS_MIN
            || is_explained
            || before.period_seconds > 0.0;
        let is_stated = is_edited && is_notable(usual.mean, rate) && is_enough;
        if result.is_some() || is_stated {
            self.found.differences.push(Difference {
                result: result.unwrap_or(DifferenceResult::Stated),
                is_within_variation: result.is_none() && !is_explained && usual.contains(rate),
                ..self.source_difference(Some(before), Some(after))
            });
        }
    }

    /// For a source that has had no record since the update. `None` if that means nothing.
    fn judge_silence(
        &mut self,
        before: &Source,
        after: &Source,
        is_touched: bool,
    ) -> Option<DifferenceResult> {
        if !before.traffic.is_active() || self.may_fall_silent(after) {
            return None;
        }

        let is_steady =
            before.traffic.is_steady() || before.period_seconds > 0.0 && !after.reads_files;

        // A handful of records tells neither its rate nor its pauses.
        if !is_steady && before.traffic.seen() < ITEMS_MIN {
            return None;
        }

        let patience = self.patience(&before.traffic, |it| Some(&it.source(&before.id)?.traffic));
        let patience = patience.max(SILENT_PAUSES * after.period_seconds);
        if is_touched {
            let is_replaced = before.id != after.id && before.settings != after.settings;
            let (result, patience) = match is_steady {
                true if is_replaced => (DifferenceResult::Asks, patience),
                true => (DifferenceResult::Fails, patience),
                false if is_pulled(after) => (DifferenceResult::Asks, patience),
                // Its senders' pauses are not known yet.
                false => (DifferenceResult::Asks, 2.0 * patience),
            };
            return (patience <= WAIT_SECONDS_MAX).then(|| self.after_seconds(patience, result));
        }

        if !is_steady || !is_worth_waiting(&before.traffic, patience) {
            return None;
        }
        if self.age_seconds < patience {
            self.found.awaits_records = true;
            return None;
        }

        // The clients of a listener that works as before may have stayed with another collector.
        Some(if is_pulled(after) {
            DifferenceResult::Fails
        } else {
            DifferenceResult::Stated
        })
    }

    /// For a source that has lost most of its volume. Another scrape interval explains that.
    fn judge_fall(&self, before: &Source, after: &Source) -> Option<DifferenceResult> {
        let (usual, rate) = (before.traffic.rate, after.traffic.rate.mean);
        let is_comparable =
            self.rules.is_recent && before.traffic.is_active() && before.schedule == after.schedule;
        let is_excused = self.may_drop_all() || self.is_declared(&after.id, rate / usual.mean);
        if !is_comparable || is_excused || rate >= usual.mean / 2.0 {
            return None;
        }

        let floor = self.floor(usual, |it| {
            Some(it.source(&before.id)?.traffic.rate).filter(|it| it.mean > 0.0)
        });
        let patience = self.patience(&before.traffic, |it| Some(&it.source(&before.id)?.traffic));
        // A scrape has about the same size every time, but other sources have quiet minutes.
        let seconds = if after.period_seconds > 0.0 && !after.reads_files {
            patience
        } else {
            patience.max(FALL_SECONDS)
        };
        let is_clear = rate < floor
            && patience <= WAIT_SECONDS_MAX
            && is_beyond_chance((usual.mean - rate) * seconds, usual.mean * seconds);

        // A lull lowers its mean for a while, so it must outlast that too.
        let now = after.traffic;
        let lull_seconds = match now.is_active() {
            true => now.pause_seconds,
            false => now.pause_seconds + now.silent_seconds,
        };
        let seconds = seconds.max(SILENT_PAUSES * lull_seconds);
        is_clear.then(|| self.after_seconds(seconds, DifferenceResult::Asks))
    }
}

/// Whether the collector fetches its records, so that no sender can have gone elsewhere.
fn is_pulled(source: &Source) -> bool {
    source.reads_files || source.period_seconds > 0.0
}
