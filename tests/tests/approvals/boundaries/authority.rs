//! A change needs its family's approvals, overlays and an end of its freezes when it takes effect.

use super::*;

fn overlay(version: u32, more: &str) -> String {
    format!(
        "apiVersion: muster/v1\nkind: Overlay\nmetadata: {{name: x}}\nspec: {{\n  \
         config: 'processors: {{batch/x: {{send_batch_size: {version}}}}}', insert: [{{processor: batch/x}}], {more}}}\n"
    )
}

fn adopted(cli: &Cli, family: &str) -> Value {
    json(cli, &format!("families get {family}"))["revision"]["overlays"][0]["version"].clone()
}

/// Family `prod` becomes stable with one approval.
async fn add_prod(site: &Site, editor: &Cli, approver: &Cli, hosts: &mut [Host]) {
    let prod = manifest("prod", 20, "label:team = prod", "prod");
    site.apply(editor, &prod.replace("spec:\n", "spec:\n  approvals: 1\n"));
    ok(approver, "approve prod --plan now");
    roll_out(editor, "prod", hosts).await;
}

fn waits(text: &'static str) -> impl Fn(&Value) -> bool {
    move |it| it["overlay"].to_string().contains(text)
}

#[tokio::test]
async fn going_back_to_an_overlay_that_a_family_never_had_needs_its_approvals_and_its_freeze() {
    let site = Site::start();
    let (editor, approver) = (&site.operator("editor"), &site.operator("approver"));
    site.apply(editor, &overlay(1, ""));
    roll_out(editor, "overlay/x", &mut []).await;
    ok(editor, "overlays delete x --yes");
    roll_out(editor, "overlay/x", &mut []).await;
    let mut hosts = site.hosts("prod", ["a"]).await;
    add_prod(&site, editor, approver, &mut hosts).await;
    ok(
        approver,
        "freeze set audit --family prod --for 1h --reason r",
    );

    ok(editor, "rollout back overlay/x 1 --plan now --yes");
    rollout_until(
        editor,
        "overlay/x",
        &mut hosts,
        waits("it requires 1 approval"),
    )
    .await;
    ok(approver, "approve overlay/x");
    rollout_until(
        editor,
        "overlay/x",
        &mut hosts,
        waits("freeze `audit` holds it"),
    )
    .await;
    assert_eq!(hosts[0].offers, 1);
    ok(approver, "freeze end audit");
    complete(editor, "overlay/x", &mut hosts).await;
    assert_eq!((hosts[0].offers, adopted(editor, "prod")), (2, 1.into()));
}

#[tokio::test]
async fn a_family_that_appears_during_an_overlays_rollout_waits_for_its_approvals() {
    let site = Site::start();
    let (editor, approver) = (&site.operator("editor"), &site.operator("approver"));
    let [web] = site.hosts("web", ["w"]).await;
    let [prod] = site.hosts("prod", ["p"]).await;
    let mut hosts = [web, prod];
    site.apply(editor, &manifest("web", 10, "label:team = web", "web"));
    roll_out(editor, "web", &mut hosts).await;
    site.apply(editor, &overlay(1, ""));
    ok(editor, "rollout start overlay/x --plan now --yes");
    ok(editor, "rollout pause overlay/x");
    add_prod(&site, editor, approver, &mut hosts[1..]).await;

    ok(editor, "rollout resume overlay/x");
    let is_last = |it: &Value| {
        waits("it requires 1 approval")(it)
            && it["waiting_reasons"]
                .to_string()
                .contains("1 of 2 families")
    };
    let waiting = rollout_until(editor, "overlay/x", &mut hosts, is_last).await;
    assert_eq!(
        (hosts[1].offers, &waiting["approvals_needed"]),
        (1, &1.into())
    );
    ok(approver, "approve overlay/x");
    complete(editor, "overlay/x", &mut hosts).await;
    assert_eq!(hosts[1].offers, 2);
}

#[tokio::test]
async fn a_freeze_refuses_a_label_that_chooses_another_row() {
    let site = Site::start();
    let (admin, team) = (&site.admin, &site.operator("editor@web"));
    let mut hosts = site.hosts("web", ["a"]).await;
    ok(admin, "agents label a site=a");
    let settings = "spec:\n  ownerChange: auto\n  variables: {by: 'label:site', values: {a: {v: 1s}, b: {v: 2s}}}\n";
    let web = manifest("web", 10, "label:team = web", "one");
    let web = web.replace("batch: {}", "batch: {timeout: '${var:v}'}");
    site.apply(admin, &web.replace("spec:\n", settings));
    roll_out(admin, "web", &mut hosts).await;
    ok(admin, "freeze set night --for 1h --reason r");
    assert_refused(team, "agents label a site=b", "during freeze night");
    ok(team, "agents label a rack=7");
    hosts[0].check_in().await;
    assert_eq!(hosts[0].offers, 1);
    ok(admin, "freeze end night");
    ok(team, "agents label a site=b");
    rollout_until(admin, "web", &mut hosts, |_| true).await;
    hosts[0]
        .until(admin, "agent_state", "AGENT_STATE_CONVERGED")
        .await;
    assert_eq!(hosts[0].offers, 2);
}

#[tokio::test]
async fn a_team_cannot_keep_or_move_an_agent_away_from_an_overlay() {
    let site = Site::start();
    let (admin, team) = (&site.admin, &site.operator("editor@web"));
    let mut hosts = site.hosts("web", ["a", "b", "c"]).await;
    ok(admin, "agents label c tier=lab");
    let auto = |yaml: String| yaml.replace("spec:\n", "spec:\n  ownerChange: auto\n");
    let lab = manifest("lab", 20, "label:team = web, tier = lab", "lab")
        .replace("owner: lab", "owner: web");
    site.apply(team, &auto(lab));
    site.apply(team, &auto(manifest("web", 10, "label:team = web", "web")));
    roll_out(team, "lab", &mut hosts).await;
    roll_out(team, "web", &mut hosts).await;
    let pin =
        |time| format!("pin set old --family web --agent b --revision 1 --for {time} --reason x");
    ok(team, &pin("1h"));
    site.apply(admin, &overlay(1, "families: [web]"));
    roll_out(admin, "overlay/x", &mut hosts).await;

    assert_refused(team, &pin("90d"), "can be shortened, but not extended");
    ok(team, &pin("10m"));
    ok(admin, &pin("90d"));
    assert_refused(team, "agents label a tier=lab", "lacks overlay x");
    ok(admin, "agents label a tier=lab");
}
