//! The OTLP/HTTP backend that collectors' own metrics are forwarded to.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use control::external_checks::{Credentials, Http};
use http::{Request, Uri, header};
use http_body_util::Full;

const TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 64 << 10;

/// A client for one URL.
pub struct Backend {
    url: Uri,
    http: Arc<Http>,
}

impl Backend {
    /// A URL without a path gets `/v1/metrics`. Errors do not repeat the URL, which may contain a secret.
    pub fn new(url: &str, credentials: Credentials) -> Result<Self, String> {
        let invalid =
            || "expected an http or https URL, e.g. http://otel:4318/v1/metrics".to_owned();
        let mut url: Uri = url.trim().parse().map_err(|_| invalid())?;
        let (Some(scheme @ ("http" | "https")), Some(authority)) =
            (url.scheme_str(), url.authority())
        else {
            return Err(invalid());
        };
        if authority.as_str().contains('@') {
            return Err(
                "the URL contains credentials: put them in --forward-metrics-headers-file"
                    .to_owned(),
            );
        }
        if url.path() == "/" && url.query().is_none() {
            url = format!("{scheme}://{authority}/v1/metrics")
                .parse()
                .map_err(|_| invalid())?;
        }
        credentials.validate()?;
        let http = Http::new(credentials);
        Ok(Backend { url, http })
    }

    /// Posts one gzipped `ExportMetricsServiceRequest`.
    pub async fn send(&self, body: Bytes) -> Result<(), String> {
        let request = Request::post(&self.url)
            .header(header::CONTENT_TYPE, "application/x-protobuf")
            .header(header::CONTENT_ENCODING, "gzip")
            .body(Full::new(body))
            .map_err(|error| error.to_string())?;
        let response = tokio::time::timeout(TIMEOUT, self.http.fetch(request, RESPONSE_BYTES_MAX));
        match response.await {
            Ok(Ok((status, _))) if status.is_success() => Ok(()),
            Ok(Ok((status, _))) => Err(format!("the backend responded with {status}")),
            Ok(Err(why)) => Err(why),
            Err(_) => Err(format!("the backend did not respond within {TIMEOUT:?}")),
        }
    }
}
