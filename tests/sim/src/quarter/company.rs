//! A single server in memory, with its families and hosts.

use std::sync::Arc;
use std::time::Duration;

use control::Context;
use control::leaks::{self, Leaks, Request};
use partition::client::Located;
use partition::control::Control;
use partition::runtime::{Instant, every};
use partition::testing::{MemoryLog, standalone};
use partition::{Partition, tasks};
use proto::store::{Link, RolloutState};
use state::inventory::Index;
use state::layout::Layout;
use tokio_util::sync::CancellationToken;

use super::DAY_MS;
use super::host::{Host, TYPO};
use crate::operator;
use crate::time::{skip_ms, sleep_ms, spawn, wall_ms};

pub const OVERLAY: &str = "overlay/pii";
/// The overlay has no tolerance.
pub const MANIFESTS: &str = "apiVersion: muster/v1
kind: Overlay
metadata: {name: pii}
spec: {sensitive: {action: mask, native: ['*'], patterns: [email]}}
---
apiVersion: muster/v1
kind: Plan
metadata: {name: sim}
spec: {waves: [{size: 1, soak: 0s}, {size: 100%, soak: 0s}]}
";

pub(super) const FAMILIES: usize = 20;
pub(super) const GATEWAY: &str = "gateway";

pub struct Company {
    pub cx: Context,
    pub partitions: Vec<Arc<Partition>>,
    /// It begins with one for each family.
    pub hosts: Vec<Host>,
    families: usize,
    recording: CancellationToken,
}

impl Company {
    pub(super) async fn start(families: usize) -> Self {
        let control = Control::default();
        let layout = Arc::new(Layout::default());
        let partitions = Vec::from_iter(
            layout.regions()[0]
                .partitions
                .clone()
                .map(|it| leader(it, &control)),
        );
        let log = Arc::new(MemoryLog::new(control.mirror()));
        let cx = Context::new(
            standalone(control, layout, partitions.clone()),
            log,
            Default::default(),
        );
        for task in control::tasks(&cx, &CancellationToken::new()) {
            drop(spawn(task));
        }

        let hosts = (0..families).map(|it| Host::new(it, false)).collect();
        let mut company = Company {
            cx,
            partitions,
            hosts,
            families,
            recording: CancellationToken::new(),
        };
        company.start_recording().await;
        company.settle(&Vec::from_iter(0..families)).await;

        company.apply(MANIFESTS).await;
        for number in 0..families {
            company
                .apply(&family(number, "endpoint: 'https://logs.example.com'"))
                .await;
            company.start_rollout(&format!("app-{number}")).await;
        }
        company.finish_rollouts().await;
        company
    }

    pub async fn apply(&self, yaml: &str) {
        self.try_apply(yaml).await.expect("it is valid");
    }

    pub async fn try_apply(&self, yaml: &str) -> control::ops::Result<()> {
        Box::pin(operator::apply(&self.cx, yaml.to_owned(), None, "")).await
    }

    pub async fn start_rollout(&self, name: &str) {
        Box::pin(operator::start(&self.cx, name, "", String::new()))
            .await
            .expect("it can start");
    }

    /// Rolls out the latest version of the overlay to the first hosts.
    pub async fn mask(&mut self) {
        self.start_rollout(OVERLAY).await;
        self.finish_rollouts().await;
    }

    pub async fn finish_rollouts(&mut self) {
        for _ in 0..300 {
            self.step().await;
            if self.cx.control.read().rollouts.open().next().is_none() {
                return;
            }
        }
        let documents = self.cx.control.read();
        let open = documents.rollouts.open().map(|it| {
            (
                &it.value.family,
                it.value.state(),
                &it.value.cause,
                self.cx.waiting.of(&it.value.id),
            )
        });
        panic!("rollouts stay open: {:?}", Vec::from_iter(open));
    }

    /// The first hosts check in and export.
    pub async fn step(&mut self) {
        self.step_first(self.families).await;
    }

    /// Takes two seconds.
    pub async fn step_first(&mut self, hosts: usize) {
        self.settle(&Vec::from_iter(0..hosts)).await;
        self.export(&self.hosts[..hosts]);
    }

    pub(super) async fn reject_a_revision(&mut self, day: u64) {
        self.apply(&family(
            0,
            &format!("endpoint: 'https://logs.example.com', {TYPO}: {day}"),
        ))
        .await;
        self.start_rollout("app-0").await;
        self.finish_rollouts().await;

        let documents = self.cx.control.read();
        let rolled_back = documents
            .of_family("app-0")
            .filter(|it| it.value.state() == RolloutState::RolledBack);
        assert_eq!(rolled_back.count() as u64, day + 1);
    }

    /// These hosts check in, apply any offer, and report that.
    pub async fn settle(&mut self, hosts: &[usize]) {
        for _ in 0..2 {
            for &at in hosts {
                self.report(at, false).await;
            }
            sleep_ms(1_000).await;
        }
    }

    async fn report(&mut self, at: usize, says_goodbye: bool) {
        if !self.hosts[at].is_reachable {
            return;
        }
        let report = self.hosts[at].report(says_goodbye);
        let partition = &self.partitions[self.partition_of(&self.hosts[at])];
        let answer = Box::pin(partition.report(report.into())).await;
        self.hosts[at].receive(answer.expect("a leader responds"));
    }

    pub fn partition_of(&self, host: &Host) -> usize {
        self.cx.layout().regions()[0].partition_of(host.uid)
    }

    fn export(&self, hosts: &[Host]) {
        for host in hosts {
            if let Some(sample) = host.sample() {
                self.partitions[self.partition_of(host)]
                    .record_samples(vec![(host.uid, sample, true)]);
            }
        }
    }

    /// Lets time pass in which nothing happens but exports.
    pub async fn pass(&self, ms: u64) {
        sleep_ms(1_000).await;
        skip_ms(ms);
        self.export(&self.hosts);
        sleep_ms(2_000).await;
    }

    pub async fn stop(&mut self, at: usize) {
        self.export(&self.hosts[at..=at]);
        self.report(at, true).await;
        self.hosts[at].is_reachable = false;
    }

    /// The host falls silent. The server's timers do not see skipped time, so this also marks it as lost.
    pub async fn lose(&mut self, at: usize) {
        self.hosts[at].is_reachable = false;
        let host = &self.hosts[at];
        self.mark_lost((self.partition_of(host), host.uid)).await;
    }

    pub async fn mark_lost(&self, (partition, uid): Located) {
        let client = self.cx.client(partition);
        let lost = client.change(uid, vec![], |it| {
            state::partition::liveness::link(it, Link::Lost, "silent", wall_ms())
        });
        // A pod can end before it has registered.
        lost.await.ok();
    }

    /// As `--keep-absent 7d` does.
    pub(super) async fn expire(&self) {
        for partition in &self.partitions {
            partition.expire(Duration::from_millis(7 * DAY_MS)).await;
        }
    }

    pub async fn stop_recording(&self) {
        self.recording.cancel();
        sleep_ms(1).await;
    }

    /// The new recorders know only what is stored.
    pub async fn start_recording(&mut self) {
        self.recording = CancellationToken::new();
        let rules = leaks::SharedRules::default();
        for partition in &self.partitions {
            drop(spawn(leaks::record(
                partition.clone(),
                rules.clone(),
                self.recording.clone(),
            )));
        }
        sleep_ms(2_000).await;
    }

    /// The report of `muster leaks --since`.
    pub fn leaks(&self, since_ms: u64) -> Leaks {
        let request = Request {
            since_ms,
            limit: 50,
            ..Request::default()
        };
        let documents = self.cx.control.shared();
        leaks::of(&self.cx, &documents, OVERLAY, &request).expect("the overlay counts")
    }
}

/// `exporter` has the settings of its only exporter.
pub fn family(number: usize, exporter: &str) -> String {
    format!(
        "apiVersion: muster/v1
kind: Family
metadata: {{name: app-{number}}}
spec:
  precedence: {number}
  telemetry: false
  roles:
    - name: agent
      selector: app = app-{number}
      config: |
        receivers: {{otlp: {{protocols: {{grpc: {{endpoint: '127.0.0.1:4317'}}}}}}}}
        exporters: {{otlphttp: {{{exporter}}}}}
        service: {{pipelines: {{logs: {{receivers: [otlp], exporters: [otlphttp]}}}}}}
"
    )
}

fn leader(number: usize, control: &Control) -> Arc<Partition> {
    let index = Index::default();
    let log = Arc::new(MemoryLog::new(index.mirror()));
    let notices = tokio::sync::broadcast::channel(1).0;
    let partition = Arc::new(Partition::new(
        number,
        log,
        index,
        control.clone(),
        Default::default(),
        notices,
        false,
    ));
    partition.set_gateway_reachable(GATEWAY, true);

    let forever = CancellationToken::new();
    for task in tasks::of(&partition, &forever) {
        drop(spawn(task));
    }
    let follow = |partition: Arc<Partition>| async move {
        partition.sync_desired_state();
        partition.renew_lease(Instant::now()).await;
    };
    drop(spawn(every(
        tasks::RENEW,
        forever,
        partition.clone(),
        follow,
    )));
    partition
}
