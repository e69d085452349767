//! What a team's role can reach through selectors, manifests and names, on a cluster.

use proto::api::{ListFamiliesRequest, family_service_client::FamilyServiceClient};
use proto::edge::{ACTOR_HEADER, GRANTS_HEADER, ROLE_HEADER};

use super::*;

const APPLY: &str = "FamilyService/Apply";

#[tokio::test]
async fn a_team_changes_its_own_agents_and_families_and_cannot_claim_others() {
    let (cluster, admin) = secured_cluster("teams");
    Team::new(&admin, cluster.opamp(), "alpha", 1).await;
    Team::new(&admin, cluster.opamp(), "omega", 2).await;
    let editor = admin.with_role("editor@alpha");

    for (method, list) in [
        ("AgentService/ListAgents", "agents"),
        ("FamilyService/ListFamilies", "families"),
        ("RolloutService/ListRollouts", "rollouts"),
        ("GovernanceService/ListPins", "pins"),
        ("GovernanceService/ListFreezes", "freezes"),
    ] {
        let count = |caller: &Caller| {
            caller.ok(method, &json!({}))[list]
                .as_array()
                .unwrap()
                .len()
        };
        assert_eq!((count(&editor), count(&admin)), (1, 2), "{method}");
    }
    assert_eq!(editor.request("GET /metrics", "").status, 403);

    let label = "AgentService/LabelAgents";
    for (selector, changed) in [("label:team = omega", "0"), ("*", "1")] {
        let request = json!({"selector": selector, "set": {"tier": "gold"}});
        assert_eq!(editor.ok(label, &request)["changed"], changed, "{selector}");
    }
    let request = json!({"uids": ["alpha", "omega"], "set": {"tier": "x"}});
    editor.is_denied(label, &request, "one of these agents");
    let request = json!({"uids": ["alpha"], "set": {"team": "omega"}});
    editor.is_denied(label, &request, "moves agents between teams");

    // Omega's agent reports `team = alpha` itself.
    for selector in ["*", "team = alpha", "label:team in (alpha, omega)"] {
        let yaml = manifest("wide", "alpha", 9, selector);
        editor.is_denied(APPLY, &apply(&yaml), "add `label:team = alpha`");
    }
    let confined = |name, owner| apply(&manifest(name, owner, 9, "label:team = alpha"));
    editor.is_denied(APPLY, &confined("omega", "alpha"), "existing family");
    editor.is_denied(APPLY, &confined("new", "omega"), "metadata.owner");
    editor.is_denied(APPLY, &apply(&plan("all", &["size: 1"], "")), "plan `all`");
    let mut as_source = confined("new", "alpha");
    as_source["source"] = json!("git");
    editor.is_denied(APPLY, &as_source, "source `git`");
    admin.ok("FamilyService/SetSource", &json!({"name": "git"}));
    editor.ok(APPLY, &as_source);
    admin.ok(
        "FamilyService/Adopt",
        &json!({"source": "git", "families": ["omega"]}),
    );
    editor.is_denied(APPLY, &as_source, "source `git`");

    // A wide revision that another operator wrote for the team is not the team's to start.
    admin.ok(APPLY, &apply(&manifest("alpha", "alpha", 10, "*")));
    let start = "RolloutService/StartRollout";
    editor.is_denied(start, &json!({"family": "alpha"}), "this revision");
    let yaml = manifest("alpha", "alpha", 11, "label:team = alpha");
    editor.ok(APPLY, &apply(&yaml));
    editor.ok("GovernanceService/RemovePin", &json!({"name": "alpha"}));
    editor.ok(start, &json!({"family": "alpha", "plan": "all"}));

    let replacing = json!({"name": "omega", "family": "alpha", "agent": "alpha"});
    editor.is_denied("GovernanceService/SetPin", &replacing, "pin `omega`");
    let approver = admin.with_role("approver@alpha");
    let freeze = "GovernanceService/SetFreeze";
    approver.is_denied(freeze, &json!({"name": "all"}), "all families");
    let replacing = json!({"name": "omega", "families": ["alpha"]});
    approver.is_denied(freeze, &replacing, "freeze `omega`");

    let denials =
        json!({"actor": "editor-alpha", "action": "access.denied", "object": "api/Apply"});
    let denials = admin.ok("AdminService/ListAudit", &denials);
    assert_eq!(denials["entries"].as_array().unwrap().len(), 1);

    // What an older gateway sends, with a header of its client that it does not know to remove.
    for actor in ["editor-alpha", "corp:ann"] {
        let mut call = tonic::Request::new(ListFamiliesRequest::default());
        for (name, value) in [
            (ACTOR_HEADER, actor),
            (ROLE_HEADER, "admin"),
            (GRANTS_HEADER, "admin"),
        ] {
            call.metadata_mut().insert(name, value.parse().unwrap());
        }
        let node = FamilyServiceClient::connect(format!("http://{}", cluster.first()));
        let refused = node.await.unwrap().list_families(call).await.unwrap_err();
        assert_eq!(refused.code(), tonic::Code::Unauthenticated, "{actor}");
    }
}

#[tokio::test]
async fn a_team_sees_the_compliance_of_its_own_agents_only() {
    let (server, admin) = secured();
    Team::new(&admin, server.opamp, "alpha", 1).await;
    Team::new(&admin, server.opamp, "omega", 2).await;
    let policy = "apiVersion: muster/v1\nkind: Policy\nmetadata: {name: audit}\nspec: {destinations: [gateway]}\n";
    admin.ok(APPLY, &apply(policy));
    let method = "OverlayService/GetCompliance";

    let own = admin.with_role("viewer@alpha").ok(method, &json!({}));
    assert_eq!(own["violations"][0]["name"], "alpha");
    assert!(
        own["agents"] == "1" && !own.to_string().contains("omega"),
        "{own}"
    );

    let first = admin.ok(method, &json!({"pageSize": 1}));
    let second = admin.ok(
        method,
        &json!({"pageSize": 1, "pageToken": first["nextPageToken"]}),
    );
    let names = [&first, &second].map(|page| &page["violations"][0]["name"]);
    assert_eq!(names, ["alpha", "omega"]);
    assert!(second["nextPageToken"].as_str().is_none_or(str::is_empty));
}

#[tokio::test]
async fn a_team_can_change_its_config_but_not_which_packages_its_agents_get() {
    let server = Server::start(&["--require-tokens", "--package-hosts=a.example"]);
    let token = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
    let admin = Caller {
        api: server.api,
        token: token.trim().to_owned(),
    };
    Team::new(&admin, server.opamp, "alpha", 1).await;
    let editor = admin.with_role("editor@alpha");
    let plain = |precedence| manifest("alpha", "alpha", precedence, "label:team = alpha");
    let package = format!(
        "{{os: linux, arch: amd64, url: 'https://a.example/b', sha256: {}}}",
        "a".repeat(64)
    );
    let upgrade = apply(&format!(
        "{}      collector: {{version: 1.0.0, packages: [{package}]}}\n",
        plain(1)
    ));
    let reason = "collector packages";
    editor.is_denied(APPLY, &upgrade, reason);

    admin.ok(APPLY, &upgrade);
    editor.is_denied(
        "RolloutService/StartRollout",
        &json!({"family": "alpha", "plan": "all"}),
        reason,
    );
    let pin = json!({"name": "ahead", "family": "alpha", "agent": "alpha", "revision": 2});
    editor.is_denied("GovernanceService/SetPin", &pin, reason);
    editor.ok(APPLY, &apply(&plain(2)));
}
