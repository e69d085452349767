use otelconfig::family::ConfigFile;

use super::*;

fn rig(body: &str) -> Result<Rig, String> {
    let file = ConfigFile {
        body: body.to_owned(),
        content_type: "text/yaml".to_owned(),
    };
    Rig::of(&[("config.yaml".to_owned(), file)].into())
}

fn rendered(rig: &Rig) -> String {
    let address = "127.0.0.1:1".parse().unwrap();
    rig.render(
        &rig.entries().into_iter().map(|it| (it, address)).collect(),
        address,
    )
}

#[test]
fn nothing_that_reaches_outside_the_process_is_kept() {
    let rig = rig(r#"
extensions: {file_storage: {directory: OUTSIDE}}
receivers: {filelog: {include: [OUTSIDE]}}
processors:
  batch: {timeout: 1h}
  resourcedetection: {detectors: [OUTSIDE]}
  transform/new: {statements_file: OUTSIDE}
  transform/unused: {log_statements: [OUTSIDE]}
  redaction: {blocked_values: [kept, "${file:OUTSIDE}"]}
connectors: {routing: {table: OUTSIDE}}
exporters: {file: {path: OUTSIDE}}
service:
  extensions: [file_storage]
  telemetry: {logs: {output_paths: [OUTSIDE]}}
  pipelines:
    logs: {receivers: [filelog], processors: [resourcedetection, transform/new, redaction, batch], exporters: [routing]}
    logs/out: {receivers: [routing], exporters: [file]}
    profiles: {receivers: [filelog], exporters: [file]}
"#)
    .unwrap();
    let text = rendered(&rig);
    for gone in ["OUTSIDE", "file", "batch", "routing", "extensions", "$"] {
        assert!(!text.contains(gone), "{gone} in {text}");
    }
    assert!(text.contains("kept"), "{text}");
    assert_eq!(
        Vec::from_iter(&rig.bypassed),
        [
            "connector routing",
            "pipeline profiles",
            "processor resourcedetection",
            "processor transform/new (unknown setting statements_file)",
        ]
    );
    assert_eq!(Vec::from_iter(&rig.unresolved), ["redaction"]);
}

#[test]
fn every_path_through_connectors_is_counted() {
    let rig = rig("
connectors: {routing: , forward: , spanmetrics: }
service:
  pipelines:
    metrics: {receivers: [spanmetrics], exporters: [debug]}
    traces/1: {receivers: [otlp], exporters: [routing]}
    traces/2: {receivers: [routing], exporters: [forward]}
    traces/3: {receivers: [routing], exporters: [forward]}
    traces/4: {receivers: [forward], exporters: [spanmetrics]}
    traces/5: {receivers: [otlp], exporters: [nop]}
")
    .unwrap();
    let converter = Entry::Converter("spanmetrics");
    assert_eq!(
        rig.paths(Entry::Receivers, Signal::Traces),
        [0, 1, 1, 1, 2, 1]
    );
    assert_eq!(rig.paths(Entry::Receivers, Signal::Metrics), [0; 6]);
    assert_eq!(rig.paths(converter, Signal::Metrics), [1, 0, 0, 0, 0, 0]);
    assert_eq!(Vec::from_iter(rig.exporting()), [0, 1, 2, 3, 4]);
    assert!(rig.is_source(Entry::Receivers) && !rig.is_source(converter));
}

#[test]
fn a_config_that_cannot_be_tested_says_why() {
    let logs =
        |stages: &str| format!("service: {{pipelines: {{logs: {{receivers: [otlp], {stages}}}}}}}");
    for (config, reason) in [
        ("[".to_owned(), "cannot be read"),
        ("service: ${file:service.yaml}".to_owned(), "no pipelines"),
        (
            logs("exporters: ['${env:X}']"),
            "exporters of pipeline logs",
        ),
        (
            logs("processors: '${env:X}'"),
            "processors of pipeline logs",
        ),
        (logs("processors: [redaction]"), "redaction is not defined"),
        (logs("exporters: [nop]"), "No pipeline has an exporter"),
        (
            logs("exporters: [otlp]").replace("logs", "profiles"),
            "only profiles",
        ),
    ] {
        let error = rig(&config).unwrap_err();
        assert!(error.contains(reason), "{config}: {error}");
    }
}

#[test]
fn the_keys_that_settings_name_are_found_with_the_exempt_ones_first() {
    let rig = rig(r#"
processors:
  attributes: {actions: [{key: a.copy, from_attribute: a.source, action: insert}]}
  redaction: {allowed_keys: [user.email], ignored_key_patterns: ['^safe\..*'], blocked_values: [other]}
  transform:
    log_statements:
      - set(log.cache["scratch"], log.attributes["t.read"])
      - keep_keys(log.body, ["t.one", "t.two"])
service: {pipelines: {logs: {receivers: [otlp], processors: [attributes, redaction, transform], exporters: [debug]}}}
"#);
    assert_eq!(
        rig.unwrap().named_keys(),
        [
            "safe.",
            "user.email",
            "a.copy",
            "a.source",
            "t.one",
            "t.read",
            "t.two"
        ]
    );
}

#[test]
fn of_many_tenants_only_those_that_change_records_are_run() {
    let tenant = |team: &str, processor: &str| {
        format!(
            "logs/muster.tenant.{team}: {{receivers: [routing], processors: [{processor}], exporters: [otlp]}}"
        )
    };
    let idle = (0..300).map(|it| tenant(&format!("t{it}"), "filter"));
    let tenants = Vec::from_iter(idle.chain([tenant("_", "filter"), tenant("shop", "attributes")]))
        .join(", ");
    let yaml = format!(
        "{{connectors: {{routing: {{}}}}, processors: {{filter: {{}}, attributes: {{}}}}, \
         service: {{pipelines: {{logs: {{receivers: [otlp], exporters: [routing]}}, {tenants}}}}}}}"
    );

    let files = ConfigMap::from([(String::new(), otelconfig::family::ConfigFile::yaml(yaml))]);
    let ids = Vec::from_iter(
        Rig::of(&files)
            .unwrap()
            .pipelines
            .into_iter()
            .map(|it| it.id),
    );
    assert_eq!(
        ids,
        ["logs", "logs/muster.tenant._", "logs/muster.tenant.shop"]
    );
}
