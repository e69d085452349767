//! The collectors behind an opamp-bridge, which a scripted agent stands in for.

use proto::opamp::ComponentHealth;
use serde_json::json;
use system_tests::raw::{Http, Script, effective, healthy};
use system_tests::server::Server;

fn parent(children: &[(&str, ComponentHealth)]) -> ComponentHealth {
    let child = |(name, health): &(&str, ComponentHealth)| ((*name).to_owned(), health.clone());
    ComponentHealth {
        component_health_map: children.iter().map(child).collect(),
        ..healthy()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bridge_lists_its_collectors_without_their_secrets() {
    let server = Server::start(&[]);
    let secret = uuid::Uuid::new_v4().simple().to_string()[..12].to_owned();
    let spec = json!({"mode": "daemonset", "env": [{"name": "API_KEY", "value": secret}]});
    let annotations = json!({"kubectl.kubernetes.io/last-applied-configuration": spec.to_string()});
    let edge = json!({"metadata": {"annotations": annotations}, "spec": spec, "status": {"version": "0.158.0"}});
    let gateway = json!({"metadata": {"labels": {"opentelemetry.io/opamp-reporting": "true"}}});
    let mut config = effective("");
    let files = &mut config.config_map.as_mut().unwrap().config_map;
    let (_, blank) = files.pop_first().unwrap();
    for (key, resource) in [
        ("a/edge", &edge),
        ("a/gateway", &gateway),
        ("a/deleted", &edge),
    ] {
        let file = files.entry(key.to_owned()).or_insert(blank.clone());
        file.body = resource.to_string().into_bytes();
    }
    let pods = [
        ("a/edge-1", healthy()),
        ("a/edge-2", ComponentHealth::default()),
    ];
    let health = parent(&[
        ("a/edge", parent(&pods)),
        ("a/gateway", healthy()),
        ("b/new", healthy()),
        ("uid-of-a-proxied-collector", healthy()),
    ]);
    let mut http = Http::connect(server.opamp).await;
    for (name, service) in [
        ("bridge", "io.opentelemetry.operator-opamp-bridge"),
        ("plain", "otelcol"),
    ] {
        let mut message = Script::new(name).with("service.name", service).full();
        message.health = Some(health.clone());
        message.effective_config = Some(config.clone());
        http.ask(&message).await;
    }

    let shown = server.cli().ok(&["agents", "get", "bridge"]);
    let words = shown.split_whitespace().collect::<Vec<_>>().join(" ");
    let table = "LABEL a edge daemonset 0.158.0 1/2 managed a gateway - - 0/0 reporting b new - - 0/0 - Health";
    assert!(words.contains(table), "{shown}");
    assert!(
        shown.contains("API_KEY") && !shown.contains(&secret),
        "{shown}"
    );
    let plain = server.cli().json(&["agents", "get", "plain"]);
    assert_eq!(plain["collectors"], json!([]));
}
