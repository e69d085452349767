//! Counts and times operator API calls.

use std::collections::HashMap;
use std::sync::LazyLock;
use std::time::Instant;

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use latency::LatencyFamily;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use proto::operator::code_name;
use tonic::Code;

use crate::json::{DESCRIPTORS, Preflight, ends_preflight};

/// The label of every path that is not a public method, so that clients cannot create series.
const OTHER: &str = "other";

/// Method names by request path.
static METHODS: LazyLock<HashMap<String, String>> = LazyLock::new(|| {
    let mut methods = HashMap::new();
    for service in DESCRIPTORS.services() {
        if service.package_name() == "muster.v1" {
            for method in service.methods() {
                let path = format!("/{}/{}", service.full_name(), method.name());
                methods.insert(path, method.name().to_owned());
            }
        }
    }
    methods
});

/// Cloning shares them.
#[derive(Clone, Debug)]
pub struct ApiMetrics {
    requests: Family<[(&'static str, &'static str); 2], Counter>,
    durations: LatencyFamily,
}

impl Default for ApiMetrics {
    fn default() -> Self {
        let metrics = ApiMetrics {
            requests: Family::default(),
            durations: LatencyFamily::new(
                "muster_api_request_duration_seconds",
                "Time until an operator API call has its response, or its stream begins",
                "method",
            ),
        };
        // An empty family is not exposed at all.
        metrics.requests(OTHER, Code::Unimplemented);
        metrics.durations.series(OTHER);
        metrics
    }
}

impl ApiMetrics {
    pub(crate) fn register(&self, registry: &mut Registry) {
        registry.register(
            "muster_api_requests",
            "Authenticated operator API calls, by method and gRPC status",
            self.requests.clone(),
        );
        self.durations.register(registry);
    }

    /// Middleware around the gRPC services. JSON and gRPC-Web calls have become gRPC by then.
    pub async fn measure(State(metrics): State<Self>, request: Request, next: Next) -> Response {
        let method = METHODS.get(request.uri().path());
        let method = method.map_or(OTHER, String::as_str);
        let began = Instant::now();
        let is_preflight = request.extensions().get::<Preflight>().is_some();
        let response = next.run(request).await;
        // A call that fails before its first message has its status in the headers.
        let code = match response.headers().get("grpc-status") {
            Some(status) => Code::from_bytes(status.as_bytes()),
            None if response.status().is_success() => Code::Ok,
            None => Code::Unknown,
        };
        if !is_preflight || ends_preflight(code) {
            metrics.durations.series(method).record(began.elapsed());
            metrics.requests(method, code).inc();
        }
        response
    }

    fn requests(&self, method: &'static str, code: Code) -> Counter {
        let labels = [("method", method), ("code", code_name(code))];
        self.requests.get_or_create_owned(&labels)
    }
}
