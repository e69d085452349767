//! One family serves 40 clusters. Two of them run real Supervisors, and the others simulated ones.

use std::sync::PoisonError;

use muster_loadtest::fleet::{Fleet, FleetConfig};
use serde_json::{Value, json};
use system_tests::wait::SOON;

use crate::fleet::{STARTING, arrives, ended};
use crate::logs::{self, Sink};
use crate::peers::{QUICK, Supervisor};
use crate::site::Site;

const CLUSTERS: usize = 40;
const REAL: usize = 2;

const CONFIG: &str = r#"
receivers: {otlp: {protocols: {http: {endpoint: "${env:AGENT_OTLP_ENDPOINT}"}}}}
processors:
  batch: {timeout: 50ms, send_batch_size: "${var:batch}"}
  transform: {log_statements: ['set(log.attributes["edition"], "edition-${var:edition}")']}
exporters: {file: {path: "${env:EXPORT_FILE}", append: true, flush_interval: 50ms}}
service: {pipelines: {logs: {receivers: [otlp], processors: [transform, batch], exporters: [file]}}}
"#;

const PLAN: &str = "
apiVersion: muster/v1
kind: Plan
metadata: {name: by-cluster}
spec:
  waves:
    - {size: 1, groupBy: role}
    - {size: 10%, groupBy: role}
    - {size: 100%, groupBy: role}
";

#[test]
fn changing_one_row_restarts_only_that_clusters_collectors() {
    let site = Site::start();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let simulated = runtime.block_on(simulate(&site));
    let real = start(&site);
    site.cli
        .ok(&["apply", "-f", &site.file("by-cluster.yaml", PLAN)]);

    apply(&site, "007");
    let preview = site
        .cli
        .json(&["preview", "clusters", "--plan", "by-cluster"]);
    let waves = preview["roles"][0]["waves"].as_array().unwrap().iter();
    assert_eq!(
        Value::from_iter(waves.map(|it| it["groups"].clone())),
        json!([1, 3, 36])
    );
    complete(
        &site,
        &["rollout", "start", "clusters", "--plan", "by-cluster"],
    );
    exports(&real[0], "first", "007");
    exports(&real[1], "first", "1.10");

    let collectors = || real.each_ref().map(|(it, _)| it.collector().unwrap());
    let (before, offers) = (collectors(), simulated.offers().len());
    apply(&site, "no");
    complete(
        &site,
        &["rollout", "start", "clusters", "--plan", "by-cluster"],
    );
    exports(&real[0], "changed", "no");
    assert_ne!(collectors()[0], before[0]);

    complete(
        &site,
        &["rollout", "back", "clusters", "1", "--plan", "all"],
    );
    exports(&real[0], "restored", "007");
    exports(&real[1], "untouched", "1.10");
    assert_eq!(
        (collectors()[1], simulated.offers().len()),
        (before[1], offers)
    );
    real.iter().for_each(|(it, _)| it.interrupt());
}

/// Two agents in each cluster. The simulator varies only the attribute `role`, so that names the cluster.
async fn simulate(site: &Site) -> Fleet {
    let mut config = FleetConfig::fast(site.http_url(), 0);
    config.roles = (REAL..CLUSTERS)
        .map(|n| (format!("cluster-{n}"), 2))
        .collect();
    let fleet = Fleet::start(config).unwrap();
    fleet.connected(SOON).await.unwrap();
    fleet
}

fn start(site: &Site) -> [(Supervisor, Sink); REAL] {
    let _turn = STARTING.lock().unwrap_or_else(PoisonError::into_inner);
    let real = std::array::from_fn(|n| {
        let sink = Sink::new(site.home.path().join(format!("{n}.jsonl")));
        let env = vec![("EXPORT_FILE", sink.path().display().to_string())];
        (site.spawn(&format!("real-{n}"), &[QUICK], env), sink)
    });
    for (n, (supervisor, _)) in real.iter().enumerate() {
        arrives(&site.cli, &supervisor.name);
        site.cli.ok(&[
            "agents",
            "label",
            &supervisor.name,
            &format!("role=cluster-{n}"),
        ]);
    }
    real
}

/// `edition` is that of the first cluster.
fn apply(site: &Site, edition: &str) {
    let others =
        String::from_iter((1..CLUSTERS).map(|n| format!("cluster-{n},1.{n}0,{}\r\n", 100 + n)));
    site.file(
        "clusters.csv",
        &format!("\u{feff}cluster,edition,batch\r\ncluster-0,{edition},100\r\n{others}"),
    );
    let spec = json!({
        "precedence": 1, "telemetry": false,
        "variables": {"by": "role", "valuesFile": "clusters.csv"},
        "roles": [{"name": "agent", "selector": "role", "config": CONFIG}],
    });
    let family = json!({"apiVersion": "muster/v1", "kind": "Family", "metadata": {"name": "clusters"}, "spec": spec});
    site.cli.ok(&[
        "apply",
        "-f",
        &site.file("clusters.yaml", &family.to_string()),
    ]);
}

fn complete(site: &Site, command: &[&str]) {
    ended(&site.cli, &[command, &["--yes", "--wait"]].concat()).completed();
}

fn exports((supervisor, sink): &(Supervisor, Sink), mark: &str, edition: &str) {
    let offset = sink.len();
    logs::send(supervisor.otlp, mark);
    let exported = sink.after(offset, &[mark.to_owned()]);
    assert!(
        exported.contains(&format!("\"edition-{edition}\"")),
        "{exported}"
    );
}
