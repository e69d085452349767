//! Numbers as they are read in sentences.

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
