//! Rendering, as the API calls it.

mod files;
mod judged;
mod options;
mod report;
mod tools;

use otelconfig::add::overlay::Overlay;

use super::*;

const CONFIG_MAP: &str = include_str!("tests/cases/configmap.yaml");
const VALUES: &str = include_str!("tests/cases/values-base.yaml");
const FLUX: &str = include_str!("tests/cases/flux-release.yaml");
const THREE_SIGNALS: &str = include_str!("tests/cases/large-configmap.yaml");

const EVERYTHING: &str = "sensitive: {action: mask, patterns: [email, card, token, us-ssn, {name: id, regex: 'EMP-[0-9]{6}', examples: [EMP-004711]}], keys: [password, '*secret*']}";

pub(crate) fn overlay(spec: &str) -> Overlay {
    let yaml = format!(
        "{{apiVersion: muster/v1, kind: Overlay, metadata: {{name: pii}}, spec: {{{spec}}}}}"
    );
    match manifest::parse("", &yaml, &Default::default())
        .unwrap()
        .remove(0)
    {
        manifest::Manifest::Overlay { spec, .. } => *spec,
        _ => unreachable!(),
    }
}

pub(crate) fn masking(patterns: &str) -> Overlay {
    overlay(&format!(
        "sensitive: {{action: mask, patterns: [{patterns}]}}"
    ))
}

pub(crate) fn config(file: &str) -> Value {
    ConfigFile::read(file, "").unwrap().config().clone()
}

/// `flags` are those of the command.
pub(crate) fn run(
    file: &str,
    stable: Option<&Overlay>,
    flags: &str,
) -> Result<RenderOverlaysResponse, String> {
    let mut request = RenderOverlaysRequest {
        file: file.into(),
        ..Default::default()
    };
    for flag in flags.split_whitespace() {
        match flag.split_once('=').unwrap_or((flag, "true")) {
            ("--counts", value) => request.counts = Some(value == "true"),
            ("--overlay", name) => request.overlays.push(name.into()),
            ("--select", name) => request.select = name.into(),
            ("--exclude", name) => request.exclude.push(name.into()),
            ("--report-only", _) => request.report_only = true,
            ("--native", _) => request.native = true,
            ("--remove", _) => request.remove = true,
            ("--prune", _) => request.prune = true,
            ("--flux", _) => request.flux = true,
            ("--report-to", endpoint) => {
                request.report = Some(proto::api::ReportSettings {
                    endpoint: endpoint.into(),
                    private_ca: true,
                    attributes: [("k8s.cluster.name".into(), "prod".into())].into(),
                });
            }
            _ => unreachable!("{flag}"),
        }
    }
    let stable = Vec::from_iter(stable.map(|it| (1, it.clone())));
    render(
        &request,
        &Overlays {
            stable,
            ..Default::default()
        },
    )
    .map_err(|it| it.to_string())
}

fn ok(file: &str, stable: &Overlay, flags: &str) -> RenderOverlaysResponse {
    run(file, Some(stable), flags).unwrap_or_else(|why| panic!("{why}: {file}"))
}

/// The notes, or the error.
fn said(file: &str, stable: &Overlay, flags: &str) -> String {
    run(file, Some(stable), flags)
        .map_or_else(|why| format!("error: {why}"), |it| it.notes.join("\n"))
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "no `{part}` in: {text}");
}

fn processors(config: &Value) -> String {
    config
        .at(&["service", "pipelines", "logs", "processors"])
        .unwrap()
        .to_string()
}

/// With `change` applied to each string.
fn map_texts(value: &Value, change: &dyn Fn(&str) -> String) -> Value {
    match value {
        Value::String(text) => change(text).into(),
        Value::List(all) => Value::List(all.iter().map(|it| map_texts(it, change)).collect()),
        Value::Map(all) => Value::Map(
            all.iter()
                .map(|(key, it)| (key.clone(), map_texts(it, change)))
                .collect(),
        ),
        other => other.clone(),
    }
}

/// As a collector reads it.
fn unescaped(config: &Value) -> Value {
    map_texts(config, &|it| it.replace("$$", "$"))
}

#[test]
fn an_unreadable_source_is_named_with_its_remedy() {
    let file = "receivers:\n  journald:\nexporters:\n  debug:\n\
                service:\n  pipelines:\n    logs: {receivers: [journald], exporters: [debug]}\n";
    let rendered = run(file, Some(&masking("email")), "").unwrap();
    let notes = rendered.notes.join("\n");
    assert!(notes.contains("convert_message_bytes: true"), "{notes}");
}
