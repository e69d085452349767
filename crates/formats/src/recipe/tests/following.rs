//! What a source gets when its role's pipelines change.

use manifest::weakened;

use super::*;

/// The add-on that release 0.5.0 wrote for `log-file`.
const RELEASED: &str = "      addons:
        - name: app
          selector: app = web
          config: |
            receivers:
              file_log/app:
                include: [/a.log]
                include_file_path: true
                resource: {service.name: app}
            service:
              pipelines:
                logs/app: {receivers: [file_log/app], processors: [redaction, batch], exporters: [otlp_http]}
";

/// The team adds a scrubber and changes vendor.
fn scrubbed(manifest: &Manifest) -> Manifest {
    let config = CONFIG
        .replace("  batch: {}", "  batch: {}\n  transform/scrub: {}")
        .replace("[redaction, batch]", "[redaction, transform/scrub, batch]")
        .replace("exporters: [otlp_http]", "exporters: [otlp_http/archive]");
    files(&manifest.yaml, &config)
}

#[test]
fn a_source_gets_a_later_scrubber_and_vendor() {
    let before = with(&with(&files(FAMILY, CONFIG), "nginx-logs"), "host-metrics");
    let after = scrubbed(&before);

    assert_eq!(
        stage(&after, "logs/nginx", Kind::Processor),
        "redaction, transform/scrub, batch"
    );
    assert_eq!(
        stage(&after, "logs/nginx", Kind::Exporter),
        "otlp_http/archive"
    );
    assert_eq!(stage(&after, "metrics/host", Kind::Processor), "");
    assert_eq!(
        stage(&after, "metrics/host", Kind::Exporter),
        "otlp_http/archive"
    );
    assert_eq!(weakened(&spec(&before), &spec(&after)), [""; 0]);
}

#[test]
fn metrics_move_to_the_roles_first_metrics_pipeline() {
    let added = with(&files(FAMILY, CONFIG), "host-metrics");
    let metrics =
        "    metrics: {receivers: [otlp], processors: [batch], exporters: [otlp_http/archive]}\n";
    let edited = files(&added.yaml, &format!("{CONFIG}{metrics}"));

    assert_eq!(stage(&edited, "metrics/host", Kind::Processor), "batch");
    assert_eq!(
        stage(&edited, "metrics/host", Kind::Exporter),
        "otlp_http/archive"
    );
}

#[test]
fn a_backend_for_one_signal_gets_no_other() {
    let added = with(&files(FAMILY, CONFIG), "host-metrics");
    for (signal, expected) in [
        ("logs", "otlp_http"),
        ("metrics", "otlp_http, otlp_http/second"),
        ("all", "otlp_http, otlp_http/second"),
    ] {
        let piece = fill(
            "otlp-backend",
            &[&BACKEND[..], &[("signal", signal)]].concat(),
        )
        .unwrap();
        let edited = add(&added, &piece, WEB).unwrap();

        assert_eq!(
            stage(&edited, "metrics/host", Kind::Exporter),
            expected,
            "{signal}"
        );
        assert_eq!(
            add(
                &edited,
                &fill("host-metrics", &[]).unwrap(),
                Placement {
                    backend: "otlp_http",
                    ..WEB
                }
            )
            .unwrap(),
            edited
        );
    }
}

#[test]
fn a_source_for_one_of_two_exporters_still_follows_the_processors() {
    let both = CONFIG.replace(
        "exporters: [otlp_http]",
        "exporters: [otlp_http, otlp_http/archive]",
    );
    let to = Placement {
        backend: "otlp_http/archive",
        ..WEB
    };
    let added = add(&files(FAMILY, &both), &fill("nginx-logs", &[]).unwrap(), to).unwrap();
    assert_eq!(
        stage(&added, "logs/nginx", Kind::Exporter),
        "otlp_http/archive"
    );
    assert_eq!(
        stage(&scrubbed(&added), "logs/nginx", Kind::Processor),
        "redaction, transform/scrub, batch"
    );

    let error = family_in(&files(&added.yaml, CONFIG), "hosts").unwrap_err();
    assert!(
        error.contains("sends only to `otlp_http/archive`"),
        "{error}"
    );
}

#[test]
fn a_limiter_stays_first() {
    let config = CONFIG
        .replace("[redaction,", "[memory_limiter, redaction,")
        .replace("  batch: {}", "  batch: {}\n  memory_limiter: {}");
    let added = with(&files(FAMILY, &config), "nginx-logs");

    let delivered = manifest::delivered_config(&spec(&added).roles[0]);
    let processors = delivered
        .at(&["service", "pipelines", "logs/nginx", "processors"])
        .unwrap();
    assert_eq!(
        processors.to_string(),
        "[memory_limiter, resource_detection/nginx, redaction, batch]"
    );
}

#[test]
fn a_followed_pipeline_cannot_vanish_unnoticed() {
    let added = with(&files(FAMILY, CONFIG), "nginx-logs");
    for (config, expected) in [
        (
            CONFIG.replace("logs: {", "logs/new: {"),
            "add-on nginx of role agent follows the pipeline `logs`",
        ),
        (
            CONFIG.replace("[redaction, batch]", "'${env:PROCESSORS}'"),
            "is a reference",
        ),
    ] {
        let error = family_in(&files(&added.yaml, &config), "hosts").unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn an_edit_names_the_released_add_on_that_it_leaves_behind() {
    let before = files(&format!("{FAMILY}{RELEASED}"), CONFIG);
    let after = scrubbed(&before);

    assert_eq!(
        weakened(&spec(&before), &spec(&after)),
        [
            "add-on app of role agent is left behind by the edit of the pipeline logs: it does not get transform/scrub, \
          otlp_http/archive and keeps otlp_http. Give it `follows: logs` in place of its own processors and exporters"
        ]
    );
    assert_eq!(
        weakened(&spec(&before), &spec(&with(&before, "drop-logs"))),
        [""; 0]
    );
}

#[test]
fn a_released_add_on_stays_until_it_is_replaced() {
    let released = files(&format!("{FAMILY}{RELEASED}"), CONFIG);
    let same = fill("log-file", &[("path", "/a.log")]).unwrap();
    let refusal = add(&released, &same, WEB).unwrap_err().to_string();
    assert!(refusal.contains("add-on app"), "{refusal}");

    let replaced = add(
        &released,
        &same,
        Placement {
            replace: true,
            ..WEB
        },
    )
    .unwrap();
    assert_eq!(
        stage(&scrubbed(&replaced), "logs/app", Kind::Exporter),
        "otlp_http/archive"
    );
}

/// The role's logs enter through these pipelines, which feed `logs`.
fn behind_a_connector(manifest: &Manifest, entries: &[&str]) -> Manifest {
    let mut config = CONFIG
        .replace("  batch: {}", "  batch: {}\n  transform/scrub: {}")
        .replace("receivers: [otlp]", "receivers: [forward]")
        .replace("service:", "connectors: {forward: {}}\nservice:");
    for id in entries {
        config += &format!(
            "    {id}: {{receivers: [otlp], processors: [transform/scrub], exporters: [forward]}}\n"
        );
    }
    files(&manifest.yaml, &config)
}

#[test]
fn a_scrubber_before_a_connector_covers_a_source_or_the_edit_says_that_it_does_not() {
    let following = with(&files(FAMILY, CONFIG), "nginx-logs");
    let one_entry = behind_a_connector(&following, &["logs/in"]);
    assert_eq!(
        stage(&one_entry, "logs/nginx", Kind::Processor),
        "transform/scrub, redaction, batch"
    );
    assert_eq!(weakened(&spec(&following), &spec(&one_entry)), [""; 0]);
    assert_eq!(with(&one_entry, "nginx-logs"), one_entry);

    let released = files(&format!("{FAMILY}{RELEASED}"), CONFIG);
    for (before, entries) in [
        (&following, ["logs/a", "logs/b"].as_slice()),
        (&released, &["logs/in"]),
    ] {
        let warnings = weakened(&spec(before), &spec(&behind_a_connector(before, entries)));
        assert!(
            warnings.len() == 1 && warnings[0].contains("it does not get transform/scrub."),
            "{warnings:?}"
        );
    }
}

#[test]
fn an_overlay_that_names_a_pipeline_covers_the_sources_that_follow_it() {
    let overlay = "{apiVersion: muster/v1, kind: Overlay, metadata: {name: scrub}, spec: {config: 'processors: {attributes/pw: {}}', \
        insert: [{processor: attributes/pw, pipelines: [logs/audit]}]}}";
    let manifest::Manifest::Overlay { spec: overlay, .. } =
        manifest::parse("", overlay, &BTreeMap::new())
            .unwrap()
            .remove(0)
    else {
        panic!("not an overlay");
    };

    for (backend, is_covered) in [("logs/audit", true), ("logs", false)] {
        let to = Placement { backend, ..WEB };
        let added = add(
            &files(FAMILY, &format!("{CONFIG}{AUDIT}")),
            &fill("syslog", &[]).unwrap(),
            to,
        )
        .unwrap();
        let roles = manifest::compose("hosts", &spec(&added).roles, &[(&overlay, &[])]).unwrap();

        let config = manifest::delivered_config(&roles[0]);
        let source = Config::of(&config).pipeline("logs/syslog").unwrap();
        assert_eq!(
            source.stage(Kind::Processor).contains("attributes/pw"),
            is_covered,
            "{backend}"
        );
    }
}
