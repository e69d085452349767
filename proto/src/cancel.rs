//! Cancels the offer of a package with a custom message, since OpAMP has no message for that.
//!
//! It is only a request. The agent still reports how the install ended, so one that arrives too late does no harm.

use crate::opamp::CustomMessage;

/// Only an agent with this custom capability gets the request.
pub const CAPABILITY: &str = "io.muster.packages";

/// The error of the package status with which an agent confirms that it has installed nothing.
pub const CONFIRMATION: &str = "its offer was cancelled";

pub fn request(all_packages_hash: &[u8]) -> CustomMessage {
    CustomMessage {
        capability: CAPABILITY.to_owned(),
        r#type: "cancel".to_owned(),
        data: all_packages_hash.to_vec(),
    }
}
