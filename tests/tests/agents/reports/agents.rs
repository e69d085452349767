//! What imports, lists and previews make of agents' reports.

use proto::opamp::{AgentToServer, EffectiveConfig, RemoteConfigStatuses};
use system_tests::manifest::config;
use system_tests::raw::{Http, Script, effective, offer};
use system_tests::scene::Scene;
use system_tests::server::Server;
use system_tests::wait::{SOON, eventually, holds};

use super::edge;

/// An effective config with the opamp extension's `raw` entry.
fn with_raw(resolved: &str, raw: &str) -> EffectiveConfig {
    let mut config = effective(resolved);
    let entry = effective(raw).config_map.unwrap().config_map.remove("");
    let entries = &mut config.config_map.as_mut().unwrap().config_map;
    entries.insert("raw".to_owned(), entry.unwrap());
    config
}

/// Connects an agent that reports this effective config.
async fn reports(server: &Server, agent: &mut Script, config: EffectiveConfig) -> Http {
    let mut http = Http::connect(server.opamp).await;
    let report = AgentToServer {
        effective_config: Some(config),
        ..agent.full()
    };
    http.ask(&report).await;
    http
}

/// Connects an agent that applies the stable revision and then reports this effective config.
async fn joins(server: &Server, agent: &mut Script, config: EffectiveConfig) {
    let mut http = Http::connect(server.opamp).await;
    let (hash, _) = http.until_offered(&agent.full(), agent).await;
    let report = AgentToServer {
        effective_config: Some(config),
        ..agent.status(&hash, RemoteConfigStatuses::Applied, "")
    };
    http.ask(&report).await;
}

fn named(scene: &Scene, state: &str) -> Vec<String> {
    let listed = scene.cli.json(&["agents", "list", "--state", state]);
    let agents = listed["agents"].as_array().cloned().unwrap_or_default();
    let name = |agent: &serde_json::Value| agent["name"].as_str().unwrap().to_owned();
    agents.iter().map(name).collect()
}

fn with_local_pipeline(config: &str) -> String {
    config.replace(
        "pipelines: {",
        "pipelines: {logs/site: {receivers: [otlp], exporters: [debug/one]}, ",
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn masking_rules_are_imported_as_written_and_their_secrets_are_marked() {
    let server = Server::start(&[]);
    let cli = server.cli();
    let secret = uuid::Uuid::now_v7().simple().to_string();
    let masks = r#"replace_pattern(log.body, "api_key=[a-z0-9]+", "api_key=xxx")"#;
    let holds_one =
        |secret: &str| format!(r#"set(log.attributes["url"], "https://h/?token={secret}")"#);
    let with = |statements: &[&str]| {
        let transform = format!(
            "transform: {{log_statements: {}}}",
            serde_json::json!(statements)
        );
        config("one")
            .replace("batch: {}", &transform)
            .replace("[batch]", "[transform]")
    };
    reports(
        &server,
        &mut Script::new("web"),
        effective(&with(&[masks, &holds_one(&secret)])),
    )
    .await;

    let imported = cli.json(&["families", "import", "web"]);
    assert_eq!(imported["warnings"], serde_json::json!([]), "{imported}");
    let manifest = &imported["manifest"]
        .as_str()
        .unwrap()
        .replace("<secret: TRANSFORM_LOG_STATEMENTS>", "${env:KEY}");
    let parsed = proto::yaml::parse(manifest).unwrap();
    let role = &parsed.at(&["spec", "roles"]).unwrap().as_list().unwrap()[0];
    let config = role.at(&["config"]).unwrap().as_str().unwrap();
    let expected = with(&[masks, &holds_one("${env:KEY}")]);
    assert_eq!(
        proto::yaml::parse(config).unwrap(),
        proto::yaml::parse(&expected).unwrap()
    );
    let applied = cli.apply(&server.write("web.yaml", manifest)).to_string();
    assert!(!applied.contains("literal secret"), "{applied}");

    let shown = cli.ok(&["agents", "get", "web", "--effective"]);
    assert!(
        shown.contains("api_key=xxx") && !shown.contains(&secret),
        "{shown}"
    );
    let cut = with(&[&masks.replace("xxx\")", "[REDACTED]")]);
    for incomplete in [&shown, &cut] {
        let path = server.write(
            "edge.yaml",
            &edge(incomplete, &[]).replace("precedence: 10", "precedence: 20"),
        );
        let refused = cli.run(&["apply", "-f", path.to_str().unwrap()]);
        assert!(
            refused.code != 0 && refused.stderr.contains("log_statements"),
            "{refused:#?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn agents_can_be_listed_by_each_condition_and_a_raw_entry_causes_none() {
    let scene = Scene::of(2).await;
    scene.stable("one").await;
    let version = scene.api.list("").await[0].version.clone();
    let agent = |name: &str| {
        Script::new(name)
            .with("role", "agent")
            .with("service.version", &version)
    };
    let (sent, local) = (config("one"), with_local_pipeline(&config("one")));
    joins(&scene.server, &mut agent("local"), effective(&local)).await;
    joins(&scene.server, &mut agent("raw"), with_raw(&sent, &local)).await;
    joins(
        &scene.server,
        &mut agent("new").with("service.version", "0.190.0"),
        effective(&sent),
    )
    .await;

    assert_eq!(named(&scene, "local config"), ["local"]);
    assert_eq!(named(&scene, "unvalidated version"), ["new"]);
    for state in [
        "excluded",
        "restored",
        "config withheld",
        "too many attributes",
        "DRIFT_KIND_CONTENT",
    ] {
        assert_eq!(named(&scene, state), [""; 0], "{state}");
    }
    assert!(!named(&scene, "AGENT_STATE_CONVERGED").is_empty());
    assert_eq!(named(&scene, "AGENT_STATE_STOPPED"), [""; 0]);

    let detail = scene.api.agent("raw").await;
    assert_eq!(detail.effective.len(), 2);
    assert_eq!(detail.agent.unwrap().conditions, [""; 0]);
    let shown = scene.cli.ok(&["agents", "get", "raw", "--effective"]);
    assert!(
        shown.contains("debug/one") && !shown.contains("logs/site"),
        "{shown}"
    );
    // An import prefers the raw entry, which is the config as it was written.
    let imported = scene.cli.ok(&["families", "import", "raw"]);
    assert!(imported.contains("logs/site"), "{imported}");
}

#[tokio::test(flavor = "multi_thread")]
async fn usage_names_an_own_instance_id_as_the_reason() {
    let server = Server::start(&[]);
    let reader = "readers: [{periodic: {exporter: {otlp: {endpoint: 'http://127.0.0.1:1'}}}}]";
    for (name, is_own) in [("own", true), ("plain", false)] {
        let mut agent = Script::new(name);
        let id = if is_own {
            "pod-1".to_owned()
        } else {
            agent.uid()
        };
        let telemetry = format!(
            "service: {{telemetry: {{metrics: {{{reader}}}, resource: {{attributes: [{{name: service.instance.id, value: {id}}}]}}}}}}"
        );
        // Only the resolved entry counts.
        let raw = "service: {telemetry: {resource: {service.instance.id: '${env:ID}'}}}";
        reports(&server, &mut agent, with_raw(&telemetry, raw)).await;
        let usage = server.cli().ok(&["agents", "usage", name]);
        assert_eq!(usage.contains("service.instance.id"), is_own, "{usage}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_collector_that_is_too_old_for_telemetry_is_left_out() {
    let server = Server::start(&[]);
    let cli = server.cli();
    for (name, version) in [("old", "0.121.0"), ("new", "0.122.0")] {
        let mut agent = Script::new(name)
            .with("role", "agent")
            .with("service.version", version);
        reports(&server, &mut agent, effective(&config("zero"))).await;
    }
    for (telemetry, members) in [("telemetry: false", 2), ("telemetry: true", 1)] {
        cli.apply(&server.write("edge.yaml", &edge(&config("one"), &[telemetry])));
        eventually(SOON, "the preview to count both agents", async || {
            let preview = cli.ok(&["preview", "edge"]);
            let is_left_out = preview.contains("(collector 0.122 or newer), e.g. old");
            holds(
                preview.contains(&format!("\n{members} member")) && is_left_out == (members == 1),
                preview,
            )
        })
        .await;
    }
    for (version, says_so) in [("0.121", true), ("0.122", false)] {
        let config = cli.ok(&["supervisor-config", "--version", version]);
        assert_eq!(
            config.contains("need collector 0.122 or newer"),
            says_so,
            "{config}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_collector_that_is_too_old_for_telemetry_does_not_get_the_stable_revision() {
    let scene = Scene::of(2).await;
    scene.store("one").await;
    scene.apply(&edge(&config("one"), &["telemetry: {interval: 1s}"]));
    scene.complete("edge").await;
    let agent = |name, version| {
        Script::new(name)
            .with("role", "agent")
            .with("service.version", version)
    };
    let mut old = agent("old", "0.121.0");
    let mut http = Http::connect(scene.server.opamp).await;
    assert_eq!(offer(&http.ask(&old.full()).await), None);
    joins(
        &scene.server,
        &mut agent("new", "0.122.0"),
        effective(&config("one")),
    )
    .await;
    assert_eq!(offer(&http.ask(&old.bare()).await), None);
    assert_eq!(named(&scene, "lacks components"), ["old"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_ignores_the_raw_entry() {
    let server = Server::start(&[]);
    let raw = with_local_pipeline(&config("one")).replace("127.0.0.1", "${env:HOST}");
    let mut agent = Script::new("web").with("role", "agent");
    reports(&server, &mut agent, with_raw(&config("one"), &raw)).await;
    server
        .cli()
        .apply(&server.write("edge.yaml", &edge(&config("one"), &[])));
    let preview = server.cli().ok(&["preview", "edge"]);
    assert!(
        preview.contains("nothing differs that it reports"),
        "{preview}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_imported_file_is_compared_with_the_selected_agents() {
    let (server, written) = (
        Server::start(&[]),
        config("one").replace("batch: {}", "batch: {timeout: 1s}"),
    );
    for (name, running) in [
        ("same", written.clone()),
        ("slow", written.replace("1s", "9s")),
        ("more", with_local_pipeline(&written)),
    ] {
        reports(&server, &mut Script::new(name), effective(&running)).await;
    }
    let file = server.write("config.yaml", &written);
    let imported = server.cli().ok(&[
        "families",
        "import",
        "--from",
        file.to_str().unwrap(),
        "-l",
        "*",
    ]);
    for said in [
        "Compared with 3 of 3",
        r#"on slow, processors.batch.timeout is "9s""#,
        "on more, service.pipelines.logs/site",
    ] {
        assert!(
            imported.contains(said) && !imported.contains("on same"),
            "{imported}"
        );
    }
}
