//! Taking over collectors that already work.

use system_tests::states::StateName;

use serde_json::json;

use crate::fleet::{arrives, history, kinds, watch};
use crate::logs::listens;
use crate::peers::QUICK;
use crate::site::{BASE, Site};

#[test]
fn first_rollback_keeps_the_config_of_an_agent_that_rejected_the_offer() {
    keeps_its_config(&[QUICK, "--validate-config"]);
}

#[test]
fn first_rollback_keeps_the_config_that_the_supervisor_restored() {
    keeps_its_config(&[QUICK]);
}

fn keeps_its_config(options: &[&str]) {
    let old = Site::start();
    let mut before = old.connect("web", options);
    old.deliver("web", &[BASE]);
    before.stop();

    let site = Site::start();
    let storage = |site: &Site| site.home.directory("web").join("storage");
    std::fs::rename(storage(&old), storage(&site)).unwrap();
    let agent = site.connect("web", options);
    // The old server's exporter is not local: it goes away with the next config.
    assert_ne!(
        site.apply("web", 1, &[&BASE.replace("exporters: {debug: {}}", "")])
            .code,
        0
    );
    assert_eq!(
        site.apply("web", 1, &[BASE, "processors: {batch: {timeuot: 1s}}"])
            .code,
        0
    );
    let preview = site.cli.ok(&["preview", "web", "--plan", "all"]);
    assert!(
        preview.contains("a rollback cannot return 1 agent to the config from another server"),
        "{preview}"
    );

    let rollout = watch(&site.cli, &site.roll_out("web")).rollout;
    assert_eq!(rollout.state_name(), "rolled back", "{rollout:#}");
    assert_eq!(rollout["total"]["returned"], 1, "{rollout:#}");
    assert!(
        rollout["errors"].to_string().contains("timeuot"),
        "{rollout:#}"
    );
    let history = history(&site.cli, "web");
    assert_eq!(
        kinds(&history)
            .iter()
            .filter(|kind| **kind == "offered")
            .count(),
        1,
        "{history:#?}"
    );
    assert!(listens(agent.otlp));
    site.until("web", "unassigned");

    site.deliver("web", &[BASE, "processors: {batch: {timeout: 1s}}"]);
}

#[test]
fn an_imported_config_runs_the_same_on_another_host() {
    let site = Site::start();
    let secret = uuid::Uuid::now_v7().simple().to_string();
    let backend = system_tests::server::free_address();
    let local = json!({
        "receivers": {"otlp": {"protocols": {"http": {"endpoint": "127.0.0.1:0"}}}},
        "processors": {"batch": null, "transform": {"log_statements": [r#"replace_pattern(log.body, "(a)", "$${1}")"#]}},
        "exporters": {"debug": null, "otlp_http": {"endpoint": format!("http://{backend}"), "headers": {"Authorization": secret}}},
        "extensions": {"health_check": {"endpoint": "127.0.0.1:0"}},
        "service": {
            "extensions": ["health_check"],
            "pipelines": {"logs": {"receivers": ["otlp"], "processors": ["transform", "batch"], "exporters": ["debug", "otlp_http"]}},
        },
    });
    let _source = site.connect(
        "source",
        &[
            "--config-file",
            &site.file("local.yaml", &local.to_string()),
        ],
    );
    let _copy = site.spawn(
        "copy",
        &[QUICK],
        vec![("OTLP_HTTP_AUTHORIZATION", secret.clone())],
    );
    arrives(&site.cli, "copy");
    let idle = site.cli.run(&["families", "import", "copy"]);
    assert!(idle.stderr.contains("runs no pipeline"), "{idle:#?}");

    let manifest = site
        .cli
        .ok(&["families", "import", "source", "-l", "host.name = copy"]);
    assert!(
        manifest.contains("#   OTLP_HTTP_AUTHORIZATION for exporters.otlp_http.headers"),
        "{manifest}"
    );
    for absent in [&secret, "REDACTED", "opamp", "service.instance.id"] {
        assert!(!manifest.contains(absent), "{absent} in {manifest}");
    }
    // The test's Supervisors turn the collector's metrics off, and the copy is to have nothing but the source's config.
    let declined = "\nspec:\n  telemetry: false\n  durability: false\n";
    let manifest = manifest.replacen("\nspec:\n", declined, 1);
    let unedited = site
        .cli
        .run(&["apply", "-f", &site.file("imported.yaml", &manifest)]);
    assert!(
        unedited.code != 0 && unedited.stderr.contains("had a secret"),
        "{unedited:#?}"
    );
    let manifest = manifest.replace(
        "<secret: OTLP_HTTP_AUTHORIZATION>",
        "${env:OTLP_HTTP_AUTHORIZATION}",
    );
    site.cli
        .ok(&["apply", "-f", &site.file("imported.yaml", &manifest)]);
    watch(&site.cli, &site.roll_out("imported")).completed();

    let [source, copy] = ["source", "copy"].map(|name| {
        proto::yaml::parse(site.agent(name)["effective"][0]["body"].as_str().unwrap()).unwrap()
    });
    for keys in [
        &["receivers"][..],
        &["processors"],
        &["exporters"],
        &["extensions", "health_check"],
        &["service", "pipelines"],
    ] {
        // On a busy host a Supervisor can miss the collector's feature gates. It then adds a placeholder `traces` pipeline
        // from `nop` to `nop`, which an import must leave out.
        let mut expected = source.at(keys).unwrap().as_map().unwrap().clone();
        expected.retain(|name, _| name != "nop" && name != "traces");
        assert_eq!(Some(&expected), copy.at(keys).unwrap().as_map());
    }
}
