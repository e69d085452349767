//! Why membership refuses a request, and how that is sent to another node.

use partition::chain;
use partition::ledger::{Fatal, ProposeError, ReadError};
use raft_ids::NodeId;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

/// The response header with the kind of a refused change.
const KIND_HEADER: &str = "muster-refusal";
const NOT_LEADER: &str = "not-leader";
const BEHIND: &str = "behind";

/// Why a step of a plan failed.
#[derive(Debug, thiserror::Error)]
pub enum ChangeError {
    #[error("the group has no leader")]
    NoLeader,
    #[error("not the leader")]
    NotLeader,
    #[error("node {} is stopping or unreachable", .0.0)]
    TargetUnavailable(NodeId),
    /// The target of a leadership transfer, or a new voter, is not ready.
    #[error("{0}")]
    Behind(String),
    #[error("node {} has not caught up within {seconds} s", .node.0)]
    NotCaughtUp { node: NodeId, seconds: u64 },
    #[error("region {0} exists already")]
    RegionExists(String),
    #[error("{}", chain(.0))]
    Storage(ProposeError),
    /// Any other refusal by this node's Raft group.
    #[error(transparent)]
    Raft(Box<dyn std::error::Error + Send + Sync>),
    /// Any other failure of a call to the leader.
    #[error("{}", .0.message())]
    Remote(Status),
}

impl ChangeError {
    /// Whether the step changed nothing, and may succeed in a moment.
    pub(crate) fn is_transient(&self) -> bool {
        matches!(self, Self::NoLeader | Self::NotLeader | Self::Behind(_))
    }
}

impl From<ChangeError> for Status {
    fn from(error: ChangeError) -> Status {
        let kind = MetadataValue::from_static(match error {
            ChangeError::NotLeader => NOT_LEADER,
            ChangeError::Behind(_) => BEHIND,
            _ => "other",
        });
        let mut status = Status::failed_precondition(error.to_string());
        status.metadata_mut().insert(KIND_HEADER, kind);
        status
    }
}

impl From<Status> for ChangeError {
    fn from(status: Status) -> Self {
        match status.metadata().get(KIND_HEADER) {
            Some(kind) if kind == NOT_LEADER => ChangeError::NotLeader,
            Some(kind) if kind == BEHIND => ChangeError::Behind(status.message().to_owned()),
            _ => ChangeError::Remote(status),
        }
    }
}

/// Why a node cannot join, take part or be removed.
#[derive(Debug, thiserror::Error)]
pub enum RegistryError {
    #[error("node {id} has had another data directory: its Raft votes and log are lost, so this node ID cannot be reused. Start this node with an empty data directory, and it joins under a new ID. If it still cannot, run `muster cluster remove {id}` and use --join instead of --id", id = .0.0)]
    DiskReplaced(NodeId),
    #[error("node {} was removed from the cluster permanently, and the other nodes refuse it: stop it. To reuse the machine, start it with an empty data directory, --join and, if you use certificates, a new one", .0.0)]
    Removed(NodeId),
    #[error("--peer-cert does not name an unused node ID: issue a certificate with `muster certs issue --node {}`", .0.0)]
    Uncertified(NodeId),
    #[error("there is no node {}: list them with `muster cluster status`", .0.0)]
    Unknown(NodeId),
    #[error("node {} has left the cluster already", .0.0)]
    AlreadyLeft(NodeId),
    #[error("node {} has come back with an empty disk as node {new}: remove node {new} to retire that host, or else nothing", .0.0, new = .1.0)]
    Renumbered(NodeId, NodeId),
    #[error("node {} is the last one: add another one first", .0.0)]
    LastNode(NodeId),
    #[error("node {} is not replaced while one of its groups has no quorum: bring back its disk, or the other nodes", .0.0)]
    StillNeeded(NodeId),
    #[error("node {} is not replaced while repair is held: run `muster cluster resume-repair`", .0.0)]
    RepairHeld(NodeId),
    #[error(transparent)]
    Unreadable(#[from] Fatal),
    #[error("other nodes are registering at the same time: try again")]
    Contended,
    #[error(transparent)]
    Malformed(#[from] prost::DecodeError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("{}", chain(.0))]
    Storage(ProposeError),
}

impl RegistryError {
    pub(crate) fn is_transient(&self) -> bool {
        matches!(self, Self::Contended | Self::Read(_) | Self::Storage(_))
    }
}

impl From<RegistryError> for Status {
    fn from(error: RegistryError) -> Status {
        let code = match error {
            RegistryError::Unknown(_) => Code::NotFound,
            RegistryError::Malformed(_) => Code::InvalidArgument,
            RegistryError::Contended
            | RegistryError::StillNeeded(_)
            | RegistryError::RepairHeld(_) => Code::Aborted,
            RegistryError::Read(_) | RegistryError::Storage(_) => Code::Unavailable,
            _ => Code::FailedPrecondition,
        };
        Status::new(code, error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_not_leader(status: Status) -> bool {
        matches!(status.into(), ChangeError::NotLeader)
    }

    #[test]
    fn the_kind_of_a_refusal_decides_whatever_its_text() {
        let metadata = Status::from(ChangeError::NotLeader).metadata().clone();
        assert!(is_not_leader(Status::with_metadata(
            Code::FailedPrecondition,
            "reworded",
            metadata
        )));
        assert!(!is_not_leader(
            ChangeError::Raft("not the leader".into()).into()
        ));
    }

    #[test]
    fn a_transfer_to_a_lagging_node_is_retried_even_if_another_node_refused_it() {
        let received = |error: ChangeError| ChangeError::from(Status::from(error));
        let behind = received(ChangeError::Behind("n2 is 9 entries behind".into()));
        assert!(behind.is_transient());
        assert_eq!(behind.to_string(), "n2 is 9 entries behind");
        assert!(!received(ChangeError::TargetUnavailable(NodeId(2))).is_transient());
    }
}
