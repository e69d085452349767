//! Whether a revision's collectors send their own metrics to Muster.

use otelconfig::overlay;
use otelconfig::telemetry::{DEFAULT_INTERVAL_MS, ENDPOINT_VARIABLE};
use proto::store;

/// How often a composed revision's configs send metrics, whether `spec.telemetry` or an overlay added the reader.
/// `None` if no role does. It parses no config.
pub fn metrics_interval_ms(revision: &store::Revision) -> Option<u64> {
    let mut roles = revision.roles.iter();
    roles.find_map(|role| role_metrics_interval_ms(revision, &role.name))
}

/// The same for one role, which may be exempt from the overlay.
pub fn role_metrics_interval_ms(revision: &store::Revision, role: &str) -> Option<u64> {
    if let Some(telemetry) = super::settings(revision.settings.as_ref()).telemetry {
        return Some(telemetry.interval_ms);
    }
    let role = revision.roles.iter().find(|it| it.name == role)?;
    let file = role.config.get(overlay::FILE)?;

    // An overlay's reader has the default endpoint, and its interval follows that. Parts end at line ends, and `service`
    // comes last, so the search goes backwards.
    let parts = file.parts.iter().rev().map(|it| &it.text[..]);
    let texts = parts.chain([file.body.as_bytes()]);
    let mut interval_ms = DEFAULT_INTERVAL_MS;
    for line in texts.flat_map(|text| text.rsplit(|byte| *byte == b'\n')) {
        let line = std::str::from_utf8(line.trim_ascii()).unwrap_or_default();
        if line.contains(ENDPOINT_VARIABLE) {
            return Some(interval_ms);
        }
        if let Some(Ok(ms)) = line.strip_prefix("interval: ").map(str::parse) {
            interval_ms = ms;
        }
    }
    None
}
