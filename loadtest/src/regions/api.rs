//! A gRPC client that calls methods by name. `()` stands for an empty request, or for a response that is not decoded.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, ensure};
use http::uri::PathAndQuery;
use prost::Message;
use proto::api::{
    ApplyRequest, GetRolloutRequest, ListRolloutsRequest, Manifest, Rollout, RolloutState,
    StartRolloutRequest,
};
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status, Streaming};
use tonic_prost::ProstCodec;

const RESPONSE_BYTES_MAX: usize = 64 << 20;
const ATTEMPTS: usize = 20;

/// Clones share one connection.
#[derive(Clone)]
pub struct Api(Channel);

impl Api {
    pub fn new(address: SocketAddr) -> anyhow::Result<Self> {
        Ok(Api(
            Endpoint::from_shared(format!("http://{address}"))?.connect_lazy()
        ))
    }

    async fn ready(&self, method: &str) -> Result<(Grpc<Channel>, PathAndQuery), Status> {
        let path = format!("/muster.v1.{method}").parse::<PathAndQuery>();
        let path = path.map_err(|error| Status::internal(error.to_string()))?;
        let mut grpc = Grpc::new(self.0.clone()).max_decoding_message_size(RESPONSE_BYTES_MAX);
        grpc.ready()
            .await
            .map_err(|error| Status::unavailable(error.to_string()))?;
        Ok((grpc, path))
    }

    pub async fn call<Q, R>(&self, method: &str, request: Q) -> Result<R, Status>
    where
        Q: Message + 'static,
        R: Message + Default + 'static,
    {
        let (mut grpc, path) = self.ready(method).await?;
        let codec = ProstCodec::<Q, R>::default();
        Ok(grpc
            .unary(Request::new(request), path, codec)
            .await?
            .into_inner())
    }

    pub async fn watch<Q: Message + 'static>(
        &self,
        method: &str,
        request: Q,
    ) -> Result<Streaming<()>, Status> {
        let (mut grpc, path) = self.ready(method).await?;
        let codec = ProstCodec::<Q, ()>::default();
        Ok(grpc
            .server_streaming(Request::new(request), path, codec)
            .await?
            .into_inner())
    }

    /// Repeats the call after a conflict, an election or an overload.
    pub async fn retry<Q, R>(&self, method: &str, request: Q) -> anyhow::Result<R>
    where
        Q: Message + Clone + 'static,
        R: Message + Default + 'static,
    {
        let transient = [Code::Aborted, Code::Unavailable, Code::ResourceExhausted];
        let mut attempts = 1;
        loop {
            match self.call::<Q, R>(method, request.clone()).await {
                Err(status) if attempts < ATTEMPTS && transient.contains(&status.code()) => {
                    attempts += 1
                }
                outcome => return outcome.with_context(|| format!("{method} failed")),
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    }

    pub async fn apply(&self, yaml: String) -> anyhow::Result<()> {
        let manifest = Manifest {
            path: "loadtest.yaml".to_owned(),
            yaml,
            ..Default::default()
        };
        let request = ApplyRequest {
            manifests: vec![manifest],
            ..Default::default()
        };
        self.retry("FamilyService/Apply", request).await
    }

    /// Returns the rollout's ID.
    pub async fn start(&self, mut request: StartRolloutRequest) -> anyhow::Result<String> {
        request.idempotency_key = format!("{:032x}", rand::random::<u128>());
        let rollout: Rollout = self.retry("RolloutService/StartRollout", request).await?;
        Ok(rollout.id)
    }

    /// Waits for the rollout's end, which must be `wanted`.
    pub async fn ended(
        &self,
        id: &str,
        wanted: RolloutState,
        poll: Duration,
    ) -> anyhow::Result<Rollout> {
        loop {
            tokio::time::sleep(poll).await;
            let request = GetRolloutRequest { id: id.to_owned() };
            let rollout: Rollout = self.retry("RolloutService/GetRollout", request).await?;
            let state = rollout.rollout_state();
            if state == wanted {
                return Ok(rollout);
            }
            let is_on_course = match state {
                RolloutState::Planned | RolloutState::Running => true,
                RolloutState::Halted | RolloutState::RollingBack => {
                    wanted == RolloutState::RolledBack
                }
                _ => false,
            };
            ensure!(
                is_on_course,
                "the rollout of {} is {}: {}",
                rollout.family,
                proto::enums::words(rollout.rollout_state()),
                rollout.cause
            );
        }
    }
}

pub fn open_rollouts(page_size: u32) -> ListRolloutsRequest {
    ListRolloutsRequest {
        open_only: true,
        page_size,
        ..Default::default()
    }
}
