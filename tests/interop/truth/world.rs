//! A server, pods, their sources and the backend. It runs steps, and keeps their history for the checker.

use std::sync::{Arc, PoisonError};
use std::thread::sleep;
use std::time::Duration;

use system_tests::server::free_address;
use system_tests::states::StateName;
use system_tests::wait::{eventually_blocking, holds};
use tokio::runtime::{Builder, Runtime};

use super::backend::Backend;
use super::checker::{self, Change, History, Replacement, Report};
use super::configs::{self, Addresses, FAMILY, FILE_RECEIVER, OVERLAY, Shape};
use super::ledger::{Ledger, Stream, Time};
use super::operator;
use super::pod::{Launch, Pod};
use super::said::Said;
use super::schedule::{Action, Step, Until, Upset};
use super::sources::{Input, Source, Traffic};
use crate::fleet::{ARRIVAL, STARTING};
use crate::peers::programs;
use crate::site::Site;

const POLL: Duration = Duration::from_millis(400);
/// Enough for a rollout at the default export interval.
const CHANGE: Duration = Duration::from_secs(420);
const DRAIN: Duration = Duration::from_secs(90);
/// A request that waits for its retry can be overtaken for this long.
const STRAGGLERS: Duration = Duration::from_secs(2);

pub struct World {
    pub sources: Vec<Source>,
    pub pods: Vec<Pod>,
    pub site: Site,
    pub backend: Arc<Backend>,
    shape: Shape,
    pub addresses: Addresses,
    pub ledger: Arc<Ledger>,
    changes: Vec<Change>,
    replacements: Vec<Replacement>,
    pub runtime: Runtime,
}

/// Runs the steps, and fails unless the checker agrees with Muster.
pub fn run(shape: Shape, steps: &[Step]) -> Report {
    let mut world = World::start(shape);
    // An outage that starts at once could take every unmasked record, and masking would have nothing to show.
    if steps.iter().any(|it| it.action == Action::Mask) {
        eventually_blocking(ARRIVAL, "an unmasked record", || {
            let streams = world.ledger.streams();
            let is_exposed = |stream: &Stream| stream.records.iter().any(|it| it.exposed);
            holds(streams.iter().any(is_exposed), "none has arrived")
        });
    }
    for step in steps {
        world.take(*step);
    }
    world.check()
}

impl World {
    /// Returns once records flow. Pods without a local config get the family's first revision for that.
    pub fn start(shape: Shape) -> Self {
        println!("{shape:?}");
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let (site, ledger) = (Site::start(), Arc::new(Ledger::new()));
        let backend = Backend::start("vendor", vec![FAMILY.into()], &runtime, ledger.clone());
        let addresses = Addresses {
            backend: backend.address,
            gateway: free_address(),
        };
        let local = shape.local.then(|| {
            site.file(
                "local.yaml",
                &configs::direct(addresses, 0, None).to_string(),
            )
        });
        let launch = Launch {
            apply_timeout: shape.apply_timeout,
            gateway: addresses.gateway,
            local,
            env: Vec::new(),
            programs: programs(),
        };
        let chain = shape.chain.iter().flat_map(|_| &["gateway", "edge"]);
        let pods = {
            let _turn = STARTING.lock().unwrap_or_else(PoisonError::into_inner);
            shape
                .direct
                .iter()
                .chain(chain)
                .map(|name| Pod::start(&site, name, &launch))
                .collect()
        };
        operator::apply(&site, &shape.plan());
        let mut world = World {
            sources: Vec::new(),
            pods,
            site,
            backend,
            shape,
            addresses,
            ledger,
            changes: Vec::new(),
            replacements: Vec::new(),
            runtime,
        };
        if !shape.local {
            world.take(Step {
                lead: 0,
                ..Step::new(Action::RollOut)
            });
            assert!(world.changes[0].completed(), "the first rollout failed");
        }
        world.sources = world
            .pods
            .iter()
            .flat_map(|pod| world.sources_of(pod))
            .collect();
        world
    }

    pub fn sources_of(&self, pod: &Pod) -> Vec<Source> {
        let role = pod.name.split('-').next().unwrap();
        let exit = if role == "edge" { "gateway" } else { pod.name };
        let start = |kind, receiver, input, traffic: Option<Traffic>| {
            let stream = Stream {
                name: format!("{} {kind}", pod.name),
                role,
                receiver,
                exit,
                ..Stream::default()
            };
            Some(Source::start(
                input,
                traffic?,
                stream,
                self.ledger.clone(),
                self.runtime.handle().clone(),
            ))
        };
        let (Shape { logs, spans, .. }, otlp) = (self.shape, pod.listener);
        let http = || start("HTTP", "otlp", Input::HttpLogs(otlp), logs);
        let sources = match role {
            "gateway" => vec![start("gRPC", "otlp", Input::GrpcLogs(otlp), logs)],
            "edge" => vec![
                http(),
                start(
                    "file",
                    FILE_RECEIVER,
                    Input::File(pod.log_file.clone()),
                    logs,
                ),
            ],
            _ => vec![
                http(),
                start("spans", "otlp", Input::HttpSpans(otlp), spans),
            ],
        };
        sources.into_iter().flatten().collect()
    }

    /// Takes one step. The queues drain after it, so each missing record belongs to exactly one change.
    pub fn take(&mut self, mut step: Step) {
        if step.action == Action::GoBack && !self.changes.last().unwrap().completed() {
            step.action = Action::RollOut;
        }
        self.log(&format!("{step:?}"));
        let mut change = Change::new(step);
        self.prepare(step.action);
        self.backend.set(step.fault());
        sleep(Duration::from_secs(step.lead));
        self.observe();
        let id;
        (id, change.said) = self.begin(step.action);
        self.follow(&id, &mut change);
        for pod in &mut self.pods {
            change.killed += usize::from(pod.had_kill());
            change.cut_short += usize::from(std::mem::take(&mut pod.cut_short));
        }
        change.ended = self.ledger.now();
        self.backend.set(None);
        self.drain();
        change.drained = self.ledger.now();
        let rollout = operator::rollout(&self.site, &id);
        change.said.note_progress(&rollout);
        self.log(&self.site.cli.ok(&["rollout", "get", &id]));
        if rollout.state_name() == "completed" {
            change.said.certificate = Some(operator::certificate(&self.site, &id));
        }
        self.changes.push(change);
        // Records of this step that are still on their way must not meet the next step's outage.
        self.await_records_after(self.ledger.now());
    }

    fn prepare(&self, action: Action) {
        let edition = self.changes.len() + 1;
        let manifest = match action {
            Action::RollOut | Action::RollOutAndUndo => {
                self.shape.family(self.addresses, edition, None)
            }
            Action::RollOutWith(mistake) => {
                self.shape.family(self.addresses, edition, Some(mistake))
            }
            Action::Mask => self.shape.overlay(edition),
            Action::GoBack => return,
        };
        operator::apply(&self.site, &manifest);
    }

    fn begin(&self, action: Action) -> (String, Said) {
        match action {
            Action::GoBack => operator::go_back(&self.site, FAMILY),
            Action::Mask => operator::start(&self.site, OVERLAY),
            _ => operator::start(&self.site, FAMILY),
        }
    }

    /// Plays the step's events until the rollout ends. A rollout that halts is rolled back.
    fn follow(&mut self, id: &str, change: &mut Change) {
        let started = self.ledger.now();
        let before: Vec<Time> = self.pods.iter().map(|pod| pod.restarted).collect();
        let Step {
            action,
            mut outage,
            mut upset,
            ..
        } = change.step;
        loop {
            self.observe();
            let elapsed = self.ledger.now() - started;
            let mut pods = self.pods.iter().zip(&before);
            let restarted = pods.any(|(pod, before)| pod.name != "edge" && pod.restarted > *before);
            let is_over = |until| match until {
                Until::Seconds(seconds) => elapsed.as_secs() >= seconds,
                Until::Restart => restarted,
            };
            if outage.take_if(|(_, until)| is_over(*until)).is_some() {
                self.log("the backend recovers");
                self.backend.set(None);
            }
            if let Some((upset, _)) = upset.take_if(|(_, at)| elapsed.as_secs() >= *at) {
                self.cause(upset);
            }
            let rollout = operator::rollout(&self.site, id);
            change.said.note_progress(&rollout);
            change.said.losing_data |= operator::lists_losing_data(&self.site);
            assert!(elapsed < CHANGE, "the rollout did not end: {rollout:#}");
            match rollout.state_name().as_str() {
                "completed" | "rolled back" => break,
                "halted" | "paused" => operator::roll_back(&self.site, id),
                "running" if restarted && action == Action::RollOutAndUndo => {
                    operator::roll_back(&self.site, id)
                }
                _ => {}
            }
            sleep(POLL);
        }
        if upset.is_some() {
            // It never happened, so it excuses nothing.
            change.step.upset = None;
        }
    }

    fn cause(&mut self, upset: Upset) {
        self.log(&format!("{upset:?}"));
        match upset {
            Upset::KillMuster => self.site.server.kill_and_restart(),
            Upset::ReplacePod => {
                let pod = &mut self.pods[0];
                pod.supervisor.terminate();
                let from = pod.restarted.max(self.changes.last().unwrap().drained);
                self.replacements.push(Replacement {
                    pod: pod.name,
                    held: from..self.ledger.now(),
                });
                pod.start_successor();
            }
        }
    }

    fn observe(&mut self) {
        let now = self.ledger.now();
        self.pods.iter_mut().for_each(|pod| pod.observe(now));
    }

    pub fn drain(&self) {
        if !self.sources.is_empty() {
            self.await_records_after(self.ledger.now());
            sleep(STRAGGLERS);
        }
    }

    /// Queues keep their order, so a newer record at the backend shows that the older ones have left.
    fn await_records_after(&self, time: Time) {
        let is_behind = |stream: &&Stream| {
            let accepted = stream
                .records
                .iter()
                .rev()
                .filter(|it| it.accepted.is_some());
            accepted
                .take_while(|it| it.accepted > Some(time))
                .all(|it| it.arrivals.is_empty() && it.refusal.is_none())
        };
        eventually_blocking(DRAIN, "new records of every source", || {
            let streams = self.ledger.streams();
            let behind: Vec<_> = streams
                .iter()
                .filter(is_behind)
                .map(|it| &it.name)
                .collect();
            holds(behind.is_empty(), behind)
        });
    }

    /// Prints the checker's report, and fails if it has a violation.
    pub fn check(self) -> Report {
        self.drain();
        let streams = self.ledger.streams().clone();
        let report = checker::check(&History {
            shape: self.shape,
            streams,
            changes: self.changes,
            replacements: self.replacements,
        });
        println!("{report}");
        assert_eq!(report.violations(), [], "the backend contradicts Muster");
        report
    }

    fn log(&self, event: &str) {
        println!("{:6.1} s  {event}", self.ledger.now().as_secs_f64());
    }
}
