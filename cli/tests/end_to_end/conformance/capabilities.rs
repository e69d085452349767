//! What both ends can do decides what is sent, commands and component lists included.

use proto::opamp::{AgentCapabilities, AgentToServer, CommandType, ServerToAgent};
use system_tests::raw::{self, COMPONENTS, Script, components, effective, managed_without, offer};
use system_tests::wait::{SOON, eventually, holds};

use super::bench::{Bench, offered, polls_without_offer};

#[tokio::test]
async fn only_what_is_implemented_is_offered_in_capabilities_and_flags() {
    let bench = Bench::start();
    let mut http = bench.http().await;
    let mut agent = Script::new("a").capable(0xffff);
    let first = AgentToServer {
        available_components: Some(components(b"unknown", false)),
        ..agent.full()
    };
    let mut replies = vec![http.ask(&first).await];
    bench.target("one").await;
    for _ in 0..10 {
        replies.push(http.ask(&agent.bare()).await);
    }
    for reply in replies {
        assert_eq!(
            reply.capabilities, 0x1f,
            "AcceptsStatus, OffersRemoteConfig, AcceptsEffectiveConfig, OffersPackages, AcceptsPackagesStatus"
        );
        assert_eq!(reply.flags & !0x3, 0);
        assert_eq!(reply.connection_settings, None);
        assert_eq!(reply.packages_available, None);
        assert_eq!(reply.custom_capabilities, None);
        assert_eq!(reply.custom_message, None);
    }
}

#[tokio::test]
async fn an_agent_without_accepts_remote_config_is_offered_nothing_until_it_states_it() {
    let bench = Bench::start();
    let mut http = bench.http().await;
    let without = managed_without(AgentCapabilities::AcceptsRemoteConfig);
    let (mut never, mut changing, mut able) = (
        Script::new("never").capable(without),
        Script::new("changing"),
        Script::new("able"),
    );
    for agent in [&mut never, &mut changing, &mut able] {
        http.ask(&agent.full()).await;
    }
    changing.capabilities = without;
    http.ask(&changing.bare()).await;
    bench.stable("one", &mut http, &mut able).await;
    polls_without_offer(&mut http, &mut never, 5).await;
    polls_without_offer(&mut http, &mut changing, 5).await;
    changing.capabilities = raw::MANAGED;
    offered(&mut http, &mut changing).await;
}

#[tokio::test]
async fn an_agent_without_accepts_restart_command_is_refused_by_name_and_sent_no_command() {
    let bench = Bench::start();
    let mut http = bench.http().await;
    let mut agent =
        Script::new("a").capable(managed_without(AgentCapabilities::AcceptsRestartCommand));
    http.ask(&agent.full()).await;
    let changed = bench
        .server
        .cli()
        .run(&["agents", "restart", "a", "--yes", "-o", "json"]);
    assert!(
        format!("{}{}", changed.stdout, changed.stderr).contains("restart"),
        "{changed:?}"
    );
    for _ in 0..5 {
        assert_eq!(http.ask(&agent.bare()).await.command, None);
    }
}

#[tokio::test]
async fn an_agent_without_config_status_is_offered_a_config_once_and_called_unverifiable() {
    let bench = Bench::with(&["--agent-interval", "20s", "--offer-timeout", "1s"]);
    let mut http = bench.http().await;
    let mut agent =
        Script::new("a").capable(managed_without(AgentCapabilities::ReportsRemoteConfig));
    http.ask(&agent.full()).await;
    let rollout = bench.target("one").await;
    offered(&mut http, &mut agent).await;
    eventually(SOON, "the rollout to call it unverifiable", async || {
        polls_without_offer(&mut http, &mut agent, 1).await;
        let total = bench.api.rollout(&rollout).await.total.unwrap_or_default();
        holds(total.unverifiable == 1, total)
    })
    .await;
    http.ask(&AgentToServer {
        effective_config: Some(effective("receivers: {nop: {}}")),
        ..agent.full()
    })
    .await;
    polls_without_offer(&mut http, &mut agent, 10).await;
    let shown = bench.api.agent("a").await.agent.unwrap();
    assert!(
        shown
            .conditions
            .iter()
            .any(|c| c.starts_with("unverifiable")),
        "{:?}",
        shown.conditions
    );
}

#[tokio::test]
async fn a_bridge_is_never_sent_a_collector_config() {
    let bench = Bench::start();
    let mut http = bench.http().await;
    let mut bridge =
        Script::new("bridge").with("service.name", "io.opentelemetry.operator-opamp-bridge");
    let mut agent = Script::new("a");
    http.ask(&bridge.full()).await;
    http.ask(&agent.full()).await;
    bench.target("one").await;
    offered(&mut http, &mut agent).await;
    polls_without_offer(&mut http, &mut bridge, 10).await;
    assert_eq!(
        bench.api.agent("bridge").await.agent.unwrap().connection(),
        proto::api::Connection::Connected
    );
}

#[tokio::test]
async fn a_restart_travels_alone_and_once_and_the_config_follows() {
    let bench = Bench::start();
    let mut http = bench.http().await;
    let mut agent = Script::new("a");
    http.ask(&agent.full()).await;
    bench.server.cli().ok(&["agents", "restart", "a", "--yes"]);
    let reply = eventually(SOON, "the command", async || {
        let reply = http.ask(&agent.bare()).await;
        holds(reply.command.is_some(), "none").map(|()| reply)
    })
    .await;
    assert_eq!(reply.command.unwrap().r#type(), CommandType::Restart);
    let rest = ServerToAgent {
        command: None,
        instance_uid: vec![],
        capabilities: 0,
        ..reply
    };
    assert_eq!(rest, ServerToAgent::default(), "the command is alone");
    for _ in 0..5 {
        assert_eq!(http.ask(&agent.bare()).await.command, None);
    }
}

#[tokio::test]
async fn a_restart_and_a_config_that_are_due_together_both_arrive_apart() {
    let bench = Bench::start();
    let (mut polling, mut connected) = (Script::new("polls"), Script::new("stays"));
    let (mut http, mut ws) = (bench.http().await, bench.ws().await);
    http.ask(&polling.full()).await;
    ws.ask(&connected.full()).await;
    bench.target_each("one", &["polls", "stays"]).await;
    offer(&ws.hear().await).expect("the push is an offer");
    bench
        .server
        .cli()
        .ok(&["agents", "restart", "polls", "stays", "--yes"]);
    let (mut commands, mut configs) = (0, 0);
    for _ in 0..10 {
        let reply = http.ask(&polling.bare()).await;
        assert!(reply.command.is_none() || reply.remote_config.is_none());
        commands += usize::from(reply.command.is_some());
        configs += usize::from(reply.remote_config.is_some());
    }
    assert_eq!((commands, configs), (1, 1));
    assert!(ws.hear().await.command.is_some(), "a restart is pushed");
}

#[tokio::test]
async fn agents_with_one_component_list_are_asked_for_it_once_in_each_partition() {
    const AGENTS: usize = 60;
    const PARTITIONS: usize = 8;
    let bench = Bench::start();
    let mut http = bench.http().await;
    let mut agents: Vec<Script> = (0..AGENTS).map(|i| Script::new(&format!("a{i}"))).collect();
    let mut asked = Vec::new();
    for (i, agent) in agents.iter_mut().enumerate() {
        let first = AgentToServer {
            available_components: Some(components(b"one list", false)),
            ..agent.full()
        };
        if http.ask(&first).await.flags & COMPONENTS != 0 {
            asked.push(i);
            let whole = AgentToServer {
                available_components: Some(components(b"one list", true)),
                ..agent.bare()
            };
            http.ask(&whole).await;
        }
    }
    assert_eq!(asked[0], 0);
    assert!(
        asked.len() <= PARTITIONS,
        "the others share the list of the first: {asked:?}"
    );
    for agent in &mut agents {
        assert_eq!(http.ask(&agent.bare()).await.flags, 0);
    }
    for name in ["a0", "a59"] {
        let kinds = bench.api.agent(name).await.components;
        assert_eq!(
            kinds.iter().map(|k| k.kind.as_str()).collect::<Vec<_>>(),
            ["receivers"],
            "{name}"
        );
    }
}

#[tokio::test]
async fn agents_without_the_capability_are_not_asked_for_components() {
    let bench = Bench::start();
    let mut http = bench.http().await;
    let mut agent = Script::new("a").capable(managed_without(
        AgentCapabilities::ReportsAvailableComponents,
    ));
    let first = AgentToServer {
        available_components: Some(components(b"list", false)),
        ..agent.full()
    };
    assert_eq!(http.ask(&first).await.flags, 0);
}
