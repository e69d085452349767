//! Gates that ask Prometheus, a webhook or an operator, and a rollout's compliance window.

use proto::api::{CheckKind, Outcome};
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};
use system_tests::manifest::plan;
use system_tests::scene::Scene;
use system_tests::states::StateName;

/// Answers of a Prometheus and of a webhook, which tests change.
#[derive(Clone)]
struct Outside {
    answer: Arc<Mutex<Value>>,
    asked: Arc<Mutex<Vec<String>>>,
    address: std::net::SocketAddr,
}

impl Outside {
    async fn start(answer: Value) -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let outside = Outside {
            answer: Arc::new(Mutex::new(answer)),
            asked: Arc::default(),
            address: listener.local_addr().unwrap(),
        };
        let shared = outside.clone();
        let answers = move |request: axum::extract::Request| {
            let shared = shared.clone();
            async move {
                let uri = request.uri().to_string();
                shared.asked.lock().unwrap().push(uri);
                shared.answer.lock().unwrap().to_string()
            }
        };
        let router = axum::Router::new().fallback(answers);
        tokio::spawn(async move { axum::serve(listener, router).await });
        outside
    }

    fn say(&self, answer: Value) {
        *self.answer.lock().unwrap() = answer;
    }
}

fn vector(values: &[&str]) -> Value {
    let sample = |value: &&str| json!({"metric": {}, "value": [1.0, value]});
    let result: Vec<Value> = values.iter().map(sample).collect();
    json!({"status": "success", "data": {"resultType": "vector", "result": result}})
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wave_passes_only_when_its_promql_expression_holds() {
    let outside = Outside::start(vector(&["500"])).await;
    let url = format!("http://{}", outside.address);
    let scene = Scene::at(4, &["--prometheus", &url]).await;
    let hash = scene.store("one").await;
    let gate = "gate: {checks: [converged, {promql: 'sum(otelcol_exporter_queue_size) < 100'}]}";
    scene.apply(&plan(
        "asking",
        &[&format!("size: 1, {gate}"), "size: 100%"],
        "hold",
    ));
    let id = scene.start("asking").await;
    let halted = scene.state(&id, "halted").await;
    assert!(halted.cause.contains("promql"), "{}", halted.cause);
    assert_eq!(scene.offered(&hash).len(), 1);
    outside.say(vector(&["5"]));
    scene.cli.ok(&[
        "rollout",
        "resume",
        &id,
        "--reason",
        "the query was too early",
    ]);
    scene.state(&id, "completed").await;
    assert!(outside.asked.lock().unwrap()[0].starts_with("/api/v1/query?query="));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_webhook_answers_only_where_its_host_is_allowed() {
    let outside = Outside::start(json!({"answer": "pass", "reason": ""})).await;
    let gate = format!(
        "gate: {{checks: [converged, {{webhook: 'http://{}/go'}}]}}",
        outside.address
    );
    let asking = plan(
        "asking",
        &[&format!("size: 1, {gate}"), "size: 100%"],
        "hold",
    );
    let closed = Scene::of(3).await;
    closed.store("one").await;
    closed.apply(&asking);
    let id = closed.start("asking").await;
    closed
        .until(&id, "the gate to say why", |rollout| {
            let checks = rollout.roles[0].waves.first().map(|wave| &wave.checks);
            checks.is_some_and(|checks| {
                checks
                    .iter()
                    .flat_map(|c| &c.result)
                    .any(|it| it.reason.contains("--webhook-hosts"))
            })
        })
        .await;
    assert_eq!(outside.asked.lock().unwrap().len(), 0);

    let open = Scene::at(3, &["--webhook-hosts", "127.0.0.1"]).await;
    open.store("one").await;
    open.apply(&asking);
    let id = open.start("asking").await;
    open.state(&id, "completed").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wave_waits_for_the_person_that_its_gate_asks() {
    let scene = Scene::of(4).await;
    let hash = scene.store("one").await;
    scene.apply(&plan(
        "asking",
        &[
            "size: 1, gate: {checks: [converged, {person: platform}]}",
            "size: 100%",
        ],
        "hold",
    ));
    let id = scene.start("asking").await;
    scene
        .until(&id, "the person to be waited for", |rollout| {
            rollout
                .waiting_reasons
                .iter()
                .any(|what| what.message.contains("platform"))
        })
        .await;
    scene.several_polls().await;
    assert_eq!(scene.offered(&hash).len(), 1);
    let own = scene.refused(&["rollout", "pass", &id]);
    assert!(
        own.contains("another operator must approve this manual check"),
        "{own}"
    );
    let nobody = scene.refused(&["rollout", "pass", &id, "--check", "finance"]);
    assert!(nobody.contains("platform"), "{nobody}");
    scene
        .cli
        .as_user("carol")
        .ok(&["rollout", "pass", &id, "--reason", "dashboards are green"]);
    scene.state(&id, "completed").await;
    let audit = scene.api.audit(&format!("rollout/{id}")).await;
    assert!(
        audit
            .iter()
            .any(|entry| entry.action == "check.answer" && entry.actor == "local/carol"),
        "{audit:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_no_that_is_said_while_the_rollout_is_paused_counts_when_it_is_resumed() {
    let scene = Scene::of(4).await;
    let hash = scene.store("one").await;
    scene.apply(&plan(
        "asking",
        &[
            "size: 1, gate: {checks: [converged, {person: platform}]}",
            "size: 100%",
        ],
        "hold",
    ));
    let id = scene.start("asking").await;
    scene
        .until(&id, "the person to be waited for", |rollout| {
            rollout
                .waiting_reasons
                .iter()
                .any(|what| what.message.contains("platform"))
        })
        .await;
    scene.cli.ok(&["rollout", "pause", &id]);
    scene.state(&id, "paused").await;
    scene
        .cli
        .as_user("carol")
        .ok(&["rollout", "fail", &id, "--reason", "dashboards are red"]);
    scene.several_polls().await;
    assert_eq!(scene.api.rollout(&id).await.state_name(), "paused");
    scene.cli.ok(&["rollout", "resume", &id]);
    let halted = scene.state(&id, "halted").await;
    assert!(halted.cause.contains("platform"), "{}", halted.cause);
    assert_eq!(scene.offered(&hash).len(), 1, "the first wave did not pass");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_check_without_a_source_of_evidence_is_inconclusive_and_says_so() {
    let scene = Scene::of(3).await;
    let hash = scene.store("one").await;
    let checks = "gate: {checks: [converged, flow, {check: resource regression, observe: true}]}";
    scene.apply(&plan(
        "flowing",
        &[&format!("size: 1, {checks}"), "size: 100%"],
        "hold",
    ));
    let id = scene.start("flowing").await;
    let seen = scene
        .until(&id, "the checks to be shown", |rollout| {
            let wave = rollout.roles[0].waves.first();
            wave.is_some_and(|wave| wave.checks.len() == 3)
        })
        .await;
    let checks = &seen.roles[0].waves[0].checks;
    let of_kind = |kind: CheckKind| {
        let mut checks = checks.iter();
        checks
            .find(|c| c.spec.as_ref().unwrap().kind() == kind)
            .unwrap()
    };
    let flow = of_kind(CheckKind::Flow).result.as_ref().unwrap();
    assert_eq!(
        (flow.outcome(), flow.reason.as_str()),
        (
            Outcome::Inconclusive,
            "The flow check needs own metrics, which this revision does not send"
        )
    );
    assert!(of_kind(CheckKind::Resources).observe);
    scene.several_polls().await;
    assert_eq!(scene.offered(&hash).len(), 1, "inconclusive never passes");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_compliance_window_names_the_last_agent_and_outlives_the_lists() {
    let scene = Scene::of(6).await;
    scene.store("one").await;
    let id = scene.start("quick").await;
    let done = scene.state(&id, "completed").await;
    let window = done.window.unwrap();
    assert_eq!((window.converged, window.open), (6, 0));
    assert!(window.p50_ms > 0 && window.p50_ms <= window.p99_ms && window.p99_ms <= window.last_ms);
    assert!(
        scene
            .fleet
            .uids()
            .iter()
            .any(|uid| uid.to_string() == window.last)
    );
    scene.stable("two").await;
    let later = scene.api.rollout(&id).await.window.unwrap();
    assert_eq!(later, window);
}
