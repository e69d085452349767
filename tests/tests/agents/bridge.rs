//! The collectors behind an opamp-bridge, which a scripted agent stands in for.

use proto::opamp::ComponentHealth;
use serde_json::json;
use system_tests::raw::{Http, Script, effective, healthy, offer};
use system_tests::server::Server;
use system_tests::wait::{SOON, eventually};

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
        file.body = resource.to_string().into_bytes().into();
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

    let shown = server.cli().ok(&["agents", "get", "bridge", "-o", "wide"]);
    let words = shown.split_whitespace().collect::<Vec<_>>().join(" ");
    let table = "LABEL a edge daemonset 0.158.0 1/2 managed a gateway - - 0/0 reporting b new - - 0/0 - Health";
    assert!(words.contains(table), "{shown}");
    let shown = shown + &server.cli().ok(&["agents", "get", "bridge", "--effective"]);
    assert!(
        shown.contains("API_KEY") && !shown.contains(&secret),
        "{shown}"
    );
    let plain = server.cli().json(&["agents", "get", "plain"]);
    assert_eq!(plain["collectors"], json!([]));
}

/// The manifest in the guide.
fn documented_family() -> String {
    let guide = include_str!("../../../docs/reference/collectors.md");
    let mut blocks = guide.split("```yaml\n");
    let block = blocks.find(|block| block.contains("kind: Family")).unwrap();
    block.split("```").next().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bridge_gets_the_documented_family_unless_that_would_delete_a_collector() {
    let server = Server::start(&[]);
    let mut http = Http::connect(server.opamp).await;
    let mut bridges = Vec::new();
    for (name, collector) in [("ours", "otel/edge"), ("shared", "otel/billing")] {
        let mut bridge = Script::new(name).with("service.name", otelconfig::read::bridge::SERVICE);
        let mut message = bridge.full();
        message.health = Some(parent(&[(collector, healthy())]));
        http.ask(&message).await;
        bridges.push(bridge);
    }
    let cli = server.cli();
    cli.apply(&server.write("family.yaml", &documented_family()));
    let preview = cli.ok(&["preview", "operator"]);
    assert!(preview.contains("would delete otel/billing"), "{preview}");
    cli.ok(&["rollout", "start", "operator", "--yes"]);

    let (_, files) = eventually(SOON, "the offer", async || {
        assert_eq!(offer(&http.ask(&bridges[1].bare()).await), None);
        offer(&http.ask(&bridges[0].bare()).await).ok_or_else(|| "none".to_owned())
    })
    .await;
    assert_eq!(files.into_keys().collect::<Vec<_>>(), ["otel/edge"]);
}

#[test]
fn mistakes_in_a_role_for_a_bridge_are_named() {
    let server = Server::start(&[]);
    let policy = "  policies: [{forbid: {kind: exporter, component: debug}}]\n  roles:";
    for (right, wrong, said) in [
        ("service.name = io", "name = io", "only an opamp-bridge"),
        (
            "baseline:\n        otel/edge: *edge",
            "",
            "needs a baseline",
        ),
        ("otel/edge: *edge", "a.yaml: '{}'", "or neither"),
        ("otel/edge", "edge", "`namespace/name`"),
        ("v1beta1", "v1alpha1", "needs `apiVersion"),
        ("opamp-managed", "opamp-reporting", "refused by the bridge"),
        ("exporters: [debug]", "exporters: [otlp]", "`otel/edge`: "),
        ("  roles:", policy, "`otel/edge`: "),
        ("  roles:", "  telemetry: true\n  roles:", "own metrics"),
    ] {
        let path = server.write("family.yaml", &documented_family().replace(right, wrong));
        let output = server.cli().run(&["apply", "-f", path.to_str().unwrap()]);
        let text = format!("{}{}", output.stdout, output.stderr);
        assert!(output.code != 0 && text.contains(said), "{wrong}: {text}");
    }
}
