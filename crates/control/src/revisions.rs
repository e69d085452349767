//! What a revision is, and whether it may be rolled out.
//!
//! An overlay is stored like a family, and [`compose`] adds it to the families' ordinary revisions. The desired state has
//! only the results.
//!
//! A composed revision records the hash of what its team wrote, which `apply` compares, and the overlay versions in it.
//! A start composes the requested revision again if the family's overlays have changed since. The result names its
//! original, which keeps the approvals and decides the order of revisions. `Family.latest` stays with what the team
//! applied last.

pub mod approvals;
pub mod authority;
pub(crate) mod baseline;
pub(crate) mod beside;
pub mod checks;
pub mod compose;
pub mod defaults;
pub mod drops;
pub mod history;
pub mod leak_tests;
pub mod overlay_manifest;
pub mod overlay_progress;
pub mod packages;
pub mod pending_approvals;
pub mod secrets;
pub mod tenants;
