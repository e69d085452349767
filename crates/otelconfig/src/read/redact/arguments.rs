//! Secrets passed with a command-line flag: `--password x`, `-u user:x`, `-pX`.

use std::ops::Range;

use super::keys::{self, Class};
use super::{pairs, prose};

const QUOTES: [char; 3] = ['"', '\'', '\\'];

/// Prefixes of the programs for which `-pX` is always a password.
const PASSWORD_PROGRAMS: [&str; 4] = ["mysql", "mariadb", "sshpass", "7z"];

/// Whether `word` names such a program.
pub(super) fn takes_password(word: &str) -> bool {
    let name = word
        .rsplit(['/', '\\', '=', '"', '\'', '`', '('])
        .next()
        .unwrap_or(word);
    PASSWORD_PROGRAMS
        .iter()
        .any(|snapshot| name.starts_with(snapshot))
}

/// Splits a short flag from a secret that is attached to it. `takes_password` is that of an earlier word.
pub(super) fn attached(word: &str, takes_password: bool) -> Option<(&str, &str)> {
    let (flag, value) = word.split_at_checked(2)?;
    let is_hidden = match flag {
        "-p" if takes_password => !value.is_empty(),
        // With `=`, it is a long flag with one dash.
        "-p" | "-u" => !value.contains('=') && is_secret(flag, value),
        _ => false,
    };
    is_hidden.then_some((flag, value))
}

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
    let (mut at, mut flag, mut snapshot) = (0, "", false);
    while let Some(gap) = line[at..].find(|c| !" \t,[".contains(c)) {
        let mut start = at + gap;
        let end_of = |from: usize, stops: &str| {
            line[from..]
                .find(|c| stops.contains(c))
                .map_or(line.len(), |end| from + end)
        };
        at = end_of(start, " \t,[");
        let unquoted = line[start..at].trim_start_matches(QUOTES);
        let word = unquoted.trim_end_matches(QUOTES);
        let short = attached(word, snapshot).map(|(flag, _)| flag);
        if let Some(short) = short {
            start = at - unquoted.len() + short.len();
        }
        if short.is_some()
            || is_secret(flag, word) && !prose::is_error_word(&line[start..end_of(start, " \t\"'")])
        {
            let rest = &line[start..];
            let quote = ["\\\"", "\"", "'"]
                .into_iter()
                .find(|quote| rest.starts_with(quote));
            let value = match quote {
                Some(quote) => {
                    let inner = start + quote.len();
                    inner..inner + pairs::closing(&line[inner..], quote)
                }
                None => start..end_of(start, " \t\"'"),
            };
            at = at.max(value.end);
            found.push(value);
        }
        flag = word;
        snapshot |= takes_password(word);
    }
}
