//! Formats numbers, times and lists, and sanitises untrusted text for the terminal.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use itertools::Itertools;

pub use primitives::wording::{plural, thousands};

/// A duration rounded down to one unit, such as `45s`, `3m`, `5h` or `12d`.
pub fn age(ms: u64) -> String {
    match ms / 1000 {
        s @ 0..60 => format!("{s}s"),
        s @ 60..3600 => format!("{}m", s / 60),
        s @ 3600..172_800 => format!("{}h", s / 3600),
        s => format!("{}d", s / 86_400),
    }
}

/// Formats Unix milliseconds as `2026-09-01T14:02:00Z`. The API uses 0 for "never", which is shown as `-`.
pub fn timestamp(at_ms: u64) -> String {
    match UNIX_EPOCH.checked_add(Duration::from_millis(at_ms)) {
        Some(at) if at_ms != 0 && at_ms < TIMESTAMP_MAX_MS => {
            humantime::format_rfc3339_seconds(at).to_string()
        }
        _ => "-".to_owned(),
    }
}

/// The end of the year 9999. RFC 3339 cannot express later times.
const TIMESTAMP_MAX_MS: u64 = 253_402_300_799_000;

/// Replaces control characters, including newlines, with spaces, so that text from an agent cannot inject terminal
/// escape sequences.
pub fn clean(text: &str) -> String {
    blank_controls(text, &[]).trim_end().to_owned()
}

/// Like [`clean`], but keeps newlines and expands tabs.
pub fn clean_lines(text: &str) -> String {
    let tabs = text.replace("\r\n", "\n").replace('\t', "    ");
    blank_controls(&tabs, &['\n'])
}

/// Like [`clean`], but keeps newlines and tabs, so that the patch still applies.
pub fn clean_patch(text: &str) -> String {
    blank_controls(text, &['\n', '\t'])
}

fn blank_controls(text: &str, kept: &[char]) -> String {
    text.replace(|c: char| is_terminal_control(c) && !kept.contains(&c), " ")
}

/// Quotes `text` for a shell, if it needs quoting.
pub fn shell_quote(text: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_./:".contains(c);
    if !text.is_empty() && text.chars().all(plain) {
        text.to_owned()
    } else {
        format!("'{}'", clean(text).replace('\'', r"'\''"))
    }
}

/// Escapes the characters that JSON allows in strings but terminals interpret. The parsed value stays the same.
pub fn escape_controls(json: &str) -> String {
    let mut escaped = String::with_capacity(json.len());
    for c in json.chars() {
        match c > '~' && is_terminal_control(c) {
            true => escaped += &format!("\\u{:04x}", u32::from(c)),
            false => escaped.push(c),
        }
    }
    escaped
}

/// Control characters, and Unicode characters that break lines or reverse the text direction.
fn is_terminal_control(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// One sanitised line for each item.
pub fn lines(items: &[String]) -> String {
    items.iter().map(|item| clean(item) + "\n").collect()
}

/// An optional part of a sentence: `prefix` and the sanitised text, or nothing if the text is empty.
pub fn prefixed(prefix: &str, text: &str) -> String {
    match clean(text).as_str() {
        "" => String::new(),
        text => format!("{prefix}{text}"),
    }
}

/// The sanitised name of an agent, or its UID if it has none.
pub fn name_or_uid(name: &str, uid: &str) -> String {
    clean(if name.is_empty() { uid } else { name })
}

/// For example `env=prod,team=edge`, or `-` for an empty map.
pub fn key_values(map: &BTreeMap<String, String>) -> String {
    or_dash(&map.iter().map(|(k, v)| format!("{k}={v}")).join(","))
}

/// An agent's family, role and revision, such as `logs/gateway r7`. It is `-` for an agent without a family.
pub fn assignment(family: &str, role: &str, revision: u64) -> String {
    match (family, revision) {
        ("", _) => "-".to_owned(),
        (_, 0) => clean(&format!("{family}/{role}")),
        _ => clean(&format!("{family}/{role} r{revision}")),
    }
}

pub fn agents_match(agents: u64) -> String {
    let verb = if agents == 1 { "matches" } else { "match" };
    format!("{} {verb}", plural(agents, "agent"))
}

/// Sanitises `text`, and shows empty text as `-`.
pub fn or_dash(text: &str) -> String {
    if text.is_empty() {
        "-".to_owned()
    } else {
        clean(text)
    }
}

/// The first 12 characters of a hash.
pub fn short(hash: &str) -> String {
    or_dash(&hash.chars().take(12).collect::<String>())
}

/// For example `r4`. The API uses 0 for "no revision", which is shown as `-`.
pub fn revision(number: u64) -> String {
    if number == 0 {
        "-".to_owned()
    } else {
        format!("r{number}")
    }
}

/// Truncates to `width` characters, including the final ellipsis.
pub fn cut(text: &str, width: usize) -> String {
    if text.chars().count() <= width {
        return text.to_owned();
    }
    text.chars()
        .take(width.saturating_sub(1))
        .chain(['…'])
        .collect()
}

/// Keeps the first `lines` lines, and adds a line that counts the omitted ones.
pub fn head(text: &str, lines: usize) -> String {
    let all = text.lines().count();
    let mut head: String = text
        .lines()
        .take(lines)
        .map(|line| format!("{line}\n"))
        .collect();
    if all > lines {
        head += &format!("… {} more lines\n", thousands((all - lines) as u64));
    }
    head
}

pub fn indent(text: &str, by: usize) -> String {
    let space = " ".repeat(by);
    text.lines()
        .map(|line| {
            if line.is_empty() {
                "\n".to_owned()
            } else {
                format!("{space}{line}\n")
            }
        })
        .collect()
}

/// Groups the items that are the `same`, in the order in which they first appear. No group is empty.
pub fn grouped<T>(items: &[T], same: impl Fn(&T, &T) -> bool) -> Vec<Vec<&T>> {
    let mut groups: Vec<Vec<&T>> = Vec::new();
    for item in items {
        match groups.iter_mut().find(|group| same(group[0], item)) {
            Some(group) => group.push(item),
            None => groups.push(vec![item]),
        }
    }
    groups
}

/// For example `role agent` or `roles agent, gateway`. Empty without a name.
pub fn roles<'a>(names: impl Iterator<Item = &'a str>) -> String {
    let names: std::collections::BTreeSet<&str> = names.filter(|it| !it.is_empty()).collect();
    let noun = if names.len() == 1 { "role " } else { "roles " };
    prefixed(noun, &Vec::from_iter(names).join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_thousands_separators() {
        assert_eq!(
            [0, 999, 1000, 9_412, 1_234_567].map(thousands),
            ["0", "999", "1,000", "9,412", "1,234,567"]
        );
        assert_eq!(plural(1, "agent"), "1 agent");
        assert_eq!(plural(9_412, "agent"), "9,412 agents");
    }

    #[test]
    fn age_uses_its_largest_unit() {
        assert_eq!(
            [0, 59_999, 180_000, 7_200_000, 86_400_000 * 12].map(age),
            ["0s", "59s", "3m", "2h", "12d"]
        );
    }

    #[test]
    fn time_is_utc_and_never_is_a_dash() {
        assert_eq!(timestamp(1_788_271_320_000), "2026-09-01T14:02:00Z");
        assert_eq!(timestamp(0), "-");
        assert_eq!(timestamp(u64::MAX), "-");
    }

    #[test]
    fn control_characters_are_replaced() {
        assert_eq!(clean("a\u{1b}[2Jb\nc"), "a [2Jb c");
        assert_eq!(clean("a\u{202e}b"), "a b");
        assert_eq!(clean_lines("a\tb\r\nc\u{7}d"), "a    b\nc d");
    }

    #[test]
    fn arguments_are_quoted_where_a_shell_would_split_them() {
        assert_eq!(shell_quote("careful"), "careful");
        assert_eq!(shell_quote("cards leak"), "'cards leak'");
        assert_eq!(shell_quote("it's"), r"'it'\''s'");
        assert_eq!(shell_quote(""), "''");
    }

    #[test]
    fn long_text_is_cut_between_characters() {
        assert_eq!(cut("äöüß", 3), "äö…");
        assert_eq!(cut("äöü", 3), "äöü");
    }
}
