//! One person cannot approve their own change with a second token.

use super::*;

fn guarded(marker: &str, approvals: u32) -> String {
    manifest("sec", 10, "role = raw", marker) + &format!("  approvals: {approvals}\n")
}

const APPROVE: &str = "approve sec --plan now";

#[test]
fn tokens_that_go_back_to_the_author_do_not_approve() {
    let site = Site::start();
    let ann = issue(&site.admin, "ann", "admin");
    let second = issue(&ann, "second", "admin");
    let third = issue(&second, "third", "approver");
    site.apply(&ann, &guarded("one", 1));
    assert_refused(&second, APPROVE, "the token of second goes back to ann");
    assert_refused(&third, APPROVE, "the token of third goes back to ann");
    assert_refused(&site.admin, APPROVE, "goes back to first-admin");

    issue(&site.admin, "bob", "approver");
    let rotated = ann.with_token(&ok(&ann, "tokens rotate bob"));
    assert_refused(&rotated, APPROVE, "the token of bob goes back to ann");

    site.apply(&issue(&ann, "writer", "editor"), &guarded("two", 1));
    assert_refused(&ann, APPROVE, "the token of writer goes back to ann");
    assert_refused(
        &third,
        APPROVE,
        "the tokens of third and writer go back to ann",
    );

    // One person does not give two approvals either.
    site.apply(&site.operator("editor"), &guarded("three", 2));
    assert_says(&second, APPROVE, "1 of 2 approvals");
    assert_refused(&third, APPROVE, "the token of third goes back to second");
}

#[tokio::test]
async fn people_with_tokens_from_the_first_admin_approve_each_other_with_a_visible_caveat() {
    let site = Site::start();
    let mut hosts = site.hosts("web", ["a"]).await;
    let (editor, approver) = (site.operator("editor"), site.operator("approver"));
    site.apply(&editor, &guarded("one", 1));
    let caveat = "approver and editor may be one person: the tokens of approver and editor go back to first-admin";
    assert_says(&approver, APPROVE, caveat);
    assert_says(&editor, "families get sec", caveat);
    let audit = json(&editor, "audit list --action revision.approve").to_string();
    assert!(audit.contains(caveat), "{audit}");
    roll_out(&editor, "sec", &mut hosts).await;
    let certificate = json(&editor, "rollout certificate sec");
    assert_eq!(certificate["statement"]["caveats"][0]["detail"], caveat);

    ok(&approver, "approve sec --deletion");
    assert_refused(
        &site.admin,
        "families deactivate sec --yes",
        "0 of 1 approvals",
    );
    ok(&editor, "families deactivate sec --yes");
}

#[tokio::test]
async fn a_second_token_neither_reviews_nor_passes_its_issuers_rollout() {
    let site = Site::start();
    let hosts = site.hosts("web", ["a", "b"]).await;
    let ann = issue(&site.admin, "ann", "admin");
    let second = issue(&ann, "second", "approver");
    site.apply(&ann, &guarded("one", 1));
    ok(
        &ann,
        "rollout start sec --plan urgent --break-glass incident --yes",
    );
    let review = "rollout review sec --note fine";
    assert_refused(&second, review, "goes back to ann");
    let approver = site.operator("approver");
    ok(&approver, review);
    let audit = json(&ann, "audit list --action rollout.review").to_string();
    assert!(audit.contains("may be one person"), "{audit}");

    let mut others = ["c"].map(|name| {
        let script = Script::new(name).with("role", "other");
        Host::new(script, &hosts[0].token, hosts[0].opamp)
    });
    others[0].check_in().await;
    let manual = "size: 100%, soak: 0s, gate: {checks: [converged, {person: sre}]}";
    site.apply(&ann, &plan("manual", &[manual], ""));
    site.apply(&ann, &manifest("other", 20, "role = other", "one"));
    ok(&ann, "rollout start other --plan manual --yes");
    others[0]
        .until(&ann, "agent_state", "AGENT_STATE_CONVERGED")
        .await;
    assert_refused(&second, "rollout pass other", "goes back to ann");
    assert_refused(
        &second,
        "rollout promote other --check sre",
        "goes back to ann",
    );
    ok(&approver, "rollout promote other --check sre");
    complete(&ann, "other", &mut others).await;
}
