//! Records of absent agents: names, health, forgetting and expiry.

use system_tests::api::Api;
use system_tests::manifest::{config, family, role};
use system_tests::raw::offer;
use system_tests::wait::{SOON, eventually, holds};

use super::*;

async fn names(api: &Api) -> Vec<String> {
    api.list("")
        .await
        .into_iter()
        .map(|agent| agent.name)
        .collect()
}

#[tokio::test]
async fn absent_agents_yield_their_name_are_not_healthy_and_can_be_forgotten_in_bulk() {
    let server = Server::start(&[]);
    let (api, cli) = (Api::new(server.api), server.cli());
    for env in ["dev", "dev", "prod"] {
        leave(
            &server,
            enrol(&server, Script::new("pod").with("env", env)).await,
        )
        .await;
    }
    let present = enrol(&server, Script::new("pod").with("env", "dev")).await;
    assert_eq!(api.agent("pod").await.agent.unwrap().uid, present.uid());
    assert_eq!(
        cli.json(&["agents", "count", "--by", "role"])["groups"][0]["healthy"],
        1
    );
    assert_eq!(
        cli.json(&["agents", "list", "--state", "healthy"])["total"],
        1
    );
    assert_eq!(
        api.list("")
            .await
            .iter()
            .filter(|agent| agent.healthy)
            .count(),
        1
    );

    assert_refused(&cli, "agents forget --state left", "--yes");
    assert_refused(
        &cli,
        "agents forget --selector= --yes",
        "no agents selected",
    );
    assert_refused(&cli, "agents forget --state gone --yes", "`gone`");
    assert_eq!(
        ok(&cli, "agents forget --state left -l env=dev --yes"),
        "forgotten: 2 agents"
    );
    assert_eq!(
        ok(&cli, "agents forget --state absent --yes"),
        "forgotten: 1 agent"
    );
    assert_eq!(names(&api).await, ["pod"]);

    enrol(&server, Script::new("pod")).await;
    assert_eq!(
        api.find("pod").await.unwrap_err().code(),
        tonic::Code::FailedPrecondition
    );
}

#[tokio::test]
async fn records_expire_except_for_connected_agents_and_members_of_open_rollouts() {
    let server = Server::start(&["--keep-absent", "2s"]);
    let (api, cli) = (Api::new(server.api), server.cli());
    let mut member = enrol(&server, Script::new("member")).await;
    cli.apply(&server.write(
        "f.yaml",
        &family("f", 1, &[role("raw", "host.name = member", &config("one"))]),
    ));
    api.start("f", "").await.unwrap();
    let mut http = Http::connect(server.opamp).await;
    eventually(SOON, "an offer", async || {
        holds(offer(&http.ask(&member.bare()).await).is_some(), "none")
    })
    .await;
    ok(&cli, "rollout pause f");
    leave(&server, member).await;
    enrol(&server, Script::new("present")).await;

    // Two rounds, so that a whole pass has seen the member past its time.
    for _ in 0..2 {
        let gone = leave(&server, enrol(&server, Script::new("gone")).await).await;
        eventually(SOON, "the record to expire", async || {
            let names = names(&api).await;
            holds(names == ["member", "present"], names)
        })
        .await;
        assert_eq!(
            api.audit(&format!("agent/{}", gone.uid())).await[0].action,
            "agent.expire"
        );
        assert!(ok(&cli, &format!("agents history {}", gone.uid())).contains("left"));
    }
}

#[tokio::test]
async fn a_lost_agent_expires_and_enrols_again_when_it_returns() {
    let server = Server::start(&["--keep-absent", "1s", "--agent-interval", "300ms"]);
    let api = Api::new(server.api);
    let agent = enrol(&server, Script::new("laptop")).await;
    eventually(SOON, "the record to expire", async || {
        holds(names(&api).await.is_empty(), "a record")
    })
    .await;
    enrol(&server, agent).await;
    assert_eq!(
        api.audit("agent/")
            .await
            .iter()
            .filter(|event| event.action == "agent.register")
            .count(),
        2
    );
}
