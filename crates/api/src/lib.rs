//! The gRPC services for operators. A handler authorises the caller, converts the request and calls `control` or
//! `node`.
//!
//! There is one module for each gRPC service. `teams` limits a call to a team's objects before its handler runs, `idempotency`
//! binds keys to requests, and `cursor` encodes page tokens.
//!
//! # Invariants
//!
//! - The API and backups use a `Query` even for a local replica. `scripts/check` enforces this.
//! - An RPC without a rule in `teams/rules.rs` is refused to roles that are limited to a team.
//! - Every mutating call checks the actor's role and commits its audit events in the same entry as the change.
//! - Agent queries and family and rollout lists take turns on half of the cores (`heavy.rs`), leaving the rest to
//!   agents. Applies and diffs queue there too, one call for each caller.

pub mod admin;
mod agents;
mod apply_limits;
mod audit;
mod authoring;
mod cluster;
mod compliance;
mod coverage;
mod cursor;
pub mod details;
mod errors;
mod families;
pub mod governance;
mod heavy;
pub mod idempotency;
mod leaks;
pub mod long_errors;
mod notifications;
mod operations;
mod overlays;
mod pinned;
mod proof;
mod recipes;
mod redaction;
mod rollouts;
mod secrets;
mod shared_reads;
mod status;
pub mod teams;
mod tenants;
mod throughput;
mod upgrades;
mod usage;
mod view_cache;
mod volume;
mod watch;

use std::sync::Arc;

pub use control::preview::quota::PreviewQuota;
use fleet::governance::actor;
pub use fleet::governance::actor::Role;
pub use node::Actor;
use node::Node;
use partition::ledger::{Fatal, View, entry};
use proto::api::admin_service_server::AdminServiceServer;
use proto::api::agent_service_server::AgentServiceServer;
use proto::api::authoring_service_server::AuthoringServiceServer;
use proto::api::cluster_service_server::ClusterServiceServer;
use proto::api::coverage_service_server::CoverageServiceServer;
use proto::api::family_service_server::FamilyServiceServer;
use proto::api::governance_service_server::GovernanceServiceServer;
use proto::api::notification_service_server::NotificationServiceServer;
use proto::api::overlay_service_server::OverlayServiceServer;
use proto::api::proof_service_server::ProofServiceServer;
use proto::api::rollout_service_server::RolloutServiceServer;
use proto::api::secret_service_server::SecretServiceServer;
use proto::api::tenant_service_server::TenantServiceServer;
use proto::api::upgrade_service_server::UpgradeServiceServer;
use proto::api::usage_service_server::UsageServiceServer;
use proto::store;
use tonic::{Request, Response, Status};

pub use errors::unauthenticated;
use errors::{denied, storage_error, write_error};

/// Implements every operator service on one node.
#[derive(Clone)]
pub struct Api {
    node: Arc<Node>,
    views: Arc<view_cache::Views>,
    reads: Arc<shared_reads::SharedReads>,
}

/// Full names of the services, for health checks.
pub const SERVICES: [&str; 15] = [
    "muster.v1.AgentService",
    "muster.v1.FamilyService",
    "muster.v1.RolloutService",
    "muster.v1.GovernanceService",
    "muster.v1.AdminService",
    "muster.v1.ClusterService",
    "muster.v1.UsageService",
    "muster.v1.CoverageService",
    "muster.v1.ProofService",
    "muster.v1.NotificationService",
    "muster.v1.OverlayService",
    "muster.v1.SecretService",
    "muster.v1.TenantService",
    "muster.v1.AuthoringService",
    "muster.v1.UpgradeService",
];

/// Applies, diffs and host lists carry whole files, so their services accept larger requests.
const REQUEST_BYTES_MAX: usize = 32 << 20;

type Reply<T> = Result<Response<T>, Status>;

impl Api {
    pub fn new(node: Arc<Node>) -> Self {
        Api {
            node,
            views: Arc::default(),
            reads: Arc::default(),
        }
    }

    pub fn routes(&self) -> tonic::service::Routes {
        let mut routes = tonic::service::Routes::builder();
        routes
            .add_service(AgentServiceServer::new(self.clone()))
            .add_service(
                FamilyServiceServer::new(self.clone()).max_decoding_message_size(REQUEST_BYTES_MAX),
            )
            .add_service(RolloutServiceServer::new(self.clone()))
            .add_service(GovernanceServiceServer::new(self.clone()))
            .add_service(AdminServiceServer::new(self.clone()))
            .add_service(ClusterServiceServer::new(self.clone()))
            .add_service(UsageServiceServer::new(self.clone()))
            .add_service(
                CoverageServiceServer::new(self.clone())
                    .max_decoding_message_size(REQUEST_BYTES_MAX),
            )
            .add_service(OverlayServiceServer::new(self.clone()))
            .add_service(SecretServiceServer::new(self.clone()))
            .add_service(TenantServiceServer::new(self.clone()))
            .add_service(
                AuthoringServiceServer::new(self.clone())
                    .max_decoding_message_size(REQUEST_BYTES_MAX),
            )
            .add_service(UpgradeServiceServer::new(self.clone()))
            .add_service(ProofServiceServer::new(self.clone()))
            .add_service(NotificationServiceServer::new(self.clone()));
        routes.routes()
    }

    /// Runs a fleet-wide read, and lists in its response the partitions that could not be read.
    fn partial<T: Partial>(&self, read: impl FnOnce() -> Result<T, Status>) -> Result<T, Status> {
        let (response, unreadable) = self.node.partial(read);
        Ok(response?.with(unreadable))
    }

    /// Handles a read-only call that scans every agent.
    async fn scan_fleet<R, T: Partial>(
        &self,
        request: &Request<R>,
        read: fn(&Api, &R) -> Result<T, Status>,
    ) -> Reply<T> {
        self.require(request, actor::Act::Read)?;
        let response = heavy::scan(|| self.partial(|| read(self, request.get_ref())));
        response.await.map(Response::new)
    }

    /// As [`Api::scan_fleet`], for the totals that every open console polls.
    async fn sum_fleet<R: prost::Message + 'static, T: Partial + Clone + Send + Sync + 'static>(
        &self,
        request: &Request<R>,
        read: fn(&Api, &R) -> Result<T, Status>,
    ) -> Reply<T> {
        self.require(request, actor::Act::Read)?;
        let read = heavy::sum(|| self.partial(|| read(self, request.get_ref())));
        self.reads
            .get(request.get_ref(), read)
            .await
            .map(Response::new)
    }

    /// Checks that the caller's role permits `act`, and returns the caller's name.
    fn require<T>(&self, request: &Request<T>, act: actor::Act) -> Result<String, Status> {
        let caller = self.caller(request)?;
        actor::check(&caller.name, caller.role, act).map_err(|refused| denied(&refused))?;
        Ok(caller.name)
    }

    fn caller<T>(&self, request: &Request<T>) -> Result<Actor, Status> {
        let caller = request.extensions().get::<Actor>().cloned();
        caller.ok_or_else(unauthenticated)
    }

    /// Commits writes to the control group together with their audit event. `key` is an idempotency key, or empty.
    async fn commit_audited(
        &self,
        key: String,
        writes: Vec<store::Write>,
        event: store::Act,
    ) -> Result<(), Status> {
        let entry = store::Entry {
            idempotency_key: key,
            ..entry(writes, vec![event])
        };
        let outcome = self.node.control_ledger.propose(entry).await;
        outcome.map(drop).map_err(|error| write_error(&error))
    }

    fn was_committed(&self, key: &str) -> Result<bool, Status> {
        let found = self.node.control_ledger.has_done(key);
        found.map_err(|error| storage_error(&error))
    }

    /// Reads control group documents that are kept only on disk.
    fn read_stored<T>(&self, read: impl FnOnce(&View) -> Result<T, Fatal>) -> Result<T, Status> {
        let view = self.node.control_ledger.view();
        view.and_then(|view| read(&view))
            .map_err(|error| storage_error(&error))
    }
}

/// A response that can be returned even if some partitions are unreachable.
trait Partial {
    fn with(self, unreadable: Vec<proto::api::UnreadablePartition>) -> Self;
}

macro_rules! partial {
    ($($response:ident $(counted in $count:ident)?),*) => {$(
        impl Partial for proto::api::$response {
            fn with(self, unreadable: Vec<proto::api::UnreadablePartition>) -> Self {
                Self { $($count: unreadable.len() as u64,)? unreadable, ..self }
            }
        }
    )*};
}

partial!(
    ListAgentsResponse counted in unreadable_partitions,
    FleetSummary counted in unreadable_partitions,
    CoverageReport counted in unreadable_partitions,
    GroupAgentsResponse,
    ListErrorsResponse,
    ListAttributeKeysResponse,
    ListTopAgentsResponse,
    ListOutliersResponse,
    ListBacklogsResponse,
    GetRolloutResultResponse,
    ListPiecesResponse,
    FlowMap,
    LivePipeline,
    SecretDetail,
    TenantDetail,
    Volume,
    BatchGetAgentUsageResponse,
    ServerInfoResponse
);

/// Limits free text such as a reason, which the audit log may repeat for each of many agents.
const TEXT_BYTES_MAX: usize = 1_000;

/// Refuses text that is too long for the audit log. `what` names the field in the error.
fn check_text_length(what: &str, text: &str) -> Result<(), Status> {
    match text.len() {
        0..=TEXT_BYTES_MAX => Ok(()),
        bytes => Err(Status::invalid_argument(format!(
            "the {what} has {bytes} bytes, but the limit is {TEXT_BYTES_MAX}: shorten it and link to the details"
        ))),
    }
}

fn selector(text: &str) -> Result<Option<primitives::selector::Selector>, Status> {
    if text.trim().is_empty() {
        return Ok(None);
    }
    let parsed = primitives::selector::Selector::parse(text);
    parsed
        .map(|selector| Some(selector.with_version_spellings()))
        .map_err(|error| details::bad_field("selector", "INVALID_SELECTOR", error.to_string()))
}
