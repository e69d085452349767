//! `spec.telemetry` of an imported family.

use otelconfig::add::telemetry::{self, RECOMMENDED_INTERVAL_MS, Telemetry};
use otelconfig::value::Value;

/// Takes what Muster has generated out of a config. Returns the setting that generates it, unless the defaults do.
pub(super) fn take(config: &mut Value) -> Option<Telemetry> {
    telemetry::remove_log_exporter(config);
    let options = Telemetry {
        bytes: telemetry::remove_views(config),
        interval_ms: telemetry::remove_reader(config)?,
        ..Telemetry::default()
    };
    (options.bytes || options.interval_ms != RECOMMENDED_INTERVAL_MS).then_some(options)
}

/// The manifest's line, after a line break.
pub(super) fn line(options: &Telemetry) -> String {
    let interval = manifest::duration_text(options.interval_ms);
    let bytes = if options.bytes { ", bytes: true" } else { "" };
    format!("\n  telemetry: {{interval: {interval}{bytes}}}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_import_writes_only_the_options_that_differ_from_the_defaults() {
        for (interval_ms, bytes, expected) in [
            (10_000, false, None),
            (2_000, false, Some("{interval: 2s}")),
            (10_000, true, Some("{interval: 10s, bytes: true}")),
        ] {
            let options = Telemetry {
                interval_ms,
                bytes,
                errors: true,
                ..Telemetry::default()
            };
            let mut generated = options.overlay(&Value::Null).unwrap();

            let written = take(&mut generated).as_ref().map(line);
            assert_eq!(written, expected.map(|it| format!("\n  telemetry: {it}")));
            assert!(!generated.to_string().contains("MUSTER_"), "{generated}");
        }
    }
}
