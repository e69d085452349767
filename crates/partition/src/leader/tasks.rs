//! The background tasks of one replica. Each replica has its own, so that a busy one does not delay the others.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use super::Partition;
use crate::runtime::{every, sleep};

/// How often to call [`Partition::renew_lease`]: well within [`super::LEASE`].
pub const RENEW: Duration = Duration::from_millis(800);

/// How often a leader scans for silent agents and overdue offers.
const SCAN: Duration = Duration::from_secs(1);

/// The pause before an elected leader tries again to confirm itself.
const RETRY: Duration = Duration::from_millis(100);

/// Tasks for the caller to spawn. They end when `stop` is cancelled.
pub fn of(partition: &Arc<Partition>, stop: &CancellationToken) -> [BoxFuture<'static, ()>; 5] {
    // Separate from the tick, which hangs in a proposal while there is no quorum.
    let check_quorum = |partition: Arc<Partition>| async move { partition.check_quorum() };
    let tick = |partition: Arc<Partition>| async move {
        if partition.leads() {
            partition.tick().await;
        }
    };
    let learn = |partition: Arc<Partition>| async move { partition.learn_outcomes().await };
    [
        every(SCAN, stop.clone(), partition.clone(), check_quorum).boxed(),
        every(SCAN, stop.clone(), partition.clone(), tick).boxed(),
        every(SCAN, stop.clone(), partition.clone(), learn).boxed(),
        follow_lead(partition.clone(), stop.clone()).boxed(),
        partition.clone().run_writer(stop.clone()).boxed(),
    ]
}

/// Takes the lead whenever the group elects this node.
async fn follow_lead(partition: Arc<Partition>, stop: CancellationToken) {
    loop {
        let now = partition.ledger.leadership();
        let settled = !now.leads || partition.leads() || take_lead(&partition, now.term).await;
        let changed = match settled {
            true => partition.ledger.leadership_changed(now),
            false => sleep(RETRY).map(|()| true).boxed(),
        };
        if stop.run_until_cancelled(changed).await != Some(true) {
            return;
        }
    }
}

/// As [`Partition::take_lead`], and logs the outcome.
pub async fn take_lead(partition: &Partition, term: u64) -> bool {
    match partition.take_lead(term).await {
        Ok(()) => {
            tracing::info!(partition = partition.ledger.name(), term, "this node leads");
            true
        }
        Err(error) => {
            tracing::debug!(partition = partition.ledger.name(), %error, "the lead is not sure yet");
            false
        }
    }
}
