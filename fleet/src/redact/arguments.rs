//! Secrets passed as the argument after a command-line flag: `--password x`, `-u user:x`.

use std::ops::Range;

use super::keys::{self, Class};
use super::{pairs, prose};

/// Whether `value` is secret because it follows `flag`.
pub(super) fn is_secret(flag: &str, value: &str) -> bool {
    let is_name = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if !flag.starts_with('-') || !flag.chars().all(is_name) || value.starts_with("--") {
        return false;
    }
    match flag {
        "-u" | "--user" | "--proxy-user" => value.split_once(':').is_some_and(|(_, password)| {
            !password.starts_with("//") && !password.chars().all(|c| c.is_ascii_digit())
        }),
        // Also short for a port or a path, so the value has to look like a password.
        "-p" | "-P" | "-a" => {
            value.len() >= 8
                && !value.contains(['/', ':', '.'])
                && value.contains(|c: char| c.is_ascii_digit())
                && value.contains(|c: char| c.is_ascii_alphabetic())
        }
        _ if flag.starts_with("--no-") || flag.ends_with("-stdin") => false,
        _ => keys::class_of(flag) == Class::Secret,
    }
}

/// Adds the secret arguments of a command line, or of a printed list of arguments.
pub(super) fn find(line: &str, found: &mut Vec<Range<usize>>) {
    let (mut at, mut flag) = (0, "");
    while let Some(gap) = line[at..].find(|c| !" \t,[".contains(c)) {
        let start = at + gap;
        let rest = &line[start..];
        let end_of = |stops: &str| start + rest.find(|c| stops.contains(c)).unwrap_or(rest.len());
        at = end_of(" \t,[");
        let word = line[start..at].trim_matches(['"', '\'', '\\']);
        if is_secret(flag, word) && !prose::is_error_word(&line[start..end_of(" \t\"'")]) {
            let quote = ["\\\"", "\"", "'"]
                .into_iter()
                .find(|quote| rest.starts_with(quote));
            let value = match quote {
                Some(quote) => {
                    let inner = start + quote.len();
                    inner..inner + pairs::closing(&line[inner..], quote)
                }
                None => start..end_of(" \t\"'"),
            };
            at = at.max(value.end);
            found.push(value);
        }
        flag = word;
    }
}
