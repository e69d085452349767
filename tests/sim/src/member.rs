//! Runs the crate `membership` on a simulated process. This file stands in for gRPC and for the crate `raft`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use control::Context;
use membership::contacts::{self, Contacts};
use membership::{ChangeError, NodeId, Peers, Transfers, handover, observe, reconcile};
use openraft::async_runtime::WatchReceiver;
use openraft::{ChangeMembers, EmptyNode, Instant};
use partition::Partition;
use partition::client::Partitions;
use partition::clock::Clock;
use partition::ledger::Log;
use partition::runtime::every;
use proto::cluster::change_request::Change;
use proto::cluster::{GroupDescription, HelloReply, NodeDescription, Voters};
use tonic::Status;

use crate::cluster::{Cluster, Group, Process};
use crate::fault::Fault;
use crate::invariants::Fact;
use crate::network::{CALL_MS, Place};
use crate::time::{now_ms, sleep_ms, within_ms};
use crate::types::{CONTROL, GroupId};

/// A member that lags by fewer entries has caught up. Simulated logs are short, so this is far below a node's limit.
pub const LAG_ENTRIES_MAX: u64 = 10;

// A node's timers.
const UNREACHABLE_MS: u128 = 3_000;
const CONTROL_LEADER_MS: u64 = 6_000;
const CHANGE_MS: u64 = 10_000;
const COLLECT_MS: u64 = 10_000;

/// Far below a node's ten minutes, so that repairs fit into a world. Still longer than any restart or freeze there.
pub const REPAIR_AFTER_MS: u64 = 30_000;

pub struct Member {
    cluster: Arc<Cluster>,
    process: Arc<Process>,
    context: Context,
    hosted: Vec<Arc<Partition>>,
    transfers: Transfers,
    contacts: Contacts,
    started_ms: u64,
    control_leader_seen_ms: AtomicU64,
    /// A node makes one change at a time in each group.
    changing: BTreeMap<GroupId, tokio::sync::Mutex<()>>,
    pub is_stopping: AtomicBool,
    pub is_applying_plan: AtomicBool,
}

impl Member {
    pub fn start(
        cluster: &Arc<Cluster>,
        process: &Arc<Process>,
        context: Context,
        hosted: Vec<Arc<Partition>>,
    ) -> Arc<Self> {
        let member = Arc::new(Member {
            cluster: cluster.clone(),
            process: process.clone(),
            context,
            hosted,
            transfers: Transfers::default(),
            contacts: Contacts::new(Duration::from_millis(REPAIR_AFTER_MS)),
            started_ms: now_ms(),
            control_leader_seen_ms: now_ms().into(),
            changing: Cluster::groups().map(|id| (id, ().into())).collect(),
            is_stopping: false.into(),
            is_applying_plan: false.into(),
        });
        let (this, life) = (member.clone(), process.life.clone());
        process.spawn(async move {
            let resign = |()| handover::resign_if_unfit(&*this);
            let probe = |()| membership::probe(&*this);
            futures::join!(
                every(contacts::PROBE_INTERVAL, life.clone(), (), probe),
                reconcile::run(&*this, life.clone()),
                every(handover::FITNESS_INTERVAL, life, (), resign),
                this.stop_moved_replicas(),
            );
        });
        member
    }

    pub fn reached_control_leader(&self) {
        self.control_leader_seen_ms.store(now_ms(), Relaxed);
    }

    async fn stop_moved_replicas(&self) {
        loop {
            sleep_ms(COLLECT_MS).await;
            let nodes = observe::nodes(self).await;
            for replica in Cluster::partitions().map(|id| self.process.group(id)) {
                if observe::has_moved(&nodes, &self.describe(replica), self.id()) {
                    replica.set_running(false);
                }
            }
        }
    }

    fn has_bug(&self, fault: Fault) -> bool {
        self.process.watch.fault() == Some(fault)
    }

    fn describe(&self, replica: &Group) -> GroupDescription {
        let metrics = replica.raft.metrics().borrow_watched().clone();
        let (members, last_log) = (
            metrics.membership_config.membership(),
            metrics.last_log_index.unwrap_or(0),
        );
        let caught_up = metrics.replication.iter().flatten().filter(|(_, matched)| {
            self.has_bug(Fault::LearnerPresumedCaughtUp)
                || matched.is_some_and(|last| last.index + LAG_ENTRIES_MAX > last_log)
        });
        let unreachable = metrics.heartbeat.iter().flatten().filter(|(node, seen)| {
            let is_presumed = self.has_bug(Fault::LearnerPresumedCaughtUp)
                && !members.voter_ids().any(|it| it == **node);
            !is_presumed
                && seen
                    .as_ref()
                    .is_none_or(|at| at.elapsed().as_millis() > UNREACHABLE_MS)
        });
        let halves = members.get_joint_config();
        let joint = halves.iter().filter(|_| halves.len() > 1);
        GroupDescription {
            group: replica.id.0,
            leader: metrics.current_leader.unwrap_or(0),
            term: metrics.current_term,
            last_log,
            voters: members.voter_ids().collect(),
            learners: members.non_write_voter_ids().collect(),
            caught_up: caught_up.map(|(node, _)| *node).collect(),
            unheard: unreachable.map(|(node, _)| *node).collect(),
            joint: joint
                .map(|half| Voters {
                    nodes: half.iter().copied().collect(),
                })
                .collect(),
            ..GroupDescription::default()
        }
    }

    async fn change_here(&self, group: GroupId, change: Change) -> Result<(), ChangeError> {
        let (_turn, replica) = (
            self.changing[&group].lock().await,
            self.process.group(group),
        );
        replica.leads_in().ok_or(ChangeError::NotLeader)?;
        let state = self.describe(replica);
        let changed = match change {
            Change::MoveLeader(to) => return transfer(replica, &state, to).await,
            Change::SetVoters(voters) => {
                return self
                    .set_voters(replica, voters.nodes.into_iter().collect())
                    .await;
            }
            _ if !state.joint.is_empty() => {
                return Err(refusal("a change of voters is unfinished"));
            }
            Change::AddLearner(node) => {
                if !replica.has_member(node) {
                    self.process.watch.note(Fact::AddingLearner { group, node });
                }
                replica
                    .raft
                    .add_learner(node, EmptyNode::new(), false)
                    .await
            }
            Change::RemoveLearner(node) => {
                replica
                    .raft
                    .change_membership(ChangeMembers::RemoveNodes([node].into()), true)
                    .await
            }
        };
        changed.map(drop).map_err(refusal)
    }

    async fn set_voters(&self, replica: &Group, voters: BTreeSet<u64>) -> Result<(), ChangeError> {
        let (group, before, watch) = (replica.id, replica.voters(), &self.process.watch);
        for process in voters
            .difference(&before)
            .filter_map(|id| self.cluster.process(*id))
        {
            let last = process
                .group(group)
                .raft
                .metrics()
                .borrow_watched()
                .last_log_index;
            watch.note(Fact::Promoting {
                group,
                node: process.node,
                entries: last.map_or(0, |index| index + 1),
            });
        }
        let change = ChangeMembers::ReplaceAllVoters(voters.clone());
        replica
            .raft
            .change_membership(change, true)
            .await
            .map_err(refusal)?;
        for node in &voters ^ &before {
            let votes = voters.contains(&node);
            watch.note(Fact::Members { group, node, votes });
        }
        Ok(())
    }
}

/// Returns once the election that the transfer starts has a winner.
async fn transfer(replica: &Group, state: &GroupDescription, to: u64) -> Result<(), ChangeError> {
    if to == state.leader {
        return Ok(());
    }
    if !state.voters.contains(&to) || !state.caught_up.contains(&to) || state.unheard.contains(&to)
    {
        return Err(refusal("the target could not win an election"));
    }
    replica
        .raft
        .trigger()
        .transfer_leader(to)
        .await
        .map_err(refusal)?;
    loop {
        match replica.leader().filter(|_| replica.term() > state.term) {
            Some(leader) if leader == state.leader => {
                return Err(refusal("this node was elected again"));
            }
            Some(_) => return Ok(()),
            None => sleep_ms(2).await,
        }
    }
}

fn refusal(why: impl ToString) -> ChangeError {
    ChangeError::Raft(why.to_string().into())
}

#[tonic::async_trait]
impl Peers for Member {
    fn id(&self) -> NodeId {
        NodeId(self.process.node)
    }

    fn local(&self) -> &Partitions {
        &self.context
    }

    fn hosted(&self) -> Vec<Arc<Partition>> {
        self.hosted.clone()
    }

    fn control_log(&self) -> &dyn Log {
        &*self.context.control_ledger
    }

    fn transfers(&self) -> &Transfers {
        &self.transfers
    }

    fn contacts(&self) -> &Contacts {
        &self.contacts
    }

    fn clock(&self) -> &Clock {
        &self.process.clock
    }

    fn addresses(&self) -> BTreeMap<NodeId, String> {
        let documents = self.process.documents.read();
        let ids = documents.nodes.keys().chain([&self.process.node]);
        ids.map(|id| (NodeId(*id), String::new())).collect()
    }

    fn status(&self) -> NodeDescription {
        let replicas = Cluster::groups().map(|id| self.process.group(id));
        let control = self.process.group(CONTROL);
        let (leader, voters) = (
            control.leader().unwrap_or(0),
            Vec::from_iter(control.voters()),
        );
        NodeDescription {
            unreachable: !self.has_bug(Fault::ClosedPortUnnoticed)
                && self.contacts.is_unreachable(self.id(), leader, &voters),
            clock_ahead_ms: self.process.clock.ahead_ms(),
            node: self.process.node,
            running_ms: now_ms() - self.started_ms,
            groups: replicas
                .filter(|it| it.is_running())
                .map(|it| self.describe(it))
                .collect(),
            stops: self.is_stopping.load(Relaxed),
            deaf: now_ms() > self.control_leader_seen_ms.load(Relaxed) + CONTROL_LEADER_MS,
            arranging: self.is_applying_plan.load(Relaxed),
            transfers_to: match self.has_bug(Fault::TransferUnannounced) {
                true => vec![],
                false => self.transfers.targets(),
            },
            ..NodeDescription::default()
        }
    }

    async fn status_of(&self, node: NodeId) -> Option<NodeDescription> {
        let link = (Place::Node(self.process.node), node.0);
        self.cluster
            .call(CALL_MS, link, |server| async move {
                Some(server.member.status())
            })
            .await
    }

    async fn hello(&self, node: NodeId) -> Option<HelloReply> {
        let link = (Place::Node(self.process.node), node.0);
        let call = self.cluster.call(CALL_MS, link, |server| async move {
            Some(HelloReply {
                unreached: server.member.contacts.unreached(),
                clock: Some(server.process.clock.reading()),
                ..HelloReply::default()
            })
        });
        call.await
    }

    async fn change(
        &self,
        node: NodeId,
        group: membership::GroupId,
        change: Change,
    ) -> Result<(), ChangeError> {
        if node == self.id() {
            let result = within_ms(CHANGE_MS, self.change_here(GroupId(group.0), change)).await;
            return result.ok_or_else(|| refusal("outcome unknown"))?;
        }
        let link = (Place::Node(self.process.node), node.0);
        let call = self
            .cluster
            .call(3 * CHANGE_MS, link, move |server| async move {
                let result = handover::change_as_leader(&*server.member, group, change).await;
                Some(result.map_err(Status::from))
            });
        Ok(call
            .await
            .ok_or_else(|| Status::unavailable("no response"))??)
    }
}
