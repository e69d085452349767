//! Durations as people write them.

use std::time::Duration;

/// Why a text is not a duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("use a duration like 30s, 10m, 1.5h, 1h30m, 7d or 2w")]
    Syntax,
    #[error("the unit `M` is ambiguous: write `m` for minutes or `months` for months")]
    AmbiguousUnit,
    #[error("the duration is too long")]
    TooLong,
}

/// Reads a duration. Flags, manifests and scripts all use this grammar.
pub fn parse(text: &str) -> Result<Duration, Error> {
    // humantime skips spaces inside a number, and would read `1 30m` as 130 minutes.
    let words: Vec<&str> = text.split_whitespace().collect();
    let is_numeric = |c: char| c.is_ascii_digit() || c == '.';
    if words
        .windows(2)
        .any(|pair| pair[0].ends_with(is_numeric) && pair[1].starts_with(is_numeric))
    {
        return Err(Error::Syntax);
    }
    let duration = humantime::parse_duration(text.trim()).map_err(|_| Error::Syntax)?;
    if text.contains('M') {
        return Err(Error::AmbiguousUnit);
    }
    // Leaves room to add it to a timestamp in milliseconds.
    i64::try_from(duration.as_millis()).map_err(|_| Error::TooLong)?;
    Ok(duration)
}

/// The largest unit that says it whole.
pub fn duration_text(ms: u64) -> String {
    match ms {
        0 => "0s".to_owned(),
        ms if ms % 3_600_000 == 0 => format!("{}h", ms / 3_600_000),
        ms if ms % 60_000 == 0 => format!("{}m", ms / 60_000),
        ms if ms % 1_000 == 0 => format!("{}s", ms / 1_000),
        ms => format!("{ms}ms"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_said_in_the_largest_unit_that_says_it_whole() {
        let said = [0, 500, 20_000, 90_000, 120_000, 7_200_000].map(duration_text);
        assert_eq!(said, ["0s", "500ms", "20s", "90s", "2m", "2h"]);
    }

    #[test]
    fn reads_common_spellings_and_rejects_ambiguous_ones() {
        for (text, seconds) in [
            ("1.5h", 5_400),
            ("1h 30m", 5_400),
            ("1h30m", 5_400),
            (" 90 minutes ", 5_400),
            ("1w", 604_800),
            ("0.5d", 43_200),
            ("0", 0),
        ] {
            assert_eq!(parse(text), Ok(Duration::from_secs(seconds)), "{text}");
        }
        for text in ["", "30", "-1h", "1,5h", "1 30m", "1:30", "soon"] {
            assert_eq!(parse(text), Err(Error::Syntax), "{text}");
        }
        assert_eq!(parse("1h30M"), Err(Error::AmbiguousUnit));
        assert_eq!(parse("9999999999y"), Err(Error::TooLong));
    }
}
