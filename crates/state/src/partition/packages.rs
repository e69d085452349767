//! Reduces an agent's package statuses to what its record keeps.

use otelconfig::read::redact::redact_text;
use proto::opamp::{PackageStatusEnum, PackageStatuses};
use proto::store::{self, PackageState};

use super::merge::{cut, cut_bytes};

const ERROR_BYTES_MAX: usize = 2048;
const PERCENT_STEP: u32 = 10;

/// The status of the top-level package, whose name is empty. Muster offers no other.
pub(super) fn status(statuses: &PackageStatuses) -> Option<store::PackageStatus> {
    let top_level = statuses.packages.get("");
    if top_level.is_none() && statuses.error_message.is_empty() {
        return None;
    }
    let mut reported = top_level.cloned().unwrap_or_default();
    if !statuses.error_message.is_empty() {
        reported.set_status(PackageStatusEnum::InstallFailed);
        reported.error_message.clone_from(&statuses.error_message);
    }
    let mut status = store::PackageStatus {
        offer: cut_bytes(&statuses.server_provided_all_packages_hash),
        offered_sha256: cut_bytes(&reported.server_offered_hash),
        installed_sha256: cut_bytes(&reported.agent_has_hash),
        ..store::PackageStatus::default()
    };
    let error = redact_text(&cut(&reported.error_message, ERROR_BYTES_MAX));
    // A state of a later protocol version must not pass for the default, which is `Installed`.
    match PackageStatusEnum::try_from(reported.status) {
        Ok(PackageStatusEnum::Installed) => status.set_state(PackageState::Installed),
        Ok(PackageStatusEnum::InstallFailed) => {
            status.set_state(PackageState::Failed);
            status.error = error;
        }
        Ok(PackageStatusEnum::Downloading) => {
            status.set_state(PackageState::Downloading);
            status.error = error;
            let details = reported.download_details.unwrap_or_default();
            let percent = details.download_percent.clamp(0.0, 100.0) as u32;
            status.download_percent = percent - percent % PERCENT_STEP;
        }
        _ => status.set_state(PackageState::Installing),
    }
    Some(status)
}
