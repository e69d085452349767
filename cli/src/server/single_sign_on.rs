//! Accepts JWTs beside Muster's own tokens, and tells clients how to sign in.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, anyhow};
use axum::Router;
use gateway::{Access, Denied, Operator};
use sso::{Refusal, Verifier};
use tokio_util::sync::CancellationToken;
use tonic::Status;

#[derive(clap::Args, Clone, Debug)]
pub struct SsoArgs {
    /// YAML file of OpenID Connect issuers and the roles that their groups and claims give; needs --require-tokens
    #[arg(
        long,
        env = "MUSTER_SSO_CONFIG",
        value_name = "FILE",
        requires = "require_tokens"
    )]
    sso_config: Option<PathBuf>,
}

/// Muster's tokens, and the issuers if there are any.
#[derive(Clone)]
pub struct WithSso<A> {
    tokens: A,
    verifier: Option<Arc<Verifier>>,
}

impl SsoArgs {
    /// Reads and checks the file, without contacting an issuer.
    pub fn read(&self) -> anyhow::Result<Option<Verifier>> {
        let Some(path) = &self.sso_config else {
            return Ok(None);
        };
        let context = || format!("--sso-config {}", path.display());
        let text = std::fs::read_to_string(path).with_context(context)?;
        let verifier = sso::Config::parse(&text).and_then(Verifier::new);
        let verifier = verifier.map_err(|why| anyhow!(why));
        verifier.map(Some).with_context(context)
    }

    /// Fetches the issuers' keys, and keeps them current until `stop` is cancelled.
    pub async fn start<A>(&self, tokens: A, stop: CancellationToken) -> anyhow::Result<WithSso<A>> {
        let verifier = self.read()?.map(Arc::new);
        if let Some(verifier) = verifier.clone() {
            let started = verifier.start().await;
            started.map_err(|why| anyhow!("--sso-config: {why}"))?;
            let refreshing = supervise::task("sso-keys", async move { verifier.run().await });
            tokio::spawn(stop.run_until_cancelled_owned(refreshing));
        }
        Ok(WithSso { tokens, verifier })
    }
}

impl<A> WithSso<A> {
    /// The console and the sign-in settings, with their paths, which need no token.
    pub fn pages(&self) -> (Router, Vec<String>) {
        let verifier = self.verifier.clone();
        let settings = verifier.as_ref().and_then(|verifier| verifier.sign_in());
        let settings = move || std::future::ready(axum::Json(settings.clone()));
        let origins = move || verifier.iter().flat_map(|it| it.origins()).collect();
        let router =
            muster_console::router(origins).route(sso::SIGN_IN_PATH, axum::routing::get(settings));
        let mut paths = muster_console::paths();
        paths.push(sso::SIGN_IN_PATH.to_owned());
        (router, paths)
    }

    fn jwt<'a>(&self, bearer: Option<&'a str>) -> Option<(&Verifier, &'a str)> {
        let jwt = bearer.filter(|bearer| sso::is_jwt(bearer));
        self.verifier.as_deref().zip(jwt)
    }
}

fn granted(identity: sso::Identity) -> Operator {
    Operator::granted(identity.name, identity.grants.to_string())
}

impl<A: Access> Access for WithSso<A> {
    fn agent(&self, bearer: Option<&str>) -> Result<String, Denied> {
        self.tokens.agent(bearer)
    }

    fn operator(&self, bearer: Option<&str>) -> Result<Operator, Denied> {
        let Some((verifier, jwt)) = self.jwt(bearer) else {
            return self.tokens.operator(bearer);
        };
        verifier.verify(jwt).map(granted).map_err(|_| Denied)
    }

    async fn reconsider(&self, bearer: Option<&str>) -> Option<Result<Operator, Status>> {
        let (verifier, jwt) = self.jwt(bearer)?;
        Some(match verifier.verify_fetching(jwt).await {
            Ok(identity) => Ok(granted(identity)),
            Err(why @ Refusal::Unavailable(_)) => Err(Status::unavailable(why.to_string())),
            Err(why) => Err(Status::unauthenticated(why.to_string())),
        })
    }

    fn tokens_required(&self) -> bool {
        self.tokens.tokens_required()
    }

    fn is_known(&self) -> bool {
        self.tokens.is_known()
    }

    fn denied(&self, listener: &'static str, peer: std::net::IpAddr) {
        self.tokens.denied(listener, peer);
    }

    fn misused(&self, listener: &'static str, peer: std::net::IpAddr, cause: &'static str) {
        self.tokens.misused(listener, peer, cause);
    }
}
