//! Previews and rollouts as data.

use system_tests::manifest::plan;
use system_tests::scene::Scene;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_rollout_can_be_previewed_followed_and_answered_without_reading_prose() {
    let scene = Scene::of(4).await;
    let client = Client::of(&scene.server);
    scene.store("one").await;
    let manual = "size: 1, soak: 1s, gate: {checks: [converged, {person: sre}]}";
    scene.apply(&plan("manual", &[manual, "size: 100%, soak: 1s"], ""));

    let preview = client.ok(
        "FamilyService/Preview",
        &json!({"family": "edge", "plan": "manual"}),
    );
    assert_eq!(
        client.ok("FamilyService/GetPreview", &json!({"id": preview["id"]})),
        preview
    );
    let role = &preview["roles"][0];
    assert_eq!(
        (&role["baselineAgents"], &preview["needsReach"]),
        (&json!("4"), &json!(false))
    );
    let sizes: Vec<_> = column(&role["waves"], "spec")
        .iter()
        .map(|spec| spec["size"].clone())
        .collect();
    assert_eq!(sizes, [json!({"count": "1"}), json!({"percent": 100.0})]);
    assert!(column(&preview["groups"][0]["changes"], "kind").contains(&json!("CHANGE_KIND_ADDED")));

    let mut rollouts = client.watch("RolloutService/WatchRollouts", &json!({"pageSize": 1}));
    let start = json!({"family": "edge", "plan": "manual", "preview": preview["id"]});
    let id = json!({"id": client.ok("RolloutService/StartRollout", &start)["id"]});
    rollouts
        .until(|page| page["rollouts"][0]["waitingReasons"][0]["kind"] == "WAITING_KIND_OPERATOR");
    let waiting = client.ok("RolloutService/GetRollout", &id);
    let check = &waiting["roles"][0]["waves"][0]["checks"][1];
    assert_eq!(
        check["spec"],
        json!({"kind": "CHECK_KIND_MANUAL", "argument": "sre", "observe": false})
    );
    assert_eq!(check["result"]["outcome"], "OUTCOME_INCONCLUSIVE");

    let mut answer = client.curl(
        "RolloutService/AnswerCheck",
        "application/json",
        &id.to_string(),
    );
    let answered = answer
        .args(["--fail-with-body", "--header", "muster-user: sre"])
        .output()
        .unwrap();
    assert!(answered.status.success(), "{answered:?}");
    rollouts.until(|page| page["rollouts"][0]["rolloutState"] == "ROLLOUT_STATE_COMPLETED");
    let ended = client.ok("RolloutService/GetRollout", &id);
    assert_eq!(
        column(&ended["roles"][0]["waves"], "waveState"),
        ["WAVE_STATE_PASSED"; 2]
    );
    assert_eq!(ended["rolloutState"], "ROLLOUT_STATE_COMPLETED");
    let owned =
        |family| client.ok("AgentService/ListAgents", &json!({"family": family}))["total"].take();
    assert_eq!((owned("edge"), owned("other")), (json!("4"), json!("0")));
}
