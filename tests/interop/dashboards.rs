//! The alert rules and dashboards of deploy/monitoring, with `promtool` and a real Prometheus.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use system_tests::cluster::Cluster;
use system_tests::crowd::{Crowd, NODE, PATIENCE};
use system_tests::server::{Server, free_address, get};
use system_tests::wait::{eventually, holds};

use crate::daemon::Daemon;
use crate::peers::Home;

fn shipped(name: &str) -> PathBuf {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/monitoring");
    Path::new(directory).join(name)
}

fn promtool(args: &[&str], stdin: impl Into<Stdio>) -> String {
    let mut command = Command::new("promtool");
    let command = command.args(args).current_dir(shipped("")).stdin(stdin);
    let output = command.output().expect("promtool: install prometheus");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "promtool {args:?}:\n{text}");
    text
}

fn lint_metrics(address: SocketAddr) {
    let (_, page) = get(address, "/metrics").unwrap();
    assert!(page.contains("_duration_seconds_bucket"), "{page}");
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, page).unwrap();
    promtool(&["check", "metrics"], file.reopen().unwrap());
}

/// Every query of every dashboard, with the variables as Grafana would fill them in.
fn dashboard_queries() -> Vec<String> {
    let mut queries = Vec::new();
    for file in std::fs::read_dir(shipped("dashboards")).unwrap() {
        let text = std::fs::read_to_string(file.unwrap().path()).unwrap();
        let dashboard: Value = serde_json::from_str(&text).unwrap();
        let panels = dashboard["panels"].as_array().unwrap().iter();
        for panel in panels.filter(|panel| panel["type"] != "row") {
            for target in panel["targets"].as_array().unwrap() {
                let query = target["expr"].as_str().unwrap();
                let query = query.replace("$__rate_interval", "2m");
                queries.push(query.replace("$job", "muster"));
            }
        }
    }
    queries
}

/// The values that an instant query returns, without NaN.
fn values(prometheus: SocketAddr, query: &str) -> Vec<f64> {
    let url = format!("http://{prometheus}");
    let args = ["query", "instant", "--format=json", &url, query];
    let samples: Vec<Value> = serde_json::from_str(&promtool(&args, Stdio::null())).unwrap();
    let value = |sample: &Value| sample["value"][1].as_str().unwrap().parse::<f64>().unwrap();
    samples.iter().map(value).filter(|v| !v.is_nan()).collect()
}

#[test]
fn slow_promtool_accepts_the_metrics_and_the_alerts_pass_their_tests() {
    lint_metrics(Server::start(&[]).api);
    promtool(&["check", "rules", "alerts.yaml"], Stdio::null());
    promtool(&["test", "rules", "alerts.test.yaml"], Stdio::null());
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_every_dashboard_query_has_data_from_a_cluster() {
    let cluster = Cluster::start(&NODE, &[]);
    let described = cluster.described();
    let nodes = described.nodes.iter().map(|node| node.addr);
    let targets: Vec<SocketAddr> = nodes
        .chain(described.gateways.iter().map(|gateway| gateway.api))
        .collect();
    let (home, address) = (Home::new(), free_address());
    let config = json!({
        "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
        "rule_files": [shipped("alerts.yaml")],
        "scrape_configs": [{"job_name": "muster", "static_configs": [{"targets": targets}]}],
    });
    std::fs::write(home.path().join("prometheus.yml"), config.to_string()).unwrap();
    let mut prometheus = Command::new("prometheus");
    prometheus.args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"]);
    prometheus.arg(format!("--web.listen-address={address}"));
    let prometheus = Daemon::start(&mut prometheus, home.path(), address);
    eventually(PATIENCE, "every process to be scraped", async || {
        let log = prometheus.log();
        holds(log.contains("Server is ready"), log)?;
        let up = values(address, "up");
        holds(up == vec![1.0; targets.len()], up)
    })
    .await;

    // A rollout that stays open, under a budget, gives every panel something to show.
    let crowd = Crowd::of(10, cluster.http_urls(), described.gateways[0].api).await;
    let file = home.path().join("edge.yaml");
    crowd.store(&file, "one").await;
    let stored = std::fs::read_to_string(&file).unwrap();
    let measured = system_tests::manifest::with_telemetry(&stored, "{interval: 1s}");
    crowd.cli.apply(&cluster.write("measured.yaml", &measured));
    let budget = "apiVersion: muster/v1\nkind: Budget\nmetadata: {name: fleet}\nspec: {label: role, size: 50%}\n";
    crowd.cli.apply(&cluster.write("budget.yaml", budget));
    let start = ["rollout", "start", "edge", "--plan=canary", "--yes"];
    crowd.cli.ok(&start);

    let mut empty = dashboard_queries();
    assert!(empty.len() > 30, "{empty:?}");
    eventually(PATIENCE, "data for every query", async || {
        crowd.cli.ok(&["agents", "list"]);
        empty.retain(|query| values(address, query).is_empty());
        holds(empty.is_empty(), &empty)
    })
    .await;
    let failures = values(address, r#"ALERTS{alertstate="firing"}"#);
    assert!(failures.is_empty(), "a healthy cluster fires alerts");
    let (_, rules) = get(address, "/api/v1/rules").unwrap();
    assert!(rules.contains("MusterNoLeader") && !rules.contains(r#""health":"err""#));
    targets.into_iter().for_each(lint_metrics);
}
