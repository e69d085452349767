//! What restarts risk, in the previews, rollouts and certificates of families and overlays.

use super::*;

/// The family `web`, which tails a file.
fn tailing(exporter: &str, more: &str) -> String {
    let config = format!(
        "receivers: {{filelog: {{include: [/var/log/a]}}}}\nexporters: {{{exporter}: {{endpoint: 'a.example.com:4317'}}}}\n\
         service: {{pipelines: {{logs: {{receivers: [filelog], exporters: [{exporter}]}}}}}}\n"
    );
    team("web", &config) + more
}

fn named(risks: &Value) -> Vec<String> {
    let name = |it: &Value| {
        let fields =
            ["family", "role", "kind", "component"].map(|key| it[key].as_str().unwrap_or_default());
        fields.join(" ").trim().to_owned()
    };
    risks.as_array().into_iter().flatten().map(name).collect()
}

fn risks(scene: &Scene, line: &str) -> Vec<String> {
    named(&json(scene, line)["restart_risks"])
}

/// Completes a rollout, whose preview, status and certificate must all name these risks.
async fn rolls_out_with(scene: &Scene, name: &str, expected: &[&str]) {
    assert_eq!(risks(scene, &format!("preview {name}")), expected);
    let id = complete(scene, name).await.id;
    assert_eq!(risks(scene, &format!("rollout get {id}")), expected);
    let certificate = json(scene, &format!("rollout certificate {id}"));
    assert_eq!(named(&certificate["statement"]["restart_risks"]), expected);
    for command in ["get", "certificate"] {
        let text = scene.cli.ok(&["rollout", command, &id]);
        assert_eq!(
            text.matches("unknown number of records").count(),
            expected.len(),
            "{text}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_without_storage_is_named_until_the_family_has_durability() {
    let durable = "  durability: {directory: /var/lib/otelcol}\n";
    let scene = three_families().await;
    scene.apply(&tailing("otlp", ""));
    rolls_out_with(&scene, "web", &["agent skips filelog"]).await;
    assert_eq!(
        risks(&scene, "preview web"),
        [""; 0],
        "no agent would restart"
    );
    scene.apply(&overlay(PATTERN, ""));
    rolls_out_with(&scene, OVERLAY, &["web agent skips filelog"]).await;

    scene.apply(&tailing("otlp", durable));
    let turned_on = complete(&scene, "web").await.restart_risks;
    assert!(
        turned_on.len() == 1 && turned_on[0].text.contains("had no storage before"),
        "{turned_on:?}"
    );
    scene.apply(&overlay("another", ""));
    rolls_out_with(&scene, OVERLAY, &[]).await;

    scene.apply(&tailing("otlp/new", durable));
    let both = [
        "agent abandoned queue otlp",
        "agent abandoned queue otlp/new",
    ];
    assert_eq!(risks(&scene, "preview web"), both);
    let id = start(&scene, "web", "--plan held");
    scene.state(&id, "running").await;
    assert_eq!(risks(&scene, "rollout get web"), both[..1]);
    scene.cli.ok(&words("rollout rollback web --yes --wait"));
    assert_eq!(risks(&scene, "rollout get web"), both);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_abandoned_queue_that_metrics_cover_is_named_only_in_the_preview() {
    let measured = |name| {
        let durable = tailing(name, "  durability: {directory: /var/lib/otelcol}\n");
        system_tests::manifest::with_telemetry(&durable, "{interval: 1s}")
    };
    let scene = three_families().await;
    scene.apply(&measured("otlp"));
    complete(&scene, "web").await;

    scene.apply(&measured("otlp/new"));
    assert_eq!(
        risks(&scene, "preview web")[0],
        "agent abandoned queue otlp"
    );
    assert_eq!(complete(&scene, "web").await.restart_risks, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn destinations_that_wait_for_each_other_are_named_only_in_the_preview() {
    let config = "receivers: {otlp: {protocols: {grpc: {}}}}\n\
        exporters: {otlp: {endpoint: 'a.example.com:4317'}, otlp/b: {endpoint: 'b.example.com:4317'}}\n\
        service: {pipelines: {logs: {receivers: [otlp], exporters: [otlp, otlp/b]}}}\n";
    let scene = three_families().await;
    scene.apply(&(team("web", config) + "  durability: {directory: /var/lib/otelcol}\n"));
    let both = ["agent coupled otlp", "agent coupled otlp/b"];
    assert_eq!(risks(&scene, "preview web")[..2], both);
    assert_eq!(complete(&scene, "web").await.restart_risks, []);
}
