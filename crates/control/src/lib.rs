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

pub mod approvals;
pub mod authority;
mod baseline;
pub mod certificate;
pub mod checks;
pub mod controller;
pub mod drift;
pub mod failures;
pub mod folding;
pub mod history;
pub mod leak_tests;
pub mod leaks;
pub mod ops;
pub mod overlays;
pub mod packages;
pub mod preview;
pub mod preview_quota;
pub mod regions;
pub mod remaining;
pub mod restart_risks;
pub mod survey;
mod time;
pub mod typed;
pub mod upgrades;
mod withheld;

use std::sync::Arc;

use partition::client::Partitions;
use partition::ledger::Log;

use controller::{StatusCache, evidence::Evidence, external_checks, tally::Tally};

/// What the controller and the operator API share on one node. Cheap to clone; it dereferences to [`Partitions`].
#[derive(Clone)]
pub struct Context {
    partitions: Partitions,
    /// The control group.
    pub control_ledger: Arc<dyn Log>,
    /// What each open rollout waits for, as the controller saw it last.
    pub waiting: StatusCache,
    /// The controller's counters.
    pub tally: Arc<Tally>,
    /// Runs the external checks of gates.
    pub check_runner: external_checks::CheckRunner,
    /// What the collectors' own metrics show about open waves.
    pub evidence: Evidence,
    turns: Arc<controller::turns::Turns>,
    /// `None` if the server has no collector binary.
    tester: Option<Arc<dyn leak_tests::LeakTester>>,
    package_hosts: Arc<[external_checks::Host]>,
    /// What certificates call this installation. Empty if it has no name.
    installation: Arc<str>,
}

impl Context {
    pub fn new(
        partitions: Partitions,
        control_ledger: Arc<dyn Log>,
        external_checks: external_checks::Config,
    ) -> Self {
        Context {
            partitions,
            control_ledger,
            turns: Arc::default(),
            waiting: StatusCache::default(),
            tally: Arc::default(),
            check_runner: external_checks::CheckRunner::new(external_checks),
            evidence: Evidence::default(),
            tester: None,
            package_hosts: Arc::default(),
            installation: Arc::default(),
        }
    }

    pub fn with_tester(self, tester: Option<Arc<dyn leak_tests::LeakTester>>) -> Self {
        Context { tester, ..self }
    }

    /// Allows packages whose URLs name these hosts.
    pub fn with_package_hosts(mut self, hosts: Vec<external_checks::Host>) -> Self {
        self.package_hosts = hosts.into();
        self
    }

    pub fn with_installation(mut self, name: &str) -> Self {
        self.installation = name.into();
        self
    }

    /// For reading as if these documents were stored. Propose nothing that was decided on it.
    fn assuming(&self, documents: partition::control::Documents) -> Self {
        Context {
            partitions: self.partitions.assuming(documents),
            ..self.clone()
        }
    }

    /// Whether this node leads the control group. Only the leader answers operators and moves rollouts.
    pub fn leads(&self) -> bool {
        self.control_ledger.leadership().leads
    }

    #[cfg(test)]
    async fn in_memory() -> Self {
        let partitions = partition::testing::partitions().await;
        let log = partition::testing::MemoryLog::new(partitions.control.mirror());
        Context::new(
            partitions,
            Arc::new(log),
            external_checks::Config::default(),
        )
    }
}

impl std::ops::Deref for Context {
    type Target = Partitions;

    fn deref(&self) -> &Partitions {
        &self.partitions
    }
}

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
