//! Runs around every operator call: chooses the role, binds idempotency keys and audits denials.

use std::sync::Arc;

use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use node::Node;
use node::api::{Actor, Api, REQUEST_BYTES_MAX, Role, idempotency, teams};
use tonic::{Code, Status};

/// The compression flag and length before a gRPC message.
const PREFIX_BYTES: usize = 5;

/// Audits calls that end in PERMISSION_DENIED.
pub async fn audit_denials(
    State(node): State<Arc<Node>>,
    request: Request,
    next: Next,
) -> Response {
    let (actor, method) = caller_and_method(&request);
    let response = next.run(request).await;
    if let Some((actor, status)) = actor.zip(Status::from_header_map(response.headers()))
        && status.code() == Code::PermissionDenied
    {
        node.audit_forbidden(&actor.name, &method, status.message())
            .await;
    }
    response
}

/// Chooses the caller's role for this call, and keeps a team's role to its team.
pub async fn authorize(State(node): State<Arc<Node>>, request: Request, next: Next) -> Response {
    match authorized(node, request).await {
        Ok(request) => next.run(request).await,
        Err(status) => status.into_http(),
    }
}

async fn authorized(node: Arc<Node>, request: Request) -> Result<Request, Status> {
    // The handlers refuse a call without a caller.
    let (Some(caller), method) = caller_and_method(&request) else {
        return Ok(request);
    };
    let (mut parts, mut body) = request.into_parts();
    let mut message = Bytes::new();
    if teams::reads_message(&caller, &method) {
        let framed = read_body(body).await?;
        message = framed.slice(PREFIX_BYTES.min(framed.len())..);
        if !framed.starts_with(&prefix(&message)) {
            let why = "the request must be one uncompressed message";
            return Err(Status::invalid_argument(why));
        }
        body = Body::from(framed);
    }
    let authorized = Api::new(node).authorize(&caller, &method, &message)?;
    if let Some(message) = authorized.message {
        parts.headers.remove(axum::http::header::CONTENT_LENGTH);
        body = Body::from([&prefix(&message)[..], &message].concat());
    }
    parts.extensions.insert(authorized.actor);
    Ok(Request::from_parts(parts, body))
}

/// Refuses a request whose idempotency key belongs to another one.
pub async fn bind_keys(State(node): State<Arc<Node>>, request: Request, next: Next) -> Response {
    run_bound(&node, request, next)
        .await
        .unwrap_or_else(Status::into_http)
}

async fn run_bound(node: &Node, request: Request, next: Next) -> Result<Response, Status> {
    let (actor, method) = caller_and_method(&request);
    // Viewers are denied every call that takes a key, and must not cause writes.
    let actor = actor.filter(|actor| actor.role != Role::Viewer);
    let Some((actor, read)) = actor.zip(idempotency::reader(&method)) else {
        return Ok(next.run(request).await);
    };
    let (parts, body) = request.into_parts();
    let body = read_body(body).await?;
    let message = body.clone();
    let keyed = tokio::task::spawn_blocking(move || read(message.get(PREFIX_BYTES..)?)).await;
    let binding = match keyed.map_err(|error| Status::internal(error.to_string()))? {
        Some(keyed) => keyed.bind(node, &method, &actor.name).await?,
        None => None,
    };
    let response = next.run(Request::from_parts(parts, Body::from(body))).await;
    if let Some((binding, status)) = binding.zip(Status::from_header_map(response.headers())) {
        binding.finish(node, status.code()).await;
    }
    Ok(response)
}

async fn read_body(body: Body) -> Result<Bytes, Status> {
    let read = axum::body::to_bytes(body, PREFIX_BYTES + REQUEST_BYTES_MAX);
    read.await.map_err(|error| {
        Status::out_of_range(format!(
            "cannot read the request: {error}; send at most {REQUEST_BYTES_MAX} bytes"
        ))
    })
}

fn prefix(message: &[u8]) -> [u8; PREFIX_BYTES] {
    let length = u32::try_from(message.len()).unwrap_or(u32::MAX);
    let [a, b, c, d] = length.to_be_bytes();
    [0, a, b, c, d]
}

fn caller_and_method(request: &Request) -> (Option<Actor>, String) {
    let method = request.uri().path().rsplit('/').next().unwrap_or_default();
    (request.extensions().get().cloned(), method.to_owned())
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    #[test]
    fn every_method_with_an_idempotency_key_binds_it() {
        let files = prost_types::FileDescriptorSet::decode(proto::DESCRIPTORS)
            .unwrap()
            .file;
        let public = || files.iter().filter(|file| file.package() == "muster.v1");
        let keyed: Vec<String> = public()
            .flat_map(|file| &file.message_type)
            .filter(|message| {
                message
                    .field
                    .iter()
                    .any(|field| field.name() == "idempotency_key")
            })
            .map(|message| format!(".muster.v1.{}", message.name()))
            .collect();
        let unbound: Vec<&str> = public()
            .flat_map(|file| &file.service)
            .flat_map(|service| &service.method)
            .filter(|method| keyed.iter().any(|name| name == method.input_type()))
            .map(|method| method.name())
            .filter(|name| idempotency::reader(name).is_none())
            .collect();
        // ExplainApply takes the request of Apply and stores nothing.
        assert_eq!(unbound, ["ExplainApply", "CreateToken"]);
    }
}
