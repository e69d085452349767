//! Starts from a saved preview, and what an approver is told.

use super::*;

#[tokio::test]
async fn a_saved_preview_supplies_family_revision_and_plan() {
    let site = Site::start();
    let mut hosts = site.hosts("web", ["a"]).await;
    let (admin, editor) = (&site.admin, site.operator("editor@web"));
    let preview = |cli: &Cli| {
        let id = json(cli, "preview web --plan now")["id"].take();
        id.as_str().unwrap().to_owned()
    };
    for (marker, family, cli, revision) in [
        ("a", "", admin, 1),
        ("b", "web ", &editor, 3),
        ("c", "", &editor, 5),
    ] {
        site.apply(cli, &manifest("web", 10, "label:team = web", marker));
        let id = preview(cli);
        let unreviewed = format!("unreviewed-{marker}");
        site.apply(cli, &manifest("web", 10, "label:team = web", &unreviewed));
        let started = json(cli, &format!("rollout start {family}--preview {id}"));
        assert_eq!(
            ["family", "to", "plan"].map(|field| started[field].clone()),
            [Value::from("web"), revision.into(), "now".into()]
        );
        complete(cli, "web", &mut hosts).await;
    }
    assert_refused(
        admin,
        "rollout start --preview pv-none",
        "has expired or does not exist",
    );

    // A preview does not let a team start a revision that reaches beyond it.
    site.apply(admin, &manifest("web", 10, "*", "wide"));
    let wide = preview(admin);
    site.apply(&editor, &manifest("web", 10, "label:team = web", "own"));
    for family in ["web ", ""] {
        let start = format!("rollout start {family}--preview {wide}");
        assert_refused(&editor, &start, "does not belong to team web");
    }
}

#[tokio::test]
async fn an_approver_sees_the_members_and_is_told_of_a_plan_mismatch() {
    let site = Site::start();
    let mut hosts = site.hosts("web", ["a", "b", "c"]).await;
    let (editor, approver) = (site.operator("editor"), site.operator("approver"));
    site.apply(
        &editor,
        &(manifest("sec", 10, "role = raw", "one") + "  approvals: 1\n"),
    );
    ok(&editor, "rollout start sec --plan now --yes");
    let waiting = ok(&approver, "rollout get sec");
    assert!(
        waiting.contains("3 agents") && !waiting.contains("no members"),
        "{waiting}"
    );

    let said = ok(&approver, "approve sec --plan default");
    assert!(
        said.contains("uses plan now, not default, and keeps waiting"),
        "{said}"
    );
    assert!(!said.contains("starts now"), "{said}");
    assert_says(&approver, "approve sec", "starts now");
    complete(&editor, "sec", &mut hosts).await;
}

#[test]
fn a_preview_counts_the_approval_of_a_family_with_telemetry() {
    let site = Site::start();
    let (editor, approver) = (site.operator("editor"), site.operator("approver"));
    let family = system_tests::manifest::with_telemetry(&manifest("web", 10, "*", "one"), "true")
        + "  approvals: 1\n";
    site.apply(&editor, &family);
    let requirements = || json(&editor, "preview web --plan now").to_string();
    assert!(requirements().contains("0 of 1 approvals"));
    ok(&approver, "approve web --plan now");
    assert!(!requirements().contains("of 1 approvals"));
}
