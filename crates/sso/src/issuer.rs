//! One trusted issuer and its current keys.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::{Jwk, PublicKeyUse};
use jsonwebtoken::{AlgorithmFamily, DecodingKey, Header, Validation};
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::config::IssuerConfig;
use crate::discovery::Discovery;
use crate::http_client::{Error, HttpClient, secure_url};
use crate::rules::{Identity, identify};
use crate::verifier::Refusal;

/// Allowed difference between the issuer's clock and ours.
const CLOCK_SKEW_S: u64 = 30;
/// Least time between fetches, since anyone can send a token with an unknown key ID.
const FETCH_INTERVAL: Duration = Duration::from_secs(2);
const KEYS_MAX: usize = 100;

pub(crate) struct Issuer {
    pub config: IssuerConfig,
    http: HttpClient,
    published: ArcSwapOption<Published>,
    /// When the last fetch began, and how it ended.
    last_fetch: Mutex<Option<(Instant, Result<(), Error>)>>,
}

struct Published {
    discovery: Discovery,
    keys: Vec<(Option<String>, DecodingKey)>,
}

/// Keys stay JSON here, so that one of an unknown type does not spoil the others.
#[derive(Deserialize)]
struct KeySet {
    keys: Vec<Value>,
}

impl Issuer {
    pub fn new(config: IssuerConfig) -> Result<Self, String> {
        let roots = config.ca_file.as_ref().map(|path| {
            std::fs::read(path).map_err(|error| format!("caFile {}: {error}", path.display()))
        });
        let http = HttpClient::new(&config.url, roots.transpose()?.as_deref());
        let http = http.and_then(|http| http.with_token_file(config.token_file.clone()));
        Ok(Issuer {
            http: http.map_err(|error| error.to_string())?,
            config,
            published: ArcSwapOption::empty(),
            last_fetch: Mutex::new(None),
        })
    }

    /// Fetches the keys. Concurrent callers share a fetch, and a failure keeps the old keys.
    pub async fn refresh(&self) -> Result<(), Error> {
        let asked = Instant::now();
        let mut last = self.last_fetch.lock().await;
        match last.as_ref() {
            Some((began, outcome)) if *began >= asked => return outcome.clone(),
            Some((began, _)) => tokio::time::sleep_until(*began + FETCH_INTERVAL).await,
            None => {}
        }
        let began = Instant::now();
        // Recorded first, so that the interval also holds if this caller goes away during the fetch.
        let cancelled = Error::Unavailable("the request for keys was cancelled".to_owned());
        *last = Some((began, Err(cancelled)));
        let fetched = self.fetch().await;
        let outcome = fetched.map(|published| self.published.store(Some(Arc::new(published))));
        *last = Some((began, outcome.clone()));
        outcome
    }

    /// Whether a fetch has ever succeeded.
    pub fn has_keys(&self) -> bool {
        self.published.load().is_some()
    }

    async fn fetch(&self) -> Result<Published, Error> {
        let discovery = Discovery::fetch(&self.http, &self.config.url).await?;
        // A bad `jwks_uri` is the provider's fault, and no reason to stop the server.
        let set: KeySet = match self.http.get(&discovery.jwks_uri).await {
            Err(Error::Refused(why)) => return Err(Error::Unavailable(format!("jwks_uri: {why}"))),
            fetched => fetched?,
        };
        let keys = set.keys.into_iter().filter_map(signing_key);
        let keys = keys.take(KEYS_MAX).collect();
        Ok(Published { discovery, keys })
    }

    pub fn verify(&self, token: &str, header: &Header) -> Result<Identity, Refusal> {
        let mut validation = Validation::new(header.alg);
        validation.set_issuer(&[&self.config.url]);
        validation.set_audience(&self.config.audiences());
        validation.set_required_spec_claims(&["exp", "iss", "aud", "sub"]);
        validation.validate_nbf = true;
        validation.leeway = CLOCK_SKEW_S;
        let published = self.published.load();
        let keys = published.iter().flat_map(|published| &published.keys);
        let fitting = keys.filter(|(id, key)| {
            key.family().algorithms().contains(&header.alg)
                && (header.kid.is_none() || header.kid == *id)
        });
        for (_, key) in fitting {
            let error = match jsonwebtoken::decode::<Value>(token, key, &validation) {
                Ok(data) => return identify(&self.config, &data.claims).map_err(Refusal::Invalid),
                Err(error) => error,
            };
            return Err(Refusal::Invalid(match error.kind() {
                ErrorKind::InvalidSignature => continue,
                ErrorKind::ExpiredSignature => "it has expired".to_owned(),
                ErrorKind::ImmatureSignature => "it is not valid yet".to_owned(),
                ErrorKind::InvalidAudience => "it was issued for another audience".to_owned(),
                ErrorKind::MissingRequiredClaim(claim) => format!("it has no `{claim}` claim"),
                _ => "it is malformed".to_owned(),
            }));
        }
        Err(Refusal::UnknownKey)
    }

    /// The origins that a browser calls during sign-in.
    pub fn origins(&self) -> Vec<String> {
        let published = self.published.load();
        let endpoints = published.iter().flat_map(|published| {
            let discovery = &published.discovery;
            let token = discovery.token_endpoint.iter();
            token.chain(&discovery.revocation_endpoint)
        });
        let urls = endpoints.chain([&self.config.url]);
        let urls = urls.flat_map(|url| secure_url(url));
        let mut origins: Vec<_> = urls.map(|url| url.origin().ascii_serialization()).collect();
        // They go into a header in which other characters have a meaning.
        let is_plain = |c: char| c.is_ascii_alphanumeric() || ":/.-_[]".contains(c);
        origins.retain(|origin| origin.chars().all(is_plain));
        origins.sort();
        origins.dedup();
        origins
    }
}

fn signing_key(json: Value) -> Option<(Option<String>, DecodingKey)> {
    let jwk: Jwk = serde_json::from_value(json).ok()?;
    let key = DecodingKey::from_jwk(&jwk).ok()?;
    let signs = matches!(
        jwk.common.public_key_use,
        None | Some(PublicKeyUse::Signature)
    );
    (signs && key.family() != AlgorithmFamily::Hmac).then_some((jwk.common.key_id, key))
}
