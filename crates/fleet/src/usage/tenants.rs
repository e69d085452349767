//! The counters of the tenants' steps on one collector.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use otelconfig::add::tenant::team_of;
use serde::{Deserialize, Serialize};

use super::components::{Counters, Key, Kind, Period, Signal};

/// Distinct keys of one partition. Further ones get no counters.
const KEYS_MAX: usize = 65_536;

/// The keys of tenants' steps, each stored once. Lists of them would differ from node to node, as the nodes' pods do.
#[derive(Default)]
pub(super) struct Keys(BTreeSet<Arc<Key>>);

impl Keys {
    fn intern(&mut self, key: Key) -> Option<Arc<Key>> {
        if !self.0.contains(&key) && self.0.len() < KEYS_MAX {
            self.0.insert(Arc::new(key.clone()));
        }
        self.0.get(&key).cloned()
    }

    pub(super) fn sweep(&mut self) {
        self.0.retain(|it| Arc::strong_count(it) > 1);
    }
}

/// One processor or exporter, for one signal. Each triple has [`Counters::passed`], [`Counters::other`] and [`Counters::bytes`].
#[derive(Clone, Debug)]
pub struct Step {
    pub key: Arc<Key>,
    /// Since the process started.
    totals: [u64; 3],
    /// Per second, in the latest interval.
    pub rates: [f32; 3],
    /// What reached it per second in the last interval of the process before.
    earlier_rate: f32,
    /// The exports in a row at which it had records waiting, and had sent none since the one before.
    waits: u8,
}

/// What a gate reads of one step, on one collector or on several.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Totals {
    pub passed: u64,
    pub other: u64,
    /// The records that would have reached it by now, at its rate before the collector's restart.
    pub expected: f32,
    pub is_waiting: bool,
    pub is_stalled: bool,
}

/// One team's records of one signal.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Balance {
    pub received: f64,
    pub dropped: f64,
    /// Lost by its own backends.
    pub failed: f64,
}

impl Step {
    /// Its backend has taken nothing for a whole interval.
    pub fn is_stalled(&self) -> bool {
        self.waits > 1
    }

    pub(super) fn totals(&self, age_seconds: f32) -> Totals {
        Totals {
            passed: self.totals[0],
            other: self.totals[1],
            expected: self.earlier_rate * age_seconds,
            is_waiting: self.waits > 0,
            is_stalled: self.is_stalled(),
        }
    }
}

impl Totals {
    pub fn add(&mut self, other: &Totals) {
        self.passed = self.passed.saturating_add(other.passed);
        self.other = self.other.saturating_add(other.other);
        self.expected += other.expected;
        self.is_waiting |= other.is_waiting;
        self.is_stalled |= other.is_stalled;
    }
}

impl Balance {
    pub fn kept(&self) -> f64 {
        (self.received - self.dropped).max(0.0)
    }
}

/// The steps after an export, in the order of their keys.
pub(super) fn update(
    before: &[Step],
    reported: Vec<Counters>,
    period: Period,
    keys: &mut Keys,
) -> Box<[Step]> {
    let carry = |it: &Step| {
        let step = Step {
            key: it.key.clone(),
            totals: if period.is_first { [0; 3] } else { it.totals },
            rates: [0.0; 3],
            earlier_rate: if period.is_first {
                it.rates[1]
            } else {
                it.earlier_rate
            },
            waits: if period.is_first { 0 } else { it.waits },
        };
        (step.totals != [0; 3] || step.earlier_rate > 0.0 || step.waits > 0)
            .then(|| (it.key.clone(), step))
    };
    let mut all = BTreeMap::from_iter(before.iter().filter_map(carry));

    for now in reported {
        let Some(key) = keys.intern(now.key) else {
            continue;
        };
        let step = all.entry(key.clone()).or_insert(Step {
            key,
            totals: [0; 3],
            rates: [0.0; 3],
            earlier_rate: 0.0,
            waits: 0,
        });

        for (at, reading) in [now.passed, now.other, now.bytes].into_iter().enumerate() {
            let added = match period.from_zero {
                true => reading,
                false => reading.saturating_sub(step.totals[at]),
            };
            step.totals[at] = step.totals[at].saturating_add(added);
            step.rates[at] = (added as f64 / period.seconds) as f32;
        }
        step.waits = match now.queue_size > 0 && step.rates[0] == 0.0 {
            true => step.waits.saturating_add(1),
            false => 0,
        };
    }
    all.into_values().collect()
}

/// The rates of one collector's tenants, by team and signal.
pub fn balances(steps: &[Step]) -> BTreeMap<(&str, Signal), Balance> {
    let mut all: BTreeMap<_, Balance> = BTreeMap::new();
    for step in steps {
        let Some(team) = team_of(&step.key.id) else {
            continue;
        };
        let balance = all.entry((team, step.key.signal)).or_default();
        let [passed, other, _] = step.rates.map(f64::from);

        if step.key.kind == Kind::Exporter {
            balance.failed += other;
        } else {
            // A team's first step gets all its records.
            balance.received = balance.received.max(other);
            balance.dropped += (other - passed).max(0.0);
        }
    }
    all
}
