//! Numbers and lists as they are read in sentences.

use std::fmt::Display;

use itertools::Itertools;

/// `9412` as `9,412`.
pub fn thousands(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::with_capacity(digits.len() + digits.len() / 3);
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// `1 agent`, `9,412 agents`.
pub fn plural(number: u64, noun: &str) -> String {
    format!(
        "{} {noun}{}",
        thousands(number),
        if number == 1 { "" } else { "s" }
    )
}

/// At most `max` items, and the number of the others: `a, b and 3 more`.
pub fn first_few(items: impl IntoIterator<Item: Display>, max: usize) -> String {
    let mut items = items.into_iter().fuse();
    let named = items.by_ref().take(max).join(", ");
    match items.count() {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

/// Shows tiny rates as `<0.1`, so that a small loss of data does not look like none.
pub fn rate(per_second: f64) -> String {
    match per_second {
        ..=0.0 => "0".to_owned(),
        ..0.1 => "<0.1".to_owned(),
        ..9.95 => format!("{per_second:.1}"),
        _ => thousands(per_second.round() as u64),
    }
}

/// Bytes per second, or `?` if they are not counted.
pub fn byte_rate(per_second: Option<f64>) -> String {
    let Some(mut value) = per_second else {
        return "?".to_owned();
    };
    for unit in ["B", "KiB", "MiB"] {
        if value < 1024.0 {
            return format!("{} {unit}", rate(value));
        }
        value /= 1024.0;
    }
    format!("{} GiB", rate(value))
}

/// A share from 0 to 1, rounded down so that only the whole is `100%`.
pub fn percent(share: f64) -> String {
    format!("{}%", (share * 10_000.0).floor() / 100.0)
}

/// The two largest units of a duration, rounded up to seconds: `3d 4h`, `2m 5s`.
pub fn duration(ms: u64) -> String {
    match ms.div_ceil(1000) {
        seconds @ ..60 => format!("{seconds}s"),
        seconds @ ..3_600 => format!("{}m {}s", seconds / 60, seconds % 60),
        seconds @ ..86_400 => format!("{}h {}m", seconds / 3_600, seconds / 60 % 60),
        seconds => format!("{}d {}h", thousands(seconds / 86_400), seconds / 3_600 % 24),
    }
}
