//! What a record says about its collector's version and package.

use otelconfig::collector::{self, Installed};
use primitives::selector::{Facts, Version};
use proto::opamp::AgentCapabilities;
use proto::store::{self, DeliveryState, PackagePhase, PackageState};
use serde::{Deserialize, Serialize};

/// An agent that is on its way to its delivery's version, or has not reached it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Upgrade {
    /// That its delivery names.
    pub version: String,
    /// Whether it reports another one.
    pub is_behind: bool,
    /// `None` unless its package has been offered and is neither installed nor failed.
    pub progress: Option<Progress>,
    /// See [`waiting_since_ms`].
    pub(super) since_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Progress {
    Offered,
    /// With a percentage, which stays 0 if the size is unknown.
    Downloading(u32),
    Installing,
    /// The agent says so, but does not report the version yet.
    Installed,
}

/// An agent that cannot report on a package is not offered one, since a failure would go unnoticed.
pub fn accepts_packages(capabilities: u64) -> bool {
    let both = AgentCapabilities::AcceptsPackages as u64
        | AgentCapabilities::ReportsPackageStatuses as u64;
    capabilities & both == both
}

pub fn installed(agent: &store::Agent) -> Option<Installed> {
    let status = agent.package.as_deref()?;
    let sha256 = |bytes: &[u8]| <[u8; 32]>::try_from(bytes).ok();
    let is_done = status.state() == PackageState::Installed;
    let offered_sha256 = sha256(&status.offered_sha256).filter(|_| is_done);

    // An updater can meet an offer with the host's own collector, which has no hash.
    (!status.installed_sha256.is_empty() || offered_sha256.is_some()).then(|| Installed {
        sha256: sha256(&status.installed_sha256),
        offered_sha256,
    })
}

/// Whether the delivery's package has been offered and its config has not.
pub fn awaits_package(delivery: &store::Delivery) -> bool {
    let package = delivery.package.as_ref();
    package.is_some_and(|it| it.phase() == PackagePhase::Sent)
}

/// When an offer's timeout began. A download that makes progress does not time out.
pub fn waiting_since_ms(delivery: &store::Delivery) -> u64 {
    let package = delivery.package.as_ref();
    package.map_or(delivery.offered_ms, |it| it.progress_ms)
}

/// The agent's package status, if it is about the last offer.
pub fn status_of_offer(agent: &store::Agent) -> Option<&store::PackageStatus> {
    let delivery = agent.delivery.as_ref()?;
    let (offer, status) = (delivery.package.as_ref()?, agent.package.as_deref()?);
    // An error about the whole offer names no package.
    let is_about_it = status.offered_sha256 == offer.sha256
        || status.offered_sha256.is_empty() && status.state() == PackageState::Failed;
    (status.offer == delivery.hash && is_about_it).then_some(status)
}

impl Upgrade {
    /// `None` for most agents. `facts` are the agent's.
    pub fn of(agent: &store::Agent, facts: &impl Facts) -> Option<Self> {
        let delivery = agent.delivery.as_ref()?;
        let version = Some(&delivery.collector_version).filter(|it| !it.is_empty())?;
        let is_behind = Version::parse(version).is_some_and(|it| !collector::runs(&it, facts));
        let is_open = delivery.package.is_some()
            && matches!(
                delivery.state(),
                DeliveryState::Offered | DeliveryState::Applying | DeliveryState::NoAnswer
            );
        let progress = || match status_of_offer(agent) {
            None => Progress::Offered,
            Some(it) if it.state() == PackageState::Downloading => {
                Progress::Downloading(it.download_percent)
            }
            Some(it) if it.state() == PackageState::Installed => Progress::Installed,
            Some(_) => Progress::Installing,
        };
        (is_behind || is_open).then(|| Upgrade {
            version: version.clone(),
            is_behind,
            progress: (is_open && awaits_package(delivery)).then(progress),
            since_ms: waiting_since_ms(delivery),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offer_that_the_hosts_own_collector_has_met_counts_as_installed() {
        for (state, offered_sha256) in [
            (PackageState::Installed, Some([7; 32])),
            (PackageState::Failed, None),
        ] {
            let status = store::PackageStatus {
                offered_sha256: vec![7; 32],
                state: state.into(),
                ..Default::default()
            };
            let agent = store::Agent {
                package: Some(Box::new(status)),
                ..Default::default()
            };

            let installed = installed(&agent).and_then(|it| it.offered_sha256);
            assert_eq!(installed, offered_sha256);
        }
    }
}
