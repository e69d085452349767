//! Marks the lost agents that another has replaced, which ends their unknown or assumed time, and the last pods of workloads
//! that nothing has replaced, which begins unknown time.

use std::time::Duration;

use partition::ledger::now_ms;
use partition::runtime::{Instant, sleep, unblock};
use partition::{chain, merge};
use proto::store;
use state::inventory::has_left_at;
use tokio_util::sync::CancellationToken;

use super::pacing::{CONCURRENCY, PAUSE_FACTOR};
use crate::context::Context;
use crate::leaks;
use crate::leaks::lost_agents::{LostAgents, read};
use crate::leaks::workloads::{self, Changes, Pod, PodsOf};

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
    let replaced = found.into_iter().flatten().filter(|it| it.is_replaced);
    let pods = Vec::from_iter(replaced.map(|it| Pod {
        partition: it.partition,
        uid: it.row.uid,
        left_ms: it.row.link_since_ms,
    }));
    mark(cx, &pods, Mark::Replaced("a newer agent has its identity")).await;
}

async fn mark_vanished(cx: &Context) {
    let shared = cx.clone();
    let changes = unblock(move || shared.partial(|| workloads::changes(&shared)).0).await;
    let Changes { vanished, replaced } = changes.unwrap_or_default();

    mark(cx, &vanished, Mark::Vanished).await;
    mark(
        cx,
        &replaced,
        Mark::Replaced("its workload has a pod again"),
    )
    .await;
}

/// Ends the unknown time of pods that have left by now. One that leaves later may be replaced by an unmanaged pod, and one
/// in a partition that does not respond stays unknown.
pub(crate) async fn retire(cx: &Context, retired: PodsOf) {
    let shared = cx.clone();
    let pods = unblock(move || shared.partial(|| retired.read(&shared)).0).await;
    let how = Mark::Replaced("an operator retired its workload");
    mark(cx, &pods.unwrap_or_default(), how).await;
}

#[derive(Clone, Copy)]
enum Mark {
    Vanished,
    /// With the reason for the agent's history.
    Replaced(&'static str),
}

async fn mark(cx: &Context, pods: &[Pod], how: Mark) {
    for batch in pods.chunks(CONCURRENCY) {
        let mut writes = Vec::new();
        for pod in batch {
            writes.push(write(cx, pod, how));
        }
        futures::future::join_all(writes).await;
    }
}

/// Leaves an agent alone that has returned meanwhile.
async fn write(cx: &Context, pod: &Pod, how: Mark) {
    let change = |agent: &mut store::Agent| {
        has_left_at(agent, pod.left_ms).then(|| {
            let (since_ms, event, detail) = match how {
                Mark::Vanished => (
                    &mut agent.vanished_since_ms,
                    "vanished",
                    "all pods of its workload have left",
                ),
                Mark::Replaced(why) => (&mut agent.replaced_since_ms, "replaced", why),
            };
            *since_ms = pod.left_ms;
            merge::transition(now_ms(), event, "", "", detail)
        })
    };

    let partition = cx.client(pod.partition);
    if let Err(error) = partition.change(pod.uid, vec![], change).await {
        tracing::warn!(uid = %pod.uid, error = %chain(&error), "could not mark an absent agent as replaced or vanished");
    }
}
