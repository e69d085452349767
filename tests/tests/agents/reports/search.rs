//! Config search through the CLI, over agents that report what they run.

use proto::opamp::AgentToServer;
use system_tests::cli::Cli;
use system_tests::raw::{Http, Script, effective};
use system_tests::server::Server;

const UNREDACTED_LOGS: [&str; 4] = ["--lacks", "processor:redaction", "--pipeline", "logs"];

fn config(processors: &str, endpoint: &str) -> String {
    format!(
        "connectors: {{forward: {{}}}}
exporters: {{otlp: {{endpoint: '{endpoint}'}}}}
service:
  pipelines:
    logs/in: {{receivers: [otlp], processors: [{processors}], exporters: [forward]}}
    logs/out: {{receivers: [forward], exporters: [otlp]}}
"
    )
}

async fn report(server: &Server, agent: &mut Script, config: Option<String>) {
    let message = AgentToServer {
        effective_config: config.as_deref().map(effective),
        ..agent.full()
    };
    Http::connect(server.opamp).await.ask(&message).await;
}

/// The matching agents' names, and the number of unknown ones.
fn search(cli: &Cli, options: &[&str]) -> (String, u64) {
    let listed = cli.json(&[&["agents", "list"], options].concat());
    let names: Vec<_> = listed["agents"]
        .as_array()
        .unwrap()
        .iter()
        .map(|agent| agent["name"].as_str().unwrap())
        .collect();
    (
        names.join(" "),
        listed["config"]["unknown"].as_u64().unwrap(),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn a_search_follows_reports_and_never_takes_an_unknown_config_as_compliant() {
    let server = Server::start(&[]);
    let cli = server.cli();
    let mut leaking = Script::new("leaking").with("team", "web");
    report(
        &server,
        &mut leaking,
        Some(config("batch", "https://api.vendor.example/v1")),
    )
    .await;
    for (name, config) in [
        ("masked", Some(config("redaction/emails", "gateway:4317"))),
        ("silent", None),
        ("huge", Some(config("batch", &"x".repeat(1 << 20)))),
        // The stored config is shared, and has a placeholder for this host name.
        ("to-itself-1", Some(config("redaction", "to-itself-1:4317"))),
    ] {
        report(&server, &mut Script::new(name), config).await;
    }

    assert_eq!(search(&cli, &UNREDACTED_LOGS), ("leaking".into(), 2));
    assert_eq!(
        search(&cli, &["--has", "processor:redaction"]),
        ("masked to-itself-1".into(), 2)
    );
    assert_eq!(search(&cli, &["--unknown-config"]).0, "huge silent");
    assert_eq!(
        search(&cli, &["--sends-to", "*.vendor.example"]),
        ("leaking".into(), 3)
    );
    assert_eq!(
        search(&cli, &["--sends-to", "gateway", "--unknown-config"]).0,
        "huge silent to-itself-1"
    );
    assert_eq!(
        search(&cli, &["--has", "connector:forward", "-l", "team = web"]),
        ("leaking".into(), 0)
    );
    let counted = cli.run(&[&["agents", "count", "--by", "team"][..], &UNREDACTED_LOGS].concat());
    assert!(
        counted.stdout.contains("web") && !counted.stdout.contains("(none)"),
        "{counted:#?}"
    );
    assert!(
        counted.stderr.contains("the config of 2 agents is unknown"),
        "{counted:#?}"
    );

    report(
        &server,
        &mut leaking,
        Some(config("redaction", "https://api.vendor.example/v1")),
    )
    .await;
    assert_eq!(search(&cli, &UNREDACTED_LOGS), (String::new(), 2));

    let refused = cli.run(&["agents", "list", "--lacks", "redaction"]);
    assert!(
        refused.code != 0 && refused.stderr.contains("write KIND:ID"),
        "{refused:#?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_selector_key_that_no_agent_has_gets_a_warning() {
    let server = Server::start(&[]);
    report(
        &server,
        &mut Script::new("web-1").with("environment", "prod"),
        None,
    )
    .await;
    for command in ["list", "count"] {
        let stderr = |selector| {
            server
                .cli()
                .run(&["agents", command, "-l", selector])
                .stderr
        };
        assert!(stderr("env != prod").contains("no agent has the key `env`"));
        assert!(!stderr("environment != prod").contains("has the key"));
    }
}
