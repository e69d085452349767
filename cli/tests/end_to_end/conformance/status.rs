//! What agents say of themselves: sequence numbers, compressed status, and when full state is asked for.

use std::time::Duration;

use proto::opamp::{AgentCapabilities, AgentToServer, ComponentHealth, RemoteConfigStatuses};
use system_tests::raw::{self, Script, components, effective, healthy, managed_without};
use system_tests::wait::{SOON, eventually, holds};

use super::bench::{Bench, asks_full, full_state_requests};

#[tokio::test]
async fn an_absent_sub_message_leaves_what_was_reported() {
    let bench = Bench::start();
    let mut agent = Script::new("a");
    let mut http = bench.http().await;
    let status = raw::config_status(&[7; 32], RemoteConfigStatuses::Failed, "no such receiver");
    let first = AgentToServer {
        effective_config: Some(effective("receivers: {nop: {}}")),
        remote_config_status: Some(status),
        available_components: Some(components(b"list", true)),
        ..agent.full()
    };
    http.ask(&first).await;
    let health = ComponentHealth {
        healthy: false,
        last_error: "disk full".to_owned(),
        ..healthy()
    };
    let reply = http
        .ask(&AgentToServer {
            health: Some(health),
            ..agent.bare()
        })
        .await;
    assert!(!asks_full(&reply));
    let kept = bench.api.agent("a").await;
    assert!(!kept.health.unwrap().healthy);
    assert!(
        kept.attributes
            .iter()
            .any(|a| a.key == "service.version" && a.value == "0.163.0")
    );
    assert!(kept.effective[0].body.contains("nop"));
    assert_eq!(kept.status.unwrap().error, "no such receiver");
    assert!(!kept.components.is_empty());
}

#[tokio::test]
async fn a_gap_a_repeated_number_and_a_step_back_ask_for_full_state() {
    let bench = Bench::start();
    for (name, number) in [("gap", 5), ("repeat", 1), ("reset", 0)] {
        let mut agent = Script::new(name);
        let mut http = bench.http().await;
        assert!(!asks_full(&http.ask(&agent.full()).await));
        assert!(!asks_full(&http.ask(&agent.bare()).await));
        agent.number = number;
        // Other bytes than the first message of this number, so that it is no retry.
        let message = AgentToServer {
            health: Some(ComponentHealth {
                healthy: false,
                ..healthy()
            }),
            ..agent.bare()
        };
        assert!(asks_full(&http.ask(&message).await), "{name}");
        assert!(
            !asks_full(&http.ask(&agent.full()).await),
            "{name}: told everything"
        );
        assert_eq!(
            full_state_requests(&mut http, &mut agent, 5).await,
            0,
            "{name}"
        );
    }
}

#[tokio::test]
async fn the_number_after_the_largest_is_zero() {
    let bench = Bench::start();
    let mut agent = Script::new("a");
    let mut http = bench.http().await;
    agent.number = u64::MAX - 1;
    http.ask(&agent.full()).await;
    assert_eq!(full_state_requests(&mut http, &mut agent, 4).await, 0);
    assert_eq!(agent.number, 3);
}

#[tokio::test]
async fn an_unknown_agent_is_asked_for_full_state_whatever_its_number() {
    let bench = Bench::start();
    for number in [0, 1, 7] {
        let mut agent = Script::new(&format!("a{number}"));
        let mut http = bench.http().await;
        agent.number = number;
        assert!(asks_full(&http.ask(&agent.bare()).await), "{number}");
        assert!(!asks_full(&http.ask(&agent.full()).await), "{number}");
        assert_eq!(
            bench.api.agent(&agent.uid()).await.agent.unwrap().name,
            format!("a{number}")
        );
    }
}

#[tokio::test]
async fn a_client_that_starts_anew_with_zero_or_one_is_not_asked_for_full_state() {
    let bench = Bench::start();
    for first in [0, 1] {
        let mut agent = Script::new("a");
        let mut http = bench.http().await;
        for _ in 0..3 {
            agent.number = first;
            assert!(!asks_full(&http.ask(&agent.full()).await));
            assert_eq!(full_state_requests(&mut http, &mut agent, 3).await, 0);
        }
    }
}

#[tokio::test]
async fn a_compressed_reconnect_after_a_clean_stop_is_not_asked_for_full_state() {
    let mut bench = Bench::start();
    let (mut polling, mut connected) = (Script::new("polls"), Script::new("stays"));
    bench.http().await.ask(&polling.full()).await;
    full_state_requests(&mut bench.http().await, &mut polling, 5).await;
    let mut ws = bench.ws().await;
    ws.ask(&connected.full()).await;
    for _ in 0..5 {
        ws.ask(&connected.bare()).await;
    }
    bench.server.stop();
    bench.server.again();
    assert_eq!(
        full_state_requests(&mut bench.http().await, &mut polling, 5).await,
        0
    );
    assert!(!asks_full(&bench.ws().await.ask(&connected.bare()).await));
}

#[tokio::test]
async fn a_compressed_reconnect_after_a_crash_is_asked_for_full_state_once() {
    let mut bench = Bench::start();
    let mut agent = Script::new("a");
    bench.http().await.ask(&agent.full()).await;
    full_state_requests(&mut bench.http().await, &mut agent, 5).await;
    bench.server.kill_and_restart();
    let mut http = bench.http().await;
    assert_eq!(full_state_requests(&mut http, &mut agent, 6).await, 1);
    assert!(!asks_full(&http.ask(&agent.full()).await));
    assert_eq!(full_state_requests(&mut http, &mut agent, 6).await, 0);
}

#[tokio::test]
async fn a_quiescent_agent_is_never_asked_for_full_state() {
    let bench = Bench::start();
    let mut agent = Script::new("a");
    let mut http = bench.http().await;
    assert!(!asks_full(&http.ask(&agent.full()).await));
    assert_eq!(full_state_requests(&mut http, &mut agent, 50).await, 0);
    let mut ws = bench.ws().await;
    for _ in 0..50 {
        assert!(!asks_full(&ws.ask(&agent.bare()).await));
    }
}

#[tokio::test]
async fn an_agent_that_never_sends_sub_messages_is_asked_at_most_once() {
    let bench = Bench::start();
    let mut http = bench.http().await;
    let mut silent = Script::new("tells nothing");
    assert_eq!(full_state_requests(&mut http, &mut silent, 20).await, 1);
    let mut terse = Script::new("terse");
    let description = AgentToServer {
        agent_description: Some(terse.description()),
        ..terse.bare()
    };
    assert!(!asks_full(&http.ask(&description).await));
    assert_eq!(full_state_requests(&mut http, &mut terse, 20).await, 0);
}

#[tokio::test]
async fn a_message_with_nothing_new_counts_as_a_heartbeat() {
    let bench = Bench::with(&["--agent-interval", "300ms", "--lost-after", "3"]);
    let mut agent = Script::new("a");
    let mut http = bench.http().await;
    http.ask(&agent.full()).await;
    let until = tokio::time::Instant::now() + Duration::from_secs(3);
    let mut pace = tokio::time::interval(Duration::from_millis(200));
    while tokio::time::Instant::now() < until {
        pace.tick().await;
        http.ask(&agent.bare()).await;
    }
    let found = bench.api.agent("a").await;
    assert_eq!(
        found.agent.unwrap().connection(),
        proto::api::Connection::Connected
    );
    assert!(
        found.history.iter().all(|t| t.kind != "lost"),
        "{:?}",
        found.history
    );
}

#[tokio::test]
async fn a_connected_agent_without_heartbeats_is_not_given_up() {
    let bench = Bench::with(&["--agent-interval", "300ms", "--lost-after", "3"]);
    let (mut mute, mut beating) = (
        Script::new("mute").capable(managed_without(AgentCapabilities::ReportsHeartbeat)),
        Script::new("beats"),
    );
    let mut ws = bench.ws().await;
    ws.ask(&mute.full()).await;
    bench.http().await.ask(&beating.full()).await;
    // By the time the one that promised heartbeats is lost, the other has been silent for as long.
    eventually(SOON, "the agent with heartbeats to be lost", async || {
        let link = bench.api.agent("beats").await.agent.unwrap().connection();
        holds(link == proto::api::Connection::Lost, link)
    })
    .await;
    assert_eq!(
        bench.api.agent("mute").await.agent.unwrap().connection(),
        proto::api::Connection::Connected
    );
}

#[tokio::test]
async fn an_agent_that_stops_polling_is_lost_after_its_intervals_and_back_at_its_next_poll() {
    let bench = Bench::with(&["--agent-interval", "300ms", "--lost-after", "3"]);
    let mut agent = Script::new("a");
    let mut http = bench.http().await;
    http.ask(&agent.full()).await;
    let link = async || bench.api.agent("a").await.agent.unwrap().connection();
    assert_eq!(link().await, proto::api::Connection::Connected);
    eventually(SOON, "the agent to be lost", async || {
        holds(link().await == proto::api::Connection::Lost, link().await)
    })
    .await;
    assert!(
        !asks_full(&http.ask(&agent.bare()).await),
        "silence is no loss of messages"
    );
    eventually(SOON, "the agent to be back", async || {
        holds(
            link().await == proto::api::Connection::Connected,
            link().await,
        )
    })
    .await;
}
