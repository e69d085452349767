//! Size limits of operator requests, checked on the encoded bytes. A decoded message can be hundreds of times larger than
//! its encoding, so nothing is decoded before it has passed here.

mod budget;

use axum::body::{Body, BodyDataStream, HttpBody};
use bytes::Bytes;
use futures::StreamExt;
use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::{Kind, MessageDescriptor, MethodDescriptor};
use tonic::Status;

use crate::json::DESCRIPTORS;
pub use budget::Reservation;

/// The path prefix of the public API.
pub(crate) const API: &str = "/muster.v1.";
/// The compression flag and length before a gRPC message.
pub const PREFIX_BYTES: usize = 5;

/// Size of a request that carries manifests or a host list.
const UPLOAD_BYTES_MAX: usize = 32 << 20;
/// Size of any other request.
const BYTES_MAX: usize = 4 << 20;
/// Fields and list elements, at all levels.
const VALUES_MAX: usize = 50_000;
/// Size of a string that is not a file. Errors quote such strings, and each encoding of an error makes a larger copy.
const TEXT_BYTES_MAX: usize = 128 << 10;
/// The fields that hold files. Their readers have limits of their own.
const FILES: [&str; 12] = [
    "muster.v1.ParseValuesRequest.yaml",
    "muster.v1.ParseValuesRequest.content",
    "muster.v1.ImportFamilyRequest.files",
    "muster.v1.RenderOverlaysRequest.file",
    "muster.v1.MaskConfigRequest.config",
    "muster.v1.Manifest.yaml",
    "muster.v1.Manifest.FilesEntry.value",
    "muster.v1.HostListFile.content",
    "muster.v1.RunSampleRequest.input",
    "muster.v1.RunSampleRequest.lines",
    "muster.v1.RunSampleRequest.log_file",
    "muster.v1.SampleFile.content",
];
/// Nested messages. Requests have three levels.
const DEPTH_MAX: usize = 16;

/// The public method at this path.
pub fn method(path: &str) -> Option<MethodDescriptor> {
    let (service, method) = path.strip_prefix('/')?.split_once('/')?;
    let service = DESCRIPTORS.get_service_by_name(service)?;
    let mut methods = service.methods();
    methods.find(|known| known.name() == method && path.starts_with(API))
}

/// Reads a gRPC request body, and returns its only message with the prefix.
pub async fn read(
    method: &MethodDescriptor,
    body: Body,
    reservation: &Reservation,
) -> Result<Bytes, Status> {
    let framed = collect_for(method, body, PREFIX_BYTES, reservation).await?;
    match framed.split_at_checked(PREFIX_BYTES) {
        Some((start, message)) if start == prefix(message) => {
            check_message(&method.input(), message, &mut 0, 0)?;
            Ok(framed)
        }
        Some(([1, ..], _)) => Err(Status::unimplemented(
            "compressed requests are not supported: turn off compression in the client",
        )),
        _ => Err(Status::invalid_argument(
            "the request must be exactly one gRPC message",
        )),
    }
}

/// The gRPC prefix of an uncompressed message.
pub fn prefix(message: &[u8]) -> [u8; PREFIX_BYTES] {
    let length = u32::try_from(message.len()).unwrap_or(u32::MAX);
    let [a, b, c, d] = length.to_be_bytes();
    [0, a, b, c, d]
}

/// Reads a body of at most the method's limit plus `framing` bytes.
pub(crate) async fn collect_for(
    method: &MethodDescriptor,
    body: Body,
    framing: usize,
    reservation: &Reservation,
) -> Result<Bytes, Status> {
    let limit = match method.input().name() {
        "ApplyRequest"
        | "DiffManifestsRequest"
        | "ReviewContentRequest"
        | "SetExpectationRequest" => UPLOAD_BYTES_MAX,
        _ => BYTES_MAX,
    };
    let body = collect(body, limit, framing, reservation).await?;
    body.ok_or_else(|| {
        Status::out_of_range(format!(
            "the request is larger than the {} MiB that {} accepts: split it",
            limit >> 20,
            method.name()
        ))
    })
}

/// `None` if the body exceeds `limit` plus `framing` bytes.
pub(crate) async fn collect(
    body: Body,
    limit: usize,
    framing: usize,
    reservation: &Reservation,
) -> Result<Option<Bytes>, Status> {
    let mut chunks = body.into_data_stream();
    let collected = buffer(&mut chunks, limit, framing, reservation).await;
    // Closing a connection with unread data resets it, and the client would not see why it was refused.
    let mut left = UPLOAD_BYTES_MAX * 2;
    while !matches!(collected, Ok(Some(_)))
        && left > 0
        && let Some(Ok(chunk)) = chunks.next().await
    {
        left = left.saturating_sub(chunk.len());
    }
    collected
}

/// Reserves memory before it allocates it.
async fn buffer(
    chunks: &mut BodyDataStream,
    limit: usize,
    framing: usize,
    reservation: &Reservation,
) -> Result<Option<Bytes>, Status> {
    let content_length = HttpBody::size_hint(chunks).exact();
    let content_length = content_length.and_then(|it| it.try_into().ok());
    let mut bytes = Vec::new();
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk.map_err(|error| {
            Status::invalid_argument(format!("cannot read the request: {error}"))
        })?;
        let needed = bytes.len() + chunk.len();
        if needed > limit + framing {
            return Ok(None);
        }
        if needed > bytes.capacity() {
            let start = if bytes.is_empty() { &chunk[..] } else { &bytes };
            let declared = content_length.or(framed_length(start).filter(|_| framing > 0));
            // Growing a large body in steps would leave freed copies behind.
            let guess = match needed > budget::SMALL_BYTES_MAX {
                true => usize::MAX,
                false => needed.next_power_of_two(),
            };
            let capacity = declared.filter(|it| *it >= needed).unwrap_or(guess);
            let capacity = capacity.min(limit + framing);
            reservation.cover(capacity)?;
            bytes.reserve_exact(capacity - bytes.len());
        }
        bytes.extend_from_slice(&chunk);
    }
    Ok(Some(bytes.into()))
}

/// The length of the gRPC message that starts with these bytes, with its prefix.
fn framed_length(start: &[u8]) -> Option<usize> {
    let length = u32::from_be_bytes(start.get(1..PREFIX_BYTES)?.try_into().ok()?);
    PREFIX_BYTES.checked_add(length.try_into().ok()?)
}

/// Bounds what parsing this JSON text can allocate. The parser judges its syntax.
pub(crate) fn check_json(mut rest: &[u8]) -> Result<(), Status> {
    let (mut values, mut previous, mut in_files) = (0, &[][..], false);
    while let [byte, tail @ ..] = rest {
        rest = tail;
        match byte {
            b',' => count(&mut values, 1)?,
            b'{' | b'[' => {
                in_files = previous == b"files";
                count(&mut values, 1)?;
            }
            b'}' | b']' => in_files = false,
            b'"' => {
                let (text, characters) = json_string(rest);
                // The parser quotes a string of the wrong type in full, at up to six times its size.
                let is_file =
                    in_files || matches!(previous, b"yaml" | b"file" | b"content" | b"input");
                if characters > TEXT_BYTES_MAX && !is_file {
                    return Err(Status::out_of_range(format!(
                        "the request has a string of {} bytes, but the limit is {} KiB: shorten it",
                        text.len(),
                        TEXT_BYTES_MAX >> 10
                    )));
                }
                (previous, rest) = (text, rest.get(text.len() + 1..).unwrap_or_default());
            }
            _ => {}
        }
    }
    Ok(())
}

/// The text up to the closing quote, and its length if each escape counts as one byte.
fn json_string(rest: &[u8]) -> (&[u8], usize) {
    let (mut end, mut length) = (0, 0);
    loop {
        end += match rest.get(end..).unwrap_or_default() {
            [] | [b'"', ..] => return (&rest[..end.min(rest.len())], length),
            [b'\\', b'u', ..] => 6,
            [b'\\', ..] => 2,
            _ => 1,
        };
        length += 1;
    }
}

fn check_message(
    kind: &MessageDescriptor,
    mut rest: &[u8],
    values: &mut usize,
    depth: usize,
) -> Result<(), Status> {
    let malformed =
        || Status::invalid_argument(format!("the request has a malformed {}", kind.name()));
    while !rest.is_empty() {
        // A map entry has been counted as a field of its parent.
        count(values, usize::from(!kind.is_map_entry()))?;
        let (number, wire_type) = decode_key(&mut rest).map_err(|_| malformed())?;
        let length = match wire_type {
            WireType::Varint => decode_varint(&mut rest).ok().map(|_| 0),
            WireType::ThirtyTwoBit => Some(4),
            WireType::SixtyFourBit => Some(8),
            WireType::LengthDelimited => decode_varint(&mut rest).ok(),
            WireType::StartGroup | WireType::EndGroup => None,
        };
        let split = length.and_then(|length| rest.split_at_checked(length.try_into().ok()?));
        let (value, tail) = split.filter(|_| depth < DEPTH_MAX).ok_or_else(malformed)?;
        rest = tail;
        let field = kind.get_field(number);
        let Some(field) = field.filter(|_| wire_type == WireType::LengthDelimited) else {
            continue;
        };
        match field.kind() {
            Kind::Message(inner) => check_message(&inner, value, values, depth + 1)?,
            Kind::String | Kind::Bytes => {
                if value.len() > TEXT_BYTES_MAX && !FILES.contains(&field.full_name()) {
                    return Err(Status::out_of_range(format!(
                        "`{}` of {} has {} bytes, but the limit is {} KiB: shorten it",
                        field.name(),
                        kind.name(),
                        value.len(),
                        TEXT_BYTES_MAX >> 10
                    )));
                }
            }
            // A packed list, whose elements take at least a byte each.
            _ => count(values, value.len())?,
        }
    }
    Ok(())
}

fn count(values: &mut usize, more: usize) -> Result<(), Status> {
    *values += more;
    match *values <= VALUES_MAX {
        true => Ok(()),
        false => Err(Status::out_of_range(format!(
            "the request has more than {VALUES_MAX} fields and list elements: split it"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use prost::Message;
    use proto::api::{ApplyRequest, GetCoverageRequest, Manifest};

    use super::*;

    fn check(name: &str, message: &[u8]) -> Result<(), String> {
        let kind = DESCRIPTORS.get_message_by_name(name).unwrap();
        check_message(&kind, message, &mut 0, 0).map_err(|status| status.message().to_owned())
    }

    fn apply(manifests: Vec<Manifest>) -> Result<(), String> {
        let request = ApplyRequest {
            manifests,
            ..ApplyRequest::default()
        };
        check("muster.v1.ApplyRequest", &request.encode_to_vec())
    }

    #[test]
    fn list_elements_are_counted_whether_packed_or_not() {
        assert_eq!(apply(vec![Manifest::default(); VALUES_MAX]), Ok(()));
        assert!(apply(vec![Manifest::default(); VALUES_MAX + 1]).is_err());
        let packed = GetCoverageRequest {
            kinds: vec![1; VALUES_MAX],
            ..GetCoverageRequest::default()
        };
        assert!(check("muster.v1.GetCoverageRequest", &packed.encode_to_vec()).is_err());
    }

    #[test]
    fn only_files_may_be_long() {
        let long = "x".repeat(TEXT_BYTES_MAX + 1);
        let mut manifest = Manifest {
            path: String::new(),
            yaml: long.clone(),
            files: [("a.yaml".to_owned(), long.clone())].into(),
        };
        assert_eq!(apply(vec![manifest.clone()]), Ok(()));
        manifest.path = long;
        let error = apply(vec![manifest]).unwrap_err();
        assert!(error.starts_with("`path` of Manifest has 131073 bytes"));
    }

    #[test]
    fn json_values_are_counted_outside_strings_only() {
        let commas = ",".repeat(VALUES_MAX);
        assert!(check_json(format!(r#"["\"{commas}"]"#).as_bytes()).is_ok());
        assert!(check_json(format!(r#"["\\"{commas}]"#).as_bytes()).is_err());
    }

    #[test]
    fn only_json_files_may_be_long() {
        let long = "x".repeat(TEXT_BYTES_MAX + 1);
        let passes = |json: &str| check_json(json.replace("LONG", &long).as_bytes()).is_ok();
        assert!(passes(r#"{"yaml":"LONG","files":{"a":"LONG","b":"LONG"}}"#));
        assert!(passes(r#"{"hosts":{"content":"LONG"}}"#));
        assert!(passes(r#"{"file":"LONG","files":["LONG","LONG"]}"#));
        assert!(!passes(r#"{"files":[],"name":"LONG"}"#));
        assert!(!passes(r#"{"files":{},"dryRun":"LONG"}"#));
        let escaped = format!(r#""{}""#, r"\u0041".repeat(TEXT_BYTES_MAX));
        assert!(passes(&escaped));
    }

    proptest! {
        #[test]
        fn a_message_that_passes_decodes_within_the_limit(bytes in prop::collection::vec(0u8..32, 0..24)) {
            let _any = check_json(&bytes);
            let mut values = 0;
            let kind = DESCRIPTORS.get_message_by_name("muster.v1.ApplyRequest").unwrap();
            if check_message(&kind, &bytes, &mut values, 0).is_ok()
                && let Ok(request) = ApplyRequest::decode(bytes.as_slice())
            {
                prop_assert!(request.manifests.len() <= values);
            }
        }
    }
}
