//! Webhook checks: posts a wave's status to a URL from the plan, which responds with pass, fail or inconclusive.
//!
//! Anyone who may edit plans chooses the URL. Only the hosts in `--webhook-hosts` are called, so that a plan cannot make
//! the server send requests into its own network.

use std::str::FromStr;
use std::sync::Arc;

use ::http::uri::Authority;
use ::http::{Request, StatusCode, Uri};
use bytes::Bytes;
use fleet::bucket::{ALL, Counts};
use fleet::rollout::{CheckResult, State};
use http_body_util::Full;
use serde_json::{Map, Value, json};

use super::http::{Http, Receipt};
use super::{CheckRunner, Wave};

/// A response holds only a verdict and a reason.
const RESPONSE_BYTES_MAX: usize = 64 << 10;

/// An allowed host for webhooks or packages. If it has a port, only that port is allowed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host(Authority);

impl std::fmt::Display for Host {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0.host().to_ascii_lowercase())?;
        self.0
            .port_u16()
            .map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

#[derive(Debug, thiserror::Error)]
#[error(
    "`{0}` is not a valid host: use a name or address with or without a port, like hooks.example.com"
)]
pub struct InvalidHost(String);

pub(super) async fn check(
    http: &Arc<Http>,
    hosts: &[Host],
    url: &str,
    body: &[u8],
) -> Result<CheckResult, String> {
    let request = Request::post(allowed(hosts, url)?)
        .header("user-agent", "muster")
        .header("content-type", "application/json")
        .header("accept", "application/json")
        .body(Full::new(Bytes::copy_from_slice(body)))
        .map_err(|error| error.to_string())?;
    let (status, body) = http.fetch(request, RESPONSE_BYTES_MAX).await?;
    read(status, &body)
}

impl CheckRunner {
    /// Parses a webhook's URL, if its host is allowed.
    pub fn webhook_uri(&self, url: &str) -> Result<Uri, String> {
        allowed(&self.0.config.webhook_hosts, url)
    }

    /// Posts a notification under the same restrictions as a gate's webhook.
    pub async fn notify(
        &self,
        url: &str,
        headers: &[(&str, String)],
        body: Bytes,
    ) -> Result<Receipt, String> {
        let mut request = Request::post(self.webhook_uri(url)?)
            .header("user-agent", "muster")
            .header("content-type", "application/json");
        for (name, value) in headers {
            request = request.header(*name, value);
        }
        let request = request
            .body(Full::new(body))
            .map_err(|error| error.to_string())?;
        self.0.webhooks.notify(request).await
    }
}

/// Parses the URL, if its host is allowed.
fn allowed(hosts: &[Host], url: &str) -> Result<Uri, String> {
    let uri: Option<Uri> = url.trim().parse().ok();
    let uri = uri.filter(|uri| matches!(uri.scheme_str(), Some("http" | "https")));
    let Some((uri, host)) = uri.and_then(|uri| Some((uri.clone(), uri.host()?.to_owned()))) else {
        return Err("the URL must start with http:// or https://".to_owned());
    };

    match hosts.iter().any(|allowed| allowed.matches(&uri)) {
        true => Ok(uri),
        false => {
            // The advice names the port, since a host without one allows every port.
            let target = format!("{host}:{}", port(&uri));
            Err(format!(
                "webhooks to {target} are not allowed: add {target} to the server's --webhook-hosts"
            ))
        }
    }
}

fn port(uri: &Uri) -> u16 {
    uri.port_u16().unwrap_or(match uri.scheme_str() {
        Some("https") => 443,
        _ => 80,
    })
}

/// The JSON body of the request.
pub(super) fn body(wave: &Wave<'_>, state: State, counts: &Counts) -> Vec<u8> {
    let named = ALL.iter().zip(counts.by_bucket());
    let mut counts: Map<String, Value> = named
        .map(|(bucket, members)| (bucket.name().replace(' ', "_"), json!(members)))
        .collect();
    let members: u64 = counts.values().filter_map(Value::as_u64).sum();
    counts.insert("members".to_owned(), json!(members));
    let payload = json!({
        "rollout": wave.rollout,
        "family": wave.family,
        "revision": wave.revision,
        "role": wave.role,
        "wave": wave.number,
        "state": state.name(),
        "counts": counts,
    });
    payload.to_string().into_bytes()
}

fn read(status: StatusCode, body: &[u8]) -> Result<CheckResult, String> {
    if status.is_redirection() {
        return Err(format!(
            "the webhook returned {status}; redirects are not followed"
        ));
    }

    if matches!(status.as_u16(), 401 | 403) {
        return Err(format!(
            "the webhook returned {status}; check --webhook-headers-file"
        ));
    }

    if status != StatusCode::OK {
        return Err(format!("the webhook returned {status}"));
    }
    let answer: Option<Value> = serde_json::from_slice(body).ok();
    let text = |key: &str| Some(answer.as_ref()?.get(key)?.as_str()?.to_owned());
    let reason = text("reason").filter(|reason| !reason.is_empty());
    let reason = reason.unwrap_or_else(|| "no reason given".to_owned());
    match text("answer").as_deref() {
        Some("pass") => Ok(CheckResult::Pass),
        Some("fail") => Ok(CheckResult::Fail(reason)),
        Some("inconclusive") => Ok(CheckResult::Inconclusive(reason)),
        _ => Err(
            r#"the response is not {"answer": "pass" | "fail" | "inconclusive", "reason": "…"}"#
                .to_owned(),
        ),
    }
}

// === impl Host ===

impl Host {
    pub(crate) fn matches(&self, uri: &Uri) -> bool {
        let same_port = self.0.port_u16().is_none_or(|allowed| allowed == port(uri));
        let same_host = uri
            .host()
            .is_some_and(|host| host.eq_ignore_ascii_case(self.0.host()));
        same_host && same_port
    }
}

impl FromStr for Host {
    type Err = InvalidHost;

    fn from_str(text: &str) -> Result<Self, InvalidHost> {
        let refused = || InvalidHost(text.to_owned());
        let authority: Authority = text.trim().parse().map_err(|_| refused())?;
        let odd = authority.as_str().contains(['@', '*']) || authority.host().is_empty();
        let bad_port =
            authority.port_u16().is_none() && authority.as_str().len() != authority.host().len();
        match odd || bad_port {
            true => Err(refused()),
            false => Ok(Host(authority)),
        }
    }
}

#[cfg(test)]
mod tests {
    use fleet::bucket::Bucket;

    use super::*;

    fn hosts(texts: &[&str]) -> Vec<Host> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    #[test]
    fn the_advice_for_a_refused_url_opens_only_its_port() {
        for (url, advised) in [
            ("http://ci:9090/gate", "ci:9090"),
            ("https://ci/gate", "ci:443"),
            ("http://[::1]:81/", "[::1]:81"),
        ] {
            let refusal = allowed(&hosts(&["ci:8080"]), url).unwrap_err();
            assert!(refusal.contains(&format!("add {advised} to")), "{refusal}");
            assert!(allowed(&hosts(&[advised]), url).is_ok());
        }
    }

    #[test]
    fn only_allowed_hosts_are_called() {
        assert_eq!(
            allowed(&[], "http://169.254.169.254/latest").unwrap_err(),
            "webhooks to 169.254.169.254:80 are not allowed: add 169.254.169.254:80 to the server's --webhook-hosts"
        );
        let named = hosts(&["hooks.example.com", "ci:8080"]);
        for url in [
            "https://hooks.example.com/x",
            "http://HOOKS.example.com:99/",
            "http://ci:8080/gate",
        ] {
            assert!(allowed(&named, url).is_ok(), "{url}");
        }
        for url in [
            "https://hooks.example.com.evil.org/",
            "https://hooks.example.com@evil.org/",
            "http://ci:9090/",
            "https://ci/",
            "file:///etc/passwd",
            "hooks.example.com/x",
        ] {
            assert!(allowed(&named, url).is_err(), "{url}");
        }
    }

    #[test]
    fn a_host_is_a_name_or_address_with_or_without_port() {
        for text in ["a", "a.b:80", "10.0.0.1", "[::1]", "[::1]:80"] {
            assert!(text.parse::<Host>().is_ok(), "{text}");
        }
        for text in ["", "http://a", "u@a", "a:x", "*.a", "a/b", "a:"] {
            assert!(text.parse::<Host>().is_err(), "{text}");
        }
    }

    #[test]
    fn the_body_has_the_status_of_the_wave() {
        let wave = Wave {
            rollout: "ro-1",
            family: "pii",
            revision: 7,
            role: "agent",
            number: 2,
        };
        let mut counts = Counts::default();
        counts.add(Bucket::Converged);
        counts.add(Bucket::PendingPickup);
        let payload: Value = serde_json::from_slice(&body(&wave, State::Running, &counts)).unwrap();
        assert_eq!(payload["rollout"], "ro-1");
        assert_eq!(payload["wave"], 2);
        assert_eq!(payload["state"], "running");
        assert_eq!(payload["counts"]["members"], 2);
        assert_eq!(payload["counts"]["pending_pickup"], 1);
        assert_eq!(payload["counts"]["rejected"], 0);
    }

    #[test]
    fn only_a_200_with_a_known_verdict_is_accepted() {
        let ok = |body: &str| read(StatusCode::OK, body.as_bytes());
        assert_eq!(ok(r#"{"answer":"pass"}"#), Ok(CheckResult::Pass));
        assert_eq!(
            ok(r#"{"answer":"fail","reason":"error budget is spent"}"#),
            Ok(CheckResult::Fail("error budget is spent".to_owned()))
        );
        assert_eq!(
            ok(r#"{"answer":"inconclusive"}"#),
            Ok(CheckResult::Inconclusive("no reason given".to_owned()))
        );
        for body in [
            "",
            "yes",
            r#"{"answer":"PASS"}"#,
            r#"{"answer":true}"#,
            "[]",
        ] {
            assert!(ok(body).is_err(), "{body}");
        }
        let moved = read(StatusCode::FOUND, b"").unwrap_err();
        assert_eq!(
            moved,
            "the webhook returned 302 Found; redirects are not followed"
        );
        let busy = read(StatusCode::SERVICE_UNAVAILABLE, br#"{"answer":"pass"}"#);
        assert_eq!(
            busy.unwrap_err(),
            "the webhook returned 503 Service Unavailable"
        );
    }
}
