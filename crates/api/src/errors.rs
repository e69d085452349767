//! Maps errors to gRPC statuses.

use fleet::governance::actor;
use partition::chain;
use partition::ledger::{LogError, ProposeError};
use proto::uid::Uid;
use tonic::Status;

use crate::details;

/// The error for a request that carries no credentials.
pub fn unauthenticated() -> Status {
    Status::unauthenticated("the request is not authenticated: pass a token with --token-file")
}

pub(crate) fn denied(refused: &actor::Refused) -> Status {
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

/// Maps a failed write to a status that tells the caller whether anything was stored, and what to do next.
pub(crate) fn write_error(error: &ProposeError) -> Status {
    let text = chain(error);
    match error {
        ProposeError::Conflict(_) => Status::aborted(
            "the object was modified concurrently: nothing was stored; check its state and retry",
        ),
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

/// Maps a storage failure to `INTERNAL`.
pub(crate) fn storage_error(error: &partition::ledger::Fatal) -> Status {
    Status::internal(chain(error))
}

/// `list` is the `muster` subcommand that lists objects of this kind.
pub(crate) fn not_found(kind: &str, name: &str, list: &str) -> Status {
    Status::not_found(format!(
        "there is no {kind} `{name}`: list them with `muster {list}`"
    ))
}

pub(crate) fn no_agent(uid: Uid) -> Status {
    Status::not_found(control::documents::refusals::NotFound::Agent(uid).to_string())
}
