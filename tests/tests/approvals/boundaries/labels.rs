//! Labels, overrides and takeovers do not get around approvals or a freeze.

use system_tests::states::StateName;

use super::*;

const LEFT_OUT: &str = "would leave it out of the rollouts of family sec";

#[tokio::test]
async fn no_label_takes_an_agent_out_of_an_approved_family() {
    let site = Site::start();
    let mut hosts = site.hosts("payments", ["a", "b"]).await;
    let (editor, approver) = (site.operator("editor"), site.operator("approver"));
    let team = site.operator("editor@payments");
    ok(&team, "agents label a b pci=yes");
    let body = config("one");
    let roles = [
        role("main", "role = raw, label:pci = yes, !lab", &body),
        role("edge", "edge = yes", &body),
    ];
    site.apply(&editor, &(family("sec", 10, &roles) + "  approvals: 1\n"));
    ok(&editor, "rollout start sec --plan now --yes");
    assert_refused(&team, "agents label a role=lab", LEFT_OUT);
    ok(&approver, "approve sec");
    complete(&editor, "sec", &mut hosts).await;

    for labels in ["role=lab", "pci-", "lab=1", "edge=yes"] {
        for cli in [&team, &site.admin] {
            assert_refused(cli, &format!("agents label a {labels}"), LEFT_OUT);
        }
    }
    assert_refused(&team, "agents label -l role=raw role=lab --yes", LEFT_OUT);
    ok(&team, "agents label a tier=gold");
    ok(
        &editor,
        "pin set hold --family sec -l hold=yes --reason r --for 1h",
    );
    assert_refused(
        &team,
        "agents label a hold=yes",
        "under a pin of family sec",
    );
    ok(&editor, "agents label a hold=yes");
}

#[tokio::test]
async fn a_team_does_not_keep_an_agent_from_an_approved_takeover() {
    let site = Site::start();
    let mut hosts = site.hosts("payments", ["a"]).await;
    let (editor, team) = (site.operator("editor"), site.operator("editor@payments"));
    site.apply(
        &team,
        &manifest("payments", 5, "label:team = payments", "own"),
    );
    roll_out(&team, "payments", &mut hosts).await;
    site.apply(
        &editor,
        &(manifest("sec", 10, "role = raw", "one") + "  approvals: 1\n"),
    );
    let approver = site.operator("approver");
    ok(
        &approver,
        "freeze set sale --family sec --reason r --for 1h",
    );
    ok(&approver, "approve sec --plan now");
    ok(&editor, "rollout start sec --plan now --reach 1 --yes");
    eventually(SOON, "the member list", async || {
        let seen = json(&editor, "rollout get sec");
        holds(seen.state_name() == "running", seen)
    })
    .await;
    assert_refused(&team, "agents owner a --keep", "is taking it over");
    assert_refused(&team, "agents label a role=lab", LEFT_OUT);
    ok(&approver, "freeze end sale");
    complete(&editor, "sec", &mut hosts).await;
    hosts[0].until(&editor, "family", "sec").await;
}

#[tokio::test]
async fn an_agent_that_its_family_no_longer_selects_drifts_with_the_next_revision() {
    let site = Site::start();
    let (admin, mut hosts) = (&site.admin, site.hosts("web", ["a", "b"]).await);
    site.apply(admin, &manifest("base", 10, "role = raw", "one"));
    roll_out(admin, "base", &mut hosts).await;
    hosts[0]
        .script
        .attributes
        .insert("role".into(), "lab".into());
    hosts[0]
        .until(admin, "agent_state", "AGENT_STATE_CONVERGED")
        .await;
    site.apply(admin, &manifest("base", 10, "role = raw", "two"));
    roll_out(admin, "base", &mut hosts).await;
    hosts[0]
        .until(admin, "agent_state", "AGENT_STATE_DRIFTED")
        .await;
    let listed = json(admin, "agents list --state drifted");
    assert_eq!(listed["agents"].as_array().unwrap().len(), 1, "{listed}");
    assert_eq!(
        listed["agents"][0]["drift_kinds"][0], "DRIFT_KIND_ASSIGNMENT",
        "{listed}"
    );
    assert_eq!(hosts[0].offers, 1);
}

#[tokio::test]
async fn agents_of_a_frozen_family_do_not_change_owner() {
    let site = Site::start();
    let mut hosts = site.hosts("payments", ["a", "b", "c"]).await;
    let (admin, team) = (&site.admin, site.operator("editor@payments"));
    let auto = "  ownerChange: auto\n";
    let own = |selector: &str| {
        let selector = format!("label:team = payments, {selector}");
        manifest("payments", 20, &selector, "own")
    };
    site.apply(
        admin,
        &(manifest("base", 10, "role = raw, host.name != c", "base") + auto),
    );
    roll_out(admin, "base", &mut hosts).await;
    ok(&team, "agents label c own=yes");
    site.apply(&team, &(own("own = yes") + auto));
    roll_out(&team, "payments", &mut hosts).await;
    ok(
        admin,
        "freeze set sale --family base --reason peak --for 1h",
    );
    assert_refused(&team, "agents label a own=yes", "during freeze sale");

    site.apply(&team, &own("role = raw"));
    let frozen = "Blocked by freeze `sale` (peak) on family base";
    assert_says(&team, "preview payments --plan now", frozen);
    ok(&team, "rollout start payments --plan now --reach 3 --yes");
    eventually(SOON, "the rollout to wait", async || {
        let said = ok(&team, "rollout get payments");
        holds(said.contains(frozen), said)
    })
    .await;
    for host in &mut hosts {
        host.check_in().await;
        assert_eq!(host.offers, 1);
    }
    ok(admin, "freeze end sale");
    complete(&team, "payments", &mut hosts).await;
    hosts[0].until(admin, "family", "payments").await;

    ok(
        admin,
        "freeze set again --family payments --reason peak --for 1h",
    );
    hosts[0]
        .script
        .attributes
        .insert("role".into(), "lab".into());
    let script = Script::new("d").with("role", "lab");
    let mut lab = [Host::new(script, &hosts[0].token, hosts[0].opamp)];
    lab[0].check_in().await;
    site.apply(admin, &manifest("lab", 5, "role = lab", "lab"));
    roll_out(admin, "lab", &mut lab).await;
    hosts[0].check_in().await;
    assert_refused(&team, "agents owner a --accept", "during freeze again");
    assert_refused(&team, "agents forget a", "during freeze again");
}
