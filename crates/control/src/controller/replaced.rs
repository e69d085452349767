//! Marks the lost agents that another has replaced, which ends their unknown or assumed time, and the last pods of workloads
//! that nothing has replaced, which begins unknown time.

use std::time::Duration;

use partition::ledger::now_ms;
use partition::runtime::{Instant, sleep, unblock};
use partition::{chain, merge};
use proto::store;
use tokio_util::sync::CancellationToken;

use super::pacing::{CONCURRENCY, PAUSE_FACTOR};
use crate::context::Context;
use crate::leaks;
use crate::leaks::lost_agents::{LostAgent, LostAgents, read};
use crate::leaks::workloads::{self, Pod};

const PAUSE: Duration = Duration::from_secs(5);

pub(crate) async fn run(cx: Context, stop: CancellationToken) {
    let passes = async {
        loop {
            let began = Instant::now();
            if cx.leads() && !leaks::overlays(&cx.control.read()).is_empty() {
                mark_replaced(&cx).await;
                mark_vanished(&cx).await;
            }
            sleep((began.elapsed() * PAUSE_FACTOR).clamp(PAUSE, 12 * PAUSE)).await;
        }
    };
    stop.run_until_cancelled(passes).await;
}

/// Ends the time of the silent agents that have a successor.
pub(crate) async fn mark_replaced(cx: &Context) {
    let shared = cx.clone();
    let found = unblock(move || {
        read(
            &shared,
            &LostAgents {
                only_recorded: true,
            },
        )
    })
    .await;
    let mut replaced = found.unwrap_or_default();
    replaced.retain(|it| it.is_replaced);

    for batch in replaced.chunks(CONCURRENCY) {
        let mut writes = Vec::new();
        for lost in batch {
            writes.push(mark(cx, lost));
        }
        futures::future::join_all(writes).await;
    }
}

async fn mark(cx: &Context, lost: &LostAgent) {
    let since_ms = lost.row.link_since_ms;
    let change = |agent: &mut store::Agent| {
        (agent.link_since_ms == since_ms).then(|| {
            agent.replaced_since_ms = since_ms;
            merge::transition(
                now_ms(),
                "replaced",
                "",
                "",
                "a newer agent has its identity",
            )
        })
    };
    if let Err(error) = cx
        .client(lost.partition)
        .change(lost.row.uid, vec![], change)
        .await
    {
        tracing::warn!(error = %chain(&error), "could not mark a lost agent as replaced; retrying");
    }
}

async fn mark_vanished(cx: &Context) {
    let shared = cx.clone();
    let changes = unblock(move || shared.partial(|| workloads::changes(&shared)).0).await;
    for batch in changes.unwrap_or_default().chunks(CONCURRENCY) {
        let mut writes = Vec::new();
        for (pod, has_vanished) in batch {
            writes.push(set_vanished(cx, pod, *has_vanished));
        }
        futures::future::join_all(writes).await;
    }
}

async fn set_vanished(cx: &Context, pod: &Pod, has_vanished: bool) {
    let (since_ms, event, detail) = match has_vanished {
        true => (
            pod.left_ms,
            "vanished",
            "it was the last pod of its workload",
        ),
        false => (
            0,
            "replaced",
            "its workload has a pod again, or its family is no longer active",
        ),
    };
    let change = |agent: &mut store::Agent| {
        (agent.link_since_ms == pod.left_ms).then(|| {
            agent.vanished_since_ms = since_ms;
            merge::transition(now_ms(), event, "", "", detail)
        })
    };
    if let Err(error) = cx
        .client(pod.partition)
        .change(pod.uid, vec![], change)
        .await
    {
        tracing::warn!(error = %chain(&error), "could not mark a workload's last pod; retrying");
    }
}
