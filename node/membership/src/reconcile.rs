//! Executes the steps of a plan, and runs those that need no operator.

use std::time::Duration;

use partition::chain;
use partition::ledger::{act, entry};
use partition::runtime::{Instant, sleep};
use proto::cluster::Voters;
use proto::cluster::change_request::Change;
use raft_ids::{GroupId, NodeId};
use tokio_util::sync::CancellationToken;

use crate::error::ChangeError;
use crate::observe::{self, Observed, group_state, leader_of};
use crate::peers::Peers;
use crate::plan::{self, Step};
use crate::{handover, regions, registry, repair};

const RECONCILE_INTERVAL: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(600);

/// Longer than two elections.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns when the step is complete.
pub async fn execute(peers: &dyn Peers, step: &Step) -> Result<(), ChangeError> {
    let change = match step {
        Step::CatchUp { group, node } => return catch_up(peers, *group, *node).await,
        Step::CreateRegion(region) => return regions::create(peers, vec![region.clone()]).await,
        Step::AddLearner { node, .. } => Change::AddLearner(node.0),
        Step::RemoveLearner { node, .. } => Change::RemoveLearner(node.0),
        Step::MoveLeader { to, .. } => Change::MoveLeader(to.0),
        Step::SetVoters { voters, .. } => Change::SetVoters(Voters {
            nodes: voters.iter().map(|node| node.0).collect(),
        }),
    };
    // The previous step may have removed the leader from the voters, and a new leader may still be catching up.
    let deadline = Instant::now() + ELECTION_TIMEOUT;
    loop {
        match send_to_leader(peers, step.group(), change.clone()).await {
            Err(error) if error.is_transient() && Instant::now() < deadline => {}
            result => return result,
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn send_to_leader(peers: &dyn Peers, id: GroupId, change: Change) -> Result<(), ChangeError> {
    let nodes = observe::nodes(peers).await;
    match NodeId(leader_of(&nodes, id).ok_or(ChangeError::NoLeader)?.leader) {
        leader if leader == peers.id() => handover::change_as_leader(peers, id, change).await,
        leader => peers.change(leader, id, change).await,
    }
}

async fn catch_up(peers: &dyn Peers, group: GroupId, node: NodeId) -> Result<(), ChangeError> {
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    while Instant::now() < deadline {
        let nodes = observe::nodes(peers).await;
        if leader_of(&nodes, group).is_some_and(|it| group_state(it).caught_up.contains(&node)) {
            return Ok(());
        }
        sleep(POLL_INTERVAL).await;
    }
    let seconds = CATCH_UP_TIMEOUT.as_secs();
    Err(ChangeError::NotCaughtUp { node, seconds })
}

/// Runs a [`pass`] every few seconds.
pub async fn run(peers: &dyn Peers, stop: CancellationToken) {
    let mut pause = RECONCILE_INTERVAL;
    while stop.run_until_cancelled(sleep(pause)).await.is_some() {
        pause = match pass(peers).await {
            // Only the balancing of leaders can wait. A new node cannot serve, and a group lacks a replica, until the rest is done.
            None | Some(Step::MoveLeader { .. }) => RECONCILE_INTERVAL,
            Some(_) => POLL_INTERVAL,
        };
    }
}

/// On the control leader, records the nodes that have left and executes one automatic step. Returns that step.
pub async fn pass(peers: &dyn Peers) -> Option<Step> {
    if !peers.control_log().leadership().leads {
        return None;
    }
    let nodes = observe::nodes(peers).await;
    let topology = observe::topology(peers, &nodes);
    let departures = registry::departures(&peers.local().control.read(), &topology);
    if !departures.writes.is_empty() {
        match peers.control_log().propose(departures).await {
            Ok(_) => tracing::info!("a removed node has left; its calls are now refused"),
            Err(error) => tracing::debug!(error = chain(&error), "cannot record that a node left"),
        }
    }
    if nodes.iter().any(Observed::is_applying_plan) {
        return None;
    }

    let is_held = repair::hold(peers.control_log()).map_or(true, |it| it.is_some());
    let repair = repair::step(&topology).filter(|_| !is_held);
    // A deposed leader may not have heard of a hold.
    if repair.is_some() {
        peers.control_log().linearize().await.ok()?;
    }
    let upkeep = plan::automatic_step(&topology);
    let is_urgent = |step: &&Step| !matches!(step, Step::MoveLeader { .. });
    let urgent = upkeep.as_ref().filter(is_urgent);
    let step = urgent.or(repair.as_ref()).or(upkeep.as_ref())?.clone();

    if let Err(error) = execute(peers, &step).await {
        tracing::debug!(%step, %error, "a placement step failed; will retry");
        return None;
    }
    tracing::info!(%step, "completed a placement step");

    if repair.as_ref() == Some(&step) && matches!(step, Step::SetVoters { .. }) {
        let event = act(
            "controller",
            "cluster.repair",
            "cluster".to_owned(),
            step.to_string(),
        );
        if let Err(error) = peers
            .control_log()
            .propose(entry(vec![], vec![event]))
            .await
        {
            tracing::warn!(%step, error = chain(&error), "cannot record a repair in the audit log");
        }
    }
    Some(step)
}
