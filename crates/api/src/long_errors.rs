//! Keeps error messages within the metadata limits of gRPC clients and proxies, which otherwise reset the stream.

use control::documents::refusals;
use control::ops;
use http::{HeaderMap, HeaderValue};
use proto::api::{ExplainApplyResponse, Finding};
use proto::operator::TRUNCATED_HEADER;
use tonic::Status;

/// The longest message after percent-encoding. By default nginx allows 4 KiB for all response headers.
const ENCODED_BYTES_MAX: usize = 3_500;
/// Bytes reserved for the lines that say what was left out.
const NOTE_BYTES: usize = 200;
/// The most errors in one `ExplainApply` response.
const ERRORS_MAX: usize = 10_000;
/// Findings repeat the errors, and gRPC clients accept 4 MiB by default.
const FINDINGS_MAX: usize = 1000;
const FINDING_BYTES_MAX: usize = 512 << 10;

/// Shortens the gRPC error message in these response headers if it is too long.
pub fn limit(headers: &mut HeaderMap) {
    let too_long = headers
        .get("grpc-message")
        .is_some_and(|text| text.len() > ENCODED_BYTES_MAX);
    if too_long
        && let Some(status) = Status::from_header_map(headers)
        && Status::new(status.code(), shorten(status.message()))
            .add_header(headers)
            .is_ok()
    {
        headers.insert(TRUNCATED_HEADER, HeaderValue::from_static("true"));
    }
}

/// Turns the error message of a refused apply into a response body, where header limits do not apply.
pub(super) fn in_full(message: &str) -> ExplainApplyResponse {
    let (errors, patch) = split_patch(message);
    let mut lines = errors.lines();
    let mut errors: Vec<String> = lines.by_ref().take(ERRORS_MAX).map(shorten_line).collect();
    errors.extend(more(lines.count()));
    ExplainApplyResponse {
        errors,
        patch: patch.to_owned(),
        ..Default::default()
    }
}

/// The errors of validation as data.
pub(super) fn findings(error: &ops::Error) -> Vec<Finding> {
    let ops::Error::Invalid(refusals::Invalid::Manifests(errors)) = error else {
        return vec![];
    };
    let mut bytes = 0;
    let fitting = errors.iter().take(FINDINGS_MAX).take_while(|it| {
        bytes += prost::Message::encoded_len(*it);
        bytes <= FINDING_BYTES_MAX
    });
    fitting.cloned().collect()
}

fn split_patch(message: &str) -> (&str, &str) {
    message.split_at(message.find("\n--- a/").map_or(message.len(), |at| at + 1))
}

fn more(count: usize) -> Option<String> {
    (count > 0).then(|| format!("and {count} more"))
}

fn shorten(message: &str) -> String {
    let (errors, patch) = split_patch(message);
    let mut used = 0;
    let fitting = errors.lines().map(shorten_line).take_while(|line| {
        used += line.chars().chain(['\n']).map(encoded_len).sum::<usize>();
        used <= ENCODED_BYTES_MAX - NOTE_BYTES
    });
    let mut lines: Vec<String> = fitting.collect();
    lines.extend(more(errors.lines().count() - lines.len()));
    // Omit the whole patch: a truncated one might apply cleanly and lose the rest of the change.
    if !patch.is_empty() {
        lines
            .push("the patch is too long for a status message: ExplainApply returns it".to_owned());
    }
    lines.join("\n")
}

/// Cuts the middle, because a message starts with the object and ends with the fix.
fn shorten_line(line: &str) -> String {
    let (head, tail) = (half(line.chars()), half(line.chars().rev()));
    match head + tail < line.len() {
        true => format!("{}…{}", &line[..head], &line[line.len() - tail..]),
        false => line.to_owned(),
    }
}

/// The length in bytes of the characters that fit into half a message.
fn half(chars: impl Iterator<Item = char>) -> usize {
    let mut used = 0;
    let fitting = chars.take_while(|c| {
        used += encoded_len(*c);
        used <= ENCODED_BYTES_MAX / 2 - NOTE_BYTES
    });
    fitting.map(char::len_utf8).sum()
}

/// An upper bound on the character's length after percent-encoding.
fn encoded_len(c: char) -> usize {
    if c.is_ascii_alphanumeric() {
        1
    } else {
        3 * c.len_utf8()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn received(message: &str) -> String {
        let mut headers = HeaderMap::new();
        Status::not_found(message).add_header(&mut headers).unwrap();
        limit(&mut headers);
        assert!(headers["grpc-message"].len() <= ENCODED_BYTES_MAX);
        let status = Status::from_header_map(&headers).unwrap();
        assert_eq!(status.code(), tonic::Code::NotFound);
        status.message().to_owned()
    }

    #[test]
    fn a_long_message_keeps_its_code_object_and_fix() {
        assert_eq!(received("short\n--- a/x\n"), "short\n--- a/x\n");
        let line = received(&format!("no family {}: list them", "界".repeat(50_000)));
        assert!(line.starts_with("no family 界") && line.ends_with("界: list them"));
        let list = received(&"an error\n".repeat(1_000));
        assert!(list.ends_with(&format!("and {} more", 1_001 - list.lines().count())));
        let patch = received(&format!("refused\n--- a/x\n{}", "+line\n".repeat(1_000)));
        assert!(
            patch.starts_with("refused\nthe patch is too long"),
            "{patch}"
        );
    }
}
