//! Compares one member's balance before and after its update. `docs/reference/gates.md` has the rules as a table.
//!
//! Load varies, so a rate proves little. Three things make a difference clear instead: the edit has touched the component
//! or something before it, the counts do not add up, and the figure is beyond the sample's own variation.

mod destinations;
mod filters;
mod listeners;
mod sources;

use std::collections::BTreeMap;

use super::{Difference, DifferenceKind, DifferenceResult, ITEMS_MIN, quantile};
use crate::usage::balance::{Balance, SignalBalance, Traffic};
use crate::usage::components::Signal;
use crate::usage::stream::Level;

/// Silence counts after this many usual pauses, and no sooner than this. A sender can back off for 30 s after a restart.
const SILENT_PAUSES: f32 = 2.5;
const CONFIRM_SECONDS: f32 = 30.0;

/// A rate or a share that has only fallen counts after this long.
const FALL_SECONDS: f32 = 55.0;

/// No wave waits longer for a verdict, so a source with longer pauses is not judged.
const WAIT_SECONDS_MAX: f32 = 600.0;
/// The same for a component that the edit has not touched.
const UNTOUCHED_WAIT_SECONDS_MAX: f32 = 200.0;

/// A smaller change of a rate is not worth stating.
const NOTABLE: f32 = 0.1;

/// What a role and its overlays declare in `mayDrop`. Shares are from 0 to 1.
#[derive(Clone, Debug, Default)]
pub struct Declared {
    /// By signal, the share of its input that the role drops on purpose.
    pub signals: [f64; 3],
    /// Likewise, the share of the rest that the overlays drop which this rollout adds or changes.
    pub overlays: [f64; 3],
    /// By ID, the share of its own input that a processor removes, or of its volume that a receiver loses.
    pub components: BTreeMap<String, f64>,
}

/// What all members of a wave are compared by.
pub(super) struct Rules<'a> {
    pub declared: &'a Declared,
    /// The balances of all sampled agents from before the wave.
    pub sample: Vec<&'a Balance>,
    /// The control group's balances now.
    pub control: Vec<&'a Balance>,
    /// The balances of the whole role now, once all of it is updated and if all of it is sampled.
    pub role: Option<Vec<&'a Balance>>,
    /// Otherwise too much time has passed since the baseline to compare rates with it.
    pub is_recent: bool,
    /// Otherwise no wave waits for what could only ask.
    pub may_ask: bool,
}

#[derive(Debug, Default)]
pub(super) struct Comparison {
    pub differences: Vec<Difference>,
    /// Something that usually has records has had none yet.
    pub awaits_records: bool,
}

/// The comparison of one signal.
struct Pair<'a> {
    rules: &'a Rules<'a>,
    signal: Signal,
    before: &'a SignalBalance,
    after: &'a SignalBalance,
    /// Of the updated collector.
    age_seconds: f32,
    has_input: bool,
    has_new_version: bool,
    /// Otherwise `before` is a peer's, as for a new pod, and only its shares and its wiring apply.
    is_own: bool,
    found: Comparison,
}

impl Rules<'_> {
    pub fn compare(&self, before: &Balance, after: &Balance, is_own: bool) -> Comparison {
        let mut sources = after.signals.iter().flat_map(|it| &it.sources);
        let has_input = sources.any(|it| it.traffic.records > 0.0);

        let mut all = Comparison::default();
        for signal in Signal::ALL {
            let empty = SignalBalance::empty(signal);
            let mut pair = Pair {
                rules: self,
                signal,
                before: before.signal(signal).unwrap_or(&empty),
                after: after.signal(signal).unwrap_or(&empty),
                age_seconds: after.age_seconds,
                has_input,
                has_new_version: before.version != after.version,
                is_own,
                found: Comparison::default(),
            };
            pair.compare_sources();
            pair.compare_filters();
            pair.compare_remainder();
            pair.compare_destinations();

            all.awaits_records |= pair.found.awaits_records;
            all.differences.append(&mut pair.found.differences);
        }

        if is_own {
            destinations::add_bytes(&mut all.differences, before, after);
        } else {
            all.differences.retain(|it| {
                it.result != DifferenceResult::Stated || it.kind == DifferenceKind::Filter
            });
        }
        all
    }
}

impl Comparison {
    pub fn is_pending(&self) -> bool {
        self.awaits_records
            || self
                .differences
                .iter()
                .any(|it| it.result == DifferenceResult::Unconfirmed)
    }
}

/// Whether a wave waits for a stream that the edit has not touched. It does not for a sparse one.
fn is_worth_waiting(traffic: &Traffic, patience_seconds: f32) -> bool {
    patience_seconds <= UNTOUCHED_WAIT_SECONDS_MAX && traffic.rate.mean * 60.0 >= ITEMS_MIN
}

/// Whether two rates differ by enough to state it.
fn is_notable(before: f32, after: f32) -> bool {
    (after - before).abs() > NOTABLE * before
}

/// Whether a deficit is too large for chance, if records come and are sampled one by one.
fn is_beyond_chance(missing: f32, expected: f32) -> bool {
    missing >= ITEMS_MIN.max(4.0 * expected.sqrt())
}

impl Pair<'_> {
    fn difference(&self, kind: DifferenceKind, name: &str) -> Difference {
        Difference {
            input: [self.before.input().into(), self.after.input().into()],
            ..Difference::new(kind, self.signal, name)
        }
    }

    /// `result` once the collector has run for this long.
    fn after_seconds(&self, seconds: f32, result: DifferenceResult) -> DifferenceResult {
        match self.age_seconds >= seconds.min(WAIT_SECONDS_MAX) {
            true => result,
            false => DifferenceResult::Unconfirmed,
        }
    }

    /// The share of what it delivered before that the role must still deliver, by `mayDrop` for the whole signal.
    /// `kept_before` is the share of its input that it delivered then.
    fn required(&self, kept_before: f32) -> f32 {
        let at = self.signal as usize;
        let of_role = (1.0 - self.rules.declared.signals[at] as f32) / kept_before;
        of_role.min(1.0) * (1.0 - self.rules.declared.overlays[at] as f32)
    }

    fn may_drop_all(&self) -> bool {
        self.required(1.0) == 0.0
    }

    /// Whether a declaration for this component allows it to keep only this share. Half of what it declares is enough.
    fn is_declared(&self, id: &str, kept: f32) -> bool {
        let declared = self.rules.declared.components.get(id);
        declared.is_some_and(|it| kept >= (1.0 - *it as f32) / 2.0)
    }

    /// For how long a stream must be silent. One that comes in bursts can look steady on one agent, but not on most.
    fn patience(
        &self,
        own: &Traffic,
        traffic_of: impl Fn(&SignalBalance) -> Option<&Traffic>,
    ) -> f32 {
        let pauses_of = |balances: &[&Balance]| {
            let all = balances
                .iter()
                .filter_map(|it| traffic_of(it.signal(self.signal)?));
            let pauses = all.filter(|it| it.observed_seconds > 0.0).filter_map(|it| {
                let pause = it.pause_seconds.max(it.silent_seconds);
                // The pauses of a sparse peer say nothing about a busy one.
                (it.rate.mean * pause >= ITEMS_MIN).then_some(f64::from(pause))
            });
            Vec::from_iter(pauses)
        };
        let earlier = pauses_of(&self.rules.sample);

        // Pauses that differ between agents follow no schedule, so the next one may be much longer.
        let usual = quantile(earlier.iter().copied(), 0.75).unwrap_or(0.0) as f32;
        let usual = usual + (usual - own.pause_seconds).max(0.0);

        // One peer with long pauses makes it wait longer, but keeps it from being judged only if it pauses for long itself.
        let all = earlier.into_iter().chain(pauses_of(&self.rules.control));
        let longest = all.fold(0.0, f64::max) as f32;
        let limit = WAIT_SECONDS_MAX.max(2.0 * SILENT_PAUSES * own.pause_seconds);

        (SILENT_PAUSES * own.pause_seconds.max(usual))
            .max((SILENT_PAUSES * longest).min(limit))
            .max(CONFIRM_SECONDS)
            .max(ITEMS_MIN / own.rate.mean)
    }

    /// The lowest value that is within its own variation, or within that of a quarter of the sample.
    fn floor(&self, own: Level, level_of: impl Fn(&SignalBalance) -> Option<Level>) -> f32 {
        let sample = self.rules.sample.iter();
        let levels = sample.filter_map(|it| level_of(it.signal(self.signal)?));
        let shares = levels.map(|it| it.floor / it.mean.max(f32::MIN_POSITIVE));
        let usual = quantile(shares.map(f64::from), 0.25);
        own.floor.min(own.mean * usual.unwrap_or(1.0) as f32)
    }
}
