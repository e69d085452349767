//! The operators' side: gRPC, gRPC-Web, JSON and pages on one port, with tokens, CORS, health and metrics.

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::Router;
use axum::body::Body;
use axum::response::IntoResponse;
use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode, header};
use hyper::body::{Frame, Incoming, SizeHint};
use prometheus_client::registry::Registry;
use tokio_util::sync::CancellationToken;
use tonic_web::GrpcWebLayer;
use tower::{Layer, ServiceExt};
use tower_http::cors::{AllowOrigin, CorsLayer};

use crate::config::{Listener, StartError};
use crate::guard::{self, Guard};
use crate::limits::Limits;
use crate::link::{Access, Operator, Role};
use crate::listen::{Connection, Shared, Socket};
use crate::metrics::Metrics;
use crate::stream::Active;
use crate::{exposition, json, request, revocation};

/// Names the person where no tokens are needed.
const USER_HEADER: &str = "muster-user";
const USER_LENGTH_MAX: usize = 64;

/// The HTTP library refuses large headers without saying why, so it accepts this many times the limit.
const HEADER_MARGIN: usize = 4;

const AGENT_TOKEN: &str = "this is an agent's token: the API needs an operator token";
const NO_TOKEN: &str = "a valid operator token is needed: authorization: Bearer <token>";

/// What the operators' listener serves.
pub struct Services {
    /// gRPC services and pages. Handlers find the `Operator` among the request's extensions.
    pub router: Router,
    /// Paths that need no token, besides `/healthz` and `/readyz`: pages that ask for one. A trailing `*` is any rest.
    pub open_paths: Vec<String>,
    /// What `/metrics` prints.
    pub registry: Arc<Registry>,
    /// Can this process do its work? Err says what it waits for.
    pub ready: Arc<dyn Fn() -> Result<(), String> + Send + Sync>,
}

/// An operators' listener that has its address and does not accept yet.
pub struct BoundApi<A> {
    socket: Socket,
    shared: Shared,
    api: Arc<Api<A>>,
}

struct Api<A> {
    services: Services,
    access: Arc<A>,
    guard: Guard,
    cors: CorsLayer,
    header_bytes: usize,
}

/// A response's body. Its connection is not idle until it ends, so a client can make another call after a long stream.
struct ActiveBody {
    body: Body,
    _active: Active,
}

/// Checks the settings, takes the address and reads the certificate. Needs a runtime.
pub fn bind<A: Access>(
    listener: &Listener,
    limits: Limits,
    access: Arc<A>,
    services: Services,
) -> Result<BoundApi<A>, StartError> {
    listener.check(access.tokens_required())?;
    let socket = Socket::bind(listener, crate::tls::Preferred::Http2)?;
    let guard = Guard::new(listener, socket.address, access.tokens_required());
    let cors = cors(guard.clone());
    let header_bytes = limits.header_bytes;
    let limits = Limits {
        header_bytes: header_bytes.saturating_mul(HEADER_MARGIN),
        ..limits
    };
    let shared = Shared::new(Arc::new(limits), Metrics::default());
    Ok(BoundApi {
        socket,
        shared,
        api: Arc::new(Api {
            services,
            access,
            guard,
            cors,
            header_bytes,
        }),
    })
}

// === impl BoundApi ===

impl<A: Access> BoundApi<A> {
    /// Where operators connect; the port is the real one.
    pub fn address(&self) -> SocketAddr {
        self.socket.address
    }

    /// Serves until `drain` is cancelled, then ends what is under way within the limit `drain_timeout`.
    pub async fn run(self, drain: CancellationToken) {
        let BoundApi {
            socket,
            shared,
            api,
        } = self;
        let handle = move |connection: Arc<Connection>, request| {
            let api = api.clone();
            async move {
                let active = connection.watch.begin();
                let response = api.respond(&connection, request).await;
                response.map(|body| ActiveBody {
                    body,
                    _active: active,
                })
            }
        };
        tokio::select! {
            () = socket.serve(shared.clone(), handle) => {}
            () = drain.cancelled() => {}
        }
        shared.drain.cancel();
        let by = tokio::time::Instant::now() + shared.limits.drain_timeout;
        shared.finish(by).await;
    }
}

// === impl ActiveBody ===

impl hyper::body::Body for ActiveBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

// === impl Api ===

impl<A: Access> Api<A> {
    async fn respond(
        self: &Arc<Self>,
        connection: &Connection,
        request: Request<Incoming>,
    ) -> Response<Body> {
        if connection.refused {
            return plain(
                StatusCode::SERVICE_UNAVAILABLE,
                "too many connections, try again later\n",
            );
        }
        if !self.guard.allows(request.uri(), request.headers()) {
            return plain(
                StatusCode::FORBIDDEN,
                "this listener accepts local clients only: use localhost\n",
            );
        }
        let mut request = request.map(Body::new);
        let (api, peer) = (self.clone(), connection.client(request.headers()));
        let is_trusted = !self.access.tokens_required() && connection.is_trusted();
        request
            .extensions_mut()
            .insert(axum::extract::ConnectInfo(peer));
        let inner = tower::service_fn(move |request| {
            let api = api.clone();
            async move {
                Ok::<_, std::convert::Infallible>(api.admitted(peer, is_trusted, request).await)
            }
        });
        let Ok(answer) = self.cors.layer(inner).oneshot(request).await;
        answer
    }

    async fn admitted(
        self: &Arc<Self>,
        peer: SocketAddr,
        is_trusted: bool,
        mut request: Request<Body>,
    ) -> Response<Body> {
        match (request.method(), request.uri().path()) {
            (&Method::GET, "/healthz") => return plain(StatusCode::OK, "ok\n"),
            (&Method::GET, "/readyz") => return self.ready(),
            _ => {}
        }
        let is_json = json::is_call(&request);
        if let Some(refusal) = self.large_headers(request.headers(), is_json) {
            return refusal;
        }
        match self.operator(request.headers(), is_trusted) {
            Some(operator) => {
                request.extensions_mut().insert(operator);
            }
            None if self.is_open(request.uri().path()) => {}
            None if !self.access.is_known() => return unknown(request.headers(), is_json),
            None => {
                let bearer = guard::bearer(request.headers()).map(str::to_owned);
                let refusal = match self.access.reconsider(bearer.as_deref()).await {
                    Some(Ok(operator)) => {
                        request.extensions_mut().insert(operator);
                        None
                    }
                    Some(Err(refusal)) => Some(refusal),
                    None if bearer.is_some() && self.access.agent(bearer.as_deref()).is_ok() => {
                        self.access.misused("api", peer.ip(), AGENT_TOKEN);
                        let refusal = tonic::Status::unauthenticated(AGENT_TOKEN);
                        return unauthenticated(request.headers(), is_json, &refusal);
                    }
                    None => Some(tonic::Status::unauthenticated(NO_TOKEN)),
                };
                if let Some(refusal) = refusal {
                    self.access.denied("api", peer.ip());
                    return unauthenticated(request.headers(), is_json, &refusal);
                }
            }
        }
        if request.method() == Method::GET && request.uri().path() == "/metrics" {
            let operator = request.extensions().get::<Operator>();
            if operator.is_some_and(|operator| !operator.reads_fleet()) {
                let why = "metrics need a role that is not limited to a team\n";
                return plain(StatusCode::FORBIDDEN, why);
            }
            return exposition::respond(&self.services.registry, request.headers());
        }
        let path = request.uri().path();
        if request.method() != Method::POST && request::method(path).is_some() {
            let why = "API methods take POST, with `content-type: application/json` or as gRPC\n";
            let mut answer = plain(StatusCode::METHOD_NOT_ALLOWED, why);
            let allowed = HeaderValue::from_static("POST");
            answer.headers_mut().insert(header::ALLOW, allowed);
            return answer;
        }
        let (api, headers) = (self.clone(), request.headers().clone());
        let is_watched =
            (is_json || is_grpc(&headers)) && request.extensions().get::<Operator>().is_some();
        let watch = move |response| match is_watched {
            true => revocation::while_valid(response, move || {
                api.operator(&headers, is_trusted).is_some()
            }),
            false => response,
        };
        let router = ServiceExt::<Request<Body>>::map_response(self.services.router.clone(), watch);
        if !is_json && !is_grpc_web(request.headers()) {
            let speaks_grpc = is_grpc(request.headers());
            let Ok(answer) = router.oneshot(request).await;
            // Unknown paths end at the gRPC services, whose errors have the HTTP status 200.
            return match !speaks_grpc && is_grpc(answer.headers()) {
                true => plain(StatusCode::NOT_FOUND, "not found\n"),
                false => answer,
            };
        }
        let inner =
            router.map_request(|request: Request<tonic::body::Body>| request.map(Body::new));
        if is_json {
            return Box::pin(json::call(inner, request)).await;
        }
        let Ok(answer) = GrpcWebLayer::new().layer(inner).oneshot(request).await;
        answer.map(Body::new)
    }

    fn large_headers(&self, headers: &HeaderMap, is_json: bool) -> Option<Response<Body>> {
        let sizes = headers.iter();
        let bytes: usize = sizes
            .map(|(name, value)| name.as_str().len() + value.len())
            .sum();
        if bytes <= self.header_bytes {
            return None;
        }
        let status = tonic::Status::invalid_argument(format!(
            "the request's headers have {bytes} bytes, but the server's limit `header_bytes` is {}: use a token with fewer \
             groups, or start the server with a higher `--limit header_bytes=SIZE`",
            self.header_bytes
        ));
        as_grpc(headers, status.clone()).or_else(|| {
            let mut answer = match is_json {
                true => json::error(&status),
                false => plain(StatusCode::OK, format!("{}\n", status.message())),
            };
            *answer.status_mut() = StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE;
            Some(answer)
        })
    }

    /// `is_trusted` is that of the connection. A cluster can begin to require tokens while a stream is open.
    fn operator(&self, headers: &HeaderMap, is_trusted: bool) -> Option<Operator> {
        if !is_trusted || self.access.tokens_required() {
            return self.access.operator(guard::bearer(headers)).ok();
        }
        let user = headers
            .get(USER_HEADER)
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default();
        Some(Operator {
            name: format!("local/{}", sanitised(user)),
            role: Role::Admin,
            grants: None,
        })
    }

    fn is_open(&self, path: &str) -> bool {
        self.services
            .open_paths
            .iter()
            .any(|open| match open.strip_suffix('*') {
                Some(prefix) => path.starts_with(prefix),
                None => path == open,
            })
    }

    fn ready(&self) -> Response<Body> {
        match (self.services.ready)() {
            Ok(()) => plain(StatusCode::OK, "ready\n"),
            Err(waits_for) => plain(
                StatusCode::SERVICE_UNAVAILABLE,
                format!("not ready: {waits_for}\n"),
            ),
        }
    }
}

fn cors(guard: Guard) -> CorsLayer {
    let allowed = move |origin: &HeaderValue, _: &http::request::Parts| {
        origin
            .to_str()
            .is_ok_and(|origin| guard.allows_origin(origin))
    };
    let exposed =
        ["grpc-status", "grpc-message", "grpc-status-details-bin"].map(HeaderName::from_static);
    let accepted = [
        header::CONTENT_TYPE,
        header::AUTHORIZATION,
        HeaderName::from_static("x-grpc-web"),
        HeaderName::from_static("x-user-agent"),
        HeaderName::from_static("grpc-timeout"),
        HeaderName::from_static(USER_HEADER),
    ];
    CorsLayer::new()
        .allow_origin(AllowOrigin::predicate(allowed))
        .allow_methods([Method::GET, Method::POST])
        .allow_headers(accepted)
        .expose_headers(exposed)
        .max_age(std::time::Duration::from_secs(600))
}

fn is_grpc(headers: &HeaderMap) -> bool {
    headers
        .get(header::CONTENT_TYPE)
        .is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
}

fn is_grpc_web(headers: &HeaderMap) -> bool {
    headers
        .get(header::CONTENT_TYPE)
        .is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc-web"))
}

/// Nobody has told yet which tokens there are.
fn unknown(headers: &HeaderMap, is_json: bool) -> Response<Body> {
    const WHY: &str = "this gateway has not reached any cluster node yet: check its log, and run `muster cluster \
                       status` through another gateway";
    if is_json {
        return json::error(&tonic::Status::unavailable(WHY));
    }
    as_grpc(headers, tonic::Status::unavailable(WHY))
        .unwrap_or_else(|| plain(StatusCode::SERVICE_UNAVAILABLE, format!("{WHY}\n")))
}

/// What gRPC clients read; none: it is no such client.
fn as_grpc(headers: &HeaderMap, status: tonic::Status) -> Option<Response<Body>> {
    let mut answer = is_grpc(headers).then(|| status.into_http::<Body>())?;
    if is_grpc_web(headers) {
        let kind = HeaderValue::from_static("application/grpc-web+proto");
        answer.headers_mut().insert(header::CONTENT_TYPE, kind);
    }
    Some(answer)
}

/// gRPC clients read their status, all others read 401.
fn unauthenticated(headers: &HeaderMap, is_json: bool, refusal: &tonic::Status) -> Response<Body> {
    if let Some(answer) = as_grpc(headers, refusal.clone()) {
        return answer;
    }
    let status = match refusal.code() {
        tonic::Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::UNAUTHORIZED,
    };
    let mut answer = match is_json {
        true => json::error(refusal),
        false => plain(status, format!("{}\n", refusal.message())),
    };
    answer.headers_mut().insert(
        header::WWW_AUTHENTICATE,
        HeaderValue::from_static("Bearer realm=\"muster\""),
    );
    answer
}

/// Letters, digits and `._@+-`, up to 64; what a person calls himself is shown, not trusted.
fn sanitised(user: &str) -> String {
    let allowed = |c: &char| c.is_ascii_alphanumeric() || "._@+-".contains(*c);
    let user: String = user.chars().filter(allowed).take(USER_LENGTH_MAX).collect();
    if user.is_empty() {
        "unknown".to_owned()
    } else {
        user
    }
}

fn plain(status: StatusCode, body: impl Into<Body>) -> Response<Body> {
    let kind = HeaderValue::from_static("text/plain; charset=utf-8");
    (status, [(header::CONTENT_TYPE, kind)], body.into()).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_name_keeps_only_harmless_characters() {
        assert_eq!(sanitised("ann@example.org"), "ann@example.org");
        assert_eq!(sanitised("a\nb/<c>"), "abc");
        assert_eq!(sanitised(""), "unknown");
        assert_eq!(sanitised(&"x".repeat(100)).len(), 64);
    }
}
