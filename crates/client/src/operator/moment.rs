//! Parses times and revision numbers on the command line. Times without an offset are UTC.

use std::time::{Duration, UNIX_EPOCH};

use clap::Args;

const EXPECTED_TIME: &str =
    "expected a time of day (14:02, UTC), a date or a timestamp (2026-09-01T14:02:00Z)";
const DAY_MS: u64 = 24 * 3_600_000;

/// A timestamp, or a time of day that refers to today.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Point {
    /// Unix time in milliseconds.
    At(u64),
    /// Milliseconds since midnight, in the time zone that is `offset_ms` ahead of UTC.
    Today { ms: u64, offset_ms: i64 },
}

/// A time in the past, given as a [`Point`] or as a duration before now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    Ago(Duration),
    Point(Point),
}

// The end of a freeze or pin.
#[derive(Args, Clone, Copy, Debug)]
#[group(required = true, multiple = false)]
pub struct Ends {
    /// End time, in UTC unless it has an offset
    #[arg(long, value_name = "TIME", value_parser = Point::parse)]
    until: Option<Point>,
    /// Duration, e.g. 2h or 30d
    #[arg(long = "for", value_name = "DURATION", value_parser = proto::duration::parse)]
    lasts: Option<Duration>,
}

impl Ends {
    /// Unix time in milliseconds. `--for` counts from `begins_ms`.
    pub fn at_ms(self, start_ms: u64, now_ms: u64) -> u64 {
        let lasts = self.lasts.map_or(0, millis);
        self.until
            .map_or(start_ms.saturating_add(lasts), |until| until.at_ms(now_ms))
    }
}

impl Point {
    /// Accepts forms such as `14:02`, `2026-09-01` and `2026-09-01T14:02Z`.
    pub fn parse(text: &str) -> Result<Point, String> {
        if proto::duration::parse(text).is_ok() {
            return Err("expected a point in time, not a duration".to_owned());
        }
        let text = text.trim().to_ascii_uppercase();
        let (local, offset_ms) = split_offset(&text).ok_or(EXPECTED_TIME)?;
        let complete = |start: &str| {
            ["", ":00", "T00:00:00"]
                .iter()
                .find_map(|end| rfc3339(&format!("{start}{local}{end}")))
        };
        if let Some(ms) = complete("1970-01-01T") {
            return Ok(Point::Today { ms, offset_ms });
        }
        let at = complete("").and_then(|ms| ms.checked_add_signed(-offset_ms));
        at.map(Point::At).ok_or_else(|| EXPECTED_TIME.to_owned())
    }

    pub fn at_ms(self, now_ms: u64) -> u64 {
        match self {
            Point::At(at_ms) => at_ms,
            Point::Today { ms, offset_ms } => {
                (now_ms + ms).saturating_sub(now_ms.saturating_add_signed(offset_ms) % DAY_MS)
            }
        }
    }
}

impl Moment {
    /// Accepts the forms of [`Point::parse`], and durations such as `2h` for two hours ago.
    pub fn parse(text: &str) -> Result<Moment, String> {
        match proto::duration::parse(text) {
            Ok(ago) => Ok(Moment::Ago(ago)),
            Err(error @ proto::duration::Error::AmbiguousUnit) => Err(error.to_string()),
            Err(_) => match Point::parse(text) {
                Ok(point) => Ok(Moment::Point(point)),
                Err(_) => Err(format!("{EXPECTED_TIME}, or a duration (2h)")),
            },
        }
    }

    pub fn at_ms(self, now_ms: u64) -> u64 {
        match self {
            Moment::Ago(ago) => now_ms.saturating_sub(millis(ago)),
            Moment::Point(point) => point.at_ms(now_ms),
        }
    }
}

pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Parses a revision number, with or without the `r` that tables show: `4` or `r4`. Older consoles show `v4`.
pub fn revision(text: &str) -> Result<u64, String> {
    let number = text.strip_prefix(['r', 'v']).unwrap_or(text).parse();
    number.map_err(|_| "expected a revision number, such as 4 or r4".to_owned())
}

/// Splits off `Z`, `UTC`, `+01:00`, `+0100` or `-05`, and returns the offset from UTC in ms.
fn split_offset(text: &str) -> Option<(&str, i64)> {
    if let Some(local) = text.strip_suffix('Z').or_else(|| text.strip_suffix("UTC")) {
        return Some((local.trim_end(), 0));
    }
    // A dash before the time of day belongs to the date.
    let Some(at) = text
        .rfind(['+', '-'])
        .filter(|at| text[..*at].contains(':'))
    else {
        return Some((text, 0));
    };
    let (hours, minutes) = text[at + 1..].split_at_checked(2)?;
    let minutes = if minutes.is_empty() {
        "00"
    } else {
        minutes.strip_prefix(':').unwrap_or(minutes)
    };
    let offset = i64::try_from(rfc3339(&format!("1970-01-01T{hours}:{minutes}:00"))?).ok()?;
    let sign = if text[at..].starts_with('-') { -1 } else { 1 };
    Some((text[..at].trim_end(), sign * offset))
}

fn rfc3339(text: &str) -> Option<u64> {
    let at = humantime::parse_rfc3339_weak(text).ok()?;
    Some(millis(at.duration_since(UNIX_EPOCH).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOON: u64 = 1_788_264_000_000; // 2026-09-01T12:00:00Z

    fn at(text: &str) -> u64 {
        Moment::parse(text).unwrap().at_ms(NOON)
    }

    #[test]
    fn moment_is_a_duration_back_a_time_of_today_or_a_date() {
        assert_eq!(at("2h"), NOON - 7_200_000);
        assert_eq!(at("14:02"), NOON + 7_320_000);
        assert_eq!(at("00:00:07"), NOON - 12 * 3_600_000 + 7_000);
        for same in [
            "2026-09-01T14:02:00Z",
            "2026-09-01 14:02:00",
            "2026-09-01T14:02Z",
            "2026-09-01 14:02",
            "2026-09-01T15:02:00+01:00",
            "2026-09-01t09:02-05",
            "2026-09-01 19:32:00.000 +0530",
            "2026-09-02T03:02:00+13:00",
            "2026-09-01 14:02 UTC",
            "03:02+13:00",
            "14:02Z",
        ] {
            assert_eq!(at(same), NOON + 7_320_000, "{same}");
        }
        assert_eq!(at("2026-09-01"), NOON - 12 * 3_600_000);
        assert_eq!(at("1970-01-01T00:00:02Z"), 2_000);
    }

    #[test]
    fn invalid_time_is_refused_with_the_accepted_formats() {
        for text in [
            "yesterday",
            "25:00",
            "2026-13-01",
            "",
            "14",
            "Z",
            "14:02+25:00",
            "14:02+1",
            "01/02/2027",
        ] {
            let refused = Moment::parse(text).unwrap_err();
            assert!(refused.contains("14:02, UTC"), "{text}: {refused}");
        }
        assert!(Point::parse("2h").unwrap_err().contains("not a duration"));
    }

    #[test]
    fn revision_is_written_as_lists_show_it_or_as_a_number() {
        assert_eq!((revision("4"), revision("r4")), (Ok(4), Ok(4)));
        assert_eq!(revision("v4"), Ok(4));
        for text in ["", "r", "four", "-1"] {
            assert!(revision(text).is_err(), "{text}");
        }
    }
}
