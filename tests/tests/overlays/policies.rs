//! Fleet-wide policies and `muster compliance`.

use super::*;

fn policy(mode: &str) -> String {
    format!(
        "apiVersion: muster/v1\nkind: Policy\nmetadata: {{name: redact, owner: security}}\n\
         spec: {{mode: {mode}, rules: [{{require: {{pipeline: logs, processor: redaction}}}}]}}\n"
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn compliance_names_each_violation_until_an_overlay_closes_the_gap() {
    let scene = three_families().await;
    assert_eq!(scene.cli.run(&["compliance"]).code, 3);
    scene.apply(&policy("enforce"));
    let error = refused(&scene, &team("web", &config("second")));
    assert!(error.contains("redact"), "{error}");

    let check = "compliance -l role!=spare --rule policy/redact";
    let violations = |options: &str| {
        let output = scene.cli.run(&words(&format!("{check} -o json {options}")));
        assert_eq!(output.code, 9, "{output:#?}");
        let report: Value = serde_json::from_str(&output.stdout).unwrap();
        report["violations"].as_array().unwrap().len()
    };
    assert_eq!([violations(""), violations("--limit 4")], [6, 4]);

    scene.apply(&overlay(PATTERN, ""));
    complete(&scene, OVERLAY).await;
    assert!(scene.cli.ok(&words(check)).contains("6 compliant"));
    scene.apply(&team("web", &config("second")));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_policy_enforces_and_a_stored_one_keeps_what_its_manifest_omits() {
    let scene = Scene::of(1).await;
    let apply = |spec: &str| {
        let head = "apiVersion: muster/v1\nkind: Policy\nmetadata: {name: egress}";
        let file = scene
            .server
            .write("policy.yaml", &format!("{head}\nspec: {{{spec}}}\n"));
        scene.cli.apply(&file)["results"][0]["change"].clone()
    };
    let exported = || scene.cli.ok(&words("policies export egress"));
    let is_strict = || exported().contains("enforce") && exported().contains("refuse");

    apply("destinations: [a.example]");
    assert!(is_strict(), "{}", exported());

    apply("destinations: [a.example], mode: warn, unknownDestinations: warn");
    assert_eq!(apply("destinations: [a.example]"), "unchanged");

    apply("destinations: [b.example]");
    assert!(is_strict(), "{}", exported());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_urgent_overlay_passes_a_freeze_only_if_it_masks() {
    let scene = three_families().await;
    let urgent = plan("now", &["size: 1, soak: 500ms", "size: 100%"], "");
    scene.apply(&urgent.replace("spec:\n", "spec:\n  urgent: true\n"));
    scene
        .cli
        .ok(&words("freeze set sale --reason sale --for 1h"));

    let waits = |overlay: &str| {
        scene.apply(overlay);
        let preview = json(&scene, "preview overlay/mask --plan now");
        preview["requirements"].to_string().contains("sale")
    };
    let head = "apiVersion: muster/v1\nkind: Overlay\nmetadata: {name: mask}";
    let sensitive =
        |action| format!("{head}\nspec: {{sensitive: {{action: {action}, patterns: [email]}}}}\n");
    assert!(waits(&sensitive("count")));
    assert!(!waits(&sensitive("mask")));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_owns_overlays_and_policies_until_it_releases_them() {
    let scene = Scene::of(1).await;
    let both = [policy("warn"), overlay(PATTERN, "")].join("---\n");
    let file = scene.server.write("repo.yaml", &both);
    json(&scene, &format!("apply -f {} --source git", file.display()));
    let source = &json(&scene, "sources list")["sources"][0];
    assert_eq!(
        [&source["overlays"][0], &source["policies"][0]],
        ["mask", "redact"]
    );
    for line in ["policies delete redact --yes", "overlays delete mask --yes"] {
        assert!(scene.refused(&words(line)).contains("source git"), "{line}");
    }

    scene
        .cli
        .ok(&words("adopt overlay/mask policy/redact --to-api"));
    let exported = scene.cli.ok(&words("policies export redact"));
    let applied = scene
        .cli
        .apply(&scene.server.write("again.yaml", &exported));
    assert_eq!(applied["results"][0]["change"], "unchanged");
    scene.cli.ok(&words("policies delete redact --yes"));
    assert!(
        scene
            .cli
            .ok(&words("policies list"))
            .starts_with("no policies")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_that_deletes_an_overlay_rolls_its_removal_out() {
    let scene = three_families().await;
    scene.cli.ok(&words("sources set git --plan fast"));
    let commit = |manifests: &str| {
        let file = scene.server.write("repo.yaml", manifests);
        let line = format!("apply -f {} --source git --activate --wait", file.display());
        scene.cli.ok(&words(&line));
    };
    commit(&[policy("warn"), overlay(PATTERN, "")].join("---\n"));
    assert_eq!(running(&scene, PATTERN), FAMILIES);
    commit(&policy("warn"));
    assert_eq!(running(&scene, PATTERN), [""; 0]);
}
