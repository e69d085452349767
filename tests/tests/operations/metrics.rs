//! Is docs/reference/metrics.md what the processes expose? It is a page for people, and this keeps it true.

use std::collections::{BTreeMap, BTreeSet};

use gateway::cluster::{Cluster, Config};
use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;
use system_tests::metrics::{labels, labels_of, listed};
use tokio_util::sync::CancellationToken;

fn read(path: &str) -> String {
    std::fs::read_to_string(format!("{}/../{path}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// What a registry prints, as every process has it before its first agent.
fn exposed() -> String {
    let mut registry = Registry::default();
    gateway::certificate_metrics::register(&mut registry);
    node::metrics::Metrics::register(&mut registry);
    gateway::Metrics::default().register(&mut registry);
    let config = Config {
        timing: proto::timing::Timing::DEFAULT,
        name: "gateway-test".to_owned(),
        cluster: String::new(),
        nodes: vec![],
        region: String::new(),
        certificates: None,
    };
    Cluster::start(config, CancellationToken::new()).register(&mut registry);
    let mut text = String::new();
    encode(&mut text, &registry).unwrap();
    text
}

#[tokio::test]
async fn the_manual_lists_every_metric_and_none_that_is_not_there() {
    let text = exposed();
    let families = text.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    let family = |line: &str| {
        let (name, kind) = line.split_once(' ').unwrap();
        match kind {
            "counter" => (format!("{name}_total"), kind.to_owned()),
            kind => (name.to_owned(), kind.to_owned()),
        }
    };
    let exposed: BTreeMap<String, String> = families.map(family).collect();
    let listed = listed().into_iter().map(|(name, row)| (name, row.kind));
    assert_eq!(
        exposed,
        listed.collect(),
        "left: what is exposed; right: docs/reference/metrics.md"
    );
}

#[tokio::test]
async fn the_manual_lists_the_labels_of_every_metric() {
    let listed = listed();
    let text = exposed();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let (series, _) = line.rsplit_once(' ').unwrap();
        let (name, labels) = labels(series);
        assert_eq!(labels_of(&listed, name), Some(labels), "{line}");
    }
}

#[test]
fn alerts_dashboards_and_runbooks_use_metrics_that_exist() {
    let listed = listed();
    for path in [
        "deploy/monitoring/alerts.yaml",
        "deploy/monitoring/dashboards/fleet.json",
        "deploy/monitoring/dashboards/control-plane.json",
        "docs/operate/runbooks.md",
    ] {
        let text = read(path);
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let named: BTreeSet<&str> = words.filter(|word| word.starts_with("muster_")).collect();
        assert!(named.len() > 3, "{path} names only {named:?}");
        for name in named {
            assert!(labels_of(&listed, name).is_some(), "{path} names {name}");
        }
    }
}

#[test]
fn every_alert_has_a_runbook_and_a_test_that_fires_it() {
    let after = |path: &str, prefix: &str| -> BTreeSet<String> {
        let text = read(path);
        let lines = text.lines().map(str::trim);
        let rest = lines.filter_map(|line| line.strip_prefix(prefix));
        rest.map(str::to_lowercase).collect()
    };
    let rules = "deploy/monitoring/alerts.yaml";
    let alerts = after(rules, "- alert: ");
    assert!(alerts.len() > 10, "{alerts:?}");
    assert_eq!(alerts, after(rules, "runbook: docs/operate/runbooks.md#"));
    assert_eq!(alerts, after("docs/operate/runbooks.md", "### "));
    let tests = "deploy/monitoring/alerts.test.yaml";
    assert_eq!(alerts, after(tests, "- name: fires "));

    let expected = after(tests, r#"exp_samples: [{labels: '{alertname=""#);
    let fired = (expected.iter()).filter_map(|it| it.strip_suffix(r#""}', value: 1}]"#));
    assert_eq!(alerts, fired.map(str::to_owned).collect());
}
