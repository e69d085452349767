//! From a leaking fleet to a verified certificate.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn one_file_and_four_commands_lead_to_a_verified_certificate() {
    let scene = three_families().await;
    assert_eq!(leaking(&scene), 6);
    let (alice, bob) = (scene.cli.as_user("alice"), scene.cli.as_user("bob"));

    let file = scene
        .server
        .write("mask.yaml", &overlay(PATTERN, "approvals: 1"));
    let applied = alice.run(&["apply", "-f", file.to_str().unwrap()]);
    assert_eq!(applied.stdout, "overlay/mask r1 created\n", "{applied:#?}");
    assert!(applied.stderr.contains("muster rollout start overlay/mask"));

    let started = alice.run(&words("rollout start overlay/mask --plan fast --yes"));
    for expected in ["1. 1 family, 2 agents", "3 roles: ", "redaction/mask"] {
        assert!(started.stderr.contains(expected), "{started:#?}");
    }
    let approve = "approve overlay/mask --revision 1 --plan fast";
    assert!(started.stdout.contains(approve), "{started:#?}");
    scene.nobody_is_offered_anything().await;
    assert_ne!(alice.run(&words(approve)).code, 0);

    let approved = bob.run_on_terminal(&words(approve), "y");
    assert_eq!(approved.code, 0, "{approved:#?}");
    assert!(approved.stderr.contains(PATTERN), "{approved:#?}");
    let done = scene.state(OVERLAY, "completed").await;
    assert_stages_ran_in_order(&scene, &done).await;
    assert_eq!(running(&scene, PATTERN), FAMILIES);
    assert_eq!(leaking(&scene), 0);

    let paths = ["certificate.json", "certificate.html"].map(|name| scene.server.write(name, ""));
    let [signed, page] = paths.each_ref().map(|path| path.to_str().unwrap());
    let exported = alice.run(&[
        "rollout",
        "certificate",
        OVERLAY,
        "--json",
        signed,
        "--html",
        page,
    ]);
    assert!(
        exported.stderr.contains("verified: the signature and "),
        "{exported:#?}"
    );
    let html = std::fs::read_to_string(page).unwrap();
    for expected in [PATTERN, "bob", "api", "db", "web"] {
        assert!(html.contains(expected), "no {expected} in {html}");
    }

    let key = scene
        .server
        .write("key.pem", &bob.ok(&words("rollout signing-key")));
    let verify = ["rollout", "verify", signed, "--key", key.to_str().unwrap()];
    assert!(bob.ok(&verify).starts_with("verified"));
    let altered = std::fs::read_to_string(signed)
        .unwrap()
        .replace(PATTERN, "other");
    std::fs::write(signed, altered).unwrap();
    assert_eq!(bob.run(&verify).code, 8);
}

async fn assert_stages_ran_in_order(scene: &Scene, done: &Rollout) {
    assert_eq!(statuses(done), [FamilyStatus::Done; 3]);
    assert_eq!(done.total.unwrap().converged, 6);
    let mut families = FAMILIES.map(|name| progress(done, name));
    families.sort_by_key(|it| it.stage);
    assert_eq!(families.map(|it| it.stage), [1, 2, 2]);
    let canary = scene.api.rollout(&families[0].rollout).await;
    for later in &families[1..] {
        let later = scene.api.rollout(&later.rollout).await;
        assert!(later.created_ms >= canary.ended_ms, "{later:?}");
    }
    let shown = scene.cli.ok(&["rollout", "get", &canary.id]);
    let parent = format!("part of overlay rollout {}", done.id);
    assert!(shown.contains(&parent), "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pending_revision_does_not_ship_with_the_overlay_and_can_start_afterwards() {
    let scene = three_families().await;
    scene.apply(&team("web", &config("pending")));
    scene.apply(&overlay(PATTERN, ""));
    complete(&scene, OVERLAY).await;
    assert_eq!(running(&scene, PATTERN), FAMILIES);
    assert_eq!(running(&scene, "debug/first"), FAMILIES);

    complete(&scene, "web").await;
    assert_eq!(running(&scene, "debug/pending"), ["web"]);
    assert_eq!(running(&scene, PATTERN), FAMILIES);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_overlay_that_cannot_be_composed_is_refused_with_family_role_and_cause() {
    let scene = three_families().await;
    scene.apply(&team("db", &with_same_id()));
    complete(&scene, "db").await;

    let both = [team("web", &config("second")), overlay(PATTERN, "")];
    let error = refused(&scene, &both.join("---\n"));
    for expected in [
        "family db",
        "role agent",
        "`redaction/mask` is already defined",
    ] {
        assert!(error.contains(expected), "{error}");
    }
    assert!(
        scene
            .cli
            .ok(&words("overlays list"))
            .starts_with("no overlays")
    );
    assert_eq!(json(&scene, "families get web")["family"]["latest"], 1);

    scene.apply(&overlay(PATTERN, "exclude: [db]"));
    complete(&scene, OVERLAY).await;
    assert_eq!(running(&scene, PATTERN), ["api", "web"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn deletion_is_a_rollout() {
    let scene = masked_families().await;
    let exported = scene.cli.ok(&words("overlays export mask"));
    let applied = scene
        .cli
        .apply(&scene.server.write("again.yaml", &exported));
    assert_eq!(applied["results"][0]["change"], "unchanged");
    let shown = scene.cli.ok(&words("overlays get overlay/mask"));
    assert!(shown.contains("with r1: api, db, web"), "{shown}");

    let deleted = scene.cli.run(&words("overlays delete mask --yes"));
    assert!(
        deleted.stderr.contains("muster rollout start overlay/mask"),
        "{deleted:#?}"
    );
    scene.nobody_is_offered_anything().await;

    complete(&scene, OVERLAY).await;
    assert_eq!(running(&scene, PATTERN), [""; 0]);
    assert_eq!(running(&scene, "debug/first"), FAMILIES);
    assert!(
        scene
            .cli
            .ok(&words("overlays list"))
            .starts_with("no overlays")
    );
}
