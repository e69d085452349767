//! A window that recurs every week, in the local time of a named time zone.

use std::ops::Range;

use fleet::governance::freeze::Error;
use jiff::civil::{DateTime, Time};
use jiff::tz::{AmbiguousOffset, TimeZone, TimeZoneDatabase};
use jiff::{SignedDuration, Timestamp};
use proto::store::WeeklyWindow;

const DAYS: [&str; 7] = [
    "Monday",
    "Tuesday",
    "Wednesday",
    "Thursday",
    "Friday",
    "Saturday",
    "Sunday",
];
const DAY_MINUTES: u32 = 24 * 60;
const WEEK_MINUTES: u32 = 7 * DAY_MINUTES;

/// An end before the start is in the next week.
pub fn parse(start: &str, end: &str, time_zone: &str) -> Result<WeeklyWindow, Error> {
    let minute = |text: &str| parse_time(text).ok_or_else(|| Error::Time(quoted(text)));
    let (start_minute, end_minute) = (minute(start)?, minute(end)?);
    if start_minute == end_minute {
        return Err(Error::EmptyWindow(time_text(start_minute)));
    }
    let name = find_zone(time_zone).and_then(|zone| zone.iana_name().map(str::to_owned));
    Ok(WeeklyWindow {
        start_minute,
        end_minute,
        time_zone: name.ok_or_else(|| Error::TimeZone(quoted(time_zone)))?,
    })
}

/// The first window that ends after this time, in Unix milliseconds. `None` if this release lacks the time zone.
pub(super) fn window(weekly: &WeeklyWindow, after_ms: u64) -> Option<Range<u64>> {
    let zone = find_zone(&weekly.time_zone)?;
    let after = Timestamp::from_millisecond(i64::try_from(after_ms).ok()?).ok()?;
    let today = zone.to_datetime(after).date();
    let midnight = today.to_datetime(Time::midnight());
    let monday = -i64::from(today.weekday().to_monday_zero_offset()) * i64::from(DAY_MINUTES);
    let (start, week) = (i64::from(weekly.start_minute), i64::from(WEEK_MINUTES));
    let length = (i64::from(weekly.end_minute) - start).rem_euclid(week);
    let at = |minutes: i64| {
        let local = midnight.checked_add(SignedDuration::from_mins(monday + minutes));
        first_reached(&zone, local.ok()?)
    };
    // Last week's window can reach into this week, and next week's can lie in an hour that the clocks skip.
    (-1..=2)
        .filter_map(|weeks| Some(at(weeks * week + start)?..at(weeks * week + start + length)?))
        .find(|window| window.end > after_ms && !window.is_empty())
}

/// Such as `Fri 16:00 to Mon 08:00 Europe/Berlin`.
pub fn describe(weekly: &WeeklyWindow) -> String {
    let [start, end] = [weekly.start_minute, weekly.end_minute].map(time_text);
    format!("{start} to {end} {}", weekly.time_zone)
}

/// Minutes since Monday 00:00 as `Fri 16:00`.
pub fn time_text(minute: u32) -> String {
    let day = &DAYS[(minute % WEEK_MINUTES / DAY_MINUTES) as usize][..3];
    format!("{day} {:02}:{:02}", minute % DAY_MINUTES / 60, minute % 60)
}

/// Accepts `Fri 16:00`, `friday 8:00` and `Sun 24:00`.
fn parse_time(text: &str) -> Option<u32> {
    let (day, time) = text.trim().split_once(' ')?;
    let is_day =
        |name: &str| day.eq_ignore_ascii_case(name) || day.eq_ignore_ascii_case(&name[..3]);
    let (day, _) = (0..).zip(DAYS).find(|(_, name)| is_day(name))?;
    let (hour, minute) = time
        .trim()
        .split_once(':')
        .filter(|(_, minute)| minute.len() == 2)?;
    let [hour, minute] = [hour, minute].map(|it| it.parse::<u8>().ok().map(u32::from));
    let of_day = hour? * 60 + minute.filter(|minute| *minute < 60)?;
    (of_day <= DAY_MINUTES).then_some((day * DAY_MINUTES + of_day) % WEEK_MINUTES)
}

/// The start of a text, for an error.
fn quoted(text: &str) -> String {
    text.chars().take(64).collect()
}

/// The database is built in, so that nodes agree whatever their hosts have installed.
fn find_zone(name: &str) -> Option<TimeZone> {
    let zone = TimeZoneDatabase::bundled().get(name).ok();
    zone.filter(|zone| !zone.is_unknown())
}

/// When the zone's clocks first show this time, or jump past it.
fn first_reached(zone: &TimeZone, local: DateTime) -> Option<u64> {
    let ambiguous = zone.to_ambiguous_timestamp(local);
    let is_skipped = matches!(ambiguous.offset(), AmbiguousOffset::Gap { .. });
    let mut at = ambiguous.earlier().ok()?;
    if is_skipped {
        at = zone.following(at).next()?.timestamp();
    }
    Some(u64::try_from(at.as_millisecond()).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(time: &str) -> u64 {
        let time: Timestamp = format!("{time}:00Z").parse().unwrap();
        time.as_millisecond().unsigned_abs()
    }

    #[test]
    fn windows_follow_local_time_across_daylight_saving_changes() {
        // Berlin's clocks skip 02:00 to 03:00 on 29 March 2026, and repeat that hour on 25 October.
        for (start, end, now, from, until) in [
            (
                "Fri 16:00",
                "Mon 08:00",
                "03-25T12:00",
                "03-27T15:00",
                "03-30T06:00",
            ),
            (
                "Fri 16:00",
                "Mon 08:00",
                "03-30T05:59",
                "03-27T15:00",
                "03-30T06:00",
            ),
            (
                "Fri 16:00",
                "Mon 08:00",
                "03-30T06:00",
                "04-03T14:00",
                "04-06T06:00",
            ),
            (
                "Fri 16:00",
                "Mon 08:00",
                "10-25T00:30",
                "10-23T14:00",
                "10-26T07:00",
            ),
            (
                "Sun 02:30",
                "Sun 04:00",
                "03-28T12:00",
                "03-29T01:00",
                "03-29T02:00",
            ),
            (
                "Sun 02:00",
                "Sun 02:45",
                "03-28T12:00",
                "04-05T00:00",
                "04-05T00:45",
            ),
            (
                "Sun 02:30",
                "Sun 04:00",
                "10-24T12:00",
                "10-25T00:30",
                "10-25T03:00",
            ),
            (
                "Mon 00:00",
                "Mon 01:00",
                "06-07T22:30",
                "06-07T22:00",
                "06-07T23:00",
            ),
        ] {
            let at = |time| ms(&format!("2026-{time}"));
            let weekly = parse(start, end, "Europe/Berlin").unwrap();
            assert_eq!(
                window(&weekly, at(now)),
                Some(at(from)..at(until)),
                "{weekly:?} at {now}"
            );
        }
    }

    #[test]
    fn spellings_are_normalised_and_mistakes_named() {
        let weekly = parse(" saturday 8:05", "SUN 24:00", "america/new_york").unwrap();
        assert_eq!(describe(&weekly), "Sat 08:05 to Mon 00:00 America/New_York");
        for time in [
            "",
            "Fri",
            "16:00",
            "Fri 4pm",
            "Fri 16:60",
            "Fri 24:01",
            "Fri 16:0",
            "Fr 16:00",
        ] {
            assert_eq!(
                parse(time, "Mon 08:00", "UTC"),
                Err(Error::Time(time.into()))
            );
        }
        for zone in ["", "Berlin", "+02:00", "Etc/Unknown"] {
            assert_eq!(
                parse("Fri 16:00", "Mon 08:00", zone),
                Err(Error::TimeZone(zone.into()))
            );
        }
        assert_eq!(
            parse("Sun 24:00", "Mon 00:00", "UTC"),
            Err(Error::EmptyWindow("Mon 00:00".into()))
        );
    }
}
