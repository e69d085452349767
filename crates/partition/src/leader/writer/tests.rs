use futures::FutureExt;
use futures::future::join_all;
use proto::edge::Report;
use proto::opamp::{AgentToServer, ComponentHealth};
use proto::uid::Uid;

use super::*;
use crate::ledger::{entry, put_any, table};
use crate::testing;

fn uid(agent: u16) -> Uid {
    Uid::from_wire(&(u128::from(agent) + 1).to_be_bytes()).unwrap()
}

fn report(agent: u16, sequence_num: u64, token: &str) -> Arc<Report> {
    let health = ComponentHealth {
        status: format!("report {sequence_num}"),
        ..ComponentHealth::default()
    };
    let message = AgentToServer {
        sequence_num,
        health: Some(health),
        ..AgentToServer::default()
    };
    Arc::new(Report {
        instance_uid: uid(agent).as_bytes().to_vec().into(),
        message: Some(message.into()),
        token: token.to_owned(),
        ..Report::default()
    })
}

fn status(partition: &Partition, agent: u16) -> Option<String> {
    Some(partition.agent(uid(agent)).unwrap()?.1.health?.status)
}

#[tokio::test]
async fn more_reports_than_slots_are_all_stored_in_each_agents_order() {
    let partition = testing::leader().await;
    let agents = 0..u16::try_from(SLOTS).unwrap() + 50;
    let reports = agents
        .clone()
        .flat_map(|agent| [1, 2].map(|number| report(agent, number, "")));
    let answers = join_all(reports.map(|it| partition.report(it))).await;
    assert!(answers.iter().all(Result::is_ok));
    for agent in agents {
        assert_eq!(status(&partition, agent).unwrap(), "report 2");
    }
    assert_eq!(partition.writer.slots.available_permits(), SLOTS);
}

#[tokio::test]
async fn a_refused_report_does_not_fail_its_batch() {
    let partition = testing::leader().await;
    let reports = [report(0, 1, ""), report(1, 1, "unknown"), report(2, 1, "")];
    let answers = join_all(reports.map(|it| partition.report(it))).await;
    assert!(matches!(
        answers[..],
        [Ok(_), Err(Error::NotLeader { .. }), Ok(_)]
    ));
    assert_eq!(
        [0, 1, 2].map(|agent| status(&partition, agent).is_some()),
        [true, false, true]
    );
}

#[tokio::test]
async fn only_the_report_whose_record_changed_meanwhile_is_evaluated_again() {
    let partition = testing::leader().await;
    let (mut batch, mut replies) = (Batch::default(), vec![]);
    for agent in [0, 1] {
        partition.report(report(agent, 1, "")).await.unwrap();
        let (reply, replied) = oneshot::channel();
        let request = Request::from_gateway(uid(agent), report(agent, 2, ""), false);
        let job = Job {
            request,
            span: Span::none(),
            reply,
        };
        partition.add_to(
            &mut batch,
            job,
            partition.writer.slots.try_acquire().unwrap(),
        );
        replies.push(replied);
    }
    let (_, mut record) = partition.agent(uid(0)).unwrap().unwrap();
    record.stopped = true;
    let write = put_any(table::AGENT, *uid(0).as_bytes(), &record);
    let before = partition
        .ledger
        .propose(entry(vec![write], vec![]))
        .await
        .unwrap();

    partition.commit(batch).await;
    assert!(matches!(
        join_all(replies).await[..],
        [Ok(Ok(_)), Ok(Ok(_))]
    ));
    assert_eq!(partition.ledger.applied(), before + 3);
    assert!(partition.agent(uid(0)).unwrap().unwrap().1.stopped);
    assert_eq!(
        [0, 1].map(|agent| status(&partition, agent).unwrap()),
        ["report 2"; 2]
    );
}

#[tokio::test]
async fn a_report_waits_for_a_slot_and_is_dropped_if_its_caller_gives_up() {
    let partition = testing::leader().await;
    let slots = partition
        .writer
        .slots
        .try_acquire_many(SLOTS as u32)
        .unwrap();
    assert!(partition.report(report(0, 1, "")).now_or_never().is_none());
    let mut waiting = Box::pin(partition.report(report(1, 1, "")));
    assert!(
        crate::runtime::timeout(3 * TICK, &mut waiting)
            .await
            .is_none()
    );
    assert_eq!(status(&partition, 1), None);
    drop(slots);
    assert_eq!(
        waiting.await.unwrap().grant_ms,
        0,
        "waiting grants nothing by itself"
    );
    assert_eq!(
        [0, 1].map(|agent| status(&partition, agent).is_some()),
        [false, true]
    );
}

#[tokio::test]
async fn a_stopped_writer_refuses_reports() {
    let (partition, stop) = (testing::leader().await, CancellationToken::new());
    stop.cancel();
    // The runtime has one thread, so the writer that `testing` spawned has not started yet.
    partition.clone().run_writer(stop).await;
    let refused = partition.report(report(0, 1, "")).await.unwrap_err();
    assert!(refused.is_leaderless(), "{refused}");
}

#[tokio::test]
async fn a_worthwhile_batch_waits_only_for_the_one_before() {
    let partition = testing::leader().await;
    let (sender, receiver) = mpsc::channel(WORTHWHILE);
    let first = VecDeque::new();
    let (mut queue, mut replies) = (Queue { receiver, first }, vec![]);
    for agent in 0..u16::try_from(WORTHWHILE).unwrap() {
        let (reply, replied) = oneshot::channel();
        let request = Request::from_gateway(uid(agent), report(agent, 1, ""), false);
        let span = Span::none();
        assert!(
            sender
                .try_send(Job {
                    request,
                    span,
                    reply
                })
                .is_ok()
        );
        replies.push(replied);
    }
    let previous = partition.writer.slots.try_acquire().unwrap();
    let mut next = Box::pin(partition.next_batch(&mut queue, Load::Busy));
    // The runtime's timers fire only while it is parked, which this test never lets it be.
    assert!((&mut next).now_or_never().is_none());
    drop(previous);
    let (batch, _) = next.now_or_never().unwrap().unwrap();
    assert!(!batch.entries.is_empty());
}
