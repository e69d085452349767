//! Why an operator action failed: a refusal, or a fault below it.

use partition::client::Unreadable;
use partition::ledger::{Fatal, LogError, ProposeError, ReadError};
use primitives::advice::Advice;
use state::layout::Region;

use crate::controller::VerbError;
use crate::documents::refusals::{Conflict, Denied, ENTRY_BYTES_MAX, Invalid, NotFound, Refused};
use crate::{preview, regions};

pub type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
#[rustfmt::skip]
pub enum Error {
    #[error(transparent)]
    NotFound(#[from] NotFound),
    #[error(transparent)]
    Invalid(#[from] Invalid),
    #[error(transparent)]
    Refused(#[from] Refused),
    #[error(transparent)]
    Denied(#[from] Denied),
    #[error(transparent)]
    Conflict(#[from] Conflict),
    #[error("the changes are too large for one apply ({} KiB, limit {} KiB): nothing was stored; apply them in parts, with \
             --keep-gone for a source. Unchanged objects do not count", bytes.div_ceil(1024), ENTRY_BYTES_MAX / 1024)]
    TooLarge { bytes: usize },
    #[error("there are {0} pins: end one with `muster pin remove`, or cover more agents with one")]
    TooManyPins(usize),
    #[error("there are {0} freezes: end one with `muster freeze end`, or cover more families with one")]
    TooManyFreezes(usize),
    /// With the `muster rollout` subcommand that can proceed without them.
    #[error("{}", regions::advice(.0, .1))]
    RegionsUnavailable(Vec<Region>, String),
    #[error("cannot read the agents' ownership and rollout membership: {0}; nothing was changed, try again in a moment")]
    NotSynced(ReadError),
    #[error(transparent)]
    Unreadable(#[from] Unreadable),
    #[error(transparent)]
    Preview(#[from] preview::Error),
    #[error(transparent)]
    Verb(#[from] VerbError),
    #[error(transparent)]
    Read(#[from] Fatal),
    #[error(transparent)]
    Store(#[from] ProposeError),
    #[error(transparent)]
    Interrupted(#[from] tokio::task::JoinError),
}

impl Error {
    pub(super) fn is_leader_change(&self) -> bool {
        use LogError::{NotLeader, Unknown};
        match self {
            Error::Store(cause) | Error::Preview(preview::Error::Store(cause)) => {
                matches!(
                    cause,
                    ProposeError::Group {
                        source: NotLeader | Unknown,
                        ..
                    }
                )
            }
            _ => false,
        }
    }

    /// The same message with typed remedies, if it has any.
    pub fn advice(&self) -> Option<Advice> {
        match self {
            Error::Refused(refusal) => refusal.advice(),
            _ => None,
        }
    }
}
