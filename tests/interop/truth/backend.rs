//! An OTLP/HTTP backend that notes every record in the ledger, and fails on demand.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, State};
use axum::http::{HeaderMap, StatusCode, Uri};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

use super::ledger::Answer::{Deferred, Refused, Stored};
use super::ledger::Ledger;
use super::ledger::Refusal::{Injected, Misaddressed, TooLarge};

/// A request without a value in this header gets 401.
pub const TENANT: &str = "x-tenant";

/// A larger request gets 413.
const REQUEST_BYTES_MAX: usize = 2 << 20;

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
}

pub struct Backend {
    pub address: SocketAddr,
    fault: Mutex<Option<Fault>>,
    ledger: Arc<Ledger>,
}

impl Backend {
    pub fn start(runtime: &Runtime, ledger: Arc<Ledger>) -> Arc<Self> {
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let address = listener.local_addr().unwrap();
        let backend = Arc::new(Backend {
            address,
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

    pub fn set(&self, fault: Option<Fault>) {
        *self.fault.lock().unwrap() = fault;
    }
}

async fn export(
    State(backend): State<Arc<Backend>>,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> StatusCode {
    let fault = *backend.fault.lock().unwrap();
    let (status, answer) = match (fault, uri.path()) {
        _ if headers.get(TENANT).is_none_or(|it| it.is_empty()) => {
            (StatusCode::UNAUTHORIZED, Refused(Misaddressed))
        }
        (Some(Fault::Unavailable), _) => (StatusCode::SERVICE_UNAVAILABLE, Deferred),
        _ if body.len() > REQUEST_BYTES_MAX => (StatusCode::PAYLOAD_TOO_LARGE, Refused(TooLarge)),
        (Some(Fault::Unauthorized), _) => (StatusCode::UNAUTHORIZED, Refused(Injected)),
        (Some(Fault::SpansRefused), "/v1/traces") => (StatusCode::BAD_REQUEST, Refused(Injected)),
        (_, "/v1/logs" | "/v1/traces") => (StatusCode::OK, Stored),
        _ => (StatusCode::NOT_FOUND, Refused(Misaddressed)),
    };
    // Like a real backend, it keeps the records even if the collector does not wait for the answer.
    backend.ledger.answer(&body, answer);
    tokio::time::sleep(if fault == Some(Fault::Slow) {
        SLOW
    } else {
        LATENCY
    })
    .await;
    status
}
