//! The verdict across outages and restores, and what a certificate says beside it.

use super::evidence::{certified, leak, masked, report, until};
use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn counts_that_cover_an_outage_leave_the_fleet_protected() {
    let mut scene = masked().await;
    until(&scene, "leaks --since 3s", "Protected: 3 collectors").await;
    scene.server.kill_and_restart();
    until(&scene, "leaks", "Muster was down").await;
    until(&scene, "leaks", "3 clean").await;
    expect(&scene, "leaks", 0, "Protected: 3 collectors, no match in ");
    assert_eq!(report(&scene, "")["verdict"]["unknown_agent_ms"], 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_has_the_start_and_the_watched_share_of_its_report() {
    let scene = masked().await;
    let file = scene.server.write("period.json", "");
    let sign = format!("leaks --certificate {}", file.display());
    let statement = json(&scene, &sign);
    let start = format!(
        "agent time, from {} to",
        statement["from"].as_str().unwrap()
    );
    until(&scene, "leaks -o wide", &start).await;
    // The newest counts are always on their way.
    for command in ["leaks -o wide", sign.as_str()] {
        until(
            &scene,
            &format!("{command} --since 8s"),
            " 100% of agent time",
        )
        .await;
    }
}

fn back_up(scene: &Scene) -> String {
    let file = scene
        .server
        .data
        .with_file_name("all.bak")
        .display()
        .to_string();
    scene.cli.ok(&["backup", &file]);
    file
}

fn restore(scene: &mut Scene, backup: &str) {
    scene.server.stop();
    std::fs::remove_dir_all(&scene.server.data).unwrap();
    scene.cli.ok(&[
        "restore",
        backup,
        "--data-dir",
        scene.server.data.to_str().unwrap(),
    ]);
    scene.server.again();
}

/// How many agents have this text in their effective config.
fn agents_with(scene: &Scene, text: &str) -> usize {
    let agents = scene.fleet.agents().into_iter();
    agents
        .filter(|it| it.effective_config().contains(text))
        .count()
}

#[tokio::test(flavor = "multi_thread")]
async fn masking_that_a_restore_forgot_is_rolled_out_again() {
    let mut scene = scene(&[]).await;
    let backup = back_up(&scene);
    scene.apply(&sensitive("mask", ""));
    complete(&scene, SENSITIVE).await;
    restore(&mut scene, &backup);
    until(&scene, "agents count --state conflict", "3").await;

    scene.apply(&sensitive("mask", ""));
    complete(&scene, SENSITIVE).await;
    until(&scene, "leaks --since 3s", "Protected: 3 collectors").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_held_canary_is_masked_just_after_a_restore() {
    let mut scene = scene(&[]).await;
    let waves = [
        "size: 1, gate: {checks: [converged, promote]}",
        "size: 100%",
    ];
    scene.apply(&[plan("held", &waves, "hold"), web("second")].join("---\n"));
    let held = start(&scene, "web", "--plan held");
    until(&scene, "rollout get web", "rollout promote").await;
    let backup = back_up(&scene);
    restore(&mut scene, &backup);
    until(&scene, "agents count --state connected", "3").await;

    scene.apply(&sensitive("mask", ""));
    complete(&scene, SENSITIVE).await;
    until(&scene, "leaks --since 3s", "Protected: 3 collectors").await;
    assert_eq!(agents_with(&scene, "second"), 1);
    scene.state(&held, "halted").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn agents_in_conflict_after_a_restore_are_named_and_hold_no_masking_up() {
    let mut scene = scene(&[]).await;
    let backup = back_up(&scene);
    scene.apply(&web("second"));
    complete(&scene, "web").await;
    restore(&mut scene, &backup);
    until(&scene, "agents count --state conflict", "3").await;

    scene.apply(&sensitive("mask", ""));
    expect(
        &scene,
        &format!("preview {SENSITIVE}"),
        0,
        "muster agents retry",
    );
    complete(&scene, SENSITIVE).await;
    until(&scene, "leaks", "3 collectors can export without masking").await;
    assert_eq!(agents_with(&scene, "second"), 3);

    expect(&scene, "agents retry -l role=agent --yes", 0, "3 agents");
    until(&scene, "leaks --since 3s", "Protected: 3 collectors").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_that_loses_a_leak_is_unknown_and_named() {
    let mut scene = masked().await;
    let backup = back_up(&scene);
    leak(&scene, 1).await;
    scene.fleet.agent(1).stop().await;
    restore(&mut scene, &backup);

    until(&scene, "leaks", "a restore from a backup lost the evidence").await;
    expect(&scene, "leaks", 10, "Unknown: ");
    let headline = certified(&scene)["headline"].to_string();
    assert!(
        headline.contains("Unknown: a restore from a backup"),
        "{headline}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tolerance_changes_no_config_and_is_signed_with_what_was_allowed() {
    let scene = scene(&[]).await;
    let with = |more: &str| sensitive("mask", "").replace("[email]", &format!("[email], {more}"));
    for more in ["allow: {values: ['.*@corp[.]test']}", ""] {
        scene.apply(&with(more));
        complete(&scene, SENSITIVE).await;
    }
    for bad in ["0.1", "11%", "-1%", "NaN%"] {
        assert!(
            refused(&scene, &with(&format!("tolerance: {bad}"))).contains("must be a percentage")
        );
    }
    scene.apply(&with("tolerance: 0.25%"));
    let done = complete(&scene, SENSITIVE).await;
    assert_eq!(progress(&done, "web").rollout, "");
    expect(&scene, "overlays export pii", 0, "0.25%");
    let page = scene.server.write("page.html", "");
    for text in ["0.25%", "@corp[.]test"] {
        expect(&scene, &format!("leaks --html {}", page.display()), 0, text);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_patterns_verdict_leaves_out_what_the_old_version_examined() {
    let scene = masked().await;
    scene.apply(&sensitive("mask", "").replace("[email]", "[email, card]"));
    let before = report(&scene, "")["total"]["examined"].as_u64().unwrap();
    complete(&scene, SENSITIVE).await;
    let (_, text) = run(&scene, "rollout certificate overlay/pii");
    let claimed = text
        .split("no match in ")
        .nth(1)
        .unwrap()
        .split(' ')
        .next()
        .unwrap()
        .replace(',', "");
    let all = report(&scene, "")["total"]["examined"].as_u64().unwrap();
    assert!(
        before > 0 && claimed.parse::<u64>().unwrap() <= all - before,
        "{text}"
    );
}
