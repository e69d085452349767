//! Who is offered a config, how often, and what becomes of the answer.

use proto::opamp::{AgentToServer, ComponentHealth, RemoteConfigStatuses};
use system_tests::manifest::{family, role};
use system_tests::raw::{self, Script, effective, healthy, offer};
use system_tests::states::StateName;
use system_tests::wait::{SOON, eventually, holds};

use super::bench::{Bench, asks_full, offered, polls_without_offer};

#[tokio::test]
async fn an_agent_with_another_hash_is_sent_one_named_file_and_its_hash() {
    let bench = Bench::start();
    let mut http = bench.http().await;
    let (mut a, mut b) = (Script::new("a"), Script::new("b"));
    http.ask(&AgentToServer {
        remote_config_status: Some(raw::config_status(
            &[9; 32],
            RemoteConfigStatuses::Applied,
            "",
        )),
        ..a.full()
    })
    .await;
    http.ask(&b.full()).await;
    bench.target_each("marked", &["a", "b"]).await;
    let (hash, files) = offered(&mut http, &mut a).await;
    assert_eq!(hash.len(), 32);
    assert_eq!(files.len(), 1);
    assert!(
        files.values().all(|body| body.contains("debug/marked")),
        "{files:?}"
    );
    let mut other_connection = bench.http().await;
    let (same, _) = offered(&mut other_connection, &mut b).await;
    assert_eq!(hash, same, "one config has one hash for every agent");
}

#[tokio::test]
async fn an_agent_that_has_the_config_is_not_sent_it_again() {
    let bench = Bench::start();
    let mut http = bench.http().await;
    let mut agent = Script::new("a");
    http.ask(&agent.full()).await;
    let hash = bench.stable("one", &mut http, &mut agent).await;
    polls_without_offer(&mut http, &mut agent, 5).await;
    agent.number = 0;
    let applied = raw::config_status(&hash, RemoteConfigStatuses::Applied, "");
    let restarted = AgentToServer {
        remote_config_status: Some(applied.clone()),
        ..agent.full()
    };
    assert_eq!(offer(&http.ask(&restarted).await), None);
    polls_without_offer(&mut http, &mut agent, 5).await;
    // One that says so of itself at its first word is taken at its word.
    let mut newcomer = Script::new("b");
    let first = AgentToServer {
        remote_config_status: Some(applied),
        ..newcomer.full()
    };
    assert_eq!(offer(&http.ask(&first).await), None);
    polls_without_offer(&mut http, &mut newcomer, 5).await;
}

#[tokio::test]
async fn a_newcomer_joins_at_the_stable_revision_with_its_first_message() {
    let bench = Bench::start();
    let mut http = bench.http().await;
    let mut agent = Script::new("a");
    http.ask(&agent.full()).await;
    let hash = bench.stable("one", &mut http, &mut agent).await;
    let mut newcomer = Script::new("b");
    assert_eq!(
        offer(&http.ask(&newcomer.full()).await).map(|(hash, _)| hash),
        Some(hash)
    );
    polls_without_offer(&mut http, &mut newcomer, 5).await;
}

#[tokio::test]
async fn a_failed_config_is_not_sent_again_and_its_error_is_kept() {
    let bench = Bench::start();
    let mut http = bench.http().await;
    let mut agent = Script::new("a");
    http.ask(&agent.full()).await;
    bench.target("one").await;
    let (hash, _) = offered(&mut http, &mut agent).await;
    http.ask(&agent.status(
        &hash,
        RemoteConfigStatuses::Failed,
        "unknown exporter debug/one",
    ))
    .await;
    polls_without_offer(&mut http, &mut agent, 5).await;
    agent.number = 0;
    let told = raw::config_status(
        &hash,
        RemoteConfigStatuses::Failed,
        "unknown exporter debug/one",
    );
    assert_eq!(
        offer(
            &http
                .ask(&AgentToServer {
                    remote_config_status: Some(told),
                    ..agent.full()
                })
                .await
        ),
        None
    );
    polls_without_offer(&mut http, &mut agent, 5).await;
    let shown = bench.api.agent("a").await;
    assert_eq!(shown.agent.unwrap().state_name(), "failed");
    assert_eq!(shown.status.unwrap().error, "unknown exporter debug/one");
    assert_eq!(shown.refused.len(), 1);
}

#[tokio::test]
async fn a_websocket_agent_is_pushed_to_and_its_messages_under_way_bring_no_second_offer() {
    let bench = Bench::start();
    let mut agent = Script::new("a");
    let mut ws = bench.ws().await;
    ws.ask(&agent.full()).await;
    bench.target("one").await;
    let (hash, _) = offer(&ws.hear().await).expect("the push is an offer");
    for i in 0..10 {
        let health = ComponentHealth {
            healthy: i % 2 == 0,
            ..healthy()
        };
        let reply = ws
            .ask(&AgentToServer {
                health: Some(health),
                ..agent.bare()
            })
            .await;
        assert_eq!(offer(&reply), None, "message {i} after the push");
    }
    let reply = ws
        .ask(&agent.status(&hash, RemoteConfigStatuses::Applying, ""))
        .await;
    assert_eq!(offer(&reply), None);
    assert_eq!(bench.api.agent("a").await.delivery.unwrap().offers, 1);
}

#[tokio::test]
async fn an_agent_that_rolled_back_by_itself_is_not_sent_the_config_again() {
    let bench = Bench::start();
    let mut http = bench.http().await;
    let mut agent = Script::new("a");
    http.ask(&agent.full()).await;
    let good = bench.stable("good", &mut http, &mut agent).await;
    bench.target("bad").await;
    let (bad, _) = offered(&mut http, &mut agent).await;
    assert_ne!(good, bad);
    for (hash, status, error) in [
        (&bad, RemoteConfigStatuses::Applying, ""),
        (
            &bad,
            RemoteConfigStatuses::Failed,
            "collector exited unexpectedly",
        ),
        (&good, RemoteConfigStatuses::Applied, ""),
    ] {
        assert_eq!(
            offer(&http.ask(&agent.status(hash, status, error)).await),
            None
        );
    }
    polls_without_offer(&mut http, &mut agent, 10).await;
    assert_eq!(
        bench.api.agent("a").await.agent.unwrap().state_name(),
        "rolled back"
    );
}

#[tokio::test]
async fn an_empty_config_is_refused_when_it_is_applied() {
    let bench = Bench::start();
    for body in ["{}", "# nothing"] {
        let path = bench.server.write(
            "empty.yaml",
            &family("empty", 1, &[role("raw", "role = raw", body)]),
        );
        let refused = bench
            .server
            .cli()
            .run(&["apply", "-f", path.to_str().unwrap()]);
        assert_ne!(refused.code, 0, "{body}: {refused:?}");
    }
}

#[tokio::test]
async fn an_offer_that_is_ignored_runs_out_and_is_not_repeated() {
    let bench = Bench::with(&["--agent-interval", "20s", "--offer-timeout", "1s"]);
    let mut http = bench.http().await;
    let mut agent = Script::new("a");
    http.ask(&agent.full()).await;
    let rollout = bench.target("one").await;
    offered(&mut http, &mut agent).await;
    eventually(SOON, "the offer to run out", async || {
        polls_without_offer(&mut http, &mut agent, 1).await;
        let total = bench.api.rollout(&rollout).await.total.unwrap_or_default();
        holds(total.no_answer == 1, total)
    })
    .await;
    bench.rollout_is(&rollout, "halted").await;
    polls_without_offer(&mut http, &mut agent, 5).await;
}

/// All that it has to say, of which what it was offered is no part.
fn runs_another(agent: &mut Script) -> AgentToServer {
    let status = raw::config_status(&[9; 32], RemoteConfigStatuses::Applied, "");
    AgentToServer {
        remote_config_status: Some(status),
        ..agent.full()
    }
}

#[tokio::test]
async fn an_offer_that_was_lost_is_made_again_when_its_time_has_passed_and_its_rollout_goes_on() {
    let bench = Bench::with(&["--agent-interval", "20s", "--offer-timeout", "4s"]);
    let mut http = bench.http().await;
    let mut agent = Script::new("a");
    http.ask(&runs_another(&mut agent)).await;
    let rollout = bench.target("one").await;
    let lost = offered(&mut http, &mut agent).await;
    eventually(SOON, "to be asked what it runs", async || {
        let reply = http.ask(&agent.bare()).await;
        assert_eq!(offer(&reply), None);
        holds(asks_full(&reply), reply)
    })
    .await;
    let again = offer(&http.ask(&runs_another(&mut agent)).await);
    assert_eq!(again.as_ref(), Some(&lost));
    http.ask(&agent.status(&lost.0, RemoteConfigStatuses::Applied, ""))
        .await;
    bench.rollout_is(&rollout, "completed").await;
}

#[tokio::test]
async fn over_a_websocket_whose_agent_says_nothing_it_is_asked_for_and_made_again_too() {
    let bench = Bench::with(&["--agent-interval", "20s", "--offer-timeout", "4s"]);
    let mut agent = Script::new("a");
    let mut ws = bench.ws().await;
    ws.ask(&runs_another(&mut agent)).await;
    let rollout = bench.target("one").await;
    let lost = offer(&ws.hear().await).expect("the push is an offer");
    assert!(asks_full(&ws.hear().await), "its time has passed");
    let again = offer(&ws.ask(&runs_another(&mut agent)).await);
    assert_eq!(again.as_ref(), Some(&lost));
    ws.ask(&agent.status(&lost.0, RemoteConfigStatuses::Applied, ""))
        .await;
    bench.rollout_is(&rollout, "completed").await;
}

#[tokio::test]
async fn another_effective_config_is_no_reason_to_send_again() {
    let bench = Bench::start();
    let mut http = bench.http().await;
    let mut agent = Script::new("a");
    http.ask(&agent.full()).await;
    bench.stable("one", &mut http, &mut agent).await;
    let other = AgentToServer {
        effective_config: Some(effective("exporters: {debug/two: {verbosity: detailed}}")),
        ..agent.bare()
    };
    assert_eq!(offer(&http.ask(&other).await), None);
    polls_without_offer(&mut http, &mut agent, 5).await;
}

#[tokio::test]
async fn an_identical_retry_gets_the_same_offer_again() {
    let bench = Bench::start();
    let mut http = bench.http().await;
    let mut agent = Script::new("a");
    http.ask(&agent.full()).await;
    bench.target("one").await;
    let (message, first) = eventually(SOON, "an offer", async || {
        let message = agent.bare();
        let reply = http.ask(&message).await;
        offer(&reply)
            .map(|offer| (message, offer))
            .ok_or_else(|| "none".to_owned())
    })
    .await;
    for _ in 0..3 {
        let again = bench.http().await.ask(&message).await;
        assert_eq!(offer(&again), Some(first.clone()));
    }
    polls_without_offer(&mut http, &mut agent, 5).await;
    assert_eq!(bench.api.agent("a").await.delivery.unwrap().offers, 1);
}

#[tokio::test]
async fn a_retry_after_a_halt_gets_its_answer_without_the_offer() {
    let bench = Bench::start();
    let mut http = bench.http().await;
    let mut agent = Script::new("a");
    http.ask(&agent.full()).await;
    let rollout = bench.target("one").await;
    let message = eventually(SOON, "an offer", async || {
        let message = agent.bare();
        let reply = http.ask(&message).await;
        holds(offer(&reply).is_some(), "none").map(|()| message)
    })
    .await;
    bench.server.cli().ok(&["rollout", "halt", &rollout]);
    let again = http.ask(&message).await;
    assert_eq!((again.error_response.as_ref(), offer(&again)), (None, None));
    polls_without_offer(&mut http, &mut agent, 5).await;
    bench.server.cli().ok(&["rollout", "resume", &rollout]);
    offered(&mut http, &mut agent).await;
}
