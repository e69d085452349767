//! The volume of one partition's agents that is not stored yet.
//!
//! Every replica adds up the same exports in the same slots of time, so a new leader stores what its predecessor had not.

use std::collections::BTreeMap;

use fleet::governance::grants::TEAM_LABEL;
use fleet::usage::components::Signal;
use fleet::usage::series::Series;
use fleet::usage::volume::{self, By, Counts, Entry};
use primitives::selector::Facts;
use proto::store::VolumeRow;
use state::inventory::Row;

use super::Partition;

/// It divides a day, so no slot has records of two.
pub const VOLUME_SLOT_MS: u64 = 10_000;

/// The oldest are dropped if the group can store nothing for this many.
const SLOTS_MAX: usize = 90;

/// Of one slot. Agents choose the names of their components.
const ROWS_MAX: usize = 20_000;

/// A collector's first export to a node covers its whole life. Any more than this much of it is taken to be stored already.
const UNSEEN_MS_MAX: u64 = 300_000;

/// The team, the family and the component's name.
type Key = (By, [String; 3], Signal);

#[derive(Default)]
pub(super) struct Slots(BTreeMap<u64, BTreeMap<Key, Counts>>);

impl Slots {
    /// Adds the interval that an export has just ended. `watched_ms` is for how long this node has had exports.
    pub(super) fn add(
        &mut self,
        row: &Row,
        series: &Series,
        is_first_seen: bool,
        [now_ms, watched_ms]: [u64; 2],
    ) {
        let entries = volume::entries(series);
        if entries.is_empty() {
            return;
        }
        let measured_ms = (series.measured_seconds() * 1000.0) as u64;
        if !is_first_seen {
            return self.add_at(now_ms, measured_ms, row, &entries);
        }

        for (ago_ms, length_ms) in unseen_parts(measured_ms, watched_ms) {
            self.add_at(now_ms.saturating_sub(ago_ms), length_ms, row, &entries);
        }
    }

    fn add_at(&mut self, at_ms: u64, length_ms: u64, row: &Row, entries: &[Entry<'_>]) {
        if self.0.len() > SLOTS_MAX {
            self.0.pop_first();
        }
        let slot = self.0.entry(at_ms - at_ms % VOLUME_SLOT_MS).or_default();
        let (family, team) = (
            row.owner().unwrap_or_default().0,
            Facts::label(row, TEAM_LABEL),
        );

        // Nearly every row exists already, so one key is reused for looking them up.
        let mut key = (
            By::Team,
            [String::new(), family.to_owned(), String::new()],
            Signal::Logs,
        );
        for entry in entries {
            (key.0, key.2) = (entry.by, entry.signal);
            (entry.tenant.or(team).unwrap_or_default()).clone_into(&mut key.1[0]);
            (*entry.name).clone_into(&mut key.1[2]);

            let seconds = length_ms as f64 / 1000.0;
            if let Some(counts) = slot.get_mut(&key) {
                counts.add(entry.rates, seconds);
            } else if slot.len() < ROWS_MAX {
                slot.entry(key.clone())
                    .or_default()
                    .add(entry.rates, seconds);
            }
        }
    }
}

/// Divides a first export into parts, each with its age and its length.
///
/// What is older than this node goes into the slots in which other nodes have seen it. It then counts only if they have
/// not stored it, as when this node restarts and leads again at once.
fn unseen_parts(measured_ms: u64, watched_ms: u64) -> impl Iterator<Item = (u64, u64)> {
    let total_ms = measured_ms.min(UNSEEN_MS_MAX);
    let ages = (0..total_ms).step_by(VOLUME_SLOT_MS as usize);
    ages.map(move |age_ms| {
        let length_ms = VOLUME_SLOT_MS.min(total_ms - age_ms);
        (if age_ms < watched_ms { 0 } else { age_ms }, length_ms)
    })
}

impl Partition {
    /// The rows of each slot that begins at this time or later, with its start. Earlier ones are stored, and are dropped.
    pub fn volume_since(&self, stored_through_ms: u64) -> Vec<(u64, Vec<VolumeRow>)> {
        let row = |((by, names, signal), counts): (&Key, &Counts)| {
            let [team, family, name] = names.clone();
            VolumeRow {
                kind: *by as u32,
                team,
                family,
                name,
                signal: *signal as u32,
                records: counts.records.round() as u64,
                dropped: counts.dropped.round() as u64,
                failed: counts.failed.round() as u64,
                bytes: counts.bytes.round() as u64,
            }
        };

        self.drop_volume_before(stored_through_ms);
        let usages = self.usages();
        let slots = usages.volume.0.iter();
        slots
            .map(|(at_ms, rows)| (*at_ms, rows.iter().map(row).collect()))
            .collect()
    }

    /// Frees the slots that the leader has stored.
    pub fn drop_volume_before(&self, stored_through_ms: u64) {
        self.usages_mut()
            .volume
            .0
            .retain(|at_ms, _| *at_ms >= stored_through_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_time_before_this_node_goes_into_earlier_slots() {
        let parts = |measured_ms, watched_ms| Vec::from_iter(unseen_parts(measured_ms, watched_ms));

        assert_eq!(parts(15_000, 60_000), [(0, 10_000), (0, 5_000)]);
        assert_eq!(
            parts(25_000, 4_000),
            [(0, 10_000), (10_000, 10_000), (20_000, 5_000)]
        );
        assert_eq!(parts(u64::MAX, 0).len(), 30);
    }
}
