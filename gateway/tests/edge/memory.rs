//! What a gateway answers from memory, and what it asks for again.

use std::time::Duration;

use gateway::Limits;
use prost::Message;
use proto::edge;
use proto::opamp::ServerToAgent;

use crate::support::*;

// H6, S4
#[tokio::test]
async fn a_poll_carries_what_is_pending_and_a_retry_of_it_asks_the_leader_again() {
    let link = TestLink::new(|report| {
        let pending = report
            .session
            .as_ref()
            .is_some_and(|session| session.pending);
        let retry = report
            .session
            .as_ref()
            .is_some_and(|session| session.digest == report.digest);
        let replies = if pending || retry {
            vec![offer(10)]
        } else {
            vec![]
        };
        Ok(edge::Answer {
            grant_ms: 2000,
            ..accept(report, replies)
        })
    });
    let running = start(&link, Limits::default());
    let mut client = Http::connect(running.address).await;
    client.post(&described(1, 0)).await;
    link.notice(&[1; 16], edge::notice::Kind::Pending);
    // Notices come by a stream of their own, and say nothing when they were taken.
    tokio::time::sleep(Duration::from_millis(100)).await;
    let first = client.post(&bare(1, 1)).await;
    assert!(first.message().remote_config.is_some());
    let again = client.post(&bare(1, 1)).await;
    assert_eq!(first.body, again.body);
    assert_eq!(link.reports(), 3);
    assert_eq!(client.post(&bare(1, 2)).await.message().remote_config, None);
    assert_eq!(link.reports(), 3);
}

// S4
#[tokio::test]
async fn a_retry_of_an_answer_without_an_offer_gets_the_identical_bytes_from_memory() {
    let link = TestLink::new(|report| {
        Ok(accept(
            report,
            vec![ServerToAgent {
                flags: 1,
                ..ServerToAgent::default()
            }],
        ))
    });
    let running = start(&link, Limits::default());
    let first = post(running.address, &bare(1, 7)).await;
    let again = post(running.address, &bare(1, 7)).await;
    assert_eq!(first.message().flags, 1);
    assert_eq!(first.body, again.body);
    assert_eq!((link.reports(), running.metrics.retried.get()), (1, 1));
}

// S4, section 6 of the design: a withdrawn offer is not repeated
#[tokio::test]
async fn a_recalled_answer_is_asked_for_again() {
    let link = TestLink::new(|report| {
        Ok(accept(
            report,
            vec![ServerToAgent {
                flags: 1,
                ..ServerToAgent::default()
            }],
        ))
    });
    let running = start(&link, Limits::default());
    post(running.address, &bare(1, 7)).await;
    link.notice(&[1; 16], edge::notice::Kind::Recall);
    // Notices come by a stream of their own, and say nothing when they were taken.
    tokio::time::sleep(Duration::from_millis(100)).await;
    post(running.address, &bare(1, 7)).await;
    assert_eq!(link.reports(), 2);
}

// design 10: another token speaking for a uid
#[tokio::test]
async fn another_token_is_never_answered_from_the_memory_of_the_first() {
    let link = TestLink::content();
    let running = start_with(&link, config(Limits::default()), true);
    let mut client = Http::connect(running.address).await;
    let (a, b) = (
        "Authorization: Bearer secret-a\r\n",
        "Authorization: Bearer secret-b\r\n",
    );
    client.post_bytes(&described(1, 0).encode_to_vec(), a).await;
    client.post_bytes(&bare(1, 1).encode_to_vec(), a).await;
    assert_eq!(link.reports(), 1);
    client.post_bytes(&bare(1, 1).encode_to_vec(), b).await;
    client.post_bytes(&bare(1, 2).encode_to_vec(), b).await;
    assert_eq!(link.reports.lock().unwrap()[1].token, "b");
}

// design 6: grants
#[tokio::test]
async fn an_offer_whose_grant_has_run_out_is_not_written_and_is_asked_for_again() {
    let link = TestLink::new(|report| {
        Ok(edge::Answer {
            grant_ms: 100,
            ..accept(report, vec![offer(10)])
        })
    });
    let running = start(&link, Limits::default());
    *link.delay.lock().unwrap() = Duration::from_millis(300);
    assert_eq!(
        post(running.address, &described(1, 0))
            .await
            .message()
            .remote_config,
        None
    );
    assert_eq!(running.metrics.grants_expired.get(), 1);
    *link.delay.lock().unwrap() = Duration::ZERO;
    assert!(
        post(running.address, &bare(1, 1))
            .await
            .message()
            .remote_config
            .is_some()
    );
    let reports = link.reports.lock().unwrap();
    let unsent = reports[1].unsent.as_ref();
    assert_eq!(
        unsent.map(|unsent| unsent.config_hash.len()),
        Some(32),
        "the leader is told what was not written"
    );
    assert!(reports[2].session.as_ref().unwrap().pending);
}

// design 4
#[tokio::test]
async fn without_contact_to_the_leader_nothing_is_answered_from_memory() {
    let link = TestLink::content();
    let running = start(&link, Limits::default());
    post(running.address, &described(1, 0)).await;
    link.in_contact
        .store(false, std::sync::atomic::Ordering::Relaxed);
    post(running.address, &bare(1, 1)).await;
    assert_eq!(link.reports(), 2);
}

// design 4
#[tokio::test]
async fn messages_of_one_agent_are_handled_one_at_a_time_and_a_bounded_number_waits() {
    let link = TestLink::content();
    let running = start(
        &link,
        Limits {
            waiting_per_agent: 1,
            ..Limits::default()
        },
    );
    *link.delay.lock().unwrap() = Duration::from_millis(400);
    let message = described(1, 0);
    let send = |after: u64| {
        let message = message.clone();
        async move {
            // One after the other, within the first one's time at the leader.
            tokio::time::sleep(Duration::from_millis(after)).await;
            post(running.address, &message).await.status
        }
    };
    assert_eq!(tokio::join!(send(0), send(100), send(200)), (200, 200, 503));
    // The second was a retry of the first by the time its turn came.
    assert_eq!(
        (link.reports(), running.metrics.refused.queue.get()),
        (1, 1)
    );
}

#[tokio::test]
async fn an_unsent_offer_is_requested_again_although_another_response_overtakes_its_withdrawal() {
    let link = TestLink::new(|report| {
        let (grant_ms, replies) = match &report.message {
            Some(message) if message.sequence_num == 0 => (100, vec![offer(10)]),
            None if report.unsent.is_none() => (60_000, vec![offer(10)]),
            _ => (0, vec![]),
        };
        Ok(edge::Answer {
            grant_ms,
            ..accept(report, replies)
        })
    });
    let running = start(&link, Limits::default());
    *link.delay.lock().unwrap() = Duration::from_millis(300);
    let mut socket = Ws::connect(running.address).await;
    socket.say(&described(1, 0)).await;
    socket.say(&described(1, 1)).await;
    for is_offer in [false, false, true] {
        assert_eq!(socket.hear().await.remote_config.is_some(), is_offer);
    }
}

#[tokio::test]
async fn beyond_the_limit_a_poll_is_answered_and_its_connection_closed() {
    for (polling_connections, header) in [(1, None), (0, Some("close"))] {
        let running = start(
            &TestLink::content(),
            Limits {
                polling_connections,
                ..Limits::default()
            },
        );
        let answer = post(running.address, &described(1, 0)).await;
        assert_eq!(answer.message().error_response, None);
        assert_eq!(answer.header("connection"), header);
    }
}
