//! An HTTP client with bounded responses. It ignores redirects and proxy variables, so only the named host is contacted.

use std::sync::Arc;

use ::http::{Request, StatusCode};
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client as Hyper;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use parking_lot::Mutex;

use super::credentials::{Credentials, tls_config};
use partition::chain;

/// Idle connections per host. Checks run seconds apart, and few run at once.
const IDLE_MAX: usize = 4;

type Client = Hyper<HttpsConnector<HttpConnector>, Full<Bytes>>;

/// A longer body is a web page rather than a reason.
const REASON_BYTES_MAX: usize = 300;

/// A receiver's response to a notification.
pub struct Receipt {
    pub status: StatusCode,
    pub retry_after_s: Option<u64>,
    /// The body of a 4xx response, if it is short.
    pub reason: String,
}

pub struct Http {
    credentials: Credentials,
    /// With the fingerprint of the certificates that it was built from.
    client: Mutex<Option<(blake3::Hash, Client)>>,
}

impl Http {
    pub fn new(credentials: Credentials) -> Arc<Self> {
        Arc::new(Http {
            credentials,
            client: Mutex::default(),
        })
    }

    fn client(&self) -> Result<Client, String> {
        let fingerprint = self.credentials.tls_fingerprint()?;
        let mut cached = self.client.lock();
        if let Some((_, client)) = cached.as_ref().filter(|(known, _)| *known == fingerprint) {
            return Ok(client.clone());
        }
        let connector =
            HttpsConnectorBuilder::new().with_tls_config(tls_config(&self.credentials)?);
        let client = Hyper::builder(TokioExecutor::new())
            .pool_max_idle_per_host(IDLE_MAX)
            .build(connector.https_or_http().enable_http1().build());
        *cached = Some((fingerprint, client.clone()));
        Ok(client)
    }

    /// Sends a request and reads at most `body_bytes_max` of the response. The error is a message for operators.
    pub async fn fetch(
        self: &Arc<Self>,
        request: Request<Full<Bytes>>,
        body_bytes_max: usize,
    ) -> Result<(StatusCode, Bytes), String> {
        let (client, request) = self.prepare(request, self.credentials.clone()).await?;
        let response = client.request(request).await;
        let (head, body) = response.map_err(|error| chain(&error))?.into_parts();
        let body = Limited::new(body, body_bytes_max).collect().await;
        let body = body.map_err(|error| {
            if error.is::<http_body_util::LengthLimitError>() {
                format!("the response is larger than {} KiB", body_bytes_max / 1024)
            } else {
                chain(&*error)
            }
        })?;
        Ok((head.status, body.to_bytes()))
    }

    /// Sends a notification. The receiver is often a third party, so it gets only the
    /// headers that were configured for its host.
    pub async fn notify(
        self: &Arc<Self>,
        request: Request<Full<Bytes>>,
    ) -> Result<Receipt, String> {
        let (client, request) = self
            .prepare(request, self.credentials.host_scoped())
            .await?;
        let response = client.request(request).await;
        let (head, body) = response.map_err(|error| chain(&error))?.into_parts();

        let mut reason = String::new();
        // A redirect's or a success's body says nothing, and need not ever end.
        if head.status.is_client_error()
            && let Ok(body) = Limited::new(body, REASON_BYTES_MAX).collect().await
        {
            reason = otelconfig::read::redact::redact_text(
                String::from_utf8_lossy(&body.to_bytes()).trim(),
            );
        }

        let retry_after = head.headers.get(::http::header::RETRY_AFTER);
        Ok(Receipt {
            status: head.status,
            retry_after_s: retry_after.and_then(|it| it.to_str().ok()?.parse().ok()),
            reason,
        })
    }

    async fn prepare(
        self: &Arc<Self>,
        mut request: Request<Full<Bytes>>,
        credentials: Credentials,
    ) -> Result<(Client, Request<Full<Bytes>>), String> {
        let http = self.clone();
        let uri = request.uri().clone();
        let read_files = move || Ok::<_, String>((http.client()?, credentials.headers_for(&uri)?));
        let (client, headers) = tokio::task::spawn_blocking(read_files)
            .await
            .map_err(|error| chain(&error))??;
        request.headers_mut().extend(headers);
        Ok((client, request))
    }
}
