//! What rendering reads in a file, and what it leaves as it is.

use super::*;

const ARGO: &str = include_str!("cases/argo-application.yaml");

fn deployment(image: &str) -> String {
    format!(
        "{CONFIG_MAP}---
kind: Deployment
spec:
  template:
    metadata:
      labels: {{app: otel}}
    spec:
      containers: [{{image: 'proxy:0.1.0'}}, {{image: '{image}', volumeMounts: [{{name: a}}]}}]
      volumes: [{{name: a, configMap: {{name: otel}}}}]
"
    )
}

fn sources() -> String {
    ARGO.replace(
        "source:\n    chart",
        "sources:\n  - ref: values # ours\n  - chart",
    )
}

#[test]
fn removal_restores_the_exact_text() {
    let pipelines = [
        "\n      receivers:\n      - otlp\n      processors: # ours\n      # first\n      - 'a'\n\n      - batch # last\n      exporters:\n          -   otlp\n          # - debug\n",
        "\n      receivers: [otlp]\n      processors: [ \"batch\" ] # ours\n      exporters:\n        [\n          a,\n          b,\n        ]\n",
        " # ours\n      receivers: [otlp]\n      exporters: [a,b]",
        "\n      receivers: [otlp]\n      processors: []\n      exporters: [a]\n",
        " { receivers: [otlp], exporters: [a] }\n",
    ];
    let sections = [
        "",
        "processors:\n  # batch:\n\n",
        "processors: {}\nconnectors: # none\n",
        "processors:\n  batch:\n",
        "",
    ];
    let plain = sections
        .iter()
        .zip(pipelines)
        .map(|(section, it)| format!("{section}service:\n  pipelines:\n    logs:{it}"));
    let others = [
        CONFIG_MAP.replace('|', "|- # ours"),
        format!("\u{feff}{}", CONFIG_MAP.trim_end().replace('\n', "\r\n")),
        format!(
            "kind: List\nitems:\n- {}\n",
            CONFIG_MAP.trim_end().replace('\n', "\n  ")
        ),
        VALUES.replace("[memory_limiter, batch]", "[]"),
        deployment("our-otelcol"),
        FLUX.to_owned(),
        ARGO.to_owned(),
        sources(),
        sources().replace("values: |", "valuesObject:"),
    ];
    let (email, card) = (masking("email"), masking("card"));
    for file in plain.chain(others) {
        let once = ok(&file, &email, "--counts").file;
        assert_has(&processors(&config(&once)), "transform/pii");
        assert!(!ok(&once, &email, "").changed);
        let updated = ok(&once, &card, "").file;
        assert_eq!(ok(&updated, &card, "--remove").file, file);
    }
}

#[test]
fn every_config_of_a_stream_is_rendered() {
    let part = "kind: ConfigMap\nmetadata: {name: part}\ndata: {a: 'extensions: {opamp: {}}'}\n";
    let (stream, email) = (
        [part, CONFIG_MAP, THREE_SIGNALS].join("---\n"),
        masking("email"),
    );
    let all = ok(&stream, &email, "");
    assert!(all.file.starts_with(part) && all.overlays.len() == 1);
    assert_eq!(all.file.matches(" log_statements:").count(), 2);
    assert_eq!(
        all.notes[0],
        "ConfigMap/part/a: it is left as it is, because it has no pipelines"
    );
    let one = ok(&stream, &email, "--select=otel").file;
    assert!(one.ends_with(THREE_SIGNALS) && ok(&one, &email, "").changed);
    for (file, error) in [
        (
            [part; 2].join("---\n"),
            "error: ConfigMap/part/a: its config has no pipelines",
        ),
        ([CONFIG_MAP; 17].join("---\n"), "more than 16 configs"),
        (
            "- {op: add, path: /spec/config}".into(),
            "`kustomize build`",
        ),
        (String::new(), "error: it has no collector config"),
        (
            ARGO.replace("helm:", "helm:\n      valuesObject: {}"),
            "error: it has no collector config",
        ),
    ] {
        assert_has(&said(&file, &email, ""), error);
    }
}

#[test]
fn an_image_that_is_too_old_is_refused_if_it_is_upstreams() {
    let (email, upstream) = (masking("email"), "otel/opentelemetry-collector-k8s");
    let files = |name: &str, tag: &str| {
        let spec = format!("spec:\n  image: {name}:{tag}\n  config:");
        [
            VALUES.replace(upstream, &format!("{name}, tag: {tag}")),
            ARGO.replace(
                "mode: daemonset",
                &format!("image: {{repository: {name}, tag: {tag}}}"),
            ),
            CONFIG_MAP
                .replace("ConfigMap", "OpenTelemetryCollector")
                .replace("data:\n  relay:", &spec),
            deployment(&format!("{name}:{tag}@sha256:00")),
        ]
    };
    for file in files(upstream, "0.128.0") {
        assert_has(
            &said(&file, &email, ""),
            &format!(
                "error: overlay pii needs collector 0.156.0 or newer, but the image is {upstream}:0.128.0"
            ),
        );
    }
    for file in files("our-otelcol", "0.128.0") {
        assert_has(
            &ok(&file, &email, "").notes.concat(),
            "0.156.0 or newer, and the image is our-otelcol:0.128.0",
        );
    }
    let native = overlay("sensitive: {action: mask, native: ['*'], patterns: [email]}");
    for file in files(upstream, "0.156.0-arm64") {
        assert!(
            !ok(&file, &email, "")
                .notes
                .concat()
                .contains("needs collector")
        );
        assert_has(
            &said(&file, &native, "--native"),
            "error: overlay pii would use Muster's processor",
        );
    }
}

#[test]
fn values_say_what_they_do_not_show() {
    let email = masking("email");
    let other_chart = format!("agent:\n  {}", VALUES.replace('\n', "\n  "));
    for file in [VALUES, &other_chart, FLUX, ARGO] {
        let once = ok(file, &email, "");
        for notes in [ok(&once.file, &email, "").notes, once.notes] {
            assert_has(&notes.concat(), "| muster overlays render -f - --check");
        }
    }
    for setting in ["existingName: ours", "create: false"] {
        let file = format!("{VALUES}configMap: {{{setting}}}");
        assert_has(
            &run(&file, Some(&email), "").unwrap_err(),
            "the chart ignores this config",
        );
    }
}

#[test]
fn an_object_too_large_for_client_side_apply_is_named() {
    let warns = |file: &str, stable| said(file, stable, "--counts").contains("--server-side");
    let allow = r"allow: {keys: [message_id], values: ['[^@]+@mq[0-9]+\.example\.com']}, action";
    let (shipped, large) = (
        masking("email, card, token"),
        overlay(&EVERYTHING.replace("action", allow)),
    );
    assert!(warns(THREE_SIGNALS, &large) && !warns(THREE_SIGNALS, &shipped));
    assert!(warns(
        &format!("{CONFIG_MAP}  page: '{}'", "<".repeat(40_000)),
        &shipped
    ));
}
