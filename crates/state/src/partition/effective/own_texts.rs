//! The texts in which agents are known to differ: uid, instance ID, host name, and the Supervisor's process ID and port.

use std::borrow::Cow;

use memchr::memmem;

use crate::partition::body::{self, PLACEHOLDER};

/// A process ID is too short to be replaced wherever it occurs, so it is found by its key. The key stays in the body.
const PPID: &str = "ppid: ";

/// Texts shorter than this are too likely to mean something else.
const SUBSTITUTED_CHARS_MIN: usize = 8;

/// Replaces own texts with placeholders. `None` if the text already contains one, which would be ambiguous.
pub(super) fn with_placeholders<'t>(text: &'t str, own: &[&str]) -> Option<Cow<'t, str>> {
    if memmem::find(text.as_bytes(), PLACEHOLDER.as_bytes()).is_some() {
        return None;
    }
    let long = own.iter().enumerate().filter(|(_, own)| is_own(own));
    Some(long.fold(Cow::Borrowed(text), |text, (i, own)| {
        match memmem::find(text.as_bytes(), own.as_bytes()) {
            Some(_) => replace(&text, own, &placeholder(own, i)).into(),
            None => text,
        }
    }))
}

/// As `str::replace`, whose searcher shows in the profile of a wave.
fn replace(text: &str, from: &str, to: &str) -> String {
    let (mut replaced, mut done) = (String::with_capacity(text.len()), 0);
    for at in memmem::find_iter(text.as_bytes(), from) {
        replaced.extend([&text[done..at], to]);
        done = at + from.len();
    }
    replaced + &text[done..]
}

pub(super) fn substitute(mut text: String, own: &[&str]) -> (String, Vec<usize>) {
    let mut substituted = Vec::new();
    if text.contains(PLACEHOLDER) {
        return (text, substituted);
    }
    for (i, own) in own.iter().enumerate().filter(|(_, own)| is_own(own)) {
        if text.contains(own) {
            text = text.replace(own, &placeholder(own, substituted.len()));
            substituted.push(i);
        }
    }
    (text, substituted)
}

pub(super) fn key_and_value(own: &str) -> (&str, &str) {
    own.strip_prefix(PPID).map_or(("", own), |id| (PPID, id))
}

fn placeholder(own: &str, index: usize) -> String {
    key_and_value(own).0.to_owned() + &body::placeholder(index)
}

/// The process ID and the random port that a Supervisor writes into its collector's config; empty if absent.
pub(super) fn supervisor_texts(reported: &[u8]) -> [&str; 2] {
    let text = std::str::from_utf8(reported).unwrap_or_default();
    [PPID, "ws://127.0.0.1:"].map(|start| {
        let rest = memmem::find(text.as_bytes(), start.as_bytes()).map_or("", |at| &text[at..]);
        let digits = rest
            .bytes()
            .skip(start.len())
            .take_while(u8::is_ascii_digit);
        match digits.count() {
            0 => "",
            digits => &rest[..start.len() + digits],
        }
    })
}

/// Whether a text is long enough to be replaced by a placeholder.
pub(super) fn is_own(text: &str) -> bool {
    text.len() >= SUBSTITUTED_CHARS_MIN
}
