//! Answers `GetVolume` from the days that the partitions have stored.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use control::volume::{DAY_MS, ReadVolume, Sums};
use fleet::governance::grants::Teams;
use fleet::usage::components::Signal;
use fleet::usage::volume::By;
use partition::ledger::now_ms;
use proto::api::{self, VolumeBy};
use proto::store::VolumeRow;
use tonic::Status;

use crate::{Api, details};

const DAYS_DEFAULT: u32 = 7;
const DAYS_MAX: u32 = 400;
const ROWS_MAX: usize = 10_000;

impl Api {
    /// Blocks while it reads the partitions.
    pub(crate) fn volume(
        &self,
        request: &api::GetVolumeRequest,
        own: Option<&Teams>,
    ) -> Result<api::Volume, Status> {
        let days = u64::from(match request.days {
            0 => DAYS_DEFAULT,
            days @ ..=DAYS_MAX => days,
            _ => {
                return Err(details::bad_field(
                    "days",
                    "INVALID_PERIOD",
                    format!("the period can have at most {DAYS_MAX} days"),
                ));
            }
        });
        let by = match request.by() {
            VolumeBy::Unspecified | VolumeBy::Team => By::Team,
            VolumeBy::Source => By::Source,
            VolumeBy::Destination => By::Destination,
        };

        let to_ms = now_ms();
        let from_day = (to_ms / DAY_MS + 1).saturating_sub(days);
        let previous_day = from_day.saturating_sub(days);
        let query = ReadVolume {
            kind: by as u32,
            days: [from_day..from_day + days, previous_day..from_day],
        };

        let documents = self.node.control.shared();
        let (mut first_ms, mut periods) = (to_ms, [Sums::default(), Sums::default()]);
        for part in self.node.gather(&query) {
            let part = part.ok_or_else(|| {
                Status::unavailable("a node cannot read the stored volume: try again")
            })?;
            first_ms = first_ms.min(part.first_ms.unwrap_or(to_ms));
            for (sums, period) in periods.iter_mut().zip(part.periods) {
                for mut row in period.0.rows {
                    if row.team.is_empty() {
                        row.team = documents
                            .families
                            .get(&row.family)
                            .map(|it| it.value.owner.clone())
                            .unwrap_or_default();
                    }
                    if own.is_none_or(|it| it.contains(&row.team))
                        && ["", &row.family].contains(&request.family.as_str())
                    {
                        sums.add(row);
                    }
                }
            }
        }

        let [previous_from_ms, from_ms] =
            [previous_day, from_day].map(|day| first_ms.max(day * DAY_MS));
        let mut rows = compared(periods, [to_ms - from_ms, from_ms - previous_from_ms]);
        let omitted = rows.drain(ROWS_MAX.min(rows.len())..).count() as u64;
        Ok(api::Volume {
            from_ms,
            to_ms,
            previous_from_ms,
            rows,
            omitted,
            unreadable: vec![],
        })
    }
}

/// Today is not over, so the change compares rates and not totals.
fn compared(periods: [Sums; 2], [now_ms, before_ms]: [u64; 2]) -> Vec<api::VolumeRow> {
    let mut pairs: BTreeMap<_, [VolumeRow; 2]> = BTreeMap::new();
    for (at, sums) in periods.into_iter().enumerate() {
        for row in sums.into_rows() {
            let key = (
                row.team.clone(),
                row.family.clone(),
                row.name.clone(),
                row.signal,
            );
            pairs.entry(key).or_default()[at] = row;
        }
    }

    let row = |((team, family, name, signal), [now, before]): ((_, _, _, u32), [VolumeRow; 2])| {
        let rate = |records: u64, ms: u64| records as f64 / ms.max(1) as f64;
        Some(api::VolumeRow {
            team,
            family,
            name,
            signal: Signal::ALL.get(signal as usize)?.name().to_owned(),
            records: now.records,
            dropped: now.dropped,
            failed: now.failed,
            bytes: (now.bytes > 0).then_some(now.bytes),
            previous_records: before.records,
            previous_bytes: (before.bytes > 0).then_some(before.bytes),
            change: (before.records > 0)
                .then(|| rate(now.records, now_ms) / rate(before.records, before_ms) - 1.0),
        })
    };
    let mut rows = Vec::from_iter(pairs.into_iter().filter_map(row));
    rows.sort_by_key(|it| Reverse((it.records, it.previous_records)));
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_a_day_is_compared_by_its_rate_and_a_team_that_has_stopped_keeps_its_row() {
        let periods = [&[("shop", 100)][..], &[("shop", 100), ("pay", 7)]].map(|rows| {
            let mut sums = Sums::default();
            for (team, records) in rows {
                sums.add(VolumeRow {
                    team: (*team).to_owned(),
                    records: *records,
                    ..VolumeRow::default()
                });
            }
            sums
        });

        let rows = compared(periods, [DAY_MS / 2, DAY_MS]);
        let changes = Vec::from_iter(rows.iter().map(|it| (it.team.as_str(), it.change)));
        assert_eq!(changes, [("shop", Some(1.0)), ("pay", Some(-1.0))]);
    }
}
