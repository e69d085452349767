//! Runs the queries of a PromQL check against the Prometheus HTTP API.

use std::fmt::Write;
use std::str::FromStr;
use std::sync::Arc;

use ::http::{Request, StatusCode, Uri};
use bytes::Bytes;
use fleet::rollout::CheckResult;
use http_body_util::Full;
use serde_json::Value;

use super::http::Http;
use super::promql::{Assertion, Sample};
use super::{TIMEOUT, Wave};

/// Enough for a few thousand series. An expression that returns more should aggregate them.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// The URL of a Prometheus-compatible server, without `/api/v1`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prometheus(String);

/// An invalid Prometheus URL. It is not quoted, because it may contain a password.
#[derive(Debug, thiserror::Error)]
#[error(
    "expected a URL like http://prometheus:9090, without user, password or query; put credentials in --prometheus-headers-file"
)]
pub struct InvalidPrometheusUrl;

/// The result of one instant query.
#[derive(Debug)]
struct QueryResult {
    samples: Vec<Sample>,
    /// Evaluation time by the server's clock, in seconds. An empty result has none.
    time: Option<f64>,
}

pub(super) async fn check(
    http: &Arc<Http>,
    prometheus: Option<&Prometheus>,
    expression: &str,
) -> Result<CheckResult, String> {
    let prometheus =
        prometheus.ok_or("no Prometheus is configured: start the server with --prometheus URL")?;
    let expression = expression.to_owned();
    // Parsing compiles the expression's regular expressions.
    let parsed = tokio::task::spawn_blocking(move || Assertion::parse(&expression)).await;
    let assertion = parsed.map_err(|error| error.to_string())??;
    let (first, others) = assertion
        .queries
        .split_first()
        .ok_or("the expression is empty")?;

    // The other operands are read at the same instant, so that a scrape cannot fall between them.
    let first = run(http, prometheus, first, None).await?;
    let others = others
        .iter()
        .map(|query| run(http, prometheus, query, first.time));
    let others = futures::future::try_join_all(others).await?;
    let samples: Vec<_> = [first]
        .into_iter()
        .chain(others)
        .map(|result| result.samples)
        .collect();
    Ok(assertion.evaluate(&samples))
}

async fn run(
    http: &Arc<Http>,
    prometheus: &Prometheus,
    query: &str,
    time: Option<f64>,
) -> Result<QueryResult, String> {
    let request = Request::get(prometheus.query(query, time)?)
        .header("user-agent", "muster")
        .header("accept", "application/json")
        .body(Full::new(Bytes::new()))
        .map_err(|error| error.to_string())?;
    let response = http.fetch(request, RESPONSE_BYTES_MAX).await;
    let (status, body) = response.map_err(|why| format!("Prometheus: {why}"))?;
    read(status, &body)
}

/// Substitutes `$rollout`, `$family`, `$role`, `$wave` and `$revision` in one pass. Any other `$` is left as it is.
pub(super) fn expand(expression: &str, wave: &Wave<'_>) -> String {
    let mut expanded = String::with_capacity(expression.len());
    let mut rest = expression;
    while let Some(at) = rest.find('$') {
        let (before, from) = rest.split_at(at);
        let is_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
        let end = from[1..]
            .find(|c| !is_name(c))
            .map_or(from.len(), |end| end + 1);
        let (name, after) = from.split_at(end);
        expanded.push_str(before);

        match name {
            "$rollout" => escape(wave.rollout, &mut expanded),
            "$family" => escape(wave.family, &mut expanded),
            "$role" => escape(wave.role, &mut expanded),
            "$wave" => expanded.push_str(&wave.number.to_string()),
            "$revision" => expanded.push_str(&wave.revision.to_string()),
            other => expanded.push_str(other),
        }
        rest = after;
    }
    expanded.push_str(rest);
    expanded
}

/// Escapes text for any PromQL string. Hex escapes work in both single and double quotes, whereas `\"` works in only
/// one.
fn escape(text: &str, into: &mut String) {
    for c in text.chars() {
        match c {
            '"' | '\'' | '`' | '\\' | '\0'..='\x1f' | '\x7f' => {
                let _ = write!(into, "\\x{:02x}", u32::from(c));
            }
            c => into.push(c),
        }
    }
}

fn read(status: StatusCode, body: &[u8]) -> Result<QueryResult, String> {
    let body: Value = serde_json::from_slice(body).unwrap_or_default();
    if !status.is_success() || body["status"] != "success" {
        let why = match (status.as_u16(), body["error"].as_str()) {
            (401 | 403, _) => "check --prometheus-headers-file or --prometheus-token-file",
            (_, Some(error)) => error,
            (429 | 500.., None) => "it is unavailable",
            _ => "not an API response; check that --prometheus is the URL without /api/v1",
        };
        return Err(format!("Prometheus returned {}: {why}", status.as_u16()));
    }

    // Some releases list style hints, such as a counter's name lacking `_total`, among the warnings.
    let warnings = body["warnings"].as_array().into_iter().flatten();
    let warning = warnings
        .filter_map(Value::as_str)
        .find(|text| !text.starts_with("PromQL info:"));
    // VictoriaMetrics sets a flag instead.
    if let Some(warning) = warning.or((body["isPartial"] == true).then_some("isPartial is set")) {
        return Err(format!(
            "Prometheus may have returned partial data: {warning}"
        ));
    }

    let result = &body["data"]["result"];
    match (body["data"]["resultType"].as_str(), result.as_array()) {
        (Some("vector"), Some(series)) => Ok(QueryResult {
            samples: series
                .iter()
                .map(|one| sample(&one["metric"], &one["value"]))
                .collect(),
            time: result[0]["value"][0].as_f64(),
        }),
        (Some("scalar"), Some(_)) => Ok(QueryResult {
            samples: vec![sample(&Value::Null, result)],
            time: result[0].as_f64(),
        }),
        _ => Err("Prometheus returned neither an instant vector nor a scalar".to_owned()),
    }
}

/// `point` is `[time, "value"]`.
fn sample(metric: &Value, point: &Value) -> Sample {
    let labels = metric.as_object().into_iter().flatten();
    Sample {
        labels: labels
            .filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned())))
            .collect(),
        value: point[1]
            .as_str()
            .and_then(|text| text.parse().ok())
            .unwrap_or(f64::NAN),
    }
}

// === impl Prometheus ===

impl Prometheus {
    /// The URL of an instant query. Its timeout makes the server stop evaluating when Muster stops waiting.
    fn query(&self, expression: &str, time: Option<f64>) -> Result<Uri, String> {
        let mut url = format!("{}/api/v1/query?query=", self.0);
        for byte in expression.bytes() {
            match byte {
                b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => {
                    url.push(char::from(byte));
                }
                byte => {
                    let _ = write!(url, "%{byte:02X}");
                }
            }
        }

        let _ = write!(url, "&timeout={}s", TIMEOUT.as_secs());
        if let Some(time) = time {
            let _ = write!(url, "&time={time}");
        }
        Uri::try_from(url).map_err(|_| "the expression is too long for a URL".to_owned())
    }
}

impl Prometheus {
    /// `HOST[:PORT]`, without the path, which may contain a secret.
    pub fn authority(&self) -> &str {
        self.0.split(['/', '#']).nth(2).unwrap_or_default()
    }
}

impl FromStr for Prometheus {
    type Err = InvalidPrometheusUrl;

    fn from_str(text: &str) -> Result<Self, InvalidPrometheusUrl> {
        let uri: Uri = text.trim().parse().map_err(|_| InvalidPrometheusUrl)?;
        let is_http = matches!(uri.scheme_str(), Some("http" | "https"));
        let plain = |authority: &::http::uri::Authority| !authority.as_str().contains('@');
        if !is_http || !uri.authority().is_some_and(plain) || uri.query().is_some() {
            return Err(InvalidPrometheusUrl);
        }
        Ok(Prometheus(text.trim().trim_end_matches('/').to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAVE: Wave<'static> = Wave {
        rollout: "ro-1",
        family: "pii",
        revision: 7,
        role: "a\"b",
        number: 2,
    };

    #[test]
    fn partial_results_are_errors_but_style_hints_are_not() {
        let with = |extra: &str| {
            let data = r#""data":{"resultType":"vector","result":[{"value":[1.5,"+Inf"]},{"histogram":[1.5,{}]}]}"#;
            read(
                StatusCode::OK,
                format!(r#"{{"status":"success",{extra},{data}}}"#).as_bytes(),
            )
        };
        let hinted = with(r#""warnings":["PromQL info: metric might not be a counter"]"#).unwrap();
        assert_eq!(
            (hinted.samples[0].value, hinted.time),
            (f64::INFINITY, Some(1.5))
        );
        assert!(hinted.samples[1].value.is_nan());
        assert!(
            with(r#""warnings":["store down"]"#)
                .unwrap_err()
                .ends_with("partial data: store down")
        );
        assert!(with(r#""isPartial":true"#).is_err());
    }

    #[test]
    fn a_response_without_a_result_names_the_cause() {
        for (status, body, expected) in [
            (200, "<html>", "not an API response"),
            (200, r#"{"status":"success"}"#, "neither"),
            (
                400,
                r#"{"status":"error","error":"parse error"}"#,
                "400: parse error",
            ),
            (401, "", "--prometheus-headers-file"),
            (502, "", "unavailable"),
        ] {
            let error = read(StatusCode::from_u16(status).unwrap(), body.as_bytes()).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn placeholders_are_replaced_once_and_cannot_leave_their_string() {
        assert_eq!(
            expand(
                r#"up{r="$rollout",f="$family",role="$role"} > $wave * $revision"#,
                &WAVE
            ),
            r#"up{r="ro-1",f="pii",role="a\x22b"} > 2 * 7"#
        );
        assert_eq!(expand("$roles $ $", &WAVE), "$roles $ $");
        let family = Wave {
            family: "$role",
            ..WAVE
        };
        assert_eq!(expand("$family", &family), "$role");
    }

    #[test]
    fn a_query_is_one_parameter_of_the_url() {
        let prometheus: Prometheus = "http://p:9090/prom/".parse().unwrap();
        let url = prometheus.query("a{b=\"c\"} > 1 & 2", Some(1.5)).unwrap();
        assert_eq!(
            url.to_string(),
            "http://p:9090/prom/api/v1/query?query=a%7Bb%3D%22c%22%7D%20%3E%201%20%26%202&timeout=5s&time=1.5"
        );
        assert!(prometheus.query(&"x".repeat(70_000), None).is_err());
    }

    #[test]
    fn invalid_server_urls_are_refused() {
        for text in [
            "p:9090",
            "ftp://p",
            "http://u:p@p",
            "http://p/?a=b",
            "",
            "/",
        ] {
            assert!(text.parse::<Prometheus>().is_err(), "{text}");
        }
    }
}
