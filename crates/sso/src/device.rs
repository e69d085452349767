//! The client side: the device flow (RFC 8628), refresh and revocation.

use jsonwebtoken::dangerous::insecure_decode_claims;
use oauth2::basic::{
    BasicErrorResponse, BasicRevocationErrorResponse, BasicTokenIntrospectionResponse,
    BasicTokenType,
};
use oauth2::url::form_urlencoded;
use oauth2::{
    ClientId, DeviceAuthorizationUrl, ErrorResponse, PkceCodeChallenge, RefreshToken,
    RequestTokenError, Scope, StandardDeviceAuthorizationResponse, StandardRevocableToken,
    StandardTokenResponse, TokenResponse, TokenUrl,
};
use serde::{Deserialize, Serialize};

use crate::config::SignIn;
use crate::discovery::Discovery;
use crate::http_client::{Error, HttpClient, secure_url};

#[derive(Debug, Serialize, Deserialize)]
struct IdToken {
    id_token: Option<String>,
}

impl oauth2::ExtraTokenFields for IdToken {}

type Issued = StandardTokenResponse<IdToken, BasicTokenType>;
type Client = oauth2::Client<
    BasicErrorResponse,
    Issued,
    BasicTokenIntrospectionResponse,
    StandardRevocableToken,
    BasicRevocationErrorResponse,
>;

/// A person's sign-in.
#[derive(Clone, Serialize, Deserialize)]
pub struct Session {
    issuer: String,
    client_id: String,
    /// The bearer token for Muster.
    pub id_token: String,
    refresh_token: Option<String>,
}

/// Where the person confirms the sign-in. The texts come from the provider.
pub struct Prompt<'a> {
    /// To open in any browser.
    pub url: &'a str,
    /// To enter or compare there.
    pub code: &'a str,
}

struct Provider {
    http: HttpClient,
    discovery: Discovery,
}

impl Provider {
    async fn discover(issuer: &str) -> Result<Self, Error> {
        let http = HttpClient::new(issuer, None)?;
        let discovery = Discovery::fetch(&http, issuer).await?;
        Ok(Provider { http, discovery })
    }

    fn token_url(&self) -> Result<TokenUrl, Error> {
        endpoint(self.discovery.token_endpoint.as_deref(), "token").map(TokenUrl::from_url)
    }
}

fn endpoint(url: Option<&str>, what: &str) -> Result<reqwest::Url, Error> {
    let url = url.ok_or_else(|| format!("the provider has no {what} endpoint"));
    url.and_then(secure_url).map_err(Error::Refused)
}

fn failed<T: ErrorResponse + 'static>(error: RequestTokenError<Error, T>) -> Error {
    match error {
        RequestTokenError::Request(error) => error,
        RequestTokenError::ServerResponse(response) => {
            Error::Refused(format!("the provider responded with {response}"))
        }
        other => Error::Unavailable(format!("unexpected response from the provider: {other}")),
    }
}

impl Session {
    /// Shows the prompt and waits until the person confirms or declines, or the code expires.
    pub async fn sign_in(settings: &SignIn, show: impl FnOnce(Prompt<'_>)) -> Result<Self, Error> {
        let provider = Provider::discover(&settings.issuer).await?;
        let device_url = provider.discovery.device_authorization_endpoint.as_deref();
        let device_url = endpoint(device_url, "device authorization")?;
        let client = Client::new(ClientId::new(settings.cli_client_id.clone()))
            .set_device_authorization_url(DeviceAuthorizationUrl::from_url(device_url))
            .set_token_uri(provider.token_url()?);
        // Keycloak requires PKCE here too if the client requires it. Other providers ignore unknown parameters.
        let (challenge, verifier) = PkceCodeChallenge::new_random_sha256();
        let device: StandardDeviceAuthorizationResponse = client
            .exchange_device_code()
            .add_scopes(settings.scopes.iter().cloned().map(Scope::new))
            .add_extra_param("code_challenge", challenge.as_str())
            .add_extra_param("code_challenge_method", challenge.method().as_str())
            .request_async(&provider.http)
            .await
            .map_err(failed)?;
        let complete = device.verification_uri_complete();
        show(Prompt {
            url: complete.map_or(device.verification_uri().as_str(), |url| url.secret()),
            code: device.user_code().secret(),
        });
        let issued = client
            .exchange_device_access_token(&device)
            .add_extra_param("code_verifier", verifier.secret().as_str())
            .request_async(&provider.http, tokio::time::sleep, None)
            .await
            .map_err(failed)?;
        let empty = Session {
            issuer: settings.issuer.clone(),
            client_id: settings.cli_client_id.clone(),
            id_token: String::new(),
            refresh_token: None,
        };
        empty.with(&issued)
    }

    /// Whether the provider gave a refresh token.
    pub fn can_refresh(&self) -> bool {
        self.refresh_token.is_some()
    }

    /// When the ID token expires, in Unix seconds. Unverified: it only decides when to refresh.
    pub fn expires_s(&self) -> u64 {
        let claims = insecure_decode_claims::<serde_json::Value>(&self.id_token);
        let expiry = claims.ok().and_then(|claims| claims["exp"].as_u64());
        expiry.unwrap_or(0)
    }

    /// The session with a new ID token.
    pub async fn refreshed(&self) -> Result<Self, Error> {
        let token = self.refresh_token.clone().map(RefreshToken::new);
        let token =
            token.ok_or_else(|| Error::Refused("the provider gave no refresh token".to_owned()))?;
        let provider = Provider::discover(&self.issuer).await?;
        let client =
            Client::new(ClientId::new(self.client_id.clone())).set_token_uri(provider.token_url()?);
        let issued = client
            .exchange_refresh_token(&token)
            .request_async(&provider.http);
        self.clone().with(&issued.await.map_err(failed)?)
    }

    /// Revokes the refresh token (RFC 7009), if there is one.
    pub async fn revoke(&self) -> Result<(), Error> {
        let Some(token) = &self.refresh_token else {
            return Ok(());
        };
        let provider = Provider::discover(&self.issuer).await?;
        let url = provider.discovery.revocation_endpoint.as_deref();
        let form = form_urlencoded::Serializer::new(String::new())
            .append_pair("token", token)
            .append_pair("token_type_hint", "refresh_token")
            .append_pair("client_id", &self.client_id)
            .finish();
        let request = http::Request::post(endpoint(url, "revocation")?.as_str())
            .header("content-type", "application/x-www-form-urlencoded")
            .body(form.into_bytes())
            .map_err(|error| Error::Refused(error.to_string()))?;
        match provider.http.send(request).await?.status() {
            status if status.is_success() => Ok(()),
            status => Err(Error::Refused(format!(
                "the provider responded with {status}"
            ))),
        }
    }

    fn with(self, issued: &Issued) -> Result<Self, Error> {
        let id_token = issued.extra_fields().id_token.clone();
        let missing = || Error::Refused("the provider sent no ID token".to_owned());
        let rotated = issued.refresh_token().map(|token| token.secret().clone());
        Ok(Session {
            id_token: id_token.ok_or_else(missing)?,
            refresh_token: rotated.or(self.refresh_token),
            ..self
        })
    }
}
