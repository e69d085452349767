//! Collectors' own metrics and logs, received as OTLP/HTTP on the OpAMP listener.
//!
//! A collector exports once more when it stops. If that export hangs or is answered 429 or 503, the collector waits
//! until it is killed, and the config that replaces it fails its apply timeout. So nothing here waits for a node, and an
//! export that cannot be handled is answered 200, dropped and counted.

mod counts;
pub mod decode;
mod frequent;
pub mod logs;
mod scan;
mod sizes;
mod tenants;

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{Method, Request, Response, StatusCode, header};
use http_body_util::Full;
use hyper::body::Incoming;
use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prost::Message;
use proto::edge::{LogSample, Sample, Samples};
use proto::uid::Uid;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::MissedTickBehavior;
use tonic::Code;

use self::frequent::RecentExports;
use crate::batching;
use crate::budget::{Budget, Share};
use crate::limits::Limits;
use crate::link::{Access, Link};
use crate::listen::Connection;
use crate::metrics::Exports;
use crate::opamp::body::{self, BodyError};
use crate::opamp::http::{Answer, with_header};
use crate::opamp::wire::WireError;
use crate::opamp::{Edge, inflate, negotiate};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Signal {
    Metrics,
    Logs,
}

impl Signal {
    /// OTLP/HTTP specifies the first two paths. Generated configs use the third, which they derive from the first.
    pub fn of(path: &str) -> Option<Self> {
        match path {
            "/v1/metrics" => Some(Signal::Metrics),
            "/v1/logs" | "/v1/metrics/logs" => Some(Signal::Logs),
            _ => None,
        }
    }
}

/// Each flush costs a message to every node, so fewer samples than this wait for more, but no longer than that.
const WORTHWHILE: usize = 64;
const WAIT_MAX: Duration = Duration::from_millis(125);
/// Samples that wait for the next flush.
const QUEUED_MAX: usize = 8192;
/// Those with logs, which can be ten times as large.
const QUEUED_LOGS_MAX: usize = 1024;
/// Requests that wait to be forwarded, and their size.
const FORWARDS_MAX: usize = 8192;
const FORWARD_BYTES_MAX: usize = 32 << 20;

/// The state of OTLP ingest. It shares no budget or queue with OpAMP.
pub struct Ingest {
    /// The gateway's limits, with the smaller body size of an export.
    limits: Arc<Limits>,
    budget: Budget,
    /// By [`Signal`], so that a fleet that logs errors cannot crowd out the metrics that gates need.
    rates: [Mutex<Rate>; 2],
    kept_connections: Arc<Semaphore>,
    recent: Mutex<RecentExports>,
    queue: Mutex<Vec<(Instant, Sample)>>,
    logs: Mutex<Vec<LogSample>>,
    forward: OnceLock<(mpsc::Sender<Forward>, Budget)>,
}

/// An authenticated, uncompressed `ExportMetricsServiceRequest` for another backend.
pub struct Forward {
    request: Bytes,
    _share: Share,
}

impl Forward {
    /// Its size.
    pub fn bytes(&self) -> usize {
        self.request.len()
    }

    /// One gzipped request with the resources of all. Concatenating protobuf messages merges their lists.
    pub fn gzip(batch: &[Forward]) -> Option<Bytes> {
        let requests: Vec<&[u8]> = batch.iter().map(|one| &one.request[..]).collect();
        inflate::deflate(&requests.concat())
    }
}

/// A token bucket that holds one second's worth.
struct Rate {
    tokens: f64,
    at: Instant,
}

impl Ingest {
    pub fn new(limits: &Limits) -> Self {
        let kept = limits.metrics_connections.min(Semaphore::MAX_PERMITS);
        Ingest {
            limits: Arc::new(Limits {
                receive_bytes: limits.metrics_bytes,
                ..limits.clone()
            }),
            budget: Budget::new(limits.metrics_in_flight_bytes, Default::default()),
            rates: std::array::from_fn(|_| {
                Mutex::new(Rate {
                    tokens: limits.metrics_per_second as f64,
                    at: Instant::now(),
                })
            }),
            kept_connections: Arc::new(Semaphore::new(kept)),
            recent: Mutex::new(RecentExports::new(Instant::now())),
            queue: Mutex::default(),
            logs: Mutex::default(),
            forward: OnceLock::new(),
        }
    }

    /// The requests that arrive from now on. Only the first caller gets any.
    pub fn forwards(&self) -> mpsc::Receiver<Forward> {
        let (sender, receiver) = mpsc::channel(FORWARDS_MAX);
        let budget = Budget::new(FORWARD_BYTES_MAX, Default::default());
        let _taken = self.forward.set((sender, budget));
        receiver
    }

    fn is_within_rate(&self, signal: Signal) -> bool {
        let per_second = self.limits.metrics_per_second as f64;
        let mut rate = self.rates[signal as usize].lock();
        let now = Instant::now();
        let tokens = (rate.tokens + (now - rate.at).as_secs_f64() * per_second).min(per_second);
        let within = tokens >= 1.0;
        (rate.tokens, rate.at) = (tokens - f64::from(within), now);
        within
    }

    fn take_due(&self) -> Vec<(Instant, Sample)> {
        let mut queue = self.queue.lock();
        let has_waited = queue
            .first()
            .is_some_and(|(at, _)| at.elapsed() >= WAIT_MAX);
        if has_waited || queue.len() >= WORTHWHILE {
            std::mem::take(&mut *queue)
        } else {
            Vec::new()
        }
    }

    /// Decodes a request and queues its samples. Returns the number of unidentified resources, or `None` if there is no room.
    fn accept(
        &self,
        (signal, request): (Signal, &[u8]),
        token: &str,
        connection: &Connection,
        counts: &Exports,
    ) -> Result<Option<u64>, WireError> {
        if signal == Signal::Logs {
            let mut decoded = logs::decode(request)?;
            (decoded.samples.iter_mut()).for_each(|it| token.clone_into(&mut it.token));
            let mut queue = self.logs.lock();
            let fits = queue.len() + decoded.samples.len() <= QUEUED_LOGS_MAX;
            return Ok(fits.then(|| {
                queue.append(&mut decoded.samples);
                decoded.unidentified
            }));
        }
        let decoded = decode::decode(request)?;
        if !decoded.samples.is_empty() && !self.forward(request) {
            counts.unforwarded.inc();
        }
        let uid = (decoded.samples.first()).and_then(|it| Uid::from_wire(&it.instance_uid).ok());
        connection.set_exporter(uid);
        if uid.is_some_and(|uid| self.recent.lock().is_frequent(uid, Instant::now())) {
            connection.set_frequent();
        }

        let fits = self.enqueue(decoded.samples, token);
        Ok(fits.then_some(decoded.unidentified))
    }

    /// Returns whether all samples fit.
    fn enqueue(&self, samples: Vec<Sample>, token: &str) -> bool {
        let (now, mut queue) = (Instant::now(), self.queue.lock());
        let room = QUEUED_MAX - queue.len();
        let fit = samples.len() <= room;
        queue.extend(samples.into_iter().take(room).map(|mut sample| {
            token.clone_into(&mut sample.token);
            (now, sample)
        }));
        fit
    }

    /// Returns false if forwarding is on and its queue is full.
    fn forward(&self, request: &[u8]) -> bool {
        let Some((sender, budget)) = self.forward.get() else {
            return true;
        };
        budget.take(request.len()).is_some_and(|share| {
            // A copy, because the original can hold on to its connection's whole read buffer.
            let request = Bytes::copy_from_slice(request);
            let forward = Forward {
                request,
                _share: share,
            };
            sender.try_send(forward).is_ok()
        })
    }
}

/// Sends the queued samples to the nodes, for ever. On the batching runtime, it needs no wake-ups of its own.
pub async fn flush<L: Link, A: Access>(edge: Arc<Edge<L, A>>) {
    // The period is shorter than a tick, so that it is due in each.
    let mut ticks = tokio::time::interval(batching::TICK / 2);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let queued = edge.ingest.take_due();
        let logs = std::mem::take(&mut *edge.ingest.logs.lock());
        if queued.is_empty() && logs.is_empty() {
            continue;
        }
        let aged = |(at, sample): (Instant, Sample)| Sample {
            age_ms: u32::try_from(at.elapsed().as_millis()).unwrap_or(u32::MAX),
            ..sample
        };
        let exchange = &edge.exchange;
        let samples = queued.into_iter().map(aged).collect();
        let undelivered = exchange.link.samples(Samples { samples, logs });
        exchange
            .metrics
            .exports
            .undelivered
            .inc_by(undelivered as u64);
    }
}

/// Answers one export.
pub async fn respond<L: Link, A: Access>(
    edge: &Edge<L, A>,
    signal: Signal,
    connection: &Connection,
    request: &mut Request<Incoming>,
) -> Answer {
    let (outcome, mut answer) = export(edge, signal, connection, request).await;
    outcome.inc();
    // A client that is still sending would see a reset in place of the answer.
    let drained =
        answer.status() != StatusCode::REQUEST_TIMEOUT && body::drain(request.body_mut()).await;
    // Every collector opens a connection for its metrics alone. Kept open, they double the gateway's connections, which
    // pays only for frequent exports. One for logs is mostly used once, after the collector's start.
    let is_kept = || {
        signal == Signal::Metrics
            && (connection.is_frequent() && connection.shared().has_spare_connections()
                || connection.keep(&edge.ingest.kept_connections))
    };
    if !drained || connection.refused || !is_kept() {
        connection.close_after(request.version(), answer.headers_mut());
    }
    answer
}

async fn export<'a, L: Link, A: Access>(
    edge: &'a Edge<L, A>,
    signal: Signal,
    connection: &Connection,
    request: &mut Request<Incoming>,
) -> (&'a Counter, Answer) {
    let (ingest, metrics) = (&edge.ingest, &edge.exchange.metrics);
    let (counts, name, noun) = match signal {
        Signal::Metrics => (&metrics.exports, "Metrics", "metrics"),
        Signal::Logs => (&metrics.log_exports, "Logs", "logs"),
    };
    let shed = || (&counts.shed, protobuf(StatusCode::OK, Vec::new()));
    let malformed = |status, message: &str| {
        (
            &counts.malformed,
            error(status, Code::InvalidArgument, message),
        )
    };
    if !edge.guard.allows(request.uri(), request.headers()) {
        let message = "this listener accepts local clients only: use localhost as host name";
        let answer = error(StatusCode::FORBIDDEN, Code::PermissionDenied, message);
        return (&counts.unauthorised, answer);
    }
    if request.method() != Method::POST {
        let (outcome, answer) = malformed(StatusCode::METHOD_NOT_ALLOWED, "use POST");
        return (outcome, with_header(answer, header::ALLOW, "POST"));
    }
    let Ok(token) = edge.token(connection, request.headers()) else {
        if !edge.access.is_known() {
            return shed();
        }
        let message = edge.deny(connection, request.headers());
        let answer = error(StatusCode::UNAUTHORIZED, Code::Unauthenticated, message);
        let answer = with_header(answer, header::WWW_AUTHENTICATE, "Bearer realm=\"muster\"");
        return (&counts.unauthorised, answer);
    };
    if !negotiate::is_protobuf(request.headers()) {
        let message = "the content type must be application/x-protobuf: use protocol http/protobuf";
        return malformed(StatusCode::UNSUPPORTED_MEDIA_TYPE, message);
    }
    let opamp_is_busy = edge.exchange.reports.available_permits() == 0;
    if connection.refused || opamp_is_busy || !ingest.is_within_rate(signal) {
        return shed();
    }
    let encoding = negotiate::encoding(request.headers());
    let received = body::receive(encoding, request.body_mut(), &ingest.budget, &ingest.limits);
    let (bytes, _share) = match received.await {
        Ok(received) => received,
        Err(BodyError::Budget) => return shed(),
        Err(BodyError::TooLarge) => {
            let message = format!(
                "the request exceeds {} bytes before or after decompression: lower the collector's {noun} level, or raise --limit metrics_bytes",
                ingest.limits.metrics_bytes
            );
            let answer = error(
                StatusCode::PAYLOAD_TOO_LARGE,
                Code::InvalidArgument,
                &message,
            );
            return (&counts.too_large, answer);
        }
        Err(BodyError::Late) => {
            return malformed(
                StatusCode::REQUEST_TIMEOUT,
                "the body did not arrive in time",
            );
        }
        Err(BodyError::Broken) => {
            return malformed(StatusCode::BAD_REQUEST, "the body ended early");
        }
        Err(BodyError::NotGzip) => {
            return malformed(StatusCode::BAD_REQUEST, "the body is not valid gzip");
        }
        Err(BodyError::UnknownEncoding) => {
            let message = "the content encoding must be gzip or identity";
            return malformed(StatusCode::UNSUPPORTED_MEDIA_TYPE, message);
        }
    };
    let unidentified = match ingest.accept((signal, &bytes), &token, connection, counts) {
        Ok(Some(0)) => return (&counts.accepted, protobuf(StatusCode::OK, Vec::new())),
        Ok(Some(unidentified)) => unidentified,
        Ok(None) => return shed(),
        Err(cause) => {
            let message = format!("the body is not an Export{name}ServiceRequest: {cause}");
            return malformed(StatusCode::BAD_REQUEST, &message);
        }
    };
    let warning = format!(
        "{unidentified} resources were ignored: Muster accepts only a collector's own {noun}, with the agent's uid in service.instance.id"
    );
    let partial_success = Some(PartialSuccess { warning });
    let response = ExportResponse { partial_success }.encode_to_vec();
    (&counts.unidentified, protobuf(StatusCode::OK, response))
}

/// `ExportMetricsServiceResponse` or `ExportLogsServiceResponse`.
#[derive(Message)]
struct ExportResponse {
    #[prost(message, optional, tag = "1")]
    partial_success: Option<PartialSuccess>,
}

/// The partial success of either. The collector logs the text.
#[derive(Clone, PartialEq, Message)]
struct PartialSuccess {
    #[prost(string, tag = "2")]
    warning: String,
}

/// OTLP's error body is a `google.rpc.Status`.
fn error(status: StatusCode, code: Code, message: &str) -> Answer {
    let body = tonic_types::Status {
        code: code.into(),
        message: message.to_owned(),
        details: Vec::new(),
    };
    protobuf(status, body.encode_to_vec())
}

fn protobuf(status: StatusCode, body: Vec<u8>) -> Answer {
    let mut answer = Response::new(Full::new(body.into()));
    *answer.status_mut() = status;
    with_header(answer, header::CONTENT_TYPE, negotiate::PROTOBUF)
}
