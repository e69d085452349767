//! How a collector reads a scalar: references, escapes, and the spellings of one number, duration or size.

use crate::value::Value;

const SECOND: i128 = 1_000_000_000;

/// Whether the text contains a `${…}` that the collector resolves. `$${…}` is an escape.
pub(crate) fn has_reference(text: &str) -> bool {
    text.contains("${") && text.split("$$").any(|part| part.contains("${"))
}

/// Whether the value is a string with a reference. It can resolve to any shape.
pub(crate) fn is_unresolved(value: &Value) -> bool {
    value.as_str().is_some_and(has_reference)
}

/// The text of a scalar; `None` for null, a list or a map.
pub(crate) fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::Bool(value) => Some(value.to_string()),
        Value::Int(value) => Some(value.to_string()),
        Value::Float(value) => Some(value.get().to_string()),
        Value::String(text) => Some(text.clone()),
        Value::Null | Value::List(_) | Value::Map(_) => None,
    }
}

/// Whether both spell the same word, number, duration or size. A collector prints `1400ms` as `1.4s`.
pub(crate) fn same_value(sent: &str, found: &str) -> bool {
    let same = |read: fn(&str) -> Option<i128>| read(sent).is_some_and(|a| read(found) == Some(a));
    sent.eq_ignore_ascii_case(found) || same(nanoseconds) || same(bytes) || same_float(sent, found)
}

/// Whether the text is a number, a duration or a size.
pub(crate) fn is_quantity(text: &str) -> bool {
    text.parse::<f64>().is_ok() || nanoseconds(text).is_some() || bytes(text).is_some()
}

/// Some settings are 32-bit floats, which print 33.3 as 33.29999923706055.
fn same_float(sent: &str, found: &str) -> bool {
    if sent.parse::<i128>().is_ok() && found.parse::<i128>().is_ok() {
        return false;
    }
    let readings = [sent.parse::<f64>(), sent.parse::<f32>().map(f64::from)];
    found
        .parse::<f64>()
        .is_ok_and(|found| readings.contains(&Ok(found)))
}

fn is_decimal(c: char) -> bool {
    c == '.' || c.is_ascii_digit()
}

/// A decimal times a unit, in integers: in floats, 0.7 s is not 700 ms.
fn scaled(decimal: &str, unit: i128) -> Option<i128> {
    let (whole, fraction) = decimal.split_once('.').unwrap_or((decimal, ""));
    let digits: i128 = format!("{whole}{fraction}").parse().ok()?;
    let divisor = 10_i128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    Some(digits.checked_mul(unit)? / divisor)
}

fn bytes(text: &str) -> Option<i128> {
    let Some(digits) = text.find(|c| !is_decimal(c)) else {
        return text.parse().ok();
    };
    let unit = text[digits..].trim().to_ascii_lowercase();
    let unit = unit.strip_suffix('b').unwrap_or(&unit);
    let (base, prefix) = unit
        .strip_suffix('i')
        .map_or((1000_i128, unit), |prefix| (1024, prefix));
    let mut powers = (0..).zip(["", "k", "m", "g", "t", "p"]);
    let (power, _) = powers.find(|(_, known)| *known == prefix)?;
    scaled(&text[..digits], base.pow(power))
}

/// A Go or Prometheus duration. A bare integer counts nanoseconds.
fn nanoseconds(text: &str) -> Option<i128> {
    if let Ok(count) = text.parse() {
        return Some(count);
    }
    let sign = if text.starts_with('-') { -1 } else { 1 };
    let mut rest = text.strip_prefix(['-', '+']).unwrap_or(text);
    let mut total = 0_i128;
    loop {
        let (number, tail) = rest.split_at(rest.find(|c| !is_decimal(c))?);
        let (unit, tail) = tail.split_at(tail.find(is_decimal).unwrap_or(tail.len()));
        let unit = match unit {
            "ns" => 1,
            "us" | "\u{b5}s" | "\u{3bc}s" => 1_000,
            "ms" => 1_000_000,
            "s" => SECOND,
            "m" => 60 * SECOND,
            "h" => 3_600 * SECOND,
            "d" => 86_400 * SECOND,
            "w" => 7 * 86_400 * SECOND,
            "y" => 365 * 86_400 * SECOND,
            _ => return None,
        };
        total = total.checked_add(scaled(number, unit)?)?;
        if tail.is_empty() {
            return Some(sign * total);
        }
        rest = tail;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_one_value_are_equal() {
        for (sent, found) in [
            ("1d", "24h0m0s"),
            ("7d", "1w"),
            ("5000000000", "5s"),
            ("0", "0s"),
            ("-1", "-1ns"),
            (".5h", "30m0s"),
            ("500us", "500µs"),
            ("2.0", "2"),
            ("1e3", "1000"),
            ("33.3", "33.29999923706055"),
            ("1.5MiB", "1572864"),
            ("WARN", "warn"),
        ] {
            assert!(same_value(sent, found), "{sent} {found}");
        }
        for ms in 0..3000 {
            let seconds = format!("{}.{:03}s", ms / 1000, ms % 1000);
            assert!(same_value(&format!("{ms}ms"), &seconds), "{seconds}");
        }
    }

    #[test]
    fn different_values_differ() {
        let huge = format!("{}h", "9".repeat(38));
        for (sent, found) in [
            ("4MiB", "4000000"),
            ("5m", "300ms"),
            ("5", "5s"),
            ("-1s", "1s"),
            ("1.5", "1"),
            ("", "0"),
            ("16777217", "16777216"),
            ("a", "b"),
            (&huge, "1h"),
        ] {
            assert!(!same_value(sent, found), "{sent} {found}");
        }
    }

    #[test]
    fn an_escaped_reference_is_text() {
        assert!(has_reference("a/${env:B}") && has_reference("$$${B}"));
        assert!(!has_reference("$${1}") && !has_reference("$B"));
    }
}
