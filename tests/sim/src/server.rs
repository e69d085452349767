//! What a process runs: the server's partition leaders and controller, wired as a node wires them.

mod edge;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use control::Context;
use control::controller::Controller;
use fleet::bucket::Counts;
use fleet::offer::{State, open_for_ms};
use partition::client::Partitions;
use partition::runtime::{Instant, every};
use partition::{Config, Partition, tasks};
use proto::edge::{Answer, Notice, Report};
use proto::store::RolloutState;
use proto::timing::Timing;
use proto::uid::Uid;
use tokio::sync::broadcast;

use crate::agent::SLOW_POLL_MS;
use crate::cluster::{Cluster, Duty, Process};
use crate::families::number;
use crate::fault::Fault;
use crate::invariants::Fact;
use crate::line::Lines;
use crate::log::SimLog;
use crate::member::Member;
use crate::time::wall_ms;
use crate::transport::SimTransport;
use crate::types::{CONTROL, GroupId};

/// An unanswered offer of this age is *no answer*. Longer than poll and apply.
pub const OFFER_TIMEOUT_MS: u64 = 15_000;

/// No offer is open for longer, also where another node has begun to lead meanwhile and gives it its time anew.
pub const OFFER_OPEN_MS: u64 = 2 * open_for_ms(OFFER_TIMEOUT_MS);

/// A silent agent is lost after this long.
pub const LOST_AFTER_MS: u64 = 3 * SLOW_POLL_MS;

/// A node's partitions, by group. Empty on a node that stores none.
pub type Hosted = BTreeMap<GroupId, Arc<Partition>>;

pub struct Server {
    pub process: Arc<Process>,
    pub context: Context,
    pub member: Arc<Member>,
    partitions: Hosted,
    lines: Lines,
    notices: broadcast::Sender<Arc<Vec<Notice>>>,
}

impl Server {
    pub fn start(cluster: &Arc<Cluster>, process: Arc<Process>, duty: Duty) -> Arc<Self> {
        let mut config = Config {
            agent_interval: Duration::from_millis(SLOW_POLL_MS),
            offer_timeout: Duration::from_millis(OFFER_TIMEOUT_MS),
            ..Config::default()
        };
        if process.watch.fault() == Some(Fault::PredecessorForgotten) {
            config.timing = Timing {
                quorum: Duration::ZERO,
                contact: Duration::ZERO,
                ..Timing::DEFAULT
            };
        }
        let (notices, _) = broadcast::channel(256);
        let host = |group: GroupId| {
            let partition = Partition::new(
                group.partition(),
                SimLog::new(cluster, &process, group),
                process.group(group).index.clone(),
                process.documents.clone(),
                config.clone(),
                notices.clone(),
                true,
            );
            (group, Arc::new(partition))
        };
        let hosted = Cluster::partitions().filter(|group| duty.votes_in(*group));
        let partitions: Hosted = hosted.map(host).collect();
        let transport = SimTransport::new(cluster, &process, partitions.clone());
        let context = Context::new(
            Partitions::new(process.documents.clone(), Arc::new(transport)),
            SimLog::new(cluster, &process, CONTROL),
            Default::default(),
        );
        let server = Arc::new(Server {
            member: Member::start(
                cluster,
                &process,
                context.clone(),
                partitions.values().cloned().collect(),
            ),
            context,
            process: Arc::clone(&process),
            partitions,
            lines: Lines::default(),
            notices,
        });

        let life = || process.life.clone();
        let rules = control::leaks::SharedRules::default();
        for partition in server.partitions.values() {
            tasks::of(partition, &life())
                .into_iter()
                .for_each(|task| process.spawn(task));
            if process.watch.records_evidence() {
                process.spawn(control::leaks::record(
                    partition.clone(),
                    rules.clone(),
                    life(),
                ));
            }
        }
        process.spawn(Controller::new(server.context.clone()).run(life()));
        let second = Duration::from_secs(1);
        process.spawn(every(
            tasks::RENEW,
            life(),
            server.clone(),
            Server::renew_leases,
        ));
        process.spawn(every(
            3 * second,
            life(),
            server.clone(),
            Server::show_rollouts,
        ));
        let (here, mut changes) = (server.clone(), process.documents.changes());
        process.spawn(async move {
            while changes.changed().await.is_ok() {
                here.partitions
                    .values()
                    .for_each(|partition| partition.sync_desired_state());
            }
        });
        server
    }

    pub fn partition(&self, group: GroupId) -> Option<Arc<Partition>> {
        self.partitions.get(&group).cloned()
    }

    async fn renew_leases(self: Arc<Self>) {
        let (sent, partitions) = (Instant::now(), self.partitions.values());
        let unfenced = self.process.watch.fault() == Some(Fault::FenceForgotten);
        if unfenced || self.context.control_ledger.sync().await.is_ok() {
            self.member.reached_control_leader();
            futures::future::join_all(partitions.map(|p| p.renew_lease(sent))).await;
        }
    }

    /// Counts the members of running rollouts, as the API does for an operator.
    async fn show_rollouts(self: Arc<Self>) {
        if !self.context.leads() {
            return;
        }
        let rollouts = self.context.control.read().rollouts.clone();
        let rollouts = rollouts.values().map(|doc| &doc.value);
        for rollout in rollouts.filter(|rollout| rollout.state() == RolloutState::Running) {
            let observe = || control::rollout::members::observe(&self.context, rollout);
            let observed = self.process.round_trips.uncounted(observe);
            self.process.watch.note(Fact::Counted {
                rollout: rollout.id.clone(),
                listed: rollout.roles.iter().map(|role| role.members).sum(),
                counted: observed.roles.values().flatten().map(Counts::members).sum(),
                is_evidence: observed.evidence_age_ms.is_some(),
            });
        }
    }

    /// Reports without a gateway. None: not led here, or it is not known whether the report was stored.
    pub async fn report(self: Arc<Self>, group: GroupId, report: Report) -> Option<Answer> {
        let uid = Uid::from_wire(&report.instance_uid).ok()?;
        let partition = self.partition(group)?;
        let answer = partition.report(report.into()).await.ok()?;
        self.note_overdue(&partition, uid);
        Some(answer)
    }

    fn note_overdue(&self, partition: &Partition, uid: Uid) {
        let columns = partition.index().read();
        let offer = columns.row(&uid).and_then(|row| row.offer(wall_ms()));
        if offer
            .is_some_and(|offer| offer.age_ms >= OFFER_TIMEOUT_MS && offer.state == State::Offered)
        {
            self.process
                .watch
                .note(Fact::Overdue { agent: number(uid) });
        }
    }
}
