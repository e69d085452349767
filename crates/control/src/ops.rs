//! Operator actions: what happens between an authorised request and the log entry that commits it.
//!
//! An action checks its request against a snapshot of the control documents, stages writes and audit events in a
//! [`transaction`], and proposes them as one entry. The caller has already checked the operator's role. Nothing here
//! knows about gRPC, so the API and the simulator run the same code.

mod activate;
pub mod agents;
mod apply;
pub mod approval;
pub mod deletion;
pub mod edits;
mod error;
mod exemptions;
mod expected;
pub mod freezes;
pub mod manual_checks;
mod near_misses;
mod objects;
pub mod outcome;
pub mod overlays;
pub mod ownership;
pub mod pins;
mod policies;
mod preview;
mod promote;
mod regions;
pub mod rehearsal;
mod releases;
mod restart;
pub mod retry;
pub mod secrets;
pub mod sources;
mod start;
mod steer;
mod tenant_manifests;
pub mod tenants;
pub mod tokens;
pub mod transaction;
pub mod unchecked;
mod undo;
mod usage;
pub mod validation;

#[cfg(test)]
mod tests;

use fleet::governance::actor::Role;
use fleet::governance::grants::Teams;
use manifest::Manifest;
use partition::control::Documents;

use crate::documents::refusals::Denied;

pub use activate::activate;
pub use apply::apply;
pub use error::{Error, Result};
pub use exemptions::check_removal;
pub use fleet::source::Kind;
pub use outcome::Outcome;
pub use preview::{preview, schedule_lines};
pub use promote::promote;
pub use restart::restart;
pub use start::start;
pub use steer::steer;
pub use undo::{Undone, last_own_change, undo};

/// The operator on whose behalf an action runs.
///
/// The checks keep a team's role to its own families. An action calls them because only it learns which families a
/// request means: from the manifests, or from a saved preview.
pub trait Caller: Sync {
    fn name(&self) -> &str;

    fn role(&self) -> Role;

    /// Its role is not limited to a team.
    fn is_fleet_wide(&self) -> bool {
        self.teams().is_none()
    }

    /// The teams to which its role is limited.
    fn teams(&self) -> Option<&Teams> {
        None
    }

    fn owns_family(&self, _: &Documents, _family: &str) -> bool {
        true
    }

    fn check_apply(&self, _: &Documents, _source: &str, _: &[Manifest]) -> Result<(), Denied> {
        Ok(())
    }

    fn check_start(&self, _: &Documents, _family: &str, _revision: u64) -> Result<(), Denied> {
        Ok(())
    }
}
