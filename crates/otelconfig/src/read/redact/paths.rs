//! Secrets in URL paths, where webhooks and some ingestion endpoints keep them.

use std::ops::Range;

use super::keys::{self, Class};
use super::shapes::{has_random_run, is_uuid};

/// A UUID is usually a tenant or workspace ID. In a URL with one of these markers it is the credential.
const CAPABILITY_MARKERS: [&str; 4] = ["hook", "/inputs/", "/bulk/", "-ping."];

/// Adds the secret path segments of every URL in the line.
pub(super) fn find(line: &str, found: &mut Vec<Range<usize>>) {
    let mut at = 0;
    while let Some(offset) = line[at..].find("://") {
        let is_local = ["file", "unix"]
            .iter()
            .any(|scheme| line[..at + offset].ends_with(scheme));
        let start = at + offset + "://".len();
        let length =
            line[start..].find(|c: char| c.is_whitespace() || "\"'`<>?#,;)]}\\".contains(c));
        at = length.map_or(line.len(), |length| start + length);
        if is_local {
            continue;
        }
        let url = line[start..at].trim_end_matches([':', '.']);
        let is_capability = CAPABILITY_MARKERS.iter().any(|marker| url.contains(marker));
        let mut segments = url.split('/');
        let mut from = start + segments.next().map_or(0, str::len) + 1;
        let mut previous = "";
        for segment in segments {
            if looks_random(segment)
                || is_capability && segment.split('@').any(is_uuid)
                || is_labelled(previous, segment)
            {
                found.push(from..from + segment.len());
            }
            from += segment.len() + 1;
            previous = segment;
        }
    }
}

/// As in `/token/abc12345`.
fn is_labelled(label: &str, segment: &str) -> bool {
    segment.len() >= 8
        && segment.contains(|c: char| c.is_ascii_digit())
        && matches!(keys::class_of(label), Class::Secret | Class::Material)
}

/// Tells generated tokens from names such as `ExportTraceServiceV1`, dates and UUIDs.
fn looks_random(segment: &str) -> bool {
    if segment.len() < 16 {
        return false;
    }
    let count = |class: fn(&u8) -> bool| segment.bytes().filter(class).count();
    if count(u8::is_ascii_digit) >= 3 && has_random_run(segment) {
        return true;
    }
    // Names consist mostly of runs of one case; base64 changes case every other character.
    let in_runs = |class: fn(&char) -> bool, shortest: usize| -> usize {
        let runs = segment.split(|c| !class(&c)).map(str::len);
        runs.filter(|length| *length >= shortest).sum()
    };
    let in_words = in_runs(char::is_ascii_lowercase, 3);
    count(u8::is_ascii_uppercase) >= 4
        && count(u8::is_ascii_lowercase) >= 3
        && in_runs(char::is_ascii_alphanumeric, 8) >= 12
        && in_words * 2 < count(u8::is_ascii_alphanumeric)
}
