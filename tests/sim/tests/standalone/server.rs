//! The server's parts, wired as `muster serve` wires them.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use control::Context;
use control::controller::{Controller, restored};
use partition::control::{Control, ControlMirror, Documents};
use partition::ledger::{act, entry, put, table};
use partition::merge::transition;
use partition::runtime::{Instant, every};
use partition::testing::{MemoryLog, standalone};
use partition::{Config, Decided, MemberView, Partition, tasks};
use proto::edge::{Answer, Report};
use proto::store;
use sim::time::{sleep_ms, spawn, wall_ms};
use state::inventory::Index;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::agent::{GATEWAY, Id, POLL_SECONDS, uid};
use super::bug::{Bug, BuggyLog};
use super::manifests::PACKAGE_HOST;

pub struct Server {
    pub cx: Context,
    pub control_log: Arc<MemoryLog<ControlMirror>>,
    bug: Arc<OnceLock<Bug>>,
    partitions: Vec<Arc<Partition>>,
    controller: Option<DropGuard>,
    scans: Option<DropGuard>,
}

impl Server {
    pub async fn start() -> Self {
        let (control, layout) = (Control::default(), sim::layout());
        let partitions: Vec<_> = layout.regions()[0]
            .partitions
            .clone()
            .map(|number| leader(number, &control))
            .collect();
        let control_log = Arc::new(MemoryLog::new(control.mirror()));
        let clients = standalone(control, layout, partitions.clone());
        let bug = Arc::<OnceLock<Bug>>::default();
        let log = BuggyLog {
            log: control_log.clone(),
            bug: bug.clone(),
        };
        let mut server = Server {
            bug,
            cx: Context::new(clients, Arc::new(log), Default::default())
                .with_package_hosts(vec![PACKAGE_HOST.parse().expect("a host")]),
            control_log,
            partitions,
            controller: None,
            scans: None,
        };
        server.set_scanning(true);
        server.restart_controller();
        // Off the controller's beat, so that a poll never coincides with a pass.
        sleep_ms(1_250).await;
        server
    }

    pub fn plant(&self, bug: Bug) {
        self.bug.set(bug).expect("one bug at a time");
    }

    /// The new controller knows only what is stored.
    pub fn restart_controller(&mut self) {
        let stop = CancellationToken::new();
        drop(spawn(Controller::new(self.cx.clone()).run(stop.clone())));
        self.controller = Some(stop.drop_guard());
    }

    /// The counts of a partition that does not scan its agents are no evidence.
    pub fn set_scanning(&mut self, scanning: bool) {
        let stop = CancellationToken::new();
        for partition in self.partitions.iter().filter(|_| scanning) {
            tasks::of(partition, &stop)
                .into_iter()
                .for_each(|task| drop(spawn(task)));
        }
        self.scans = Some(stop.drop_guard());
    }

    pub fn documents(&self) -> Documents {
        self.cx.control.read().clone()
    }

    pub fn partition(&self, id: Id) -> &Partition {
        &self.partitions[self.locate(id).0]
    }

    pub fn locate(&self, id: Id) -> partition::client::Located {
        (self.cx.layout().regions()[0].partition_of(uid(id)), uid(id))
    }

    pub async fn report(&self, id: Id, report: &Report) -> Answer {
        Box::pin(self.partition(id).report(report.clone().into()))
            .await
            .expect("a leader responds")
    }

    pub fn record(&self, id: Id) -> Option<store::Agent> {
        Some(
            self.partition(id)
                .agent(uid(id))
                .expect("memory is readable")?
                .1,
        )
    }

    pub fn delivery(&self, id: Id) -> Option<store::Delivery> {
        self.record(id)?.delivery
    }

    pub fn members(&self, rollout: &store::Rollout) -> Vec<MemberView> {
        let mut members: Vec<_> = self
            .partitions
            .iter()
            .flat_map(|it| it.members(rollout))
            .collect();
        members.sort_by_key(|member| member.uid);
        members
    }

    pub async fn edit(&self, id: Id, edit: impl Fn(&mut store::Agent)) {
        let decide = |agent: &mut store::Agent| {
            edit(agent);
            let transition = transition(wall_ms(), "edited", "", "", "");
            Ok::<_, partition::Error>(Some(Decided {
                transition,
                acts: vec![],
                output: (),
            }))
        };
        self.partition(id)
            .decide(uid(id), String::new(), decide)
            .await
            .expect("memory is writable");
    }

    /// Does to a rollout what restoring a backup of this moment would.
    pub async fn restore(&mut self, id: &str) {
        let doc = &self.documents().rollouts[id];
        let halted = restored(&doc.value).expect("the rollout is open");
        let event = act(
            "restore",
            "rollout.halt",
            format!("rollout/{id}"),
            halted.cause.clone(),
        );
        let change = entry(
            vec![put(table::ROLLOUT, id, doc.version, &halted)],
            vec![event],
        );
        self.cx
            .control_ledger
            .propose(change)
            .await
            .expect("memory is writable");
        self.restart_controller();
    }
}

fn leader(number: usize, control: &Control) -> Arc<Partition> {
    let config = Config {
        agent_interval: Duration::from_secs(POLL_SECONDS.into()),
        offer_timeout: Duration::from_secs(60),
        ..Config::default()
    };
    let (index, notices) = (Index::default(), tokio::sync::broadcast::channel(1).0);
    let log = Arc::new(MemoryLog::new(index.mirror()));
    let partition = Arc::new(Partition::new(
        number,
        log,
        index,
        control.clone(),
        config,
        notices,
        false,
    ));
    partition.set_gateway_reachable(GATEWAY, true);
    // Started apart from the other tasks, which `set_scanning` stops.
    drop(spawn(partition.clone().run_writer(Default::default())));
    let renew =
        |partition: Arc<Partition>| async move { partition.renew_lease(Instant::now()).await };
    drop(spawn(every(
        tasks::RENEW,
        CancellationToken::new(),
        partition.clone(),
        renew,
    )));
    let (follower, mut changes) = (partition.clone(), control.changes());
    drop(spawn(async move {
        while changes.changed().await.is_ok() {
            follower.sync_desired_state();
        }
    }));
    partition
}
