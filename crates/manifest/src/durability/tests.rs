use std::collections::BTreeMap;

use super::*;
use crate::{FamilySpec, Manifest, checks, compose, inline, parse, weakened};

const CONFIG: &str = "{receivers: {filelog: {include: [/a]}}, processors: {batch: {}}, exporters: {otlp: {endpoint: a}}, \
    service: {pipelines: {logs: {receivers: [filelog], processors: [batch], exporters: [otlp]}}}}";

fn parsed(yaml: &str) -> Result<Manifest, String> {
    let mut all = parse("", yaml, &BTreeMap::new()).map_err(|it| it[0].message.clone())?;
    Ok(all.remove(0))
}

fn with_config(durability: &str, config: &str) -> Result<FamilySpec, String> {
    let yaml = format!(
        "apiVersion: muster/v1\nkind: Family\nmetadata: {{name: web}}\n\
         spec: {{precedence: 1, durability: {durability}, roles: [{{name: agent, selector: '*', config: {config}}}]}}"
    );
    match parsed(&yaml)? {
        Manifest::Family(family) => Ok(*family),
        other => panic!("{other:?}"),
    }
}

fn family(durability: &str) -> Result<FamilySpec, String> {
    with_config(durability, &format!("{CONFIG:?}"))
}

fn as_in_release_0_4(mut family: FamilySpec) -> FamilySpec {
    let file = family.roles[0].config.get_mut(FILE).unwrap();
    file.body = file
        .body
        .replace(", edition 2", "")
        .replace("1073741824\n      sizer: bytes", "10000")
        .replace("        max_size: 4194304\n", "")
        .replace("500000", "5000")
        .replace("bytes", "items");
    family
}

/// The merged config under an overlay that adds this exporter.
fn with_exporter(family: &FamilySpec, id: &str) -> Value {
    let yaml = format!(
        "apiVersion: muster/v1\nkind: Overlay\nmetadata: {{name: audit}}\n\
         spec: {{config: 'exporters: {{{id}: {{endpoint: a}}}}', insert: [{{exporter: {id}, pipelines: [logs]}}]}}"
    );
    let Ok(Manifest::Overlay { spec, .. }) = parsed(&yaml) else {
        panic!("{yaml}")
    };
    let roles = compose("web", &family.roles, &[(&spec, &[])]).unwrap();
    merged_config(&roles[0].config).unwrap()
}

#[test]
fn an_overlay_extends_a_stored_family_as_release_0_4_did() {
    let stored = as_in_release_0_4(family("{directory: /data}").unwrap());
    let settings =
        |id| proto::yaml::to_yaml(with_exporter(&stored, id).at(&["exporters", id]).unwrap());
    assert_eq!(settings("datadog"), "endpoint: a\n");
    assert_eq!(
        settings("zipkin").replace('"', ""),
        "endpoint: a\nretry_on_failure:\n  max_elapsed_time: 0s\n\
         sending_queue:\n  queue_size: 10000\n  storage: file_storage/muster\n"
    );
}

#[test]
fn an_unchanged_manifest_keeps_the_file_and_the_hash_of_release_0_4() {
    let is_outdated = |it: &FamilySpec| {
        otelconfig::add::durability::why_outdated(&it.roles[0].config[FILE].body).is_some()
    };
    let mut same = family("{directory: /data}").unwrap();
    assert!(!is_outdated(&same));
    let stored = as_in_release_0_4(same.clone());
    same.keep_generated(&stored, false);
    assert_eq!(
        same.revision_hash().to_hex(),
        "c7d048fc2d2f5ca2d43ef51c7413d19e7029a795b9273aee7ad249a033bb8947"
    );
    assert!(is_outdated(&same));

    let mut edited = family("{directory: /data}, approvals: 1").unwrap();
    edited.keep_generated(&stored, false);
    assert!(!is_outdated(&edited));
}

#[test]
fn an_export_has_the_setting_and_not_the_file() {
    for durability in [
        "{directory: /data}",
        r"{directory: 'C:\Program Data\new'}",
        r"{directory: '\\host\share'}",
        "{directory: '${env:DIR:-/data}/q'}",
        "{directory: '${var:dir}'}, variables: {by: zone, values: {a: {dir: /a}}}",
    ] {
        let family = family(durability).unwrap();
        assert_eq!(checks::by_itself(&family), []);
        assert_eq!(checks::restart_risks(&family), []);
        let manifest = Manifest::Family(Box::new(family));
        let exported = inline(&manifest);
        assert!(!exported.contains("file_storage"), "{exported}");
        assert_eq!(parsed(&exported).unwrap(), manifest);
    }
}

#[test]
fn mistakes_are_explained() {
    let on = "{directory: /data}";
    let resource =
        "{ns/a: '{apiVersion: opentelemetry.io/v1beta1, kind: OpenTelemetryCollector, spec: {}}'}";
    for (result, expected) in [
        (family("/data"), "or `{directory: PATH}`"),
        (family("{}"), "directory is missing"),
        (family("{directory: ''}"), "not an absolute path"),
        (family("{directory: ~/data}"), "not an absolute path"),
        (family("{directory: '${env:DIR'}"), "closing `}`"),
        (family(r#"{directory: "C:\temp"}"#), "single quotes"),
        (
            with_config(on, &format!("{{'{FILE}': {CONFIG:?}}}")),
            "is reserved",
        ),
        (
            with_config(on, &format!("{{'~z': {CONFIG:?}}}")),
            "sorts earlier",
        ),
        (with_config(on, resource), "opamp-bridge"),
    ] {
        let error = result.unwrap_err();
        assert!(error.contains(expected), "{expected}: {error}");
    }
}

#[test]
fn turning_it_off_weakens_a_safeguard_and_is_a_lint_warning() {
    let [on, off] = ["{directory: /data}", "false"].map(|it| family(it).unwrap());
    assert!(weakened(&on, &off)[0].starts_with("durability is turned off"));
    assert_eq!(weakened(&off, &on), [""; 0]);
    let found = checks::restart_risks(&off);
    assert_eq!(
        (found.len(), &*found[0].path, checks::is_error(&found[0])),
        (1, "receivers.filelog", false)
    );
}

#[test]
fn an_overlays_exporter_is_protected_also_if_the_family_has_the_same() {
    for (id, kinds) in [("otlp/audit", vec!["coupled"; 2]), ("otlp", vec![])] {
        let merged = with_exporter(&family("{directory: /data}").unwrap(), id);
        assert_eq!(
            merged.at(&["exporters", id, "sending_queue", "storage"]),
            Some(&text("file_storage/muster"))
        );
        let risks = otelconfig::judge::restart::risks(&merged, &merged);
        assert_eq!(Vec::from_iter(risks.iter().map(|it| it.kind.name())), kinds);
    }
}
