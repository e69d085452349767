//! Agents that miss a masking overlay because their variables key has changed.

use super::*;

const ACCEPT: &str = "run `muster agents owner AGENT --accept`";
const ADD_ROW: &str = "no row for it: add one, or restore its key";
const LEFT_OUT: &str = "2 agents were left out by a variables key";

const SITES: &str = "
apiVersion: muster/v1
kind: Family
metadata: {name: web}
spec:
  precedence: 1
  telemetry: {interval: 1s}
  variables: {by: 'label:site', values: {a: {host: a1}, b: {host: b1}}}
  roles:
    - name: agent
      selector: role
      config: |
        receivers: {otlp: {protocols: {http: {endpoint: '127.0.0.1:4318'}}}}
        exporters: {otlp: {endpoint: '${var:host}:4317'}}
        service: {pipelines: {logs: {receivers: [otlp], exporters: [otlp]}}}
";

#[tokio::test(flavor = "multi_thread")]
async fn every_answer_names_the_agents_that_a_changed_key_keeps_unmasked() {
    let scene = Scene::at(3, &[]).await;
    expect(&scene, "agents label -l role site=a --yes", 0, "3 agents");
    scene.apply(&plan("fast", &["size: 1", "size: 100%"], "hold"));
    scene.apply(SITES);
    complete(&scene, "web").await;
    expect(&scene, "agents label agent-000000 site=b", 0, "--accept");
    expect(&scene, "agents label agent-000001 site=z", 0, ADD_ROW);

    scene.apply(&sensitive("mask", ""));
    let start = "rollout start overlay/pii --plan fast --yes --wait";
    expect(&scene, start, 9, "Exposed: 2 collectors");
    expect(&scene, "rollout get overlay/pii", 0, LEFT_OUT);
    for text in [
        "1 of 3 agents run r2",
        LEFT_OUT,
        "agents owner AGENT --accept",
    ] {
        expect(&scene, "rollout get web", 0, text);
    }
    expect(&scene, "rollout certificate web", 0, "1 key changed");
    for remedy in [ACCEPT, ADD_ROW] {
        expect(&scene, "rollout certificate web", 0, remedy);
        expect(&scene, "rollout certificate overlay/pii", 0, remedy);
        expect(&scene, "leaks", 9, remedy);
        expect(&scene, "compliance", 9, remedy);
    }
    assert_eq!(
        [0, 1].map(|it| scene.fleet.agent(it).offers().len()),
        [1; 2]
    );

    expect(&scene, "agents owner agent-000000 --accept", 0, "row `b`");
    expect(&scene, "agents label agent-000001 site=a", 0, "1 agent");
    eventually(SOON, "masking on every agent", async || {
        let (code, text) = run(&scene, "compliance");
        holds(code == 0 && text.contains("3 compliant"), text)
    })
    .await;
}
