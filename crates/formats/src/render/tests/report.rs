//! The report-only settings, and the images that rendering leaves alone.

use super::*;
use crate::patch::{list, text};
use crate::yaml_file::YamlFile;

const REPORT: &str = "--report-to=wss://muster:4320/v1/opamp";
const UPSTREAM: &str = "mirror.example/opentelemetry-collector-k8s:0.164.0";
const JAEGER: &str = "jaegertracing/jaeger:2.5.0";

fn release(name: &str, image: &str) -> String {
    let config_map = CONFIG_MAP.replace("name: otel", &format!("name: {name}"));
    format!(
        "{config_map}---
kind: DaemonSet
metadata: {{name: {name}-agent}}
spec:
  template:
    metadata:
      labels: {{app: {name}}}
    spec:
      containers:
        - {{name: proxy, image: proxy}}
        - name: collector
          image: {image}
          env: [{{name: OWN, value: kept}}]
          volumeMounts: [{{name: config, mountPath: /conf}}]
      volumes: [{{name: config, configMap: {{name: {name}}}}}]
"
    )
}

fn names(parent: &Value, key: &str) -> Vec<String> {
    Vec::from_iter(list(parent, &[key]).map(|it| text(it, &["name"]).to_owned()))
}

#[test]
fn one_rendering_masks_counts_and_gives_the_pods_their_token() {
    let rendered = ok(&release("otel", UPSTREAM), &masking("email"), REPORT);
    assert!(rendered.reports && !rendered.notes.concat().contains("not verified"));

    let config = config(&rendered.file);
    let opamp = config.at(&["extensions", "opamp"]).unwrap();
    let attribute = |key| {
        text(
            opamp,
            &["agent_description", "non_identifying_attributes", key],
        )
    };
    assert_eq!(attribute("k8s.daemonset.name"), "otel-agent");
    assert_eq!(attribute("k8s.cluster.name"), "prod");
    assert_eq!(opamp.at(&["reports_raw_config"]), Some(&Value::Bool(true)));
    assert!(config.at(&["connectors"]).is_some(), "nothing counts");

    let file = YamlFile::parse(&rendered.file).unwrap();
    let pod = file.documents()[1]
        .at(&["spec", "template", "spec"])
        .unwrap();
    let containers = Vec::from_iter(list(pod, &["containers"]));
    let variables = names(containers[1], "env");
    for name in [
        "OWN",
        "MUSTER_AGENT_TOKEN",
        "COLLECTOR_UID",
        "MUSTER_POD_NAME",
    ] {
        assert!(variables.contains(&name.to_owned()), "{variables:?}");
    }
    assert_eq!(names(containers[0], "env"), [""; 0]);
    assert_eq!(names(containers[1], "volumeMounts"), ["config", "muster"]);
    assert_eq!(names(pod, "volumes"), ["config", "muster"]);

    for flags in [REPORT, ""] {
        assert!(
            !ok(&rendered.file, &masking("email"), flags).changed,
            "{flags}"
        );
    }
}

#[test]
fn an_operators_resource_keeps_its_default_reader() {
    let spec = format!("spec:\n  image: {UPSTREAM}\n  config:");
    let resource = CONFIG_MAP
        .replace("ConfigMap", "OpenTelemetryCollector")
        .replace("data:\n  relay:", &spec);
    let rendered = ok(&resource, &masking("email"), REPORT).file;

    let file = ConfigFile::read(&rendered, "").unwrap();
    let readers = list(
        file.config(),
        &["service", "telemetry", "metrics", "readers"],
    );
    assert_eq!(readers.len(), 2);
    assert_eq!(names(file.siblings(), "volumes"), ["muster"]);
    assert!(!ok(&rendered, &masking("email"), REPORT).changed);
}

#[test]
fn an_unknown_image_must_be_selected_or_excluded() {
    let (email, jaeger) = (masking("email"), release("jaeger", JAEGER));
    let both = format!("{}---\n{jaeger}", release("otel", UPSTREAM));
    for flags in ["", REPORT] {
        // `--check` sends `--prune`.
        for more in ["", "--prune"] {
            assert_has(
                &said(&both, &email, &format!("{flags} {more}")),
                "error: ConfigMap/jaeger/relay is left unmasked",
            );
        }
        let rendered = ok(&both, &email, &format!("{flags} --exclude=jaeger"));
        assert!(rendered.changed && rendered.file.ends_with(&jaeger));
    }
    for (name, count) in [("ConfigMap", 2), ("jager", 0)] {
        assert_has(
            &said(&both, &email, &format!("--exclude={name}")),
            &format!("error: --exclude {name} names {count} configs"),
        );
    }

    let selected = ok(&jaeger, &email, "--select=ConfigMap/jaeger/relay").file;
    assert!(ok(&selected, &masking("email, card"), "").changed);

    // Another distribution can mask, but may be unable to report.
    let other = release("otel", "aws-otel-collector:v0.43.0");
    assert!(ok(&other, &email, "").changed);
    assert_has(
        &said(&other, &email, REPORT),
        "may lack the opamp extension",
    );
}

#[test]
fn without_a_stable_overlay_it_fails_unless_it_should_only_report() {
    let file = release("otel", UPSTREAM);
    for flags in ["", "--prune", "--report-only", REPORT] {
        assert_has(
            &run(&file, None, flags).unwrap_err(),
            "no overlay is stable",
        );
    }
    let reporting = run(&file, None, &format!("{REPORT} --report-only")).unwrap();
    assert!(reporting.changed && reporting.overlays.is_empty());
}

#[test]
fn the_image_chooses_the_engine_unless_the_overlay_does() {
    let stock = overlay("sensitive: {action: mask, native: false, patterns: [email]}");
    for (image, stable, is_native) in [
        (
            "mirror.example/muster-collector:0.7.0",
            &masking("email"),
            true,
        ),
        ("mirror.example/muster-collector:0.7.0", &stock, false),
        (UPSTREAM, &masking("email"), false),
    ] {
        let rendered = ok(&release("otel", image), stable, "").file;
        assert_eq!(rendered.contains("sensitive_data/"), is_native, "{image}");
    }
}

#[test]
fn settings_that_could_not_work_are_refused() {
    let (email, file) = (masking("email"), release("otel", UPSTREAM));
    for (file, flags, error) in [
        (
            &*file,
            "--report-to=ws://127.0.0.1:4320/v1/opamp",
            "loopback",
        ),
        (&file, "--report-to=muster", "must be a URL"),
        (
            &file.replace("name: OWN", "name: SUPERVISOR_CONFIG"),
            REPORT,
            "run a Supervisor",
        ),
        (VALUES, REPORT, "do not show the pods"),
    ] {
        assert_has(&said(file, &email, flags), error);
    }
    assert_has(
        &said(CONFIG_MAP, &email, REPORT),
        "no workload in the input",
    );
}
