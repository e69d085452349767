//! A provider's discovery document.

use serde::Deserialize;

use crate::http_client::{Error, HttpClient};

#[derive(Debug, Deserialize)]
pub(crate) struct Discovery {
    issuer: String,
    pub jwks_uri: String,
    pub token_endpoint: Option<String>,
    pub device_authorization_endpoint: Option<String>,
    pub revocation_endpoint: Option<String>,
}

impl Discovery {
    pub async fn fetch(http: &HttpClient, issuer: &str) -> Result<Self, Error> {
        let base = issuer.trim_end_matches('/');
        let url = format!("{base}/.well-known/openid-configuration");
        let found: Discovery = http.get(&url).await?;
        match found.issuer == issuer {
            true => Ok(found),
            false => Err(Error::Refused(format!(
                "the provider at {issuer} calls itself {:?}: use exactly that URL",
                found.issuer
            ))),
        }
    }
}
