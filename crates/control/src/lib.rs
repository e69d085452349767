//! The control leader's logic: operator actions, the rollout controller, previews, checks and certificates.
//!
//! It reaches the control group through [`Log`] and the agents through [`Partitions`], so it needs no storage or peers of
//! its own, and runs in the simulator unchanged.
//!
//! | Module | Responsibility |
//! |---|---|
//! | `ops` | Operator actions: apply, start, approve, delete, pins, freezes, manual checks and ownership. Each stages writes and audit events on one snapshot and commits them as one entry. `ops::agents` changes agents' records, one entry for each |
//! | `authority`, `failures`, `remaining` | Rules 3, 2 and 4 of "Evidence and authority" in ARCHITECTURE.md |
//! | `controller` | Member lists, reconciliation, quotas and operator verbs |
//! | `controller::external_checks` | Prometheus and webhook checks; the only sockets in this crate, and not simulated |
//! | `preview`, `checks`, `approvals`, `drift` | Previews and validation |
//! | `overlays` | Composition into revisions; an overlay's preview, and the rollout that starts one rollout per family |
//! | `survey`, `leak_tests` | One pass over effective configs, for compliance, previews and certificates; the choice of a revision's leak tests |
//! | `leaks` | Records the collectors' counts of sensitive data on each partition's leader, and reads them for reports, the gate, compliance, certificates and notifications |
//! | `packages`, `upgrades` | The allowlist and progress of collector packages; the stable configs for an upgrade check |
//! | `certificate` | Signed proof of convergence, published by the entry that completes its rollout; the statement about a period |
//! | `withheld` | The agents that a family's variables keep out of its rollouts |
//! | `typed` | Domain values as the API's enums and messages |
//!
//! Functions take a `Context`: the control group's log, the partitions and the controller's shared state. `Node`
//! dereferences to it.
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
