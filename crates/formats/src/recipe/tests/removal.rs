//! What `remove` finds, and what goes with it.

use super::*;

fn without(manifest: &Manifest, name: &str) -> Result<Removal, String> {
    remove(manifest, "hosts", name).map_err(|it| it.to_string())
}

#[test]
fn a_piece_is_found_by_each_of_its_names() {
    let plain = files(FAMILY, CONFIG);
    for (recipe, names) in [
        (
            "nginx-logs",
            ["nginx", "addon:nginx", "nginx-logs"].as_slice(),
        ),
        ("journald", &["journald/journal"]),
        (
            "drop-logs",
            &[
                "filter/low-severity",
                "processor:filter/low-severity",
                "low-severity",
                "drop-logs",
            ],
        ),
    ] {
        let added = with(&plain, recipe);
        for name in names {
            assert_eq!(without(&added, name).unwrap().manifest, plain, "{name}");
        }
    }
}

#[test]
fn each_listed_key_names_one_piece() {
    let config = CONFIG
        .replace("otlp_http", "otlp")
        .replace("[otlp]}", "[otlp, otlp/archive]}");
    let manifest = with(&with(&files(FAMILY, &config), "nginx-logs"), "drop-logs");

    let keys = Vec::from_iter(inventory(&spec(&manifest).roles[0]).iter().map(Listed::key));
    assert_eq!(
        keys,
        [
            "addon:nginx",
            "receiver:otlp",
            "processor:filter/low-severity",
            "exporter:otlp",
            "exporter:otlp/archive"
        ]
    );

    let error = without(&manifest, "otlp").err().unwrap();
    assert_eq!(
        error,
        "`otlp` is ambiguous: pass `receiver:otlp` or `exporter:otlp`"
    );
    let edited = without(&manifest, "exporter:otlp").unwrap().manifest;
    assert_eq!(stage(&edited, "logs/nginx", Kind::Exporter), "otlp/archive");
}

#[test]
fn a_pipeline_goes_with_its_only_backend() {
    let removal = without(
        &files(FAMILY, &format!("{CONFIG}{AUDIT}")),
        "otlp_http/archive",
    )
    .unwrap();

    let expected = CONFIG.replace(
        "  otlp_http/archive: {endpoint: 'https://archive.example'}\n",
        "",
    );
    assert_eq!(removal.manifest.files["agent.yaml"], expected);
    assert_eq!(
        removal.warnings,
        ["the pipeline logs/audit is removed too, because it has no other exporter"]
    );
}

#[test]
fn a_refusal_says_what_to_do() {
    let nginx = with(&files(FAMILY, CONFIG), "nginx-logs");
    let edge = "    - {name: edge, selector: role = edge, config: 'exporters: {otlp_http: {}}'}\n";
    let two = files(&format!("{FAMILY}{edge}"), CONFIG);

    for (manifest, name, expected) in [
        (
            &nginx,
            "ngnix",
            "hosts has no `ngnix`: it has nginx, otlp, otlp_http",
        ),
        (
            &nginx,
            "otlp_http",
            "which the add-on nginx follows: give the pipeline another exporter",
        ),
        (
            &two,
            "otlp_http",
            "`--family hosts/agent` or `--family hosts/edge`",
        ),
    ] {
        let error = without(manifest, name).err().unwrap();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_share_goes_with_its_component_wherever_it_is_declared() {
    let yaml = FAMILY.replace("true", "{mayDrop: {agent: {redaction: 5%, logs: 1%}}}");
    let edited = without(&files(&yaml, CONFIG), "redaction")
        .unwrap()
        .manifest;

    assert_eq!(
        spec(&edited).settings.shares().0,
        [("agent/logs".to_owned(), 1_000)].into()
    );
}

#[test]
fn a_connector_goes_with_the_last_pipeline_on_one_side() {
    let connected = CONFIG
        .replace("exporters: [otlp_http]}", "exporters: [otlp_http, count]}")
        .replace(
            "service:",
            "connectors:\n  count: {}\n  forward: {}\nservice:",
        )
        + "    metrics: {receivers: [count], exporters: [forward]}\n"
        + "    metrics/out: {receivers: [forward], exporters: [otlp_http/archive]}\n";
    let removal = without(&files(FAMILY, &connected), "otlp_http/archive").unwrap();

    let config = manifest::written_config(&spec(&removal.manifest).roles[0], None);
    assert_eq!(
        Vec::from_iter(Config::of(&config).pipelines().map(|it| it.id)),
        ["logs"]
    );
    assert_eq!(Config::of(&config).defined(Kind::Connector).count(), 0);
    assert_eq!(
        stage(&removal.manifest, "logs", Kind::Exporter),
        "otlp_http"
    );
    assert_eq!(removal.warnings.len(), 2);
}

#[test]
fn a_component_takes_its_own_comments_and_aliases_along() {
    let lines = [
        ("receivers: {otlp: {protocols: {http: {}}}}", true),
        ("exporters:", true),
        (
            "  otlp_http: {endpoint: 'https://a.example', retry_on_failure: &retry {enabled: true}} # stays",
            true,
        ),
        ("  otlp_http/b: # goes", false),
        ("    # So does this.", false),
        ("    retry_on_failure: *retry", false),
        ("service:", true),
        ("  pipelines:", true),
        ("    logs:", true),
        ("      receivers: [otlp]", true),
        ("      exporters:", true),
        ("        - otlp_http/b # goes too", false),
        ("        - otlp_http # stays too", true),
    ];
    let before = String::from_iter(lines.map(|(line, _)| format!("{line}\n")));
    let after = String::from_iter(
        lines
            .iter()
            .filter(|it| it.1)
            .map(|(line, _)| format!("{line}\n")),
    );

    let edited = without(&files(FAMILY, &before), "otlp_http/b")
        .unwrap()
        .manifest;
    assert_eq!(edited.files["agent.yaml"], after);
}

#[test]
fn a_name_of_a_source_and_a_filter_is_ambiguous() {
    let source = Recipe::named("syslog")
        .unwrap()
        .fill("low-severity", &BTreeMap::new())
        .unwrap();
    let both = with(
        &add(&files(FAMILY, CONFIG), &source, WEB).unwrap(),
        "drop-logs",
    );

    let error = without(&both, "low-severity").err().unwrap();
    assert!(
        error.ends_with("`addon:low-severity` or `processor:filter/low-severity`"),
        "{error}"
    );
}

#[test]
fn a_source_outlives_one_of_its_backends_unless_it_has_asked_for_that_one() {
    let metrics = with(&files(FAMILY, CONFIG), "host-metrics");
    let both = CONFIG.replace(
        "exporters: [otlp_http]",
        "exporters: [otlp_http, otlp_http/archive]",
    );
    let edited = without(&files(&metrics.yaml, &both), "otlp_http")
        .unwrap()
        .manifest;
    assert_eq!(
        stage(&edited, "metrics/host", Kind::Exporter),
        "otlp_http/archive"
    );

    let to = Placement {
        backend: "otlp_http",
        ..WEB
    };
    let narrow = add(&files(FAMILY, &both), &fill("syslog", &[]).unwrap(), to).unwrap();
    let error = without(&narrow, "otlp_http").err().unwrap();
    assert!(
        error.contains("change its `exporter`, or remove the add-on"),
        "{error}"
    );
}
