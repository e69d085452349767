//! Agents that say goodbye or drop, and gateways that drain.

use std::time::{Duration, Instant};

use gateway::Limits;
use prost::Message;
use proto::edge;
use proto::opamp::{AgentDisconnect, AgentToServer};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::support::*;

// W8
#[tokio::test]
async fn who_polls_during_a_drain_is_told_when_to_try_again_until_the_spread_is_over() {
    let link = TestLink::content();
    let limits = Limits {
        drain_spread: Duration::from_secs(1),
        drain_timeout: NEVER,
        header_timeout: NEVER,
        ..Limits::default()
    };
    let running = start(&link, limits);
    let mut kept = Http::connect(running.address).await;
    kept.post(&described(1, 0)).await.message();
    running.drain.cancel();
    let began = std::time::Instant::now();
    let mut rest = Vec::new();
    within(kept.stream.read_to_end(&mut rest)).await.unwrap();
    assert!(rest.is_empty(), "an idle connection is closed");
    let mut polls = Http::connect(running.address).await;
    let answer = polls.post(&bare(1, 1)).await;
    assert_eq!(answer.status, 503);
    let pause: u64 = answer.header("retry-after").unwrap().parse().unwrap();
    assert!((1..=10).contains(&pause), "{pause}");
    assert_eq!(answer.header("connection"), Some("close"));
    let (_ws, answer) = Ws::upgrade(running.address, "").await;
    assert_eq!(answer.status, 503);
    assert_eq!(link.reports(), 1, "nothing is handled any more");
    // One that asks nothing keeps nobody waiting.
    let _silent = Http::connect(running.address).await;
    within(running.task).await.unwrap();
    assert!(began.elapsed() >= Duration::from_secs(1));
    let refused = tokio::net::TcpStream::connect(running.address).await;
    assert!(refused.is_err(), "nobody is accepted after the spread");
}

// W8
#[tokio::test]
async fn a_drain_closes_with_1001_spread_over_time_and_ends() {
    let link = TestLink::content();
    let running = start(&link, Limits::default());
    let mut clients = Vec::new();
    for agent in 1..=10 {
        let mut ws = Ws::connect(running.address).await;
        ws.ask(&described(agent, 0)).await;
        clients.push(ws);
    }
    let began = Instant::now();
    running.drain.cancel();
    let waiting = clients
        .into_iter()
        .map(|mut ws| async move { (ws.close_code().await, began.elapsed()) });
    let closed = futures::future::join_all(waiting).await;
    assert!(closed.iter().all(|(code, _)| *code == 1001));
    let times = closed.iter().map(|(_, at)| *at);
    let spread = times.clone().max().unwrap() - times.min().unwrap();
    assert!(spread > Duration::from_millis(300), "{spread:?}");
    within(running.task).await.unwrap();
    assert_eq!(link.closed.lock().unwrap().len(), 10);
}

// W8
#[tokio::test]
async fn a_report_under_way_is_answered_during_a_drain() {
    let link = TestLink::content();
    let running = start(&link, Limits::default());
    *link.delay.lock().unwrap() = Duration::from_millis(500);
    let drain = running.drain.clone();
    let message = described(1, 0);
    let (answer, ()) = tokio::join!(post(running.address, &message), async {
        until(|| link.reports() == 1).await;
        drain.cancel();
    });
    assert_eq!(answer.status, 200);
    within(running.task).await.unwrap();
}

// D1
#[tokio::test]
async fn an_agent_that_says_it_leaves_is_reported_answered_and_closed_clean() {
    let link = TestLink::content();
    let running = start(&link, Limits::default());
    let mut ws = Ws::connect(running.address).await;
    ws.ask(&described(1, 0)).await;
    let leave = AgentToServer {
        agent_disconnect: Some(AgentDisconnect {}),
        ..bare(1, 1)
    };
    assert_eq!(ws.ask(&leave).await.instance_uid, [1; 16]);
    drop(ws);
    until(|| link.closed.lock().unwrap().len() == 1).await;
    assert!(link.closed.lock().unwrap()[0].2);
    assert!(
        link.reports.lock().unwrap()[1]
            .message
            .as_ref()
            .unwrap()
            .agent_disconnect
            .is_some()
    );
}

// D1: opamp-go sends both at once
#[tokio::test]
async fn a_farewell_whose_close_frame_follows_at_once_is_still_reported() {
    let link = TestLink::content();
    let running = start(&link, Limits::default());
    *link.delay.lock().unwrap() = Duration::from_millis(200);
    let mut ws = Ws::connect(running.address).await;
    let leave = AgentToServer {
        agent_disconnect: Some(AgentDisconnect {}),
        ..described(1, 0)
    };
    let message = frame(BINARY, &[&[0][..], &leave.encode_to_vec()].concat());
    let close = frame(CLOSE, &1000u16.to_be_bytes());
    ws.http
        .stream
        .write_all(&[message, close].concat())
        .await
        .unwrap();
    assert_eq!(ws.close_code().await, 1000);
    until(|| link.closed.lock().unwrap().len() == 1).await;
    assert!(link.closed.lock().unwrap()[0].2);
    assert_eq!(link.reports(), 1);
}

// D2 (edge part)
#[tokio::test]
async fn a_dropped_connection_is_told_with_its_number_and_does_not_take_over_the_newer_one() {
    let link = TestLink::content();
    let running = start(&link, Limits::default());
    let mut old = Ws::connect(running.address).await;
    old.ask(&described(1, 0)).await;
    let mut new = Ws::connect(running.address).await;
    new.ask(&bare(1, 1)).await;
    drop(old);
    until(|| link.closed.lock().unwrap().len() == 1).await;
    let (_, connection, clean) = link.closed.lock().unwrap()[0];
    assert_eq!(
        (connection, clean),
        (link.reports.lock().unwrap()[0].connection, false)
    );
    link.notice(&[1; 16], edge::notice::Kind::Pending);
    until(|| link.reports() == 3).await;
    let reports = link.reports.lock().unwrap().clone();
    assert_eq!(reports[2].connection, reports[1].connection);
}

// I6, D3, DROP notices
#[tokio::test]
async fn a_dropped_agent_is_forgotten_and_its_connection_closed() {
    let link = TestLink::content();
    let running = start(&link, Limits::default());
    let mut ws = Ws::connect(running.address).await;
    ws.ask(&described(1, 0)).await;
    link.notice(&[1; 16], edge::notice::Kind::Drop);
    assert_eq!(ws.close_code().await, 1008);
    post(running.address, &bare(1, 1)).await;
    assert_eq!(link.reports.lock().unwrap()[1].session, None);
}

#[tokio::test]
async fn a_busy_gateway_moves_only_an_idle_agent_and_does_not_report_it_as_left() {
    let link = TestLink::content();
    *link.region_load.lock().unwrap() = Some(edge::RegionLoad::default());
    let limits = Limits {
        rebalance_every: Duration::from_millis(50),
        ..Limits::default()
    };
    let running = start(&link, limits);
    let mut clients = Vec::new();
    for agent in 1..=4 {
        let mut ws = Ws::connect(running.address).await;
        ws.ask(&described(agent, 0)).await;
        clients.push(ws);
    }
    // The first agent is idle, the second reports changes, the third shares its connection and the fourth is silent.
    clients[2].ask(&described(5, 0)).await;
    for number in 1..200 {
        clients[2].ask(&bare(3, number)).await;
        clients[1].ask(&described(2, number)).await;
        clients[0].say(&bare(1, number)).await;
        let (opcode, payload) = clients[0].next().await;
        if opcode == CLOSE {
            assert_eq!(payload[..2], 1001_u16.to_be_bytes());
            break;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    until(|| !link.closed.lock().unwrap().is_empty()).await;
    let (uid, _, is_clean) = link.closed.lock().unwrap()[0];
    assert_eq!((uid.as_bytes(), is_clean), (&[1; 16], false));
    assert_eq!(running.metrics.rebalanced.get(), 1);
}
