//! Forwards operators' calls to the control leader, with the caller's identity. Any node can report the cluster's
//! status.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::{Body, Bytes};
use futures::StreamExt;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Request, Response, Version};
use hyper::body::Frame;
use proto::edge::{
    ACTOR_HEADER, ANSWERED_BY_ALL, BY_NODE_HEADER, FOR_NODE_HEADER, GRANTS_HEADER,
    NOT_LEADER_HEADER, ROLE_HEADER, is_regional_read,
};
use tonic::Status;
use tonic::transport::Channel;
use tower::{Service, ServiceExt};

use super::{Cluster, NodeStream};
use crate::link::Operator;
use crate::request::{self, PREFIX_BYTES};

/// How long a call waits for a control leader.
const HOLD: Duration = Duration::from_secs(6);
const PAUSE: Duration = Duration::from_millis(50);
/// How long one node gets to report the cluster's status, for which it queries all the others.
const ONE: Duration = Duration::from_secs(3);

/// The path prefix of the operator API.
const OPERATORS: &str = "/muster.v1.";

/// Fits the largest manifests, with their files and envelope.
const CALL_BYTES_MAX: usize = 33 << 20;

/// Routes for everything that is not answered by the gateway itself.
pub fn proxy(cluster: Arc<Cluster>) -> Router {
    Router::new().fallback(move |request: Request<Body>| {
        let cluster = cluster.clone();
        async move {
            forward(&cluster, request)
                .await
                .unwrap_or_else(|status| status.into_http())
        }
    })
}

async fn forward(cluster: &Cluster, request: Request<Body>) -> Result<Response<Body>, Status> {
    let (mut parts, body) = request.into_parts();
    // This gateway's certificate must not give a caller access to the nodes' internal services.
    if !parts.uri.path().starts_with(OPERATORS) {
        return Err(Status::unimplemented(format!(
            "`{}` is not part of the operator API",
            parts.uri.path()
        )));
    }
    let reservation = Operator::reservation(&mut parts.extensions);
    let operator = parts.extensions.remove::<Operator>();
    name(&mut parts.headers, operator.as_ref())?;
    // Buffered, so that it can be sent again to the next leader. No method has a stream of requests.
    let body = request::collect(body, CALL_BYTES_MAX, PREFIX_BYTES, &reservation).await?;
    let body = body.ok_or_else(|| {
        Status::resource_exhausted("the request is too large: split it into smaller requests")
    })?;
    let by_all = parts.uri.path() == ANSWERED_BY_ALL;
    let begun = Instant::now();
    loop {
        let leader = cluster.leader_stream(0);
        let others = match by_all {
            true => cluster.established(),
            false if is_regional_read(parts.uri.path()) => cluster.in_region(),
            false => vec![],
        };
        let others = others
            .into_iter()
            .filter(|stream| !leader.iter().any(|leader| Arc::ptr_eq(leader, stream)));
        for stream in leader.iter().cloned().chain(others) {
            let asked = ask(&stream, &parts, &body);
            let answer = match by_all {
                true => tokio::time::timeout(ONE, asked).await.unwrap_or(Ok(None)),
                false => asked.await,
            };
            match answer {
                Ok(Some(answer)) => return Ok(answer),
                Err(lost) if !by_all => return Err(lost),
                Ok(None) | Err(_) => {}
            }
        }
        if begun.elapsed() >= HOLD {
            return Err(Status::unavailable(match by_all {
                true => {
                    "no cluster node is responding: check that the nodes are running and can reach each other"
                }
                false => {
                    "the control group has no leader at the moment: nothing has happened; run `muster cluster status` for details"
                }
            }));
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Returns `None` if the call had no effect, because the node is unreachable or not the control leader.
async fn ask(
    stream: &NodeStream,
    parts: &Parts,
    body: &Bytes,
) -> Result<Option<Response<Body>>, Status> {
    let mut call = Request::from_parts(parts.clone(), Body::from(body.clone()));
    let route = stream.route();
    route.mark(call.headers_mut());
    match pass_on(route.channel(), call).await {
        Ok(answer) => {
            let elsewhere = answer.headers().contains_key(NOT_LEADER_HEADER);
            Ok((!elsewhere).then_some(answer))
        }
        Err(error) if is_unreached(&error) => Ok(None),
        Err(error) => {
            tracing::debug!(%error, "an operator request got no response");
            Err(Status::unavailable(
                "the connection to the node was lost and the outcome is unknown: check the result, then retry with the same idempotency key",
            ))
        }
    }
}

/// Whether the call failed before it was sent.
pub fn is_unreached(error: &tonic::transport::Error) -> bool {
    let mut causes =
        std::iter::successors(Some(error as &dyn std::error::Error), |it| (*it).source());
    causes.any(|it| it.is::<tonic::ConnectError>())
}

/// Forwards a call over the channel, streaming in both directions.
pub async fn pass_on(
    mut channel: Channel,
    call: Request<Body>,
) -> Result<Response<Body>, tonic::transport::Error> {
    let (parts, body) = call.into_parts();
    let mut again = Request::new(tonic::body::Body::new(body));
    *again.version_mut() = Version::HTTP_2;
    *again.method_mut() = parts.method;
    *again.uri_mut() = parts.uri;
    *again.headers_mut() = parts.headers;
    let answer = channel.ready().await?.call(again).await?;
    Ok(answer.map(|body| to_its_end(body, channel)))
}

/// Ends an interrupted response with `UNAVAILABLE`, so that watchers reconnect. Keeps the channel open until then.
fn to_its_end(body: tonic::body::Body, channel: Channel) -> Body {
    let frames = http_body_util::BodyStream::new(body).map(move |frame| {
        let _open = &channel;
        frame.or_else(|error| {
            tracing::debug!(%error, "a response to an operator was interrupted");
            let status = Status::unavailable(
                "the connection to the node was lost during the response: try again",
            );
            let mut trailers = HeaderMap::new();
            status.add_header(&mut trailers)?;
            Ok::<_, Status>(Frame::trailers(trailers))
        })
    });
    Body::new(http_body_util::StreamBody::new(frames))
}

/// Replaces any identity headers from the caller with the identity that this gateway has verified.
fn name(headers: &mut HeaderMap, operator: Option<&Operator>) -> Result<(), Status> {
    headers.remove(ACTOR_HEADER);
    headers.remove(ROLE_HEADER);
    headers.remove(GRANTS_HEADER);
    headers.remove(FOR_NODE_HEADER);
    headers.remove(BY_NODE_HEADER);
    headers.remove(http::header::AUTHORIZATION);
    if let Some(operator) = operator {
        let value = |text| {
            HeaderValue::from_str(text)
                .map_err(|_| Status::invalid_argument("the token's name cannot be sent"))
        };
        headers.insert(ACTOR_HEADER, value(&operator.name)?);
        // An older node refuses a call without a role, and so never mistakes a team's role for the fleet's.
        match &operator.grants {
            Some(grants) => headers.insert(GRANTS_HEADER, value(grants)?),
            None => headers.insert(ROLE_HEADER, HeaderValue::from_static(operator.role.name())),
        };
    }
    Ok(())
}
