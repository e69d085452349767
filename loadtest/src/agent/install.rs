//! What a simulated supervisor does with a collector package. Like opamp-go's syncer, it reports each step and does not
//! resume a download after a restart. Nothing is really downloaded.

use std::time::Duration;

use proto::opamp::{PackageStatus, PackageStatusEnum as State, PackageStatuses, PackagesAvailable};

use super::{Effect, SimAgent, Timer};

/// The name of the top-level package.
const COLLECTOR: &str = "";

impl SimAgent {
    pub(super) fn package_offered(&mut self, mut offer: PackagesAvailable, out: &mut Vec<Effect>) {
        let Some(package) = offer.packages.remove(COLLECTOR) else {
            return;
        };
        let earlier = self.package_status().cloned().unwrap_or_default();
        let mut status = PackageStatus {
            agent_has_version: earlier.agent_has_version,
            agent_has_hash: earlier.agent_has_hash,
            server_offered_version: package.version,
            server_offered_hash: package.hash,
            ..PackageStatus::default()
        };
        let url = package.file.unwrap_or_default().download_url;
        let error = self.script.install_error();
        if let Some(error) = error.filter(|_| self.script.concerns([url].iter())) {
            status.set_status(State::InstallFailed);
            status.error_message = error.to_owned();
        } else if status.agent_has_hash != status.server_offered_hash {
            status.set_status(State::Downloading);
            let takes = self.script.install_time().unwrap_or_default();
            out.push(Effect::SetTimer(Timer::Install, takes));
        }
        self.disk.packages = Some(Box::new(PackageStatuses {
            packages: [(COLLECTOR.to_owned(), status)].into(),
            server_provided_all_packages_hash: offer.all_packages_hash,
            error_message: String::new(),
        }));
        self.client.due.packages = true;
    }

    /// Restarts the collector on the new version.
    pub(super) fn finish_install(&mut self, now: Duration, out: &mut Vec<Effect>) {
        let status = self.package_status();
        let Some(status) = status.filter(|it| it.status() == State::Downloading) else {
            return;
        };
        status.set_status(State::Installed);
        status.agent_has_hash = status.server_offered_hash.clone();
        status.agent_has_version = status.server_offered_version.clone();
        let version = status.agent_has_version.clone();
        let attributes = &mut self.identity.identifying;
        attributes.insert("service.version".to_owned(), version);
        self.client.due.description = true;
        self.client.due.packages = true;
        self.launch(now, out);
    }

    fn package_status(&mut self) -> Option<&mut PackageStatus> {
        self.disk.packages.as_mut()?.packages.get_mut(COLLECTOR)
    }
}
