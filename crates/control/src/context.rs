//! What one node's controller and operator API share: handles to the cluster, and what the leader keeps in memory.

pub mod evidence;
pub mod status;
pub mod tally;
pub mod tester;
pub(crate) mod turns;

use std::sync::Arc;

use partition::client::Partitions;
use partition::ledger::Log;

use self::evidence::EvidenceCache;
use self::status::StatusCache;
use self::tally::ControllerMetrics;
use self::tester::LeakTester;
use crate::external_checks;

/// What the controller and the operator API share on one node. Cheap to clone; it dereferences to [`Partitions`].
#[derive(Clone)]
pub struct Context {
    pub(crate) partitions: Partitions,
    /// The control group.
    pub control_ledger: Arc<dyn Log>,
    /// What each open rollout waits for, as the controller saw it last.
    pub waiting: StatusCache,
    /// The controller's counters.
    pub tally: Arc<ControllerMetrics>,
    /// Runs the external checks of gates.
    pub check_runner: external_checks::CheckRunner,
    /// What the collectors' own metrics show about open waves.
    pub evidence: EvidenceCache,
    pub(crate) turns: Arc<turns::JobTurns>,
    /// `None` if the server has no collector binary.
    pub(crate) tester: Option<Arc<dyn LeakTester>>,
    pub(crate) package_hosts: Arc<[external_checks::Host]>,
    /// What certificates call this installation. Empty if it has no name.
    pub(crate) installation: Arc<str>,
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
            evidence: EvidenceCache::default(),
            tester: None,
            package_hosts: Arc::default(),
            installation: Arc::default(),
        }
    }

    pub fn with_tester(self, tester: Option<Arc<dyn LeakTester>>) -> Self {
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
    pub(crate) fn assuming(&self, documents: partition::control::Documents) -> Self {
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
    pub(crate) async fn in_memory() -> Self {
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
