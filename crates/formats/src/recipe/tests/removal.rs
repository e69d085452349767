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
    assert!(edited.files["agent.yaml"].contains("# for the audit"));
}
