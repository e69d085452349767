//! Messages that wait on a WebSocket: which are merged, and that none is refused for load.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use gateway::Limits;
use proto::opamp::{
    AgentConfigMap, AgentConfigObject, AgentToServer, ComponentHealth, EffectiveConfig,
    RemoteConfigStatus, RemoteConfigStatuses,
};

use crate::support::*;

const LONG: Duration = Duration::from_secs(10);

/// Builds a message from words such as `description old Starting`.
fn message(number: u64, words: &str) -> AgentToServer {
    let mut message = bare(1, number);
    for word in words.split_whitespace() {
        match word {
            "description" => message.agent_description = Some(Default::default()),
            "goodbye" => message.agent_disconnect = Some(Default::default()),
            "old" | "new" => message.effective_config = Some(effective(word.repeat(2000))),
            "applying" => message.remote_config_status = status(RemoteConfigStatuses::Applying),
            "applied" => message.remote_config_status = status(RemoteConfigStatuses::Applied),
            _ => message.health = Some(health(word)),
        }
    }
    message
}

fn status(status: RemoteConfigStatuses) -> Option<RemoteConfigStatus> {
    Some(RemoteConfigStatus {
        status: status.into(),
        ..Default::default()
    })
}

fn effective(body: String) -> EffectiveConfig {
    let file = AgentConfigObject {
        body: body.into_bytes().into(),
        ..Default::default()
    };
    let config_map = [(String::new(), file)].into();
    EffectiveConfig {
        config_map: Some(AgentConfigMap { config_map }),
    }
}

fn health(word: &str) -> ComponentHealth {
    let (healthy, status, error) = match word {
        "down" => (false, String::new(), ""),
        "ready" => (true, String::new(), ""),
        "exited" => (false, String::new(), "exited unexpectedly"),
        _ => (word == "OK", format!("Status{word}"), ""),
    };
    ComponentHealth {
        healthy,
        status,
        last_error: error.into(),
        ..Default::default()
    }
}

struct Connected {
    link: Arc<TestLink>,
    running: Running,
    ws: Ws,
    next: u64,
}

/// An agent that has reported its old config.
async fn connected(hold: Duration) -> Connected {
    let link = TestLink::content();
    let limits = Limits {
        passing_state_hold: hold,
        ..Limits::default()
    };
    let running = start(&link, limits);
    let mut ws = Ws::connect(running.address).await;
    ws.ask(&message(0, "description old")).await;
    ws.ask(&message(1, "OK")).await;

    link.reports.lock().unwrap().clear();
    Connected {
        link,
        running,
        ws,
        next: 2,
    }
}

impl Connected {
    async fn say(&mut self, messages: &[&str]) {
        for words in messages {
            self.ws.say(&message(self.next, words)).await;
            self.next += 1;
        }
    }

    /// Each message must get a reply without an error.
    async fn ask(&mut self, messages: &[&str]) {
        self.say(messages).await;
        for _ in messages {
            assert_eq!(self.ws.hear().await.error_response, None);
        }
    }

    /// The leader has got these, and has seen no gap.
    #[track_caller]
    fn assert_reported(&self, expected: &[&str]) {
        let reports = self.link.reports.lock().unwrap();
        assert_eq!(reports.len(), expected.len());
        for (report, words) in reports.iter().zip(expected) {
            let got = report.message.as_deref().unwrap();
            assert!(*got == message(got.sequence_num, words), "{words}");
            let before = report.session.as_ref().unwrap().number;
            assert_eq!(before + 1, got.sequence_num, "{words}");
        }
    }
}

#[tokio::test]
async fn the_fourteen_messages_of_a_restart_become_three_reports() {
    let mut agent = connected(LONG).await;
    let stop = ["applying", "old", "down", "Stopping", "Stopping"];
    let start = ["description Starting", "new", "Starting", "Starting"];
    let up = ["Starting", "Starting", "ready", "OK"];
    agent.ask(&[&stop[..], &start, &up].concat()).await;
    agent.ask(&["applied"]).await;

    agent.assert_reported(&["applying Stopping", "description new OK", "applied"]);
    assert_eq!(agent.running.metrics.merged.get(), 11);
    assert_eq!(agent.running.metrics.in_flight_bytes.get(), 0);
}

#[tokio::test]
async fn a_config_that_a_restart_has_not_changed_is_reported() {
    let mut agent = connected(LONG).await;
    agent
        .ask(&["old", "Stopping", "Starting", "old", "Starting", "OK"])
        .await;
    agent.assert_reported(&["Stopping", "old OK"]);
}

#[tokio::test]
async fn a_config_that_the_leader_lacks_survives_a_stop() {
    let mut agent = connected(LONG).await;
    agent
        .ask(&["Starting", "new", "new", "Stopping", "exited"])
        .await;
    agent.assert_reported(&["new Stopping", "exited"]);
}

#[tokio::test]
async fn a_passing_state_that_lasts_is_reported() {
    let mut agent = connected(Duration::from_millis(300)).await;
    agent.ask(&["Starting"]).await;
    agent.ask(&["old"]).await;
    agent.ask(&["applying"]).await;
    agent.assert_reported(&["Starting", "old", "applying"]);
}

#[tokio::test]
async fn errors_statuses_and_recoveries_wait_for_a_slow_leader_and_none_is_lost() {
    let mut agent = connected(LONG).await;
    *agent.link.delay.lock().unwrap() = Duration::from_millis(10);

    // More than `messages_per_connection`.
    let messages = ["exited", "OK", "applying", "applied"].repeat(25);
    agent.ask(&messages).await;
    agent.assert_reported(&messages);
}

#[tokio::test]
async fn a_gap_stays_visible_to_the_leader() {
    let mut agent = connected(LONG).await;
    agent.next += 1;
    agent.ask(&["Starting", "OK"]).await;

    let reports = agent.link.reports.lock().unwrap();
    let numbers = reports.iter().map(|it| {
        let message = it.message.as_ref().unwrap();
        (it.session.as_ref().unwrap().number, message.sequence_num)
    });
    assert_eq!(Vec::from_iter(numbers), [(1, 4)]);
}

#[tokio::test]
async fn a_held_report_reaches_the_leader_when_the_connection_ends() {
    for (last, expected, is_clean) in [
        ("Stopping", "Stopping", false),
        ("goodbye", "down goodbye", true),
    ] {
        let mut agent = connected(LONG).await;
        agent.say(&["down", last]).await;
        agent.ws.frame(CLOSE, &1001_u16.to_be_bytes()).await;

        until(|| agent.link.closed.lock().unwrap().len() == 1).await;
        agent.assert_reported(&[expected]);
        assert_eq!(agent.link.closed.lock().unwrap()[0].2, is_clean);
    }
}

#[tokio::test]
async fn large_messages_beyond_the_limits_wait_and_the_leaders_learn_of_the_load() {
    let link = TestLink::content();
    let limits = Limits {
        in_flight_bytes: 500_000,
        in_flight_reports: 2,
        ..Limits::default()
    };
    let running = start(&link, limits);
    let mut sockets = Vec::new();
    for _ in 0..40 {
        sockets.push(Ws::connect(running.address).await);
    }
    *link.delay.lock().unwrap() = Duration::from_millis(30);

    for (agent, ws) in (1..).zip(&mut sockets) {
        let mut large = described(agent, 0);
        large.effective_config = Some(effective("x".repeat(40_000)));
        ws.say(&large).await;
    }
    for ws in &mut sockets {
        assert_eq!(ws.hear().await.error_response, None);
    }
    assert_eq!(
        (link.reports(), running.metrics.refused.for_load()),
        (40, 0)
    );
    assert!(link.turned_away.load(Ordering::Relaxed) > 0);
}

#[tokio::test]
async fn a_report_is_repeated_until_a_slow_leader_answers() {
    let link = TestLink::content();
    let limits = Limits {
        report_timeout: Duration::from_millis(500),
        ..Limits::default()
    };
    let running = start(&link, limits);
    let mut ws = Ws::connect(running.address).await;

    *link.delay.lock().unwrap() = LONG;
    ws.say(&described(1, 0)).await;
    until(|| link.reports() >= 2).await;
    *link.delay.lock().unwrap() = Duration::ZERO;

    assert_eq!(ws.hear().await.error_response, None);
    let reports = link.reports.lock().unwrap();
    assert!(reports.iter().all(|it| *it == reports[0]));
    assert_eq!(running.metrics.refused.unavailable.get(), 0);
}

#[tokio::test]
async fn a_heartbeat_does_not_overtake_the_queue_for_offers() {
    let link = TestLink::content();
    let running = start(&link, Limits::default());
    let mut sockets = Vec::new();
    for agent in 1..=65 {
        let mut ws = Ws::connect(running.address).await;
        ws.ask(&described(agent, 0)).await;
        sockets.push(ws);
    }

    // The first 64 fetches leave no room for the last agent's.
    *link.delay.lock().unwrap() = LONG;
    let notify = |agent| link.notice(&[agent; 16], proto::edge::notice::Kind::Pending);
    (1..=64).for_each(notify);
    until(|| link.reports() == 65 + 64).await;
    notify(65);
    let last = &mut sockets[64];
    assert!(last.is_silent().await);

    assert_eq!(last.ask(&bare(65, 1)).await.error_response, None);
    assert_eq!(link.reports(), 65 + 64);
}
