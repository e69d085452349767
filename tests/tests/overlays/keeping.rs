//! Nothing that a team does with its family removes an overlay.

use super::*;

#[track_caller]
fn assert_masked(scene: &Scene, marker: &str, roles: &[&str]) {
    assert_eq!(running(scene, &format!("debug/{marker}")), roles);
    assert_eq!(running(scene, PATTERN), FAMILIES);
    assert_eq!(leaking(scene), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_teams_manifest_does_not_change() {
    let scene = masked_families().await;
    let file = scene
        .server
        .write("web.yaml", &team("web", &config("first")));
    assert_eq!(scene.cli.apply(&file)["results"][0]["change"], "unchanged");
    let exported = scene.cli.ok(&words("families export web"));
    assert!(
        exported.contains("debug/first") && !exported.contains("mask"),
        "{exported}"
    );
    let shown = scene
        .cli
        .ok(&words("families get web --revision 2 --config -o wide"));
    for expected in ["r1 with mask r1", "# ~muster-overlays.yaml", PATTERN] {
        assert!(shown.contains(expected), "{shown}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_revision_a_git_sync_and_a_return_keep_the_overlay() {
    let scene = masked_families().await;
    scene.apply(&team("web", &config("second")));
    let preview = scene.cli.ok(&words("preview web -o wide"));
    assert!(preview.contains("Overlays\n  mask r1"), "{preview}");
    complete(&scene, "web").await;
    assert_masked(&scene, "second", &["web"]);

    scene.cli.ok(&words("sources set git --plan fast"));
    scene.cli.ok(&words("adopt db --source git"));
    let file = scene
        .server
        .write("repo.yaml", &team("db", &config("synced")));
    let sync = format!("apply -f {} --source git --activate", file.display());
    let synced = json(&scene, &sync);
    scene
        .state(
            synced["results"][0]["rollout"].as_str().unwrap(),
            "completed",
        )
        .await;
    assert_masked(&scene, "synced", &["db"]);
    assert_eq!(json(&scene, &sync)["results"][0]["change"], "unchanged");

    // Revision 1 is older than the overlay.
    scene
        .cli
        .ok(&words("rollout back web 1 --plan fast --yes --wait"));
    assert_masked(&scene, "first", &["api", "web"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_family_keeps_its_overlay_and_its_manifest_at_the_default_baseline() {
    let scene = masked_families().await;
    let preview = scene.cli.ok(&words("preview web --baseline"));
    assert!(preview.contains("local files run without it"), "{preview}");
    scene
        .cli
        .ok(&words("rollout back web --plan fast --yes --wait"));
    assert_eq!(running(&scene, "debug/first"), ["api", "db"]);

    // A pipeline that runs again must not bring the bad revision back.
    scene.cli.ok(&words("sources set git --plan fast"));
    scene.cli.ok(&words("adopt web --source git"));
    let file = scene
        .server
        .write("web.yaml", &team("web", &config("first")));
    let applied = json(
        &scene,
        &format!("apply -f {} --source git --activate", file.display()),
    );
    assert_eq!(applied["results"][0]["change"], "unchanged");
    assert_eq!(applied["results"][0]["rollout"], "");

    scene.apply(&overlay(&format!("{PATTERN}|other"), ""));
    complete(&scene, "overlay/mask").await;
    complete(&scene, "web").await;
    assert_eq!(running(&scene, &format!("{PATTERN}|other")), FAMILIES);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_same_id_is_refused_and_a_takeover_keeps_the_overlay() {
    let scene = masked_families().await;
    let error = refused(&scene, &team("web", &with_same_id()));
    assert!(
        error.contains("`redaction/mask` is already defined"),
        "{error}"
    );

    scene.apply(&family(
        "taker",
        50,
        &[role("agent", "role = web", &config("taken"))],
    ));
    scene
        .state(&start(&scene, "taker", "--reach 2"), "completed")
        .await;
    assert_masked(&scene, "taken", &["web"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_family_and_its_baseline_get_the_overlay() {
    let scene = masked_families().await;
    let baseline = format!("      baseline: {:?}\n", config("baseline"));
    scene.apply(&(team(SPARE, &config("new")) + &baseline));
    let id = start(&scene, SPARE, "--plan held");
    let runs = async |marker: &str| {
        eventually(SOON, marker, async || {
            let roles = running(&scene, marker);
            holds(roles == [SPARE], roles)
        })
        .await;
        assert_eq!(running(&scene, PATTERN), ["api", "db", SPARE, "web"]);
    };
    runs("debug/new").await;
    scene.cli.ok(&["rollout", "rollback", &id]);
    runs("debug/baseline").await;

    complete(&scene, SPARE).await;
    scene
        .cli
        .ok(&words("rollout back spare --plan fast --yes --wait"));
    runs("debug/baseline").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_names_a_family_in_its_first_rollout_that_it_cannot_count() {
    let scene = three_families().await;
    scene.apply(&overlay(PATTERN, ""));
    let preview = || scene.cli.ok(&words("preview overlay/mask --plan fast"));
    let warning = "leave out family spare, still in a first rollout";
    scene.apply(&team(SPARE, &config("new")));
    assert!(!preview().contains(warning));
    start(&scene, SPARE, "--plan held");
    let shown = preview();
    assert!(shown.contains(warning), "{shown}");
}
