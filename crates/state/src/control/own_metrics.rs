//! Whether a revision's collectors send their own metrics to Muster.

use otelconfig::add::overlay;
use otelconfig::add::telemetry::{
    self, DEFAULT_INTERVAL_MS, ENDPOINT_VARIABLE, RECOMMENDED_INTERVAL_MS,
};
use otelconfig::family::ability::Abilities;
use proto::store;

/// How often a composed revision's configs send metrics, whether `spec.telemetry`, the defaults or an overlay added the reader.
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
    if role.extras.contains_key(&Abilities::OWN_METRICS.bits()) {
        return Some(RECOMMENDED_INTERVAL_MS);
    }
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

/// Whether the family itself has own metrics in this role, by its manifest or by default, and not only through an overlay.
pub fn expects_metrics(revision: &store::Revision, role: &str) -> bool {
    let by_default = |it: &store::Role| it.extras.contains_key(&Abilities::OWN_METRICS.bits());
    let is_written = (revision.settings.as_ref()).is_some_and(|it| it.telemetry.is_some());
    is_written
        || revision
            .roles
            .iter()
            .any(|it| it.name == role && by_default(it))
}

/// Whether a revision's collectors send their warnings and errors, as far as they can.
pub fn collects_errors(revision: &store::Revision) -> bool {
    let by_default = |role: &store::Role| {
        let files = role.extras.get(&Abilities::OWN_METRICS.bits());
        let file = files.and_then(|it| it.files.get(telemetry::FILE));
        file.is_some_and(|it| telemetry::has_log_exporter(&super::files::text(it)))
    };
    let written = (revision.settings.as_ref()).and_then(|it| it.telemetry.as_ref());
    written.is_some_and(|it| it.errors) || revision.roles.iter().any(by_default)
}
