//! Import and rendering, on each kind of file.

use otelconfig::add::overlay::Overlay;
use proto::api::RenderOverlaysResponse;

use super::*;
use crate::import::{from_files, manifest};
use crate::render::for_kubelet;
use crate::render::tests::{config, masking, overlay, run};

const CONFIG: &str = r#"# Owned by payments.
receivers:
  otlp: {protocols: {grpc: {}}}
processors:
  batch: {}  # defaults
exporters:
  otlphttp:
    headers: {api-key: "${env:API_KEY}"}
    ratio: 1.0

service:
  pipelines:
    logs:
      receivers: [otlp]
      processors:
      - batch # last
      exporters: [otlphttp]
"#;

fn nested(head: &str, indent: usize, tail: &str) -> String {
    let line = |it| format!("{}{it}", " ".repeat(indent)).trim_end().to_owned() + "\n";
    format!(
        "{head}\n{}{tail}",
        String::from_iter(CONFIG.lines().map(line))
    )
}

fn config_map(name: &str) -> String {
    nested(
        &format!("---\nkind: ConfigMap\nmetadata: {{name: {name}}}\ndata:\n  relay: |"),
        4,
        "  other: text\n",
    )
}

fn resource(spec: &str) -> String {
    nested(
        "kind: OpenTelemetryCollector\nspec:\n  config:",
        4,
        &format!("  {spec}\n"),
    )
}

fn values() -> String {
    nested(
        "service: {enabled: true}\nconfig:",
        2,
        "      traces: null\n      metrics: null\n",
    )
}

fn importable() -> Vec<String> {
    let old_resource = resource("mode: daemonset").replace("config:", "config: |");
    let manifests = format!(
        "---\n# empty\n---\nkind: Service\n{}---\nkind: Deployment\n",
        config_map("a")
    );
    vec![
        CONFIG.into(),
        CONFIG.replace('\n', "\r\n"),
        manifests,
        resource("mode: daemonset"),
        old_resource,
    ]
}

fn rendered(
    file: &str,
    overlay: Option<&Overlay>,
    counts: Option<bool>,
) -> Result<RenderOverlaysResponse, String> {
    run(
        file,
        overlay,
        &counts.map_or(String::new(), |it| format!("--counts={it}")),
    )
}

fn imported(file: &str, select: &str) -> Result<String, String> {
    let import = from_files(&[file.to_owned()], select, &[], 0)?;
    let family = proto::yaml::parse(&manifest("a", None, "*", &import, &[])).unwrap();
    let path = Path::of(["spec", "roles"]).index(0).key("config");
    let text = family.get(&path).unwrap().as_str().unwrap();

    // The digests for `families reimport` come first.
    let (_, last_digests) = text.rsplit_once("# imported:").unwrap();
    Ok(last_digests.split_once('\n').unwrap().1.to_owned())
}

#[test]
fn an_import_has_the_text_as_written() {
    for file in importable() {
        assert_eq!(imported(&file, "").unwrap(), CONFIG, "{file}");
    }
    for file in [nested("", 3, "\n\n"), format!("---\n{}", CONFIG.trim_end())] {
        assert_eq!(imported(&file, "").unwrap(), file);
    }
    assert_eq!(
        imported(
            &(config_map("a").replace("1.0", "2") + &config_map("b")),
            "b"
        )
        .unwrap(),
        CONFIG
    );
    assert_eq!(
        imported(&resource("mode: sidecar").replace("${env", "$${env"), "").unwrap(),
        CONFIG
    );
}

#[test]
fn a_file_that_could_be_misread_gets_an_error_that_says_what_to_pass() {
    for (file, said) in [
        ("kind: Deployment".to_owned(), "pass a config, a ConfigMap"),
        (
            config_map("a") + &config_map("b"),
            "--select with one of ConfigMap/a/relay, ConfigMap/b/relay",
        ),
        (
            config_map("a").replace("[otlp]", "[otlp"),
            "ConfigMap/a/relay: it is not valid YAML",
        ),
        (values(), "helm get manifest"),
        (
            resource("targetAllocator: {enabled: true}"),
            "pass the ConfigMap",
        ),
        (
            resource("replicas: 1").replace("1.0", "yes"),
            "line 12 has yes",
        ),
        ("exporters: {debug: {}}".to_owned(), "no pipelines"),
    ] {
        let error = imported(&file, "").unwrap_err();
        assert!(error.contains(said), "{error}");
    }
    let incomplete = values().replace("      traces: null\n", "");
    assert!(
        rendered(&incomplete, None, None)
            .unwrap_err()
            .starts_with("pipeline traces is completed by the chart")
    );
}

#[test]
fn rendering_keeps_comments_and_replaces_an_earlier_rendering() {
    let (email, card) = (masking("email"), masking("card"));
    for file in importable().into_iter().chain([values()]) {
        let once = rendered(&file, Some(&email), Some(true)).unwrap().file;
        for kept in [
            "# Owned by payments.",
            "batch: {}  # defaults",
            "  - batch # last",
            "ratio: 1.0",
            "  - transform/pii",
        ] {
            assert!(once.contains(kept), "{kept} in {once}");
        }
        let twice = rendered(&once, Some(&email), Some(true)).unwrap();
        assert!(!twice.changed && twice.file == once);
        let [updated, fresh] =
            [&once, &file].map(|it| rendered(it, Some(&card), Some(true)).unwrap());
        assert!(updated.changed && config(&updated.file) == config(&fresh.file));
        assert_eq!(
            config(&run(&updated.file, None, "--prune").unwrap().file),
            config(&file)
        );
        assert!(file == values() || config(&imported(&once, "").unwrap()) == config(CONFIG));
    }
}

#[test]
fn json_stays_json_and_aliases_of_a_pipeline_are_masked_too() {
    let json = serde_saphyr::from_str::<serde_json::Value>(CONFIG)
        .unwrap()
        .to_string();
    let once = rendered(&json, Some(&masking("email")), Some(true))
        .unwrap()
        .file;
    let updated = rendered(&once, Some(&masking("card")), Some(true))
        .unwrap()
        .file;
    assert!(serde_json::from_str::<serde_json::Value>(&updated).is_ok() && updated != once);

    let shared =
        CONFIG.replace("logs:", "logs: &all") + "    traces: *all\n    metrics:\n      <<: *all\n";
    let masked = rendered(&shared, Some(&masking("email")), None).unwrap();
    assert_eq!(masking("email").gaps(&config(&masked.file)), Some(vec![]));
    assert!(!masked.file.contains("forward/") && masked.notes.concat().contains("not verified"));
}

#[test]
fn a_teams_own_component_is_never_replaced() {
    let own = CONFIG.replace("batch", "transform/pii");
    assert!(
        rendered(&own, Some(&masking("email")), None)
            .unwrap_err()
            .contains("already defined")
    );
}

#[test]
fn text_is_escaped_for_helm_and_the_kubelet_and_a_sidecars_size_is_checked() {
    let tag =
        overlay(r#"config: 'processors: {span: {a: "{{ $$1"}}', insert: [{processor: span}]"#);
    for (file, written) in [
        (values(), "{{`{{`}} $$1"),
        (resource("mode: sidecar"), "{{ $$$1"),
        (CONFIG.into(), "{{ $$1"),
    ] {
        let found = config(&rendered(&file, Some(&tag), None).unwrap().file);
        assert_eq!(
            found.at(&["processors", "span", "a"]),
            Some(&written.into())
        );
    }
    assert_eq!(for_kubelet("$$(a) $(b) ${c}"), "$$$$(a) $$(b) ${c}");
    let large = resource("mode: sidecar").replace("1.0", &"x".repeat(90_000));
    assert!(
        rendered(&large, Some(&masking("email, card")), Some(true))
            .unwrap_err()
            .contains("too large for a sidecar")
    );
}

#[test]
fn masking_is_recognised_after_a_tool_has_dropped_the_comments() {
    let file = rendered(CONFIG, Some(&masking("email")), None)
        .unwrap()
        .file
        .replace(RENDERED, "#");
    assert!(
        rendered(&file, Some(&masking("card")), None)
            .unwrap()
            .changed
    );
    assert_eq!(config(&imported(&file, "").unwrap()), config(CONFIG));
    let removed = run(&file, Some(&masking("email")), "--remove").unwrap();
    assert_eq!(config(&removed.file), config(CONFIG));
}

#[test]
fn an_overlay_that_only_counts_is_not_claimed_for_a_config_without_counts() {
    let response = rendered(
        CONFIG,
        Some(&overlay("sensitive: {action: count, patterns: [email]}")),
        None,
    )
    .unwrap();
    assert!(!response.changed && response.overlays.is_empty());
    assert_eq!(
        response.notes[1],
        "overlay pii is left out, because it only counts"
    );
}

#[test]
fn a_config_that_expands_too_far_is_refused_in_every_kind_of_file() {
    let deep = format!(": {}1{}", "{a: ".repeat(50), "}".repeat(50));
    for (count, rest) in [(250, "::a".repeat(55) + ": 1"), (250, deep)] {
        for (head, indent) in [
            ("", 0),
            ("kind: ConfigMap\ndata:\n  relay: |", 4),
            (
                "kind: List\nitems:\n- kind: OpenTelemetryCollector\n  spec:\n    config:",
                6,
            ),
        ] {
            let keys = String::from_iter((0..count).map(|n| format!("{:indent$}k{n}{rest}\n", "")));
            let refusal = ConfigFile::read(&nested(head, indent, &keys), "")
                .err()
                .unwrap();
            assert!(
                refusal.contains("the text has too many values"),
                "{refusal}"
            );
        }
    }
}
