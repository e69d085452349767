//! Overlays on the control leader.
//!
//! An overlay is composed into ordinary revisions (`revisions`), and its rollout, the parent, starts one ordinary rollout
//! for each family, a child (`reconcile`). The desired state has only the results.
//!
//! An overlay is stored like a family. Its rollout, the parent, is a `Rollout` without roles, so approvals, previews,
//! restore and retention need no second form.
//!
//! A composed revision records the hash of what its team wrote, which `apply` compares, and the overlay versions in it.
//! A start composes the requested revision again if the family's overlays have changed since. The result names its
//! original, which keeps the approvals and decides the order of revisions. `Family.latest` stays with what the team
//! applied last.
//!
//! Each pass derives a family's status from its stable revision and its rollouts, then starts children until the open
//! stage is full. A rollback changes only the version that each family must end with. The entry that stops one child
//! also halts the parent and the other children, so one fence covers them. A child has no preview of its own, and takes
//! no agents from other families.

pub mod drops;
pub(crate) mod fit;
pub mod preview;
pub mod progress;
pub(crate) mod reconcile;
pub mod revisions;

/// Whether this name, given in place of a family's, is that of an overlay.
pub fn is_overlay(name: &str) -> bool {
    name.starts_with(otelconfig::overlay::PREFIX)
}
