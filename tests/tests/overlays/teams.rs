//! What a role that is limited to one team can do about an overlay.

use muster_loadtest::{Fleet, FleetConfig};
use system_tests::server::Server;
use system_tests::states::StateName;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_team_can_halt_an_overlay_but_not_undo_or_write_one() {
    let server = Server::start(&["--require-tokens"]);
    let secret = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
    let admin = server.cli().with_token(secret.trim());
    let token = |options: &str| {
        admin
            .ok(&words(&format!("tokens create {options}")))
            .trim()
            .to_owned()
    };
    let team = admin.with_token(&token("ci --kind operator --role editor --team tests"));
    let mut agents = FleetConfig::fast(server.http_url(), 2);
    agents.token = Some(token("hosts --label team=tests"));
    let fleet = Fleet::start(agents).unwrap();
    fleet.connected(SOON).await.unwrap();
    eventually(SOON, "the team's agents to be listed", async || {
        let listed = team.json(&["agents", "list"]);
        holds(listed["total"] == 2, listed)
    })
    .await;

    let manifests = [
        plan("fast", &["size: 1", "size: 100%"], ""),
        plan("held", &["size: 1, soak: 1h", "size: 100%"], ""),
        family(
            "own",
            1,
            &[role("agent", "label:team = tests", &config("own"))],
        ),
        overlay(PATTERN, ""),
    ];
    admin.apply(&server.write("all.yaml", &manifests.join("---\n")));
    team.ok(&words("rollout start own --plan fast --yes --wait"));
    admin.ok(&words("rollout start overlay/mask --plan held --yes"));
    let state = |name: &str| admin.json(&["rollout", "get", name]).state_name();
    eventually(SOON, "the overlay to reach the team's family", async || {
        holds(state("own") == "running", state("own"))
    })
    .await;

    team.ok(&words("rollout halt own"));
    assert_eq!([state("own"), state(OVERLAY)], ["halted"; 2]);
    let weaker = server.write("weaker.yaml", &overlay("other", ""));
    for (line, code) in [
        ("rollout rollback own", 4),
        ("rollout resume own", 4),
        ("rollout back own 1 --supersede restart --yes", 4),
        ("rollout rollback overlay/mask", 6),
        ("rollout skip overlay/mask own --reason no", 6),
        ("overlays delete mask --yes", 6),
        (&format!("apply -f {}", weaker.display()), 6),
    ] {
        let output = team.run(&words(line));
        assert_eq!(output.code, code, "{line}: {output:#?}");
    }
    assert_eq!([state("own"), state(OVERLAY)], ["halted"; 2]);
    assert_eq!(
        admin.json(&["overlays", "list"])["overlays"][0]["latest"],
        1
    );

    // Without its family, the team's agents could join one that the overlay does not select.
    let literal = uuid::Uuid::now_v7().simple().to_string();
    let named = overlay(PATTERN, "families: [own]").replace(
        "allow_all_keys: true",
        &format!("allow_all_keys: true, hmac_key: k{literal}"),
    );
    admin.apply(&server.write("named.yaml", &named));
    admin.ok(&words(
        "rollout start overlay/mask --plan fast --supersede restart --yes --wait",
    ));
    for line in ["families delete own --yes", "families deactivate own --yes"] {
        let output = team.run(&words(line));
        assert!(
            output.code == 6 && output.stderr.contains("has overlay mask"),
            "{line}: {output:#?}"
        );
    }

    // The team reads its own family's secrets, but not the overlay's.
    let listed = team.json(&["agents", "list"]);
    let get = [
        "agents",
        "get",
        listed["agents"][0]["uid"].as_str().unwrap(),
    ];
    assert!(admin.json(&get).to_string().contains(&literal));
    let shown = team.json(&get).to_string();
    assert!(
        shown.contains("hmac_key") && !shown.contains(&literal),
        "{shown}"
    );
}
