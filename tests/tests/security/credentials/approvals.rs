//! Approvals cover new agents and the end of a family.

use proto::opamp::RemoteConfigStatuses;
use system_tests::api::Api;
use system_tests::manifest::{config, family, plan, role};
use system_tests::raw::{effective, offer};
use system_tests::states::StateName;
use system_tests::wait::{SOON, eventually, holds};

use super::*;

/// Applies a family and rolls it out to one new agent in the environment of the same name.
async fn activate(
    server: &Server,
    name: &str,
    precedence: i64,
    selector: &str,
    approvals: u32,
) -> Script {
    let mut agent = enrol(server, Script::new(name).with("env", name)).await;
    let manifest = family(name, precedence, &[role("raw", selector, &config(name))]);
    let manifest = format!(
        "{manifest}  approvals: {approvals}\n---\n{}",
        plan("now", &["size: 100%, soak: 0s"], "")
    );
    server.cli().apply(&server.write("family.yaml", &manifest));
    if approvals > 0 {
        ok(
            &server.cli().as_user("approver"),
            &format!("approve {name} --plan now"),
        );
    }
    let api = Api::new(server.api);
    api.start(name, "now").await.unwrap();
    let mut http = Http::connect(server.opamp).await;
    eventually(SOON, "the rollout to complete", async || {
        if let Some((hash, _)) = offer(&http.ask(&agent.bare()).await) {
            let mut applied = agent.status(&hash, RemoteConfigStatuses::Applied, "");
            applied.effective_config = Some(effective(&config(name)));
            http.ask(&applied).await;
        }
        let rollout = api.rollout(name).await;
        holds(rollout.state_name() == "completed", rollout)
    })
    .await;
    agent
}

#[tokio::test]
async fn a_new_agent_never_goes_to_a_revision_with_fewer_approvals() {
    let server = Server::start(&[]);
    let api = Api::new(server.api);
    let joins = async |name, env| {
        enrol(&server, Script::new(name).with("env", env)).await;
        api.agent(name).await.agent.unwrap()
    };
    activate(&server, "prod", 10, "env = prod", 1).await;
    activate(
        &server,
        "other",
        50,
        "role, host.name notin (prod, reviewed)",
        0,
    )
    .await;
    let guarded = joins("new-1", "prod").await;
    assert_eq!(guarded.family, "prod");
    assert!(
        guarded
            .conditions
            .iter()
            .any(|text| text.starts_with("shadowed") && text.contains("other")),
        "{guarded:?}"
    );
    assert_eq!(joins("new-2", "dev").await.family, "other");

    activate(&server, "reviewed", 20, "host.name in (reviewed, new-3)", 1).await;
    assert_eq!(joins("new-3", "prod").await.family, "reviewed");
}

#[tokio::test]
async fn deleting_deactivating_and_pruning_need_another_operator() {
    let server = Server::start(&[]);
    let cli = server.cli();
    leave(
        &server,
        activate(&server, "prod", 10, "env = prod", 1).await,
    )
    .await;
    ok(&cli, "agents forget prod");
    ok(&cli, "approve prod --deletion");
    let missing = "0 of 1 approvals";
    assert_refused(&cli, "families delete prod --yes", missing);
    assert_refused(&cli, "families deactivate prod --yes", missing);

    let file = server.write("source.yaml", &plan("kept", &["size: 100%"], ""));
    let sync = format!("apply --source git -f {}", file.display());
    ok(&cli, &sync);
    ok(&cli, "adopt prod --source git");
    assert_refused(&cli, &sync, missing);
    ok(&cli, "adopt prod --to-api");

    for verb in ["deactivate", "delete"] {
        let command = format!("families {verb} prod --yes");
        assert_refused(&cli, &command, missing);
        ok(&cli.as_user("approver"), "approve prod --deletion");
        ok(&cli, &command);
    }
}
