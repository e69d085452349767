//! Requests of agents: routing, admission, and plain HTTP exchanges.
//!
//! Some clients take only status 200 with exactly `application/x-protobuf`, and retry everything else for ever;
//! so a message that is malformed is answered 200 with an error inside.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::Full;
use hyper::body::{Body, Incoming};
use proto::uid::Uid;

use crate::link::{Access, Link};
use crate::listen::Connection;
use crate::opamp::body::{self, BodyError};
use crate::opamp::reply::Reply;
use crate::opamp::{Edge, negotiate, ws};
use crate::otlp;
use crate::session::exchange::{First, Outcome, Refusal, Source};

/// Requests up to this size may be idle polls, which need no leader.
const POLL_BYTES_MAX: u64 = 256;

/// An answer with its whole body.
pub type Answer = Response<Full<Bytes>>;

/// Answers one request.
pub async fn respond<L: Link, A: Access>(
    edge: Arc<Edge<L, A>>,
    connection: Arc<Connection>,
    mut request: Request<Incoming>,
) -> Answer {
    let _active = connection.watch.begin();
    if let Some(signal) = otlp::Signal::of(request.uri().path())
        && request.uri().path() != edge.path
    {
        // Boxed, so that an idle OpAMP connection does not pay for the size of this future.
        return Box::pin(otlp::respond(&edge, signal, &connection, &mut request)).await;
    }
    connection.set_exporter(None);
    let mut answer = route(&edge, &connection, &mut request).await;
    // hyper closes an HTTP/1 connection with an unread body, which breaks the client's next request unless it is told.
    let status = answer.status();
    if (status.is_client_error() || status.is_server_error())
        && request.version() < http::Version::HTTP_2
        && !connection.refused
    {
        // An overloaded gateway does not wait for a body of unknown length.
        let is_shed =
            status.is_server_error() && request.headers().contains_key(header::TRANSFER_ENCODING);
        let is_coming = status != StatusCode::REQUEST_TIMEOUT
            && !is_shed
            && !request.headers().contains_key(header::EXPECT);
        if !(is_coming && body::drain(request.body_mut()).await) {
            answer
                .headers_mut()
                .append(header::CONNECTION, HeaderValue::from_static("close"));
        }
    }
    answer
}

async fn route<L: Link, A: Access>(
    edge: &Arc<Edge<L, A>>,
    connection: &Arc<Connection>,
    request: &mut Request<Incoming>,
) -> Answer {
    if connection.refused {
        let answer = match connection.late {
            true => draining(),
            false => overloaded(),
        };
        return with_header(answer, header::CONNECTION, "close");
    }
    if !edge.guard.allows(request.uri(), request.headers()) {
        edge.exchange.metrics.refused.foreign.inc();
        return text(
            StatusCode::FORBIDDEN,
            "this listener accepts local clients only: use localhost as host name\n",
        );
    }
    if request.uri().path() != edge.path {
        return probe(edge, connection, request);
    }
    let busy = edge.exchange.reports.available_permits() == 0;
    // A body of unknown length counts as a large one: it would be received and inflated only to be refused.
    let is_poll = |most: Option<u64>| most.is_some_and(|most| most <= POLL_BYTES_MAX);
    if busy && !is_poll(request.body().size_hint().upper()) {
        edge.exchange.metrics.refused.reports.inc();
        return overloaded();
    }
    let Ok(token) = edge.token(connection, request.headers()) else {
        if !edge.access.is_known() {
            edge.exchange.metrics.refused.unavailable.inc();
            return draining();
        }
        edge.exchange.metrics.refused.unauthorised.inc();
        return unauthorised(edge.deny(connection, request.headers()));
    };
    if !negotiate::is_protobuf(request.headers()) {
        return ws::upgrade(edge, connection.clone(), token, request, busy);
    }
    if request.method() != Method::POST {
        let answer = text(StatusCode::METHOD_NOT_ALLOWED, "use POST\n");
        return with_header(answer, header::ALLOW, "POST");
    }
    let mut answer = post(edge, connection, token, request).await;
    if !connection.keep(&edge.polling_connections) {
        connection.close_after(request.version(), answer.headers_mut());
    }
    answer
}

/// Answers a path that is not OpAMP's.
fn probe<L, A>(edge: &Edge<L, A>, connection: &Connection, request: &Request<Incoming>) -> Answer {
    let reads = matches!(*request.method(), Method::GET | Method::HEAD);
    match request.uri().path() {
        "/healthz" if reads => text(StatusCode::OK, "ok\n"),
        "/readyz" if reads && connection.shared().drain.is_cancelled() => draining(),
        "/readyz" if reads => match edge.ready.get().map_or(Ok(()), |ready| ready()) {
            Ok(()) => text(StatusCode::OK, "ready\n"),
            // Without the reason, which can name nodes: this port often faces the internet.
            Err(_) => text(StatusCode::SERVICE_UNAVAILABLE, "not ready\n"),
        },
        _ => text(StatusCode::NOT_FOUND, "not found\n"),
    }
}

async fn post<L: Link, A: Access>(
    edge: &Edge<L, A>,
    connection: &Connection,
    token: String,
    request: &mut Request<Incoming>,
) -> Answer {
    let exchange = &edge.exchange;
    let encoding = negotiate::encoding(request.headers());
    let (bytes, _share) =
        match body::receive(encoding, request.body_mut(), &edge.budget, &exchange.limits).await {
            Ok(received) => received,
            Err(error) => return refuse_body(edge, error),
        };
    let source = Source {
        connection: connection.number,
        peer: connection.client(request.headers()),
        token,
        holder: None,
    };
    let message = match exchange.parse(&source, bytes) {
        Ok(message) => message,
        Err(reply) => return protobuf(reply.into_body()),
    };
    let uid = message.heard.uid;
    let mut outcome = match exchange.hear(message) {
        First::Done(reply) => {
            compare_header(edge, request.headers(), Some(uid));
            return protobuf(reply.into_body());
        }
        First::Again(replies) => Outcome::of(uid, replies.to_vec()),
        First::Queue => return overloaded(),
        First::Later(later) => {
            // Boxed, like `give_back`: an idle poll would otherwise copy these large futures with its own.
            match Box::pin(exchange.finish(&source, later)).await {
                Ok(outcome) => outcome,
                Err(Refusal::Rejected(why)) => {
                    return protobuf(Reply::bad_request(uid.as_bytes(), why).into_body());
                }
                Err(refusal) => return unavailable(refusal.retry_after()),
            }
        }
    };
    compare_header(edge, request.headers(), outcome.uid);
    if let Some(unwritten) = exchange.at_write(&mut outcome) {
        Box::pin(exchange.give_back(&source, unwritten)).await;
    }
    let (Some(uid), first) = (outcome.uid, outcome.replies.into_iter().next()) else {
        return text(StatusCode::INTERNAL_SERVER_ERROR, "");
    };
    let body = first.unwrap_or_else(|| Reply::plain(&uid)).into_body();
    if body.len() >= exchange.limits.gzip_from_bytes
        && negotiate::takes_gzip(request.headers())
        && let Some(compressed) = edge.compressor.gzip(&body)
    {
        let mut answer = protobuf(compressed);
        let gzip = HeaderValue::from_static("gzip");
        answer.headers_mut().insert(header::CONTENT_ENCODING, gzip);
        return answer;
    }
    protobuf(body)
}

/// The body wins over the header, which is there for proxies.
fn compare_header<L, A>(edge: &Edge<L, A>, headers: &HeaderMap, uid: Option<Uid>) {
    let (Some(value), Some(uid)) = (headers.get("opamp-instance-uid"), uid) else {
        return;
    };
    if !spells(value.as_bytes(), &uid) {
        edge.exchange.metrics.uid_mismatches.inc();
        tracing::debug!(%uid, "the OpAMP-Instance-UID header does not match the UID in the message");
    }
}

/// Is the text this uid in hexadecimal digits, hyphens aside? Asked at every poll, so nothing is allocated.
fn spells(text: &[u8], uid: &Uid) -> bool {
    let mut digits = text
        .iter()
        .filter(|byte| **byte != b'-')
        .map(|byte| char::from(*byte).to_digit(16));
    let spelt = uid.as_bytes().iter().all(|byte| {
        let high = digits.next().flatten();
        let low = digits.next().flatten();
        high.zip(low)
            .is_some_and(|(high, low)| high << 4 | low == u32::from(*byte))
    });
    spelt && digits.next().is_none()
}

fn refuse_body<L, A>(edge: &Edge<L, A>, error: BodyError) -> Answer {
    let refused = &edge.exchange.metrics.refused;
    match error {
        BodyError::TooLarge => {
            refused.too_large.inc();
            let limit = edge.exchange.limits.receive_bytes;
            text(
                StatusCode::PAYLOAD_TOO_LARGE,
                format!("messages are limited to {limit} bytes, before and after decompression\n"),
            )
        }
        BodyError::Budget => {
            refused.bytes.inc();
            overloaded()
        }
        BodyError::Late => {
            refused.late.inc();
            text(
                StatusCode::REQUEST_TIMEOUT,
                "the body did not arrive in time\n",
            )
        }
        BodyError::Broken => {
            refused.broken.inc();
            text(StatusCode::BAD_REQUEST, "the body ended early\n")
        }
        BodyError::UnknownEncoding => {
            refused.encoding.inc();
            let answer = text(
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
                "supported content encodings are gzip and identity\n",
            );
            with_header(answer, header::ACCEPT_ENCODING, "gzip, identity")
        }
        BodyError::NotGzip => {
            refused.malformed.inc();
            let reply = Reply::bad_request(&[], "the body is not one whole gzip member");
            protobuf(reply.into_body())
        }
    }
}

fn protobuf(body: Bytes) -> Answer {
    let mut answer = Response::new(Full::new(body));
    answer.headers_mut().insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static(negotiate::PROTOBUF),
    );
    answer
}

fn unauthorised(why: &str) -> Answer {
    let answer = text(StatusCode::UNAUTHORIZED, format!("{why}\n"));
    with_header(answer, header::WWW_AUTHENTICATE, "Bearer realm=\"muster\"")
}

/// Too much to do: 503 and a pause that spreads those who come back.
pub fn overloaded() -> Answer {
    unavailable(Refusal::Overloaded.retry_after())
}

/// It is about to stop, or has just begun: 503 and a short pause, since another gateway is there, or this one is soon again.
/// Spread, so that they do not come all at once.
fn draining() -> Answer {
    unavailable(Duration::from_secs(rand::random_range(1..=10)))
}

fn unavailable(retry_after: Duration) -> Answer {
    let mut answer = text(StatusCode::SERVICE_UNAVAILABLE, "try again later\n");
    let seconds = retry_after.as_secs_f64().ceil() as u64;
    answer
        .headers_mut()
        .insert(header::RETRY_AFTER, HeaderValue::from(seconds));
    answer
}

/// A short answer for people.
pub fn text(status: StatusCode, body: impl Into<Bytes>) -> Answer {
    let mut answer = Response::new(Full::new(body.into()));
    *answer.status_mut() = status;
    with_header(answer, header::CONTENT_TYPE, "text/plain; charset=utf-8")
}

pub fn with_header(mut answer: Answer, name: header::HeaderName, value: &'static str) -> Answer {
    let value = HeaderValue::from_static(value);
    answer.headers_mut().insert(name, value);
    answer
}
