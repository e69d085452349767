//! The connection to the operator API: address, trust, credentials, and what happens when an answer fails.
//!
//! Every change carries an idempotency key, so a call the server was unable to answer is made again with the same key.

mod token;

use std::pin::pin;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use proto::api::admin_service_client::AdminServiceClient;
use proto::api::agent_service_client::AgentServiceClient;
use proto::api::cluster_service_client::ClusterServiceClient;
use proto::api::coverage_service_client::CoverageServiceClient;
use proto::api::family_service_client::FamilyServiceClient;
use proto::api::governance_service_client::GovernanceServiceClient;
use proto::api::notification_service_client::NotificationServiceClient;
use proto::api::proof_service_client::ProofServiceClient;
use proto::api::rollout_service_client::RolloutServiceClient;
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
use crate::exit::{Code, Failure};
use crate::operator::address::{endpoint, is_loopback};
use crate::operator::session::{Saved, until_refresh};
use crate::operator::trouble::{oversized, refused, unreachable};
use crate::output::talk;

/// Waits before a call is made again; about the time in which a partition finds a new leader.
const RETRIES: [Duration; 3] = [
    Duration::from_millis(200),
    Duration::from_millis(800),
    Duration::from_secs(2),
];

/// A person who waits longer is told that the call goes on.
const SILENT: Duration = Duration::from_secs(4);

/// A page of 1,000 agents or a preview of large configs stays below.
const ANSWER_BYTES_MAX: usize = 64 << 20;
type Service = InterceptedService<Channel, Credentials>;

/// One connection, used by all services.
pub struct Client {
    server: String,
    channel: Channel,
    credentials: Credentials,
    source: Source,
}

/// Who asks.
#[derive(Clone)]
pub struct Credentials {
    user: Option<MetadataValue<Ascii>>,
    authorization: Arc<RwLock<Bearer>>,
}

// === impl Client ===

impl Client {
    /// Connects, or says why not.
    pub async fn connect(connection: &Connection) -> Result<Self, Failure> {
        let endpoint = endpoint(connection)?;
        let (source, credentials) = (Source::of(connection), Credentials::new());
        if let Source::SignIn(saved) = &source {
            let session = saved.current().await?;
            credentials.sign_in(&session);
            let (credentials, saved) = (credentials.clone(), saved.clone());
            // Not a task: the command's only thread blocks while it waits for a confirmation.
            std::thread::spawn(move || credentials.renew(&saved, session));
        } else {
            credentials.set(Box::pin(source.read()).await?);
        }
        if credentials.authorization().is_some()
            && endpoint.uri().scheme_str() == Some("http")
            && !is_loopback(&endpoint)
        {
            talk("warning: the token is sent unencrypted; use an https address");
        }
        let channel = endpoint
            .connect()
            .await
            .map_err(|error| unreachable(&connection.server, &error))?;
        Ok(Client {
            server: connection.server.clone(),
            channel,
            credentials,
            source,
        })
    }

    /// Whether it uses the sign-in of `muster login`, whose ID token is replaced while it runs.
    pub fn is_signed_in(&self) -> bool {
        matches!(self.source, Source::SignIn(_))
    }

    /// The token that the next call sends.
    pub fn token(&self) -> Bearer {
        self.credentials.authorization()
    }

    /// Reads the token's source again. Returns whether it now has another token than the `refused` one.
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

    /// As [`Client::renew`], but allows a few seconds for a file that is being rewritten or a command that fails once.
    pub async fn await_renewal(&self, refused: &Bearer) -> Result<bool, Failure> {
        for pause in RETRIES.iter().filter(|_| self.source.is_renewable()) {
            if matches!(self.renew(refused).await, Ok(true)) {
                return Ok(true);
            }
            tokio::time::sleep(*pause).await;
        }
        self.renew(refused).await
    }

    /// Makes a call, again while the server is briefly unavailable, and once more with a renewed token. `doing`
    /// completes "cannot …".
    pub async fn call<T>(
        &self,
        doing: &str,
        mut call: impl AsyncFnMut() -> Result<Response<T>, Status>,
    ) -> Result<T, Failure> {
        let mut renewed = false;
        loop {
            let token = self.token();
            let status = match self.attempt(doing, &mut call).await {
                Ok(response) => return Ok(response.into_inner()),
                Err(status) => status,
            };
            let may_renew = status.code() == tonic::Code::Unauthenticated && !renewed;
            if !(may_renew && self.renew(&token).await?) {
                return Err(self.failure(doing, &status));
            }
            renewed = true;
        }
    }

    async fn attempt<T>(
        &self,
        doing: &str,
        call: &mut impl AsyncFnMut() -> Result<Response<T>, Status>,
    ) -> Result<Response<T>, Status> {
        let mut call = pin!(patiently(call));
        match tokio::time::timeout(SILENT, &mut call).await {
            Ok(answered) => answered,
            Err(_) => {
                talk(format!(
                    "still trying to {doing}: {} has not answered yet",
                    self.server
                ));
                call.await
            }
        }
    }

    /// What the server answered while this client tried to `doing`.
    pub fn failure(&self, doing: &str, status: &Status) -> Failure {
        let authorization = self.credentials.authorization();
        let bearer = authorization.as_ref().and_then(|value| value.to_str().ok());
        if let Some(failure) = oversized(doing, status, bearer.map_or(0, str::len)) {
            return failure;
        }
        if status.code() == tonic::Code::Unauthenticated
            && authorization.is_none()
            && let Some(why) = self.source.why_empty()
        {
            return Failure::new(Code::Permission, format!("cannot {doing}: {why}"))
                .hint("the server requires a token: check the step that should have supplied it");
        }
        if bearer.is_some_and(|bearer| sso::is_jwt(bearer.trim_start_matches("Bearer "))) {
            // The usual hints are about Muster's own tokens.
            let failure = Failure::from_status(doing, status);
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
        refused(doing, status, &self.server, with_token)
    }

    pub fn agents(&self) -> AgentServiceClient<Service> {
        AgentServiceClient::with_interceptor(self.channel.clone(), self.credentials.clone())
            .max_decoding_message_size(ANSWER_BYTES_MAX)
            .accept_compressed(CompressionEncoding::Gzip)
    }

    pub fn families(&self) -> FamilyServiceClient<Service> {
        FamilyServiceClient::with_interceptor(self.channel.clone(), self.credentials.clone())
            .max_decoding_message_size(ANSWER_BYTES_MAX)
            .accept_compressed(CompressionEncoding::Gzip)
    }

    pub fn rollouts(&self) -> RolloutServiceClient<Service> {
        RolloutServiceClient::with_interceptor(self.channel.clone(), self.credentials.clone())
            .max_decoding_message_size(ANSWER_BYTES_MAX)
            .accept_compressed(CompressionEncoding::Gzip)
    }

    pub fn governance(&self) -> GovernanceServiceClient<Service> {
        GovernanceServiceClient::with_interceptor(self.channel.clone(), self.credentials.clone())
            .max_decoding_message_size(ANSWER_BYTES_MAX)
            .accept_compressed(CompressionEncoding::Gzip)
    }

    pub fn cluster(&self) -> ClusterServiceClient<Service> {
        ClusterServiceClient::with_interceptor(self.channel.clone(), self.credentials.clone())
            .max_decoding_message_size(ANSWER_BYTES_MAX)
            .accept_compressed(CompressionEncoding::Gzip)
    }

    pub fn usage(&self) -> UsageServiceClient<Service> {
        UsageServiceClient::with_interceptor(self.channel.clone(), self.credentials.clone())
            .max_decoding_message_size(ANSWER_BYTES_MAX)
            .accept_compressed(CompressionEncoding::Gzip)
    }

    pub fn coverage(&self) -> CoverageServiceClient<Service> {
        CoverageServiceClient::with_interceptor(self.channel.clone(), self.credentials.clone())
            .max_decoding_message_size(ANSWER_BYTES_MAX)
            .accept_compressed(CompressionEncoding::Gzip)
    }

    pub fn proof(&self) -> ProofServiceClient<Service> {
        ProofServiceClient::with_interceptor(self.channel.clone(), self.credentials.clone())
            .max_decoding_message_size(ANSWER_BYTES_MAX)
            .accept_compressed(CompressionEncoding::Gzip)
    }

    pub fn notifications(&self) -> NotificationServiceClient<Service> {
        NotificationServiceClient::with_interceptor(self.channel.clone(), self.credentials.clone())
            .max_decoding_message_size(ANSWER_BYTES_MAX)
            .accept_compressed(CompressionEncoding::Gzip)
    }

    pub fn admin(&self) -> AdminServiceClient<Service> {
        AdminServiceClient::with_interceptor(self.channel.clone(), self.credentials.clone())
            .max_decoding_message_size(ANSWER_BYTES_MAX)
            .accept_compressed(CompressionEncoding::Gzip)
    }
}

// === impl Credentials ===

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
        let current = self.authorization.read();
        current.unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn set(&self, token: Bearer) {
        let current = self.authorization.write();
        *current.unwrap_or_else(PoisonError::into_inner) = token;
    }

    fn sign_in(&self, session: &Session) {
        self.set(bearer(&session.id_token).unwrap_or_default());
    }

    /// Runs until the process ends. If the sign-in cannot be renewed, the server refuses the next call and says why.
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

/// Makes a call, again while the server is for a moment unable to answer.
async fn patiently<T>(
    call: &mut impl AsyncFnMut() -> Result<Response<T>, Status>,
) -> Result<Response<T>, Status> {
    for pause in RETRIES {
        match call().await {
            Err(status) if status.code() == tonic::Code::Unavailable => {
                tokio::time::sleep(pause).await
            }
            ended => return ended,
        }
    }
    call().await
}

/// A key under which the server does a change once.
pub fn idempotency_key() -> String {
    uuid::Uuid::now_v7().to_string()
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::Cli;

    fn connection(options: &str) -> Connection {
        let line = format!("muster {options} agents list");
        Cli::parse_from(line.split_whitespace()).connection
    }

    #[tokio::test]
    async fn unable_server_is_asked_again_and_a_refusal_is_final() {
        let mut calls = 0;
        let mut call = async || {
            calls += 1;
            if calls == 1 {
                Err(Status::unavailable("no leader"))
            } else {
                Ok(Response::new(7))
            }
        };
        assert_eq!(patiently(&mut call).await.unwrap().into_inner(), 7);
        let mut calls = 0;
        let refused: Result<Response<()>, _> = patiently(&mut async || {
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
    async fn server_that_is_not_there_is_unreachable() {
        let failure = Client::connect(&connection("--server http://127.0.0.1:1"))
            .await
            .err()
            .unwrap();
        assert_eq!(failure.code(), Code::Unreachable);
    }
}
