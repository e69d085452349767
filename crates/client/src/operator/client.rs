//! The gRPC connection to the operator API, with credentials and retries.
//!
//! Retries are safe because a request that changes state carries an idempotency key.

mod token;

use std::cell::Cell;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use parking_lot::RwLock;
use proto::api::admin_service_client::AdminServiceClient;
use proto::api::agent_service_client::AgentServiceClient;
use proto::api::authoring_service_client::AuthoringServiceClient;
use proto::api::cluster_service_client::ClusterServiceClient;
use proto::api::coverage_service_client::CoverageServiceClient;
use proto::api::family_service_client::FamilyServiceClient;
use proto::api::governance_service_client::GovernanceServiceClient;
use proto::api::notification_service_client::NotificationServiceClient;
use proto::api::overlay_service_client::OverlayServiceClient;
use proto::api::proof_service_client::ProofServiceClient;
use proto::api::rollout_service_client::RolloutServiceClient;
use proto::api::secret_service_client::SecretServiceClient;
use proto::api::tenant_service_client::TenantServiceClient;
use proto::api::upgrade_service_client::UpgradeServiceClient;
use proto::api::usage_service_client::UsageServiceClient;
use sso::device::Session;
use token::{Bearer, Source, bearer};
use tonic::codec::CompressionEncoding;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use crate::connection::Connection;
use crate::contexts;
use crate::exit::{Code, Failure};
use crate::operator::address::{endpoint, refuse_clear_token};
use crate::operator::diagnose::{oversized, refused, unreachable};
use crate::operator::session::{Saved, until_refresh};
use crate::output::notice;

/// Backoff between attempts. The total is longer than a failover, which takes up to 4.5 s.
const BACKOFF: [Duration; 4] = [
    Duration::from_millis(200),
    Duration::from_millis(800),
    Duration::from_secs(2),
    Duration::from_secs(2),
];

/// After this long without a response, a notice on stderr says that the call is still running.
const SLOW_CALL: Duration = Duration::from_secs(6);

/// Enough for a page of 1,000 agents, or a preview of large configs.
const RESPONSE_BYTES_MAX: usize = 64 << 20;

type Transport = InterceptedService<Channel, Credentials>;

/// A generated gRPC client that can be created on the shared connection.
pub trait Service {
    fn on(transport: Transport) -> Self;
}

macro_rules! services {
    ($($alias:ident = $client:ident,)*) => {$(
        pub type $alias = $client<Transport>;

        impl Service for $alias {
            fn on(transport: Transport) -> Self {
                $client::new(transport)
                    .max_decoding_message_size(RESPONSE_BYTES_MAX)
                    .accept_compressed(CompressionEncoding::Gzip)
            }
        }
    )*};
}

services! {
    Admin = AdminServiceClient,
    Agents = AgentServiceClient,
    Authoring = AuthoringServiceClient,
    Cluster = ClusterServiceClient,
    Coverage = CoverageServiceClient,
    Families = FamilyServiceClient,
    Governance = GovernanceServiceClient,
    Notifications = NotificationServiceClient,
    Overlays = OverlayServiceClient,
    Secrets = SecretServiceClient,
    Tenants = TenantServiceClient,
    Proof = ProofServiceClient,
    Rollouts = RolloutServiceClient,
    Upgrades = UpgradeServiceClient,
    Usage = UsageServiceClient,
}

pub struct Client {
    server: String,
    channel: Channel,
    credentials: Credentials,
    source: Source,
}

/// Adds the local user name and the bearer token to every request.
#[derive(Clone)]
pub struct Credentials {
    user: Option<MetadataValue<Ascii>>,
    authorization: Arc<RwLock<Bearer>>,
}

impl Client {
    pub async fn connect(connection: &Connection) -> Result<Self, Failure> {
        let connection = &contexts::resolve(connection)?;
        let endpoint = endpoint(connection)?;
        let (source, credentials) = (Source::of(connection), Credentials::new());
        if let Source::SignIn(saved) = &source {
            let session = saved.current().await?;
            credentials.sign_in(&session);
            let (credentials, saved) = (credentials.clone(), saved.clone());
            // A thread, because the single-threaded runtime is blocked during a confirmation prompt.
            std::thread::spawn(move || credentials.renew(&saved, session));
        } else {
            credentials.set(Box::pin(source.read()).await?);
        }
        if credentials.authorization().is_some() {
            refuse_clear_token(connection.server())?;
        }
        let channel = Box::pin(super::proxy::connect(&endpoint))
            .await
            .map_err(|error| unreachable(connection.server(), &error))?;
        Ok(Client {
            server: connection.server().to_owned(),
            channel,
            credentials,
            source,
        })
    }

    /// Whether the token comes from `muster login`.
    pub fn is_signed_in(&self) -> bool {
        matches!(self.source, Source::SignIn(_))
    }

    /// The token that the next call sends.
    pub fn token(&self) -> Bearer {
        self.credentials.authorization()
    }

    /// Reads the token from its source again. Returns whether it differs from the `refused` one.
    pub async fn renew(&self, refused: &Bearer) -> Result<bool, Failure> {
        if !self.source.is_renewable() {
            return Ok(false);
        }
        let token = Box::pin(self.source.read()).await?;
        let is_new = token.is_some() && token != *refused;
        if is_new {
            self.credentials.set(token);
        }
        Ok(is_new)
    }

    /// Like [`Client::renew`], but retries for a few seconds, in case the token file is being rewritten.
    pub async fn await_renewal(&self, refused: &Bearer) -> Result<bool, Failure> {
        for pause in BACKOFF.iter().filter(|_| self.source.is_renewable()) {
            if matches!(self.renew(refused).await, Ok(true)) {
                return Ok(true);
            }
            tokio::time::sleep(*pause).await;
        }
        self.renew(refused).await
    }

    /// Calls an RPC, such as `Agents::list_agents`. Retries while the server is unavailable, and once with a renewed
    /// token. `action` completes the error message "cannot …".
    pub async fn call<S: Service, R: Clone, T>(
        &self,
        action: &str,
        rpc: impl AsyncFn(&mut S, R) -> Result<Response<T>, Status>,
        request: &R,
    ) -> Result<T, Failure> {
        let response = Cell::new(None);
        let call = || -> Attempt {
            Box::pin(async {
                response.set(Some(rpc(&mut self.service(), request.clone()).await?));
                Ok(())
            })
        };

        self.until_answered(action, &call).await?;
        let response = response.take().expect("a successful attempt stores it");
        Ok(response.into_inner())
    }

    /// The part of [`Client::call`] that is the same for every RPC, and so is compiled once.
    fn until_answered<'a>(
        &'a self,
        action: &'a str,
        call: &'a dyn Fn() -> Attempt<'a>,
    ) -> LocalBoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            let mut renewed = false;
            loop {
                let token = self.token();
                let Err(status) = self.attempt(action, call).await else {
                    return Ok(());
                };

                let may_renew = status.code() == tonic::Code::Unauthenticated && !renewed;
                if !(may_renew && self.renew(&token).await?) {
                    return Err(self.failure(action, &status));
                }
                renewed = true;
            }
        })
    }

    async fn attempt<'a>(
        &self,
        action: &str,
        call: &dyn Fn() -> Attempt<'a>,
    ) -> Result<(), Status> {
        let mut call = async || call().await;
        let mut call = pin!(with_retries(&mut call));
        match tokio::time::timeout(SLOW_CALL, &mut call).await {
            Ok(result) => result,
            Err(_) => {
                notice(format!(
                    "still trying to {action}: {} has not responded yet",
                    self.server
                ));
                call.await
            }
        }
    }

    /// Turns an RPC error into a message, with a hint that fits the kind of token in use.
    pub fn failure(&self, action: &str, status: &Status) -> Failure {
        let authorization = self.credentials.authorization();
        let bearer = authorization.as_ref().and_then(|value| value.to_str().ok());
        if let Some(failure) = oversized(action, status, bearer.map_or(0, str::len)) {
            return failure;
        }
        if status.code() == tonic::Code::Unauthenticated
            && authorization.is_none()
            && let Some(why) = self.source.why_empty()
        {
            return Failure::new(Code::Permission, format!("cannot {action}: {why}"))
                .hint("the server requires a token: check the step that should have supplied it");
        }
        if bearer.is_some_and(|bearer| sso::is_jwt(bearer.trim_start_matches("Bearer "))) {
            // The default hints suggest `muster tokens create`, which does not help with a single sign-on token.
            let failure = Failure::from_status(action, status);
            match status.code() {
                tonic::Code::Unauthenticated if self.is_signed_in() => {
                    return failure.hint("run `muster login`");
                }
                tonic::Code::Unauthenticated => return failure,
                tonic::Code::PermissionDenied => {
                    return failure.hint("`muster whoami` shows your roles");
                }
                _ => {}
            }
        }
        let with_token = authorization.is_some();
        refused(action, status, &self.server, with_token)
    }

    /// A client without retries, for streams and best-effort calls.
    pub fn service<S: Service>(&self) -> S {
        let credentials = self.credentials.clone();
        S::on(InterceptedService::new(self.channel.clone(), credentials))
    }
}

impl Credentials {
    fn new() -> Self {
        let user = std::env::var("USER")
            .ok()
            .filter(|user| !user.is_empty())
            .and_then(|user| user.parse().ok());
        Credentials {
            user,
            authorization: Arc::default(),
        }
    }

    fn authorization(&self) -> Bearer {
        self.authorization.read().clone()
    }

    fn set(&self, token: Bearer) {
        *self.authorization.write() = token;
    }

    fn sign_in(&self, session: &Session) {
        self.set(bearer(&session.id_token).unwrap_or_default());
    }

    /// Refreshes the sign-in until the process exits. Errors are ignored here; the next RPC then fails as unauthenticated.
    fn renew(&self, saved: &Saved, mut session: Session) {
        loop {
            std::thread::sleep(until_refresh(&session));
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build();
            if let Ok(Ok(renewed)) = runtime.map(|it| it.block_on(saved.current())) {
                self.sign_in(&renewed);
                session = renewed;
            }
        }
    }
}

impl Interceptor for Credentials {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(user) = &self.user {
            request.metadata_mut().insert("muster-user", user.clone());
        }
        if let Some(authorization) = self.authorization() {
            request
                .metadata_mut()
                .insert("authorization", authorization);
        }
        Ok(request)
    }
}

/// One try of an RPC, whose response is stored elsewhere.
type Attempt<'a> = LocalBoxFuture<'a, Result<(), Status>>;

async fn with_retries<T>(call: &mut impl AsyncFnMut() -> Result<T, Status>) -> Result<T, Status> {
    for pause in BACKOFF {
        match call().await {
            Err(status) if status.code() == tonic::Code::Unavailable => {
                tokio::time::sleep(pause).await
            }
            result => return result,
        }
    }
    call().await
}

/// The server applies a change only once for each key, however often the request is retried.
pub fn idempotency_key() -> String {
    uuid::Uuid::now_v7().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_connection as connection;

    #[tokio::test]
    async fn only_unavailable_is_retried() {
        let mut calls = 0;
        let mut call = async || {
            calls += 1;
            if calls == 1 {
                Err(Status::unavailable("no leader"))
            } else {
                Ok(Response::new(7))
            }
        };
        assert_eq!(with_retries(&mut call).await.unwrap().into_inner(), 7);
        let mut calls = 0;
        let refused: Result<Response<()>, _> = with_retries(&mut async || {
            calls += 1;
            Err(Status::not_found("no x"))
        })
        .await;
        assert_eq!(
            (refused.unwrap_err().code(), calls),
            (tonic::Code::NotFound, 1)
        );
    }

    #[tokio::test]
    async fn refused_connection_is_unreachable() {
        let failure = Client::connect(&connection("--server http://127.0.0.1:1"))
            .await
            .err()
            .unwrap();
        assert_eq!(failure.code(), Code::Unreachable);
    }

    #[tokio::test]
    async fn a_call_outlasts_a_failover() {
        let elected = tokio::time::Instant::now() + Duration::from_millis(4_500);
        let mut call = async || match tokio::time::Instant::now() < elected {
            true => Err(Status::unavailable("no leader")),
            false => Ok(Response::new(())),
        };
        assert!(with_retries(&mut call).await.is_ok());
    }
}
