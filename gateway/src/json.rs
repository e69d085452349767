//! Protobuf JSON over HTTP POST: each request becomes the gRPC call of the same path.

use std::sync::LazyLock;

use axum::body::Body;
use axum::response::IntoResponse;
use bytes::{Buf, BufMut, Bytes};
use futures::StreamExt;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor, SerializeOptions};
use serde_json::json;
use tonic::client::GrpcService;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::{Code, Status};
use tonic_types::StatusExt;

use crate::link::Operator;
use crate::request::{self, API};

pub(crate) const JSON: &str = "application/json";
pub(crate) const JSON_LINES: &str = "application/x-ndjson";

/// A larger body is parsed only once the caller is known to be allowed to call the method.
const UNAUTHORISED_BYTES_MAX: usize = 16 << 10;
/// Of the parser's error, which can quote the request.
const ERROR_BYTES_MAX: usize = 1000;

/// Marks a call without a message, which only asks whether the caller may call the method.
#[derive(Clone)]
pub struct Preflight;

pub static DESCRIPTORS: LazyLock<DescriptorPool> = LazyLock::new(|| {
    DescriptorPool::decode(proto::DESCRIPTORS).expect("the build compiled these descriptors")
});

/// Whether this is a call of the public API in anything but gRPC.
pub fn is_call<B>(request: &Request<B>) -> bool {
    request.method() == Method::POST
        && request.uri().path().starts_with(API)
        && !content_type(request.headers()).starts_with("application/grpc")
}

fn content_type(headers: &HeaderMap) -> &str {
    let value = headers
        .get(header::CONTENT_TYPE)
        .and_then(|value| value.to_str().ok());
    value
        .and_then(|value| value.split(';').next())
        .unwrap_or_default()
        .trim()
}

/// Makes the call on `services`, which speak gRPC.
pub async fn call<S>(services: S, request: Request<Body>) -> Response<Body>
where
    S: GrpcService<tonic::body::Body, ResponseBody = Body>,
{
    // A page of another origin can send form and text bodies without a CORS preflight, but not JSON.
    if !content_type(request.headers()).eq_ignore_ascii_case(JSON) {
        let status = Status::invalid_argument(format!(
            "unsupported content type: send `content-type: {JSON}`, or use gRPC"
        ));
        return response(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            JSON,
            format!("{}\n", status_json(&status)),
        );
    }
    transcode(services, request)
        .await
        .unwrap_or_else(|status| error(&status))
}

async fn transcode<S>(mut services: S, request: Request<Body>) -> Result<Response<Body>, Status>
where
    S: GrpcService<tonic::body::Body, ResponseBody = Body>,
{
    let (mut parts, body) = request.into_parts();
    let (method, path) = request::method(parts.uri.path())
        .zip(parts.uri.path().parse().ok())
        .ok_or_else(|| {
            Status::unimplemented(format!(
                "there is no method `{}`: see the API reference",
                parts.uri.path()
            ))
        })?;
    let reservation = Operator::reservation(&mut parts.extensions);
    let body = request::collect_for(&method, body, 0, &reservation).await?;
    if body.len() > UNAUTHORISED_BYTES_MAX {
        authorize(&mut services, parts.clone()).await?;
    }
    let input = method.input();
    let message = off_runtime(move || from_json(&input, &body)).await?;

    let mut client = tonic::client::Grpc::new(services).max_decoding_message_size(usize::MAX);
    client
        .ready()
        .await
        .map_err(|_| Status::unavailable("the API is not ready: try again"))?;
    let request = tonic::Request::from_parts(Default::default(), parts.extensions, message);
    let output = method.output();
    if !method.is_server_streaming() {
        let message = client.unary(request, path, Raw).await?.into_inner();
        let text = off_runtime(move || to_json(output, message)).await?;
        return Ok(response(StatusCode::OK, JSON, text + "\n"));
    }
    let messages = client
        .server_streaming(request, path, Raw)
        .await?
        .into_inner();
    let has_empty_heartbeat = method.name() == "WatchAudit";
    let lines = messages.then(move |message| {
        let output = output.clone();
        async move {
            // White space before the next line keeps the connection busy, and JSON parsers skip it.
            if has_empty_heartbeat && message.as_ref().is_ok_and(Bytes::is_empty) {
                return Ok(" ".to_owned());
            }
            Ok::<_, std::convert::Infallible>(
                match off_runtime(move || to_json(output, message?)).await {
                    Ok(text) => format!("{{\"result\":{text}}}\n"),
                    Err(status) => format!("{}\n", json!({"error": status_json(&status)})),
                },
            )
        }
    });
    Ok(response(
        StatusCode::OK,
        JSON_LINES,
        Body::from_stream(lines),
    ))
}

/// Only the node knows what a role may do. It decides before it reads the message, so this sends none.
async fn authorize<S>(services: &mut S, parts: http::request::Parts) -> Result<(), Status>
where
    S: GrpcService<tonic::body::Body, ResponseBody = Body>,
{
    let mut call = Request::from_parts(parts, tonic::body::Body::empty());
    *call.version_mut() = http::Version::HTTP_2;
    *call.headers_mut() = HeaderMap::from_iter([(
        header::CONTENT_TYPE,
        HeaderValue::from_static("application/grpc"),
    )]);
    call.extensions_mut().insert(Preflight);
    let not_ready = |_| Status::unavailable("the API is not ready: try again");
    let ready = std::future::poll_fn(|context| services.poll_ready(context));
    ready.await.map_err(not_ready)?;
    let response = services.call(call).await.map_err(not_ready)?;
    match Status::from_header_map(response.headers()) {
        Some(status) if ends_preflight(status.code()) => Err(status),
        _ => Ok(()),
    }
}

/// Whether this answer to a [`Preflight`] is the answer to the call. Any other is about the missing message.
pub fn ends_preflight(code: Code) -> bool {
    matches!(
        code,
        Code::PermissionDenied | Code::Unauthenticated | Code::Unavailable
    )
}

/// Messages can be megabytes, and the runtime's threads answer agents.
async fn off_runtime<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Status> + Send + 'static,
) -> Result<T, Status> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|error| Status::internal(error.to_string()))?
}

fn from_json(input: &MessageDescriptor, body: &[u8]) -> Result<Bytes, Status> {
    // Windows tools put a byte order mark in front of the files that they save.
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    if body.trim_ascii().is_empty() {
        return Ok(Bytes::new());
    }
    request::check_json(body)?;
    let mut json = serde_json::Deserializer::from_slice(body);
    let message = DynamicMessage::deserialize(input.clone(), &mut json)
        .and_then(|message| json.end().map(|()| message));
    let message = message.map_err(|error| {
        let error = error.to_string();
        Status::invalid_argument(format!(
            "the body is not a valid {}: {}",
            input.full_name(),
            &error[..error.floor_char_boundary(ERROR_BYTES_MAX)]
        ))
    })?;
    Ok(message.encode_to_vec().into())
}

fn to_json(output: MessageDescriptor, message: Bytes) -> Result<String, Status> {
    let internal = |error: &dyn std::error::Error| {
        Status::internal(format!("cannot write the response as JSON: {error}"))
    };
    let message = DynamicMessage::decode(output, message).map_err(|error| internal(&error))?;
    let mut json = serde_json::Serializer::new(Vec::new());
    let options = SerializeOptions::new().skip_default_fields(false);
    message
        .serialize_with_options(&mut json, &options)
        .map_err(|error| internal(&error))?;
    String::from_utf8(json.into_inner()).map_err(|error| internal(&error))
}

/// A failed call as `google.rpc.Status`, with the HTTP status that `google.rpc.Code` assigns to it.
pub fn error(status: &Status) -> Response<Body> {
    let code = match status.code() {
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => {
            StatusCode::BAD_REQUEST
        }
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    };
    response(code, JSON, format!("{}\n", status_json(status)))
}

fn status_json(status: &Status) -> serde_json::Value {
    let info = status.get_details_error_info().map(|info| {
        json!({
            "@type": "type.googleapis.com/google.rpc.ErrorInfo",
            "reason": info.reason,
            "domain": info.domain,
            "metadata": info.metadata,
        })
    });
    let bad_request = status.get_details_bad_request().map(|bad| {
        let violations = bad.field_violations.iter();
        let violations: Vec<_> = violations
            .map(|v| json!({"field": v.field, "description": v.description, "reason": v.reason}))
            .collect();
        json!({"@type": "type.googleapis.com/google.rpc.BadRequest", "fieldViolations": violations})
    });
    let details: Vec<_> = info.into_iter().chain(bad_request).collect();
    json!({"code": i32::from(status.code()), "message": status.message(), "details": details})
}

fn response(
    status: StatusCode,
    content_type: &'static str,
    body: impl Into<Body>,
) -> Response<Body> {
    let headers = [
        (header::CONTENT_TYPE, content_type),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (status, headers, body.into()).into_response()
}

/// Passes encoded messages through.
struct Raw;

impl Codec for Raw {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Raw;
    type Decoder = Raw;

    fn encoder(&mut self) -> Raw {
        Raw
    }

    fn decoder(&mut self) -> Raw {
        Raw
    }
}

impl Encoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put(message);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}
