//! Requests to a provider: bounded in time and size, and without redirects.

use std::path::PathBuf;
use std::time::Duration;

use reqwest::{Certificate, Url};
use serde::de::DeserializeOwned;

const TIMEOUT: Duration = Duration::from_secs(10);
const BODY_BYTES_MAX: usize = 1 << 20;

/// A request that failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// It may succeed later.
    #[error("{0}")]
    Unavailable(String),
    /// A document that should be public got 401 or 403.
    #[error("{0}")]
    Forbidden(String),
    /// It will fail again until a setting changes or the person signs in again.
    #[error("{0}")]
    Refused(String),
}

/// A client for one provider.
pub(crate) struct HttpClient {
    client: reqwest::Client,
    token_file: Option<PathBuf>,
}

/// Parses a URL that is https, or http on loopback.
pub(crate) fn secure_url(text: &str) -> Result<Url, String> {
    let url = Url::parse(text).map_err(|error| format!("`{text}` is not a URL: {error}"))?;
    match url.scheme() == "https" || url.scheme() == "http" && is_loopback(&url) {
        true => Ok(url),
        false => Err(format!("`{text}` must use https, unless it is on loopback")),
    }
}

fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let address = host.parse::<std::net::IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

fn with_causes(error: &dyn std::error::Error) -> String {
    let all = std::iter::successors(Some(error), |error| error.source());
    all.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

impl HttpClient {
    /// For `url`. `roots` are PEM certificates to trust instead of the system's.
    pub fn new(url: &str, roots: Option<&[u8]>) -> Result<Self, Error> {
        let _already = rustls::crypto::ring::default_provider().install_default();
        let failed = |error: reqwest::Error| Error::Refused(with_causes(&error));
        let url = secure_url(url).map_err(Error::Refused)?;
        let mut builder = reqwest::Client::builder()
            .timeout(TIMEOUT)
            .user_agent(concat!("muster/", env!("CARGO_PKG_VERSION")))
            .redirect(reqwest::redirect::Policy::none());
        if is_loopback(&url) {
            builder = builder.no_proxy();
        }
        if let Some(pem) = roots {
            let roots = Certificate::from_pem_bundle(pem).map_err(failed)?;
            if roots.is_empty() {
                return Err(Error::Refused("the CA file has no certificate".to_owned()));
            }
            builder = builder.tls_certs_only(roots);
        } else if url.scheme() == "http" {
            // A system without CA certificates would fail to load them.
            builder = builder.tls_certs_only(Vec::new());
        }
        Ok(HttpClient {
            client: builder.build().map_err(failed)?,
            token_file: None,
        })
    }

    /// Makes [`HttpClient::get`] send the bearer token in this file. Fails if the file cannot be read now.
    pub fn with_token_file(self, token_file: Option<PathBuf>) -> Result<Self, Error> {
        let http = HttpClient { token_file, ..self };
        http.authorization()?;
        Ok(http)
    }

    /// Read for each request, because Kubernetes replaces a service account's token every hour.
    fn authorization(&self) -> Result<Option<http::HeaderValue>, Error> {
        let Some(path) = &self.token_file else {
            return Ok(None);
        };
        let failed = |why: &str| Error::Unavailable(format!("tokenFile {}: {why}", path.display()));
        let token = std::fs::read_to_string(path).map_err(|error| failed(&error.to_string()))?;
        if token.trim().is_empty() {
            return Err(failed("the file is empty"));
        }
        let header = http::HeaderValue::from_str(&format!("Bearer {}", token.trim()));
        let mut header = header.map_err(|_| failed("the token contains invalid characters"))?;
        header.set_sensitive(true);
        Ok(Some(header))
    }

    /// Fetches a JSON document. No status is final: a proxy in front of a server that is down can send any, even 404.
    pub async fn get<T: DeserializeOwned>(&self, url: &str) -> Result<T, Error> {
        let mut request = http::Request::get(url);
        if let Some(token) = self.authorization()? {
            request = request.header(http::header::AUTHORIZATION, token);
        }
        let request = request.body(Vec::new());
        let request = request.map_err(|error| Error::Refused(format!("`{url}`: {error}")))?;
        let response = self.send(request).await?;
        let unexpected = format!("{url} responded with {}", response.status());
        match response.status() {
            http::StatusCode::OK => serde_json::from_slice(response.body()).map_err(|error| {
                Error::Unavailable(format!("{url} sent an unexpected document: {error}"))
            }),
            http::StatusCode::UNAUTHORIZED | http::StatusCode::FORBIDDEN => {
                Err(Error::Forbidden(unexpected))
            }
            _ => Err(Error::Unavailable(unexpected)),
        }
    }

    pub(crate) async fn send(
        &self,
        request: http::Request<Vec<u8>>,
    ) -> Result<http::Response<Vec<u8>>, Error> {
        let failed = |error: reqwest::Error| Error::Unavailable(with_causes(&error));
        let url = secure_url(&request.uri().to_string()).map_err(Error::Refused)?;
        let (parts, body) = request.into_parts();
        let request = self
            .client
            .request(parts.method, url)
            .headers(parts.headers);
        let mut received = request.body(body).send().await.map_err(failed)?;
        let mut response = http::Response::new(Vec::new());
        *response.status_mut() = received.status();
        *response.headers_mut() = received.headers().clone();
        while let Some(chunk) = received.chunk().await.map_err(failed)? {
            if response.body().len() + chunk.len() > BODY_BYTES_MAX {
                let why = format!("{} sent more than {BODY_BYTES_MAX} bytes", parts.uri);
                return Err(Error::Unavailable(why));
            }
            response.body_mut().extend_from_slice(&chunk);
        }
        Ok(response)
    }
}

impl<'c> oauth2::AsyncHttpClient<'c> for HttpClient {
    type Error = Error;
    type Future = futures::future::BoxFuture<'c, Result<oauth2::HttpResponse, Error>>;

    fn call(&'c self, request: oauth2::HttpRequest) -> Self::Future {
        Box::pin(self.send(request))
    }
}
