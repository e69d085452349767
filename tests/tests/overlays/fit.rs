//! Families that an overlay does not fit, or does not concern.

use system_tests::raw::Script;

use super::*;
use crate::overlays::compliance::connect;

fn preview(scene: &Scene, options: &str) -> (Vec<String>, String) {
    let preview = json(scene, &format!("preview {OVERLAY} {options}"));
    let families = preview["overlay"]["families"].as_array().unwrap().iter();
    let blocked = families.map(|it| it["blocked"].as_str().unwrap().to_owned());
    (
        blocked.filter(|it| !it.is_empty()).collect(),
        preview["findings"].to_string(),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn a_family_is_blocked_if_no_agent_can_run_the_overlay() {
    let scene = three_families().await;
    scene.apply(&overlay(PATTERN, "families: [api], minVersion: 9.0.0"));
    let (blocked, _) = preview(&scene, "");
    assert!(
        blocked.len() == 1 && blocked[0].starts_with("no agent of family api can run"),
        "{blocked:?}"
    );
    scene.refused(&words(&format!(
        "rollout start {OVERLAY} --plan fast --yes"
    )));
    assert!(running(&scene, PATTERN).is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_older_collector_is_named_and_left_out() {
    let scene = three_families().await;
    let old = Script::new("old")
        .with("role", "api")
        .with("service.version", "0.99.0");
    connect(&scene, old, Some(&config("first")), true).await;
    scene.apply(&overlay(PATTERN, "minVersion: 0.100.0"));
    let (blocked, findings) = preview(&scene, "");
    assert!(
        blocked.is_empty() && findings.contains("some agents of family api cannot run"),
        "{findings}"
    );
    let escapes = json(&scene, &format!("preview {OVERLAY}"))["overlay"]["escapes"].to_string();
    assert!(escapes.contains("collector 0.100.0 or newer"), "{escapes}");
    complete(&scene, OVERLAY).await;
    assert_eq!(running(&scene, PATTERN), FAMILIES);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_preview_names_the_families_that_a_plan_does_not_fit() {
    let scene = three_families().await;
    scene.apply(&plan(
        "flowing",
        &["size: 1", "size: 100%, gate: {checks: [converged, flow]}"],
        "hold",
    ));
    scene.apply(&overlay(PATTERN, "exclude: [db]"));
    let (_, findings) = preview(&scene, "--plan flowing");
    assert!(
        findings.contains("check flow of the plan cannot pass in families api, web"),
        "{findings}"
    );

    scene.apply(&plan(
        "api-first",
        &["size: 1, selector: role = api", "size: 100%"],
        "hold",
    ));
    let (blocked, _) = preview(&scene, "--plan api-first");
    assert!(
        blocked.len() == 1 && blocked[0].starts_with("family web cannot use this plan"),
        "{blocked:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_overlay_for_one_pipeline_counts_only_there_and_survives_a_rename() {
    let scene = three_families().await;
    let with = |pipeline: &str| {
        team(
            "api",
            &config("first").replace("{logs:", &format!("{{{pipeline}:")),
        )
    };
    scene.apply(&with("logs/audit"));
    complete(&scene, "api").await;
    // Stored before the overlay, so only its start can be refused.
    scene.apply(&with("logs/early"));
    scene.apply(&overlay(PATTERN, "").replace("[logs]", "[logs/audit]"));
    complete(&scene, OVERLAY).await;

    let report = json(&scene, "compliance -l role!=spare");
    assert_eq!([&report["compliant"], &report["unaffected"]], [2, 4]);
    let statement = json(&scene, &format!("rollout certificate {OVERLAY}"))["statement"].take();
    assert_eq!(
        [
            &statement["members"],
            &statement["exceptions"],
            &statement["left_out"]
        ],
        [3, 1, 4]
    );

    for error in [
        scene.refused(&words("rollout start api --plan fast --yes")),
        refused(&scene, &with("logs/late")),
    ] {
        assert!(
            error.contains("pipeline logs/audit would take overlay mask out of it"),
            "{error}"
        );
    }
    // A family may stop collecting the signal.
    scene.apply(&with("traces"));
    let back = scene.refused(&words(&format!("rollout back {OVERLAY} --yes")));
    assert!(back.contains("muster overlays delete mask"), "{back}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_expected_duration_covers_every_stage() {
    let scene = three_families().await;
    scene.apply(&overlay(PATTERN, ""));
    // The second stage opens after the first canary. Each canary takes a restart and 10 s to soak, and the last wave 30 s to apply.
    let text = scene.cli.ok(&["preview", OVERLAY, "--plan", "urgent"]);
    assert!(text.contains("Expected duration: about 1m\n"), "{text}");
}
