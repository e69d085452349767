//! Runs around every operator call: chooses the role, binds idempotency keys and audits denials.

use std::sync::Arc;

use api::{Actor, Api, Role, idempotency, teams};
use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use gateway::request::{self, PREFIX_BYTES, Reservation, prefix};
use node::Node;
use tonic::{Code, Status};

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

/// Chooses the caller's role for this call, keeps a team's role to its team, and checks the request's size.
pub async fn authorize(State(node): State<Arc<Node>>, request: Request, next: Next) -> Response {
    match authorized(node, request).await {
        Ok((request, _reservation)) => node::otelcol::limit_runs(next.run(request)).await,
        Err(status) => status.into_http(),
    }
}

async fn authorized(node: Arc<Node>, request: Request) -> Result<(Request, Reservation), Status> {
    let (caller, method) = caller_and_method(&request);
    let caller = caller.ok_or_else(api::unauthenticated)?;
    let Some(descriptor) = request::method(request.uri().path()) else {
        return Err(Status::unimplemented(format!(
            "there is no method `{}`: see the API reference",
            request.uri().path()
        )));
    };
    let api = Api::new(node);
    // Only a team's role that may call the method needs the message for the decision.
    let decided = match teams::reads_message(&caller, &method) {
        true => None,
        false => Some(api.authorize(&caller, &method, &[])?),
    };
    let (mut parts, body) = request.into_parts();
    let reservation = Reservation::of(&mut parts.extensions, &caller.name);
    let framed = request::read(&descriptor, body, &reservation).await?;
    let message = &framed[PREFIX_BYTES..];
    let authorized = decided.map_or_else(|| api.authorize(&caller, &method, message), Ok)?;
    api.check_apply_limits(&authorized.actor, &method, message)
        .await?;
    let mut body = Body::from(framed);
    if let Some(message) = authorized.message {
        parts.headers.remove(axum::http::header::CONTENT_LENGTH);
        body = Body::from([&prefix(&message)[..], &message].concat());
    }
    parts.extensions.insert(authorized.actor);
    Ok((Request::from_parts(parts, body), reservation))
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
    // `authorize` has bounded it.
    let body = axum::body::to_bytes(body, usize::MAX).await;
    let body = body.map_err(|error| Status::internal(error.to_string()))?;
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

pub fn caller_and_method(request: &Request) -> (Option<Actor>, String) {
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
