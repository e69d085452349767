//! Desired state: a pure function from an agent and a snapshot of the fleet's configuration ([`Snapshot`]) to the config
//! that the agent should run.
//!
//! Start with `desired.rs`, which lists the rules in order. Offers, displayed states, rollout counts and previews all use
//! it. Whether an offer may be written right now is decided by [`crate::offer`].

mod desired;
mod rules;

mod abilities;
mod agent;
mod approvals;
mod combinations;
mod decision;
mod deliveries;
mod difference;
mod fact_tests;
mod families;
mod family;
mod old_facts;
pub mod overrides;
mod returns;
mod rollout;
mod snapshot;
mod ties;
mod tokens;

pub use agent::{Ownership, PreviousOwner, Subject};
pub use approvals::Approvals;
pub use combinations::{Combination, Combinations};
pub use decision::{Condition, Desired, Reason};
pub use deliveries::{Deliveries, Rows, key};
pub use desired::{desired, desired_borrowed, desired_for_member};
pub use difference::Difference;
pub use fact_tests::FactTests;
pub use families::Families;
pub use family::{
    Claim, OwnerChange, RoleMatch, RolledBackRollout, SnapshotFamily, SnapshotRole, matching,
};
pub use old_facts::{Earlier, OldFact};
pub use rollout::{Assignment, ResolvedAssignment, Rollback, Scope, SnapshotRollout};
pub use rules::other_claims;
pub use snapshot::{Epoch, ExpiredPin, PinTarget, RevisionNumber, Snapshot, SnapshotPin};
pub use tokens::{AcceptedTokens, REGION_LABEL, token_name};

/// A family's name and the name of one of its roles.
type Owner<'a> = (&'a str, &'a str);

#[cfg(test)]
mod tests;
