//! The control leader's logic: operator actions, the rollout controller, previews, checks and certificates.
//!
//! It reaches the control group through [`Log`] and the agents through [`Partitions`], so it needs no storage or peers of
//! its own, and runs in the simulator unchanged.
//!
//! # Floors
//!
//! A module uses only those that come after it in this table. `scripts/check` enforces that.
//!
//! | Floor | Module | Responsibility |
//! |---|---|---|
//! | Operations | [`ops`] | One file for each operator action. It stages writes and audit events on one snapshot, and commits them as one entry |
//! | Controller | [`controller`] | Steps the rollouts of families and overlays: member lists, waves, quotas and operators' verbs |
//! | Certificates | [`certificate`] | What a change did, and the statement about a period. `api` signs them. It may not use `preview` |
//! | Previews | [`preview`] | What a change would do, for a family or an overlay. The controller selects members and waves with the same code |
//! | Observing | [`rollout`] | One rollout's members, gate evidence, losses and failures, and their form in its document |
//! | | [`compliance`] | The agents that violate a policy or lack an overlay |
//! | | [`leaks`] | Records the collectors' counts of sensitive data on each partition's leader, and reads them |
//! | | [`volume`] | Stores what teams, sources and destinations send each day, and reads it |
//! | | [`survey`] | What the fleet runs: effective configs, drift, versions and restart risks |
//! | | [`regions`] | The regions that a rollout needs |
//! | Revisions | [`revisions`] | Composing, baselines, validation, leak tests, approvals and authority |
//! | Documents | [`documents`] | Lookups and refusals |
//! | Context | [`context`] | Handles to the cluster, and what the leader keeps in memory |
//! | | [`external_checks`] | Prometheus and webhook checks; the only sockets in this crate, and not simulated |
//! | | [`typed`] | Domain values as the API's enums and messages |
//! | | `time` | Times as reports write them |
//!
//! Functions take a [`Context`]. `Node` dereferences to it.
//!
//! # Invariants
//!
//! - An overlay is stored like a family named `overlay/NAME`. The desired state has only the ordinary revisions and
//!   rollouts that result from it.
//! - A family's next revision has the overlays of its stable one. Only an overlay's rollout changes that set. A family
//!   keeps a version that differs from the stable one only in its exceptions, so compare versions with
//!   `Documents::is_equivalent`.
//! - Revisions are ordered by `Documents::original_number`, because composing an old revision again gives it a new
//!   number.

pub mod certificate;
pub mod compliance;
pub mod context;
pub mod controller;
pub mod documents;
pub mod external_checks;
pub mod leaks;
pub mod ops;
pub mod preview;
pub mod regions;
pub mod revisions;
pub mod rollout;
pub mod survey;
mod time;
pub mod typed;
pub mod volume;

pub use context::Context;

/// The control leader's background work. Boxed, so that it is compiled in this crate and not in the one that polls it.
pub fn tasks(
    cx: &Context,
    stop: &tokio_util::sync::CancellationToken,
) -> [futures::future::BoxFuture<'static, ()>; 3] {
    [
        Box::pin(controller::Controller::new(cx.clone()).run(stop.clone())),
        Box::pin(controller::inheritance::run(cx.clone(), stop.clone())),
        Box::pin(controller::replaced::run(cx.clone(), stop.clone())),
    ]
}
