//! The response to `GET /metrics`, in the format that `Accept` prefers.

use std::collections::HashSet;

use axum::response::{IntoResponse, Response};
use http::{HeaderMap, StatusCode, header};
use prometheus_client::registry::Registry;

const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
const PROMETHEUS_TEXT: &str = "text/plain; version=0.0.4; charset=utf-8";

/// OpenMetrics for a client that asks for it, and the Prometheus text format for any other.
pub fn respond(registry: &Registry, request: &HeaderMap) -> Response {
    let mut text = String::new();
    if prometheus_client::encoding::text::encode(&mut text, registry).is_err() {
        let failed = StatusCode::INTERNAL_SERVER_ERROR;
        return (failed, "metrics cannot be printed\n").into_response();
    }
    let open_metrics = quality(request, "application/openmetrics-text");
    let (kind, body) = match open_metrics > 0.0 && open_metrics >= quality(request, "text/plain") {
        true => (OPEN_METRICS, text),
        false => (PROMETHEUS_TEXT, to_prometheus_text(&text)),
    };
    let headers = [(header::CONTENT_TYPE, kind), (header::VARY, "accept")];
    (headers, body).into_response()
}

/// The highest `q` that `Accept` gives a media type by name, or 0.
fn quality(request: &HeaderMap, media_type: &str) -> f32 {
    let values = request.get_all(header::ACCEPT).iter();
    values
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .filter_map(|range| {
            let mut parts = range.split(';').map(str::trim);
            let is_wanted = parts.next()?.eq_ignore_ascii_case(media_type);
            let q = parts.find_map(|part| part.strip_prefix("q="));
            is_wanted.then(|| q.map_or(1.0, |q| q.parse().unwrap_or(0.0)))
        })
        .fold(0.0, f32::max)
}

/// The samples are the same in both formats. The older one describes a counter by its name with `_total`, and has no `# EOF`.
fn to_prometheus_text(open_metrics: &str) -> String {
    let counters: HashSet<&str> = open_metrics
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE ")?.strip_suffix(" counter"))
        .collect();
    let mut text = String::with_capacity(open_metrics.len());
    for line in open_metrics.lines().filter(|line| *line != "# EOF") {
        let mut words = line.splitn(4, ' ');
        match [words.next(), words.next(), words.next(), words.next()] {
            [Some("#"), Some(keyword), Some(name), Some(rest)] if counters.contains(name) => {
                text.extend(["# ", keyword, " ", name, "_total ", rest]);
            }
            _ => text.push_str(line),
        }
        text.push('\n');
    }
    text
}
