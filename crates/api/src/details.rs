//! Attaches `google.rpc` error details, so that programs need not parse error messages.

use std::collections::HashMap;

use http::HeaderMap;
use primitives::advice::Advice;
use prost::Message;
use proto::api::{self, Finding};
use proto::operator::code_name;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, FieldViolation, StatusExt};

const DOMAIN: &str = "muster";

/// Details repeat the message, and both must fit into the 4 KiB that nginx allows for response headers.
const MESSAGE_BYTES_MAX: usize = 700;
/// What that leaves for field violations.
const VIOLATION_BYTES_MAX: usize = 550;
const DESCRIPTION_BYTES_MAX: usize = 200;

/// Adds an `ErrorInfo` with this reason. A status with a very long message is left without details.
pub(crate) fn with_reason(status: Status, reason: &str, metadata: &[(&str, String)]) -> Status {
    let metadata = metadata.iter();
    let metadata: HashMap<_, _> = metadata
        .map(|(key, value)| ((*key).to_owned(), value.clone()))
        .collect();
    attach(
        status,
        ErrorDetails::with_error_info(reason, DOMAIN, metadata),
    )
}

/// A status with this message, and its remedies as details.
pub(crate) fn advised(code: Code, advice: &Advice) -> Status {
    with_advice(Status::new(code, advice.to_string()), advice)
}

/// Adds an `Advice` beside the `ErrorInfo` that every error has.
pub(crate) fn with_advice(mut status: Status, advice: &Advice) -> Status {
    if !advice.has_remedy() {
        return status;
    }
    if status.details().is_empty() {
        let reason = code_name(status.code());
        status = with_reason(status, reason, &[]);
    }

    // A status with a very long message has no details.
    let details = tonic_types::Status::decode(status.details()).ok();
    let Some(mut details) = details.filter(|it| !it.details.is_empty()) else {
        return status;
    };
    details.details.push(prost_types::Any {
        type_url: "type.googleapis.com/muster.v1.Advice".to_owned(),
        value: api::Advice::from(advice).encode_to_vec(),
    });
    Status::with_details(
        status.code(),
        status.message(),
        details.encode_to_vec().into(),
    )
}

/// INVALID_ARGUMENT for one field of the request.
pub(super) fn bad_field(field: &str, reason: &str, message: impl Into<String>) -> Status {
    let message = message.into();
    let mut details = ErrorDetails::with_error_info(reason, DOMAIN, HashMap::new());
    details.add_bad_request_violation(field, description(&message));
    attach(Status::invalid_argument(message), details)
}

/// INVALID_ARGUMENT with the kind and path of as many errors as fit.
pub(super) fn bad_manifests(message: String, errors: &[Finding]) -> Status {
    let violation = |it: &Finding| FieldViolation {
        reason: it.kind().as_str_name().to_owned(),
        ..FieldViolation::new(&it.path, description(&it.message))
    };
    let mut bytes = 0;
    let fitting = errors.iter().map(violation).take_while(|it| {
        bytes += it.field.len() + it.description.len() + it.reason.len();
        bytes <= VIOLATION_BYTES_MAX
    });
    let mut details =
        ErrorDetails::with_error_info(code_name(Code::InvalidArgument), DOMAIN, HashMap::new());
    details.set_bad_request(Vec::from_iter(fitting));
    attach(Status::invalid_argument(message), details)
}

fn description(message: &str) -> &str {
    &message[..message.floor_char_boundary(DESCRIPTION_BYTES_MAX)]
}

fn attach(status: Status, details: ErrorDetails) -> Status {
    match status.message().len() {
        0..=MESSAGE_BYTES_MAX => {
            Status::with_error_details(status.code(), status.message(), details)
        }
        _ => status,
    }
}

/// If these response headers hold an error without details, adds its status code as the reason.
pub fn add_default(headers: &mut HeaderMap) {
    let status = Status::from_header_map(headers);
    if let Some(status) = status.filter(|s| s.code() != Code::Ok && s.details().is_empty()) {
        let plain = Status::new(status.code(), status.message());
        // If this fails, the client still gets the status, only without details.
        let _ = with_reason(plain, code_name(status.code()), &[]).add_header(headers);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reason(status: &Status) -> Option<String> {
        let mut headers = HeaderMap::new();
        status.add_header(&mut headers).unwrap();
        add_default(&mut headers);
        let received = Status::from_header_map(&headers).unwrap();
        assert_eq!(
            (received.code(), received.message()),
            (status.code(), status.message())
        );
        received.get_details_error_info().map(|info| info.reason)
    }

    #[test]
    fn an_error_with_remedies_keeps_its_message_and_its_reason() {
        let advice = Advice::new("it is taken: ").remedy(primitives::advice::Remedy::OtherName);
        let status = advised(Code::FailedPrecondition, &advice);
        assert_eq!(status.message(), "it is taken: pass another `--name`");
        assert_eq!(reason(&status).unwrap(), "FAILED_PRECONDITION");

        let details = tonic_types::Status::decode(status.details())
            .unwrap()
            .details;
        let sent = api::Advice::decode(&details[1].value[..]).unwrap();
        assert_eq!(sent.parts[1].remedy(), api::RemedyKind::OtherName);
    }

    #[test]
    fn an_error_has_its_own_reason_or_its_code() {
        assert_eq!(reason(&Status::not_found("x")).unwrap(), "NOT_FOUND");
        let own = bad_field("selector", "INVALID_SELECTOR", "x".to_owned());
        assert_eq!(reason(&own).unwrap(), "INVALID_SELECTOR");
        assert_eq!(reason(&Status::not_found("x".repeat(701))), None);
    }
}
