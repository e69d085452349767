//! Verifies a token against the issuer that it names.

use std::time::Duration;

use futures::future::join_all;
use jsonwebtoken::dangerous::insecure_decode_claims;
use jsonwebtoken::{AlgorithmFamily, Header};
use serde::Deserialize;

use crate::config::{Config, SignIn};
use crate::http_client::Error;
use crate::issuer::Issuer;
use crate::rules::Identity;

/// A key that the provider withdraws stops working within this time.
const REFRESH: Duration = Duration::from_secs(300);
/// Until the first fetch succeeds. The console needs the provider's endpoints before any token asks for a key.
const RETRY: Duration = Duration::from_secs(15);

/// All trusted issuers.
pub struct Verifier {
    issuers: Vec<Issuer>,
}

/// Why a token is not accepted. The caller sees this.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    /// Its content or form.
    #[error("the sign-in token was refused: {0}")]
    Invalid(String),
    /// No known key has signed it.
    #[error("the sign-in token was refused: its signature matches none of the issuer's keys")]
    UnknownKey,
    /// It needs a key that cannot be fetched.
    #[error("the keys of issuer `{0}` cannot be fetched: try again, or see the server's log")]
    Unavailable(String),
    /// As `Unavailable`, but trying again will not help.
    #[error("the keys of issuer `{0}` cannot be fetched: {1}")]
    Misconfigured(String, &'static str),
}

/// Whether a bearer token is meant as a JWT. Muster's own operator tokens have no dots.
pub fn is_jwt(token: &str) -> bool {
    token.starts_with("ey") && token.matches('.').count() == 2
}

impl Verifier {
    /// Reads the CA files. It has no keys before [`Verifier::start`].
    pub fn new(config: Config) -> Result<Self, String> {
        crate::crypto::install();
        let issuers = config.issuers.into_iter().enumerate();
        let issuers = issuers
            .map(|(at, config)| Issuer::new(config).map_err(|why| format!("issuers[{at}]: {why}")));
        Ok(Verifier {
            issuers: issuers.collect::<Result<_, _>>()?,
        })
    }

    /// Fetches all keys, and fails only if a provider calls itself by another URL. Any other failure is logged, so that
    /// agents and tokens do not depend on a provider.
    pub async fn start(&self) -> Result<(), String> {
        for Issuer { config, .. } in &self.issuers {
            if config.has_mutable_names() {
                tracing::warn!(
                    issuer = config.name,
                    claim = config.name_claim(),
                    "Entra ID lets this claim change, and a renamed person can approve their own revision: set `nameClaim: oid`"
                );
            }
        }
        let outcomes = join_all(self.issuers.iter().map(refresh)).await;
        for (at, outcome) in outcomes.into_iter().enumerate() {
            if let Err(Error::Refused(why)) = outcome {
                return Err(format!("issuers[{at}].url: {why}"));
            }
        }
        Ok(())
    }

    /// Keeps the keys current until dropped.
    pub async fn run(&self) {
        join_all(self.issuers.iter().map(keep_current)).await;
    }

    /// Verifies with the keys in memory.
    pub fn verify(&self, token: &str) -> Result<Identity, Refusal> {
        let (issuer, header) = self.issuer_of(token)?;
        issuer.verify(token, &header)
    }

    /// As [`Verifier::verify`], but fetches the issuer's keys if none of them fits.
    pub async fn verify_fetching(&self, token: &str) -> Result<Identity, Refusal> {
        let (issuer, header) = self.issuer_of(token)?;
        let name = || issuer.config.name.clone();
        match issuer.verify(token, &header) {
            Err(Refusal::UnknownKey) => match refresh(issuer).await {
                Ok(()) => issuer.verify(token, &header),
                Err(Error::Unavailable(_)) => Err(Refusal::Unavailable(name())),
                Err(Error::Forbidden(_)) => Err(Refusal::Misconfigured(
                    name(),
                    "it denies Muster access; ask an admin to check its `tokenFile` in --sso-config",
                )),
                Err(Error::Refused(_)) => Err(Refusal::Misconfigured(
                    name(),
                    "it calls itself by another URL; ask an admin to check its `url` in --sso-config",
                )),
            },
            verified => verified,
        }
    }

    /// How people sign in; none if only workloads do.
    pub fn sign_in(&self) -> Option<SignIn> {
        let mut issuers = self.issuers.iter();
        issuers.find_map(|issuer| issuer.config.sign_in())
    }

    /// The origins that the console calls during sign-in.
    pub fn origins(&self) -> Vec<String> {
        let issuers = self.issuers.iter();
        let for_people = issuers.filter(|issuer| issuer.config.sign_in().is_some());
        for_people.flat_map(Issuer::origins).collect()
    }

    /// The unverified `iss` claim only chooses among the configured issuers; nothing in a token is ever fetched.
    fn issuer_of(&self, token: &str) -> Result<(&Issuer, Header), Refusal> {
        #[derive(Deserialize)]
        struct Claimed {
            iss: String,
        }
        let invalid = |why: &str| Refusal::Invalid(why.to_owned());
        let header = jsonwebtoken::decode_header(token).ok();
        let header = header
            .filter(|header| !AlgorithmFamily::Hmac.algorithms().contains(&header.alg))
            .ok_or_else(|| invalid("it is not signed with a supported public-key algorithm"))?;
        let claimed: Claimed =
            insecure_decode_claims(token).map_err(|_| invalid("it names no issuer"))?;
        let mut issuers = self.issuers.iter();
        let issuer = issuers.find(|issuer| issuer.config.url == claimed.iss);
        let issuer = issuer.ok_or_else(|| invalid("its issuer is not in --sso-config"))?;
        Ok((issuer, header))
    }
}

async fn keep_current(issuer: &Issuer) {
    loop {
        tokio::time::sleep(if issuer.has_keys() { REFRESH } else { RETRY }).await;
        let _logged = refresh(issuer).await;
    }
}

async fn refresh(issuer: &Issuer) -> Result<(), Error> {
    let outcome = issuer.refresh().await;
    if let Err(error) = &outcome {
        tracing::warn!(issuer = issuer.config.name, %error, "cannot fetch the issuer's keys");
    }
    outcome
}
