use otelconfig::add::addon::File;

use super::*;
use crate::{FamilySpec, Manifest, inline, parse};

const METRICS: Abilities = Abilities::OWN_METRICS;
const DURABLE: Abilities = Abilities::DURABILITY;

const PIPELINES: &str = "receivers: {file_log: {include: [/a.log]}, otlp: {}}, processors: {batch: {}}, \
    exporters: {otlp_http: {endpoint: 'https://b.example'}}";
const SERVICE: &str = "pipelines: {logs: {receivers: [file_log], processors: [batch], exporters: [otlp_http]}, \
    traces: {receivers: [otlp], exporters: [otlp_http]}}";

fn family_of(settings: &str, role: &str) -> FamilySpec {
    let yaml = format!(
        "{{apiVersion: muster/v1, kind: Family, metadata: {{name: a}}, spec: {{precedence: 1, {settings} roles: [{{name: agent, selector: a, {role}}}]}}}}"
    );
    match parse("", &yaml, &[].into()).unwrap().remove(0) {
        Manifest::Family(family) => *family,
        other => panic!("{other:?}"),
    }
}

fn family(settings: &str, service: &str) -> FamilySpec {
    family_of(
        settings,
        &format!("config: \"{{{PIPELINES}, service: {{{SERVICE}, {service}}}}}\""),
    )
}

fn extras(family: &FamilySpec) -> Extras {
    defaults(&family.settings, &family.roles[0], None)
}

/// What an agent with every ability runs.
fn delivered(family: &FamilySpec) -> Value {
    merged_config(&extras(family).over(&family.roles[0].config, METRICS | DURABLE)).unwrap()
}

fn reader_and_errors(family: &FamilySpec) -> (Option<u64>, bool) {
    let mut config = delivered(family);
    (
        telemetry::remove_reader(&mut config),
        telemetry::remove_log_exporter(&mut config),
    )
}

#[test]
fn a_family_that_sets_nothing_gets_metrics_errors_and_queues_that_share_the_budget() {
    let family = family("", "");
    let config = delivered(&family);
    let text = |path: &[&str]| config.at(path).and_then(Value::as_str);

    assert_eq!(reader_and_errors(&family), (Some(10_000), true));
    assert_eq!(
        text(&["extensions", durability::STORAGE, "directory"]),
        Some("${env:MUSTER_STORAGE_DIR}/queues")
    );
    assert_eq!(
        text(&["receivers", "file_log", "storage"]),
        Some(durability::STORAGE)
    );
    assert_eq!(
        text(&["exporters", "otlp_http", "sending_queue", "queue_size"]),
        Some("${env:MUSTER_QUEUE_BYTES_2:-67108864}")
    );
    assert_eq!(
        config.at(&["service", "pipelines", "logs", "processors"]),
        Some(&Value::List(vec![]))
    );
}

#[test]
fn a_setting_tunes_a_default_or_turns_it_off_and_survives_an_export() {
    for (settings, own_metrics, has_queues) in [
        (
            "telemetry: true, durability: true,",
            (Some(10_000), true),
            true,
        ),
        ("telemetry: {interval: 2s},", (Some(2_000), true), true),
        ("telemetry: {interval: 1m},", (Some(60_000), true), true),
        ("telemetry: {errors: false},", (Some(10_000), false), true),
        ("telemetry: false,", (None, false), true),
        ("durability: false,", (Some(10_000), true), false),
    ] {
        let family = family(settings, "");
        let storage = delivered(&family)
            .at(&["extensions", durability::STORAGE])
            .is_some();
        assert_eq!(
            (reader_and_errors(&family), storage),
            (own_metrics, has_queues),
            "{settings}"
        );

        let manifest = Manifest::Family(Box::new(family));
        assert_eq!(
            parse("", &inline(&manifest), &[].into()).unwrap(),
            [manifest]
        );
    }
}

#[test]
fn a_default_yields_to_a_config_that_cannot_take_it() {
    let silent = family("", "telemetry: {metrics: {level: none}}");
    assert_eq!(
        (extras(&silent).used(), extras(&silent).0.len()),
        (DURABLE, 2)
    );

    let opaque = family("", "extensions: '${env:EXTENSIONS}'");
    assert_eq!(extras(&opaque).used(), METRICS);

    // A debug log quotes whole records.
    let verbose = family("", "telemetry: {logs: {level: debug}}");
    assert_eq!(reader_and_errors(&verbose), (Some(10_000), false));
}

#[test]
fn an_addon_that_cannot_share_a_batching_queue_costs_the_role_no_durability() {
    let addon = "{receivers: {file_log/x: {include: [/x.log]}}, processors: {batch/x: {send_batch_max_size: 10}}, \
        service: {pipelines: {logs/x: {receivers: [file_log/x], processors: [batch/x], exporters: [otlp_http]}}}}";
    let family = family_of(
        "",
        &format!(
            "config: \"{{{PIPELINES}, service: {{{SERVICE}}}}}\", addons: [{{name: x, selector: x, config: \"{addon}\"}}]"
        ),
    );

    let files = &extras(&family).0[&DURABLE];
    assert_eq!(
        Vec::from_iter(files.keys()),
        [&File::Durability.of("x"), durability::FILE]
    );
}

#[test]
fn a_role_that_leaves_its_directory_to_the_default_keeps_its_queues() {
    let plain = family("", "");
    let directory_after = |settings: &str| {
        let mut earlier = family(settings, "").roles.remove(0);
        for _ in 0..2 {
            let extras = defaults(&plain.settings, &plain.roles[0], Some(&earlier));
            earlier = Role {
                extras,
                ..plain.roles[0].clone()
            };
        }
        durability_of(&earlier).unwrap().directory
    };

    let below = "${env:MUSTER_STORAGE_DIR}/durability";
    assert_eq!(
        directory_after(&format!("durability: {{directory: '{below}'}},")),
        below
    );
    assert_eq!(
        directory_after("durability: {directory: /mnt/queues},"),
        Durability::default().directory
    );
}
