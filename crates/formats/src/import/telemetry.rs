//! `spec.telemetry` of an imported family.

use otelconfig::import::{Import, Source};
use otelconfig::telemetry::{self, FIRST_RELEASE, FIRST_WITH_BYTES, Telemetry, is_before};
use otelconfig::value::Value;

/// Takes what Muster has generated out of a config, and returns the setting that generates it.
pub(super) fn take(config: &mut Value) -> Option<Telemetry> {
    Some(Telemetry {
        errors: telemetry::remove_log_exporter(config),
        bytes: telemetry::remove_views(config),
        interval_ms: telemetry::remove_reader(config)?,
        ..Telemetry::default()
    })
}

/// Turns on all that the config and its collectors allow. Without own metrics, no gate could see that it loses data.
pub(super) fn turn_on<'a>(import: &mut Import, agents: impl Iterator<Item = &'a Source<'a>>) {
    let versions = Vec::from_iter(agents.filter_map(|it| it.attributes.get("service.version")));
    let obstacle = |errors, bytes, first| {
        let options = Telemetry {
            errors,
            bytes,
            ..Telemetry::default()
        };
        let error = options
            .overlay(&import.config)
            .err()
            .map(|it| it.to_string());
        let is_old = versions.iter().any(|it| is_before(it, first));
        error.or_else(|| is_old.then(|| "a collector is too old for it".to_owned()))
    };
    if let (None, Some(why)) = (&import.telemetry, obstacle(false, false, FIRST_RELEASE)) {
        import.warnings.push(format!(
            "spec.telemetry is off, so no gate checks that data flows ({why})"
        ));
        return;
    }
    let quoted = telemetry::quoted_data(&import.config).pop();
    let quoted = quoted.map(|it| format!("{} writes data to the collector's log", it.path));
    let no_errors = obstacle(true, false, FIRST_RELEASE).or(quoted);
    let options = import.telemetry.get_or_insert_with(|| Telemetry {
        interval_ms: telemetry::RECOMMENDED_INTERVAL_MS,
        ..Telemetry::default()
    });
    options.errors = no_errors.is_none();
    options.bytes = obstacle(false, true, FIRST_WITH_BYTES).is_none()
        && telemetry::hidden_bytes(&import.config).is_empty();
    import.warnings.extend(no_errors.map(|why| {
        format!("spec.telemetry.errors is off, so Muster cannot show why an export fails ({why})")
    }));
}

/// The manifest's line, after a line break.
pub(super) fn line(options: &Telemetry) -> String {
    let interval = manifest::duration_text(options.interval_ms);
    let errors = if options.errors { ", errors: true" } else { "" };
    let bytes = if options.bytes { ", bytes: true" } else { "" };
    format!("\n  telemetry: {{interval: {interval}{errors}{bytes}}}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_import_turns_on_what_its_collectors_can_take() {
        let verbose = "exporters: {debug: {verbosity: detailed}}";
        let by_host = "service: {telemetry: {metrics: {level: '${env:L}'}}}";
        for (config, version, options, warnings) in [
            ("{}", "0.158.0", Some(", errors: true, bytes: true"), 0),
            ("{}", "0.134.0", Some(", errors: true"), 0),
            ("{}", "0.121.0", None, 1),
            (verbose, "0.158.0", Some(", bytes: true"), 1),
            (by_host, "0.158.0", Some(", errors: true"), 0),
        ] {
            let agent = Source {
                name: "a",
                effective: Value::Null,
                is_raw: false,
                attributes: [("service.version", version)].into(),
            };
            let mut import = Import {
                config: proto::yaml::parse(config).unwrap(),
                ..Import::default()
            };
            turn_on(&mut import, [&agent].into_iter());
            let expected = options.map(|it| format!("\n  telemetry: {{interval: 10s{it}}}"));
            assert_eq!(import.telemetry.as_ref().map(line), expected, "{config}");
            assert_eq!(import.warnings.len(), warnings, "{config}");
            if let Some(options) = import.telemetry {
                let mut generated = options.overlay(&import.config).unwrap();
                assert_eq!(take(&mut generated), Some(options));
            }
        }
    }
}
