//! An OTLP/HTTP backend that notes every record in the ledger, and fails on demand.

use std::collections::HashMap;
use std::io::Read;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri};
use axum::response::IntoResponse;
use flate2::read::GzDecoder;
use prost::Message;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

use super::ledger::Answer::{Deferred, Partial, Refused, Stored};
use super::ledger::Refusal::{Injected, Invalid, Misaddressed, TooLarge};
use super::ledger::{Ledger, Time};

/// A larger request gets 413.
const REQUEST_BYTES_MAX: usize = 2 << 20;

/// Every record of a request with this attribute is rejected.
pub const FORBIDDEN: &str = "vendor.reserved";

/// Long enough for samples of a healthy queue to catch requests in flight.
const LATENCY: Duration = Duration::from_millis(30);
/// An exporter's two consumers then send about half of what arrives.
const SLOW: Duration = Duration::from_millis(800);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    Unavailable,
    Unauthorized,
    Slow,
    SpansRefused,
    /// Answers 200, with a partial success that rejects every tenth record.
    PartlyRejected,
}

pub struct Backend {
    pub name: &'static str,
    /// A request gets 401 unless its header `x-NAME-key` has one of these.
    pub keys: Vec<String>,
    revoked: Mutex<Vec<String>>,
    /// When each value was last seen, in any header.
    header_values: Mutex<HashMap<HeaderValue, Time>>,
    pub address: SocketAddr,
    /// The time and uncompressed size of each request that got 200, by path.
    sizes: Mutex<HashMap<String, Vec<(Time, usize)>>>,
    fault: Mutex<Option<Fault>>,
    ledger: Arc<Ledger>,
}

impl Backend {
    pub fn start(
        name: &'static str,
        keys: Vec<String>,
        runtime: &Runtime,
        ledger: Arc<Ledger>,
    ) -> Arc<Self> {
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let address = listener.local_addr().unwrap();
        let backend = Arc::new(Backend {
            name,
            keys,
            revoked: Mutex::default(),
            header_values: Mutex::default(),
            address,
            sizes: Mutex::default(),
            fault: Mutex::default(),
            ledger,
        });
        let router = axum::Router::new()
            .fallback(export)
            .layer(DefaultBodyLimit::disable())
            .with_state(backend.clone());
        runtime.spawn(async { axum::serve(listener, router).await });
        backend
    }

    /// When a request to this backend last had a key of `other`.
    pub fn last_saw_key_of(&self, other: &Backend) -> Option<Time> {
        other.keys.iter().filter_map(|key| self.last_saw(key)).max()
    }

    /// When a request last had this value in any header.
    pub fn last_saw(&self, value: &str) -> Option<Time> {
        let value = HeaderValue::from_str(value).unwrap();
        self.header_values.lock().unwrap().get(&value).copied()
    }

    pub fn has_seen(&self, value: &str) -> bool {
        self.last_saw(value).is_some()
    }

    pub fn revoke(&self, key: &str) {
        self.revoked.lock().unwrap().push(key.to_owned());
    }

    fn authenticate(&self, headers: &HeaderMap) -> bool {
        let values = headers.values().map(|it| (it.clone(), self.ledger.now()));
        self.header_values.lock().unwrap().extend(values);
        let sent = headers.get(format!("x-{}-key", self.name));
        let revoked = self.revoked.lock().unwrap();
        let mut valid = self.keys.iter().filter(|key| !revoked.contains(key));
        sent.is_some_and(|sent| valid.any(|key| key == sent))
    }

    /// The bytes of OTLP that it accepted of `logs`, `metrics` or `traces`.
    pub fn bytes(&self, signal: &str, period: Range<Time>) -> usize {
        let sizes = self.sizes.lock().unwrap();
        let requests = sizes.get(&format!("/v1/{signal}")).into_iter().flatten();
        requests
            .filter(|(at, _)| period.contains(at))
            .map(|(_, size)| size)
            .sum()
    }

    pub fn set(&self, fault: Option<Fault>) {
        *self.fault.lock().unwrap() = fault;
    }
}

async fn export(
    State(backend): State<Arc<Backend>>,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> impl IntoResponse {
    let body = inflated(&headers, body);
    let fault = *backend.fault.lock().unwrap();
    let (status, answer) = match (fault, uri.path()) {
        _ if !backend.authenticate(&headers) => (StatusCode::UNAUTHORIZED, Refused(Misaddressed)),
        (Some(Fault::Unavailable), _) => (StatusCode::SERVICE_UNAVAILABLE, Deferred),
        _ if body.len() > REQUEST_BYTES_MAX => (StatusCode::PAYLOAD_TOO_LARGE, Refused(TooLarge)),
        (Some(Fault::Unauthorized), _) => (StatusCode::UNAUTHORIZED, Refused(Injected)),
        (Some(Fault::SpansRefused), "/v1/traces") => (StatusCode::BAD_REQUEST, Refused(Injected)),
        _ if String::from_utf8_lossy(&body).contains(FORBIDDEN) => {
            (StatusCode::OK, Refused(Invalid))
        }
        (_, "/v1/logs" | "/v1/metrics" | "/v1/traces") => match fault {
            Some(Fault::PartlyRejected) => (StatusCode::OK, Partial),
            _ => (StatusCode::OK, Stored),
        },
        _ => (StatusCode::NOT_FOUND, Refused(Misaddressed)),
    };
    // Like a real backend, it keeps the records even if the collector does not wait for the answer.
    let rejected = backend.ledger.answer(backend.name, &body, answer);
    if status == StatusCode::OK {
        let mut sizes = backend.sizes.lock().unwrap();
        sizes
            .entry(uri.path().into())
            .or_default()
            .push((backend.ledger.now(), body.len()));
    }
    tokio::time::sleep(if fault == Some(Fault::Slow) {
        SLOW
    } else {
        LATENCY
    })
    .await;
    (
        status,
        [("content-type", "application/x-protobuf")],
        response(rejected),
    )
}

fn inflated(headers: &HeaderMap, body: Bytes) -> Bytes {
    if headers
        .get("content-encoding")
        .is_none_or(|it| it != "gzip")
    {
        return body;
    }
    let mut plain = Vec::new();
    GzDecoder::new(&*body).read_to_end(&mut plain).unwrap();
    plain.into()
}

/// The export response of any signal. It is empty unless records were rejected.
fn response(rejected: u64) -> Vec<u8> {
    // prost encodes a number or bytes as field 1 of a message, which suits both the count and `partial_success`.
    let mut partial_success = rejected.encode_to_vec();
    if rejected > 0 {
        prost::encoding::string::encode(2, &"invalid record".to_owned(), &mut partial_success);
    }
    partial_success.encode_to_vec()
}
