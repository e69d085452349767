//! Conventions of the operator API that the `.proto` files cannot express.

use tonic::Code;

use crate::api::EventType;

/// Set on a status whose message was shortened.
pub const TRUNCATED_HEADER: &str = "muster-truncated";

/// Leaves room for the rest of the request within the API's 32 MiB.
pub const HOST_LIST_BYTES_MAX: usize = 30 << 20;

/// The types that a webhook can subscribe to.
pub const SUBSCRIBABLE: [EventType; 13] = [
    EventType::RolloutHalted,
    EventType::RolloutCompleted,
    EventType::ApprovalNeeded,
    EventType::OutlierFound,
    EventType::CoverageGap,
    EventType::PolicyViolated,
    EventType::DataLost,
    EventType::SourceStopped,
    EventType::IncidentStarted,
    EventType::IncidentEnded,
    EventType::TokenWaiting,
    EventType::BacklogFound,
    EventType::ClusterUnhealthy,
];

/// The `type` in a webhook's JSON body.
pub fn type_name(kind: EventType) -> &'static str {
    match kind {
        EventType::RolloutHalted => "rollout.halted",
        EventType::RolloutCompleted => "rollout.completed",
        EventType::ApprovalNeeded => "approval.needed",
        EventType::OutlierFound => "outlier.found",
        EventType::CoverageGap => "coverage.gap",
        EventType::PolicyViolated => "policy.violated",
        EventType::DataLost => "data.lost",
        EventType::SourceStopped => "source.stopped",
        EventType::IncidentStarted => "incident.started",
        EventType::IncidentEnded => "incident.ended",
        EventType::TokenWaiting => "token.waiting",
        EventType::BacklogFound => "backlog.found",
        EventType::ClusterUnhealthy => "cluster.unhealthy",
        EventType::Test => "webhook.test",
        EventType::Unspecified => "unknown",
    }
}

/// The name of a status code in the gRPC specification.
pub fn code_name(code: Code) -> &'static str {
    match code {
        Code::Ok => "OK",
        Code::Cancelled => "CANCELLED",
        Code::Unknown => "UNKNOWN",
        Code::InvalidArgument => "INVALID_ARGUMENT",
        Code::DeadlineExceeded => "DEADLINE_EXCEEDED",
        Code::NotFound => "NOT_FOUND",
        Code::AlreadyExists => "ALREADY_EXISTS",
        Code::PermissionDenied => "PERMISSION_DENIED",
        Code::ResourceExhausted => "RESOURCE_EXHAUSTED",
        Code::FailedPrecondition => "FAILED_PRECONDITION",
        Code::Aborted => "ABORTED",
        Code::OutOfRange => "OUT_OF_RANGE",
        Code::Unimplemented => "UNIMPLEMENTED",
        Code::Internal => "INTERNAL",
        Code::Unavailable => "UNAVAILABLE",
        Code::DataLoss => "DATA_LOSS",
        Code::Unauthenticated => "UNAUTHENTICATED",
    }
}
