//! The public API over this node. Every change names its actor; every error says what, which object, what to do.

pub mod admin;
mod agents;
mod answers;
mod audit;
mod cluster;
mod coverage;
mod cursor;
mod deletion;
pub mod details;
mod families;
pub mod governance;
mod heavy;
pub mod idempotency;
pub mod long_errors;
mod notifications;
mod proof;
mod rollouts;
mod rotation;
mod secrets;
pub mod start;
mod usage;
mod watch;

use std::sync::Arc;

use fleet::governance::actor;
pub use fleet::governance::actor::Role;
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
use proto::store::Link;
use proto::uid::Uid;
use tonic::{Request, Status};

use crate::ledger::ProposeError;
use crate::local::Node;
use crate::partition::chain;

/// Who calls. Put into the request's extensions by the edge.
#[derive(Clone, Debug)]
pub struct Actor {
    /// For the audit.
    pub name: String,
    /// What it may do.
    pub role: Role,
}

/// All services over one node.
#[derive(Clone)]
pub struct Api {
    node: Arc<Node>,
    summary: Arc<agents::SummaryCache>,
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
pub const REQUEST_BYTES_MAX: usize = 32 << 20;

impl Api {
    /// Over this node.
    pub fn new(node: Arc<Node>) -> Self {
        Api {
            node,
            summary: Arc::default(),
        }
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

    /// The caller, if it may do this.
    fn actor<T>(&self, request: &Request<T>, act: actor::Act) -> Result<String, Status> {
        let caller = self.caller(request)?;
        actor::check(&caller.name, caller.role, act).map_err(|refused| denied(&refused))?;
        Ok(caller.name)
    }

    fn caller<T>(&self, request: &Request<T>) -> Result<Actor, Status> {
        let caller = request.extensions().get::<Actor>().cloned();
        caller.ok_or_else(|| {
            Status::unauthenticated(
                "the request is not authenticated: pass a token with --token-file",
            )
        })
    }

    /// A uid, or a prefix or name that names one agent only. A name shared with absent agents means the one present.
    fn find(&self, text: &str) -> Result<Uid, Status> {
        if let Ok(uid) = text.parse::<Uid>() {
            return Ok(uid);
        }
        if text.is_empty() {
            return Err(Status::invalid_argument(
                "no agent specified: provide a UID, UID prefix or host name",
            ));
        }
        let mut found = Vec::new();
        for partition in self.node.partitions.iter() {
            let columns = partition.index().read();
            let named = columns.rows.values().filter(|row| {
                !row.alias && (row.uid.to_string().starts_with(text) || row.name() == text)
            });
            found.extend(named.map(|row| (row.uid, row.name() == text, row.link)));
        }
        // A pod that was replaced without a goodbye is silent for a while before it counts as lost.
        let rank = |(uid, by_name, link): (Uid, bool, Link)| {
            let connected = by_name && link == Link::Connected;
            let reporting = connected && self.node.partition(uid).silent(&[uid]).is_empty();
            ((by_name, connected, reporting), uid)
        };
        let ranked: Vec<_> = found.into_iter().map(rank).collect();
        let best = ranked.iter().map(|(rank, _)| *rank).max();
        let found: Vec<Uid> = ranked
            .into_iter()
            .filter_map(|(rank, uid)| (Some(rank) == best).then_some(uid))
            .collect();
        match found.as_slice() {
            [] => Err(Status::not_found(format!(
                "there is no agent `{text}`: list them with `muster agents list`"
            ))),
            [uid] => Ok(*uid),
            several => {
                let several: Vec<String> =
                    several.iter().take(3).map(ToString::to_string).collect();
                Err(Status::failed_precondition(format!(
                    "`{text}` matches several agents, e.g. {}: use a UID",
                    several.join(", ")
                )))
            }
        }
    }
}

fn denied(refused: &actor::Refused) -> Status {
    let needed = crate::typed::PERMISSIONS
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
            source: raft::ProposeError::TooLarge { .. },
            ..
        } => Status::resource_exhausted(format!(
            "{text}: nothing was stored; send a smaller request, or apply a source in parts with --keep-gone"
        )),
        ProposeError::Group {
            source: raft::ProposeError::NotLeader { .. },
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
fn broken(error: &raft::Fatal) -> Status {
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
