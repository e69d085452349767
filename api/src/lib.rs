//! The public API over this node. Every change names its actor; every error says what, which object, what to do.

pub mod admin;
mod agents;
mod answers;
mod apply_limits;
mod audit;
mod cluster;
mod coverage;
mod credentials;
mod cursor;
mod deletion;
pub mod details;
mod families;
pub mod governance;
mod heavy;
pub mod idempotency;
pub mod long_errors;
mod notifications;
mod pinned;
mod proof;
mod rollouts;
mod rotation;
mod second_operator;
mod secrets;
pub mod start;
pub mod teams;
mod usage;
mod watch;

use std::sync::Arc;

pub use control::preview_quota::PreviewQuota;
use fleet::governance::actor;
pub use fleet::governance::actor::Role;
pub use node::Actor;
use node::Node;
use partition::chain;
use partition::ledger::{LogError, ProposeError};
use proto::api::admin_service_server::AdminServiceServer;
use proto::api::agent_service_server::AgentServiceServer;
use proto::api::cluster_service_server::ClusterServiceServer;
use proto::api::coverage_service_server::CoverageServiceServer;
use proto::api::family_service_server::FamilyServiceServer;
use proto::api::governance_service_server::GovernanceServiceServer;
use proto::api::notification_service_server::NotificationServiceServer;
use proto::api::proof_service_server::ProofServiceServer;
use proto::api::rollout_service_server::RolloutServiceServer;
use proto::api::usage_service_server::UsageServiceServer;
use tonic::{Request, Status};

/// All services over one node.
#[derive(Clone)]
pub struct Api {
    node: Arc<Node>,
}

/// Full names of the services, for health checks.
pub const SERVICES: [&str; 10] = [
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
];

/// Bytes of a request: manifests with their files.
const REQUEST_BYTES_MAX: usize = 32 << 20;

impl Api {
    /// Over this node.
    pub fn new(node: Arc<Node>) -> Self {
        Api { node }
    }

    /// The services as routes.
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
            .add_service(ProofServiceServer::new(self.clone()))
            .add_service(NotificationServiceServer::new(self.clone()));
        routes.routes()
    }

    /// Runs a read of the fleet that names the partitions it misses.
    fn partial<T: Partial>(&self, read: impl FnOnce() -> Result<T, Status>) -> Result<T, Status> {
        let (response, unreadable) = self.node.partial(read);
        Ok(response?.with(unreadable))
    }

    /// The caller, if it may do this.
    fn actor<T>(&self, request: &Request<T>, act: actor::Act) -> Result<String, Status> {
        let caller = self.caller(request)?;
        actor::check(&caller.name, caller.role, act).map_err(|refused| denied(&refused))?;
        Ok(caller.name)
    }

    fn caller<T>(&self, request: &Request<T>) -> Result<Actor, Status> {
        let caller = request.extensions().get::<Actor>().cloned();
        caller.ok_or_else(unauthenticated)
    }
}

/// The refusal of a call that names no [`Actor`].
pub fn unauthenticated() -> Status {
    Status::unauthenticated("the request is not authenticated: pass a token with --token-file")
}

/// A response that can leave partitions out.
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
    BatchGetAgentUsageResponse,
    ServerInfoResponse
);

fn denied(refused: &actor::Refused) -> Status {
    let needed = control::typed::PERMISSIONS
        .iter()
        .filter(|(_, act)| *act == refused.act);
    let metadata: Vec<_> = needed
        .map(|(permission, _)| ("permission", permission.as_str_name().to_owned()))
        .collect();
    details::with_reason(
        Status::permission_denied(refused.to_string()),
        "PERMISSION_REQUIRED",
        &metadata,
    )
}

/// A change that was not stored, for the caller.
fn not_stored(error: &ProposeError) -> Status {
    let text = chain(error);
    match error {
        ProposeError::Conflict(_) => Status::aborted(format!(
            "the object was modified concurrently: {text}; check its state and retry"
        )),
        ProposeError::StaleEpoch(_) => Status::aborted(text),
        ProposeError::Group {
            source: LogError::TooLarge { .. },
            ..
        } => Status::resource_exhausted(format!(
            "{text}: nothing was stored; send a smaller request, or apply a source in parts with --keep-gone"
        )),
        ProposeError::Group {
            source: LogError::NotLeader,
            ..
        } => Status::unavailable(format!("{text}: nothing was stored; try again in a moment")),
        ProposeError::Group { .. } => Status::unavailable(format!(
            "{text}; the outcome is unknown: check the result, then retry with the same idempotency key"
        )),
        ProposeError::Answer(_) => Status::internal(text),
    }
}

/// Most bytes of what a person says about an order: it goes into the log, and for each of many agents.
const WORDS_BYTES_MAX: usize = 1_000;

/// Is this short enough to be written down?
fn short(what: &str, text: &str) -> Result<(), Status> {
    match text.len() {
        0..=WORDS_BYTES_MAX => Ok(()),
        bytes => Err(Status::invalid_argument(format!(
            "the {what} has {bytes} bytes, but the limit is {WORDS_BYTES_MAX}: shorten it and link to the details"
        ))),
    }
}

/// The database failed.
fn broken(error: &partition::ledger::Fatal) -> Status {
    Status::internal(chain(error))
}

fn selector(text: &str) -> Result<Option<fleet::selector::Selector>, Status> {
    if text.trim().is_empty() {
        return Ok(None);
    }
    let parsed = fleet::selector::Selector::parse(text);
    parsed
        .map(|selector| Some(selector.with_version_spellings()))
        .map_err(|error| details::bad_field("selector", "INVALID_SELECTOR", error.to_string()))
}
