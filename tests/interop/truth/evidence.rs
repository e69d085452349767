//! Whenever the backend got personal data, that second is not protected. It is exposed if Muster had the pod's config.
//!
//! Each world has one pod, so that the gap of another cannot cover for it.
//!
//! There are 20 schedules, each with one pod that leaks. They kill the collector or Muster, forget the pod, add a
//! pattern, fill a persistent queue, start a pod before its first offer, cut its link, restore its storage, or undo the
//! overlay and roll that back. Each second in which the backend got an address must have the right verdict.
//! After each event, the pod must be protected again. `tests/sim/src/evidence.rs`
//! checks the evidence on a cluster with failovers, rolling restarts and a cut region, as part of `make simulate`.

use std::thread::sleep;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use serde_json::{Value, json};
use system_tests::states::StateName;
use system_tests::wait::{eventually_blocking, holds};

use super::backend::{Backend, Fault};
use super::configs::{Addresses, FAMILY, OVERLAY, Shape};
use super::ledger::Time;
use super::link::Link;
use super::operator;
use super::protection::{self, Due, PROTECTED};
use super::schedule::{Action, Step};
use super::world::World;
use crate::counts::number;
use crate::fleet::ARRIVAL;

/// A local file that takes masking out of the pipeline, and leaves the counter.
const UNMASKED: &str = "service: {pipelines: {logs: {processors: [resource]}}}";

#[derive(Clone, Copy, Debug)]
enum Event {
    KillLeakingCollector,
    KillMusterDuringLeak,
    ForgetLeakingPod,
    AddPattern,
    /// Unmasked records wait in a queue while masking returns.
    Backlog,
    /// A new pod runs its local config, and cannot reach Muster at first.
    StartBeforeOffer,
    /// The pod loses its masking while it cannot reach Muster.
    CutLink,
    /// To the time before masking. No operator repairs it.
    RestoreHost,
    UndoOverlay,
}

use Event::*;
const EVENTS: [Event; 9] = [
    KillLeakingCollector,
    KillMusterDuringLeak,
    ForgetLeakingPod,
    AddPattern,
    Backlog,
    StartBeforeOffer,
    CutLink,
    RestoreHost,
    UndoOverlay,
];

struct Run {
    world: World,
    shape: Shape,
    link: Link,
    /// The pod's storage before masking.
    snapshot: Vec<(std::path::PathBuf, Vec<u8>)>,
    /// What is due for personal data from each time on, oldest first. `None`: the overlay has no pattern for it.
    duties: Vec<(Time, Option<Due>)>,
}

fn now_ms() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap()
        .as_millis() as u64
}

fn causes(leaks: &Value) -> Vec<&str> {
    let causes = leaks["period"]["causes"].as_array().into_iter().flatten();
    causes.map(|it| it["name"].as_str().unwrap()).collect()
}

fn count(value: &Value) -> usize {
    if value.is_null() { 0 } else { number(value) }
}

impl Run {
    /// Records flow, and are not masked yet.
    fn start(durable: bool, native: bool) -> Run {
        let shape = Shape {
            local: true,
            sensitive: true,
            durable,
            native,
            apply_timeout: if native { 6 } else { 20 },
            ..Shape::ONE_POD
        };
        let mut world = World::start(shape);
        world.take(Step {
            lead: 0,
            ..Step::new(Action::RollOut)
        });
        Run {
            link: Link::to(world.site.server.opamp),
            snapshot: world.pods[0].snapshot(),
            world,
            shape,
            duties: vec![(Time::ZERO, Some(Due::Apart))],
        }
    }

    /// Returns when the rollout started.
    fn roll_out(&self, overlay: &Value) -> Time {
        let site = &self.world.site;
        operator::apply(site, overlay);
        let (id, started) = (operator::start(site, OVERLAY).0, self.world.ledger.now());
        eventually_blocking(2 * ARRIVAL, "the overlay's rollout", || {
            sleep(Duration::from_millis(400));
            let rollout = operator::rollout(site, &id);
            holds(rollout.state_name() == "completed", rollout)
        });
        started
    }

    fn statement(&self, request: Value) -> Value {
        protection::statement(&self.world.site, &request)
    }

    fn exposures(&self) -> Vec<Time> {
        self.world.ledger.exposures()
    }

    fn require(&mut self, due: Option<Due>) {
        self.duties.push((self.world.ledger.now(), due));
    }

    fn until_exposed(&self) {
        let since = self.world.ledger.now();
        eventually_blocking(ARRIVAL, "personal data", || {
            holds(
                self.exposures().iter().any(|it| *it > since),
                "none arrives",
            )
        });
    }

    /// Waits for five protected seconds with records, and with neither a match nor a gap.
    fn until_quiet(&self) {
        let since_ms = now_ms();
        eventually_blocking(3 * ARRIVAL, "a watched time", || {
            sleep(Duration::from_secs(1));
            // A partition without agents confirms its time only every ten seconds.
            let until_ms = count(&self.statement(json!({}))["period"]["completeMs"]) as u64;
            let leaks = self.statement(json!({"periodMs": 5_000, "untilMs": until_ms}));
            let is_clean = count(&leaks["total"]["examined"]) > 0
                && count(&leaks["total"]["matched"]) == 0
                && leaks["verdict"]["protection"] == PROTECTED;
            holds(
                is_clean && until_ms > since_ms + 5_000 && causes(&leaks).is_empty(),
                leaks,
            )
        });
    }

    fn restart_masked(&mut self) {
        let pod = &mut self.world.pods[0];
        pod.supervisor.stop();
        pod.resume();
    }

    fn forget_pod(&mut self) {
        self.world.pods[0].supervisor.kill();
        let cli = &self.world.site.cli;
        for agent in cli.json(&["agents", "list"])["agents"].as_array().unwrap() {
            cli.ok(&["agents", "forget", agent["uid"].as_str().unwrap(), "--yes"]);
        }
    }

    fn add_pattern(&mut self) {
        self.require(None);
        let mut overlay = self.shape.overlay(1);
        let patterns = &mut overlay["spec"]["sensitive"]["patterns"];
        let personal = std::mem::replace(
            &mut patterns[0],
            json!({"name": "badge", "regex": "EMP-[0-9]+", "examples": ["EMP-1"]}),
        );
        self.roll_out(&overlay);
        overlay["spec"]["sensitive"]["patterns"]
            .as_array_mut()
            .unwrap()
            .push(personal);
        let started = self.roll_out(&overlay);
        self.duties.push((started, Some(Due::NewRule)));
    }

    fn use_link(&mut self) {
        self.link.connect();
        self.world.pods[0].reroute(self.world.site.server.opamp, self.link.address);
    }

    fn until_shown(&self, text: &str) {
        eventually_blocking(3 * ARRIVAL, text, || {
            sleep(Duration::from_secs(1));
            let leaks = self.statement(json!({}));
            holds(leaks["verdict"].to_string().contains(text), leaks)
        });
    }

    fn leak_behind_cut_link(&mut self, pause: Duration) {
        self.use_link();
        self.until_quiet();
        self.require(Some(Due::NotProtected));
        self.link.cut();
        self.world.pods[0].supervisor.override_config(UNMASKED);
        self.world.pods[0].supervisor.kill_collector();
        self.until_exposed();

        // Long enough for its counts to be overdue.
        sleep(Duration::from_secs(12) + pause);
        self.link.connect();
        self.until_shown("can export without masking");
        self.restart_masked();
    }

    fn undo_and_roll_back(&self, pause: Duration) {
        let site = &self.world.site;
        let slow = json!({"waves": [{"size": "100%", "soak": "1h"}]});
        operator::apply(site, &super::configs::manifest("Plan", "slow", slow));
        site.cli
            .ok(&["rollout", "undo", OVERLAY, "--plan=slow", "--yes"]);
        self.until_exposed();
        sleep(pause);

        assert_eq!(site.cli.run(&["compliance"]).code, 9);
        site.cli.ok(&["rollout", "rollback", OVERLAY, "--wait"]);
    }

    fn play(&mut self, event: Event, pause: Duration) {
        println!(
            "{:6.1} s  {event:?} after {pause:?}",
            self.world.ledger.now().as_secs_f64()
        );
        self.require(Some(Due::Exposed));
        if !matches!(
            event,
            AddPattern | StartBeforeOffer | CutLink | RestoreHost | UndoOverlay
        ) {
            self.world.pods[0].supervisor.override_config(UNMASKED);
            self.world
                .site
                .cli
                .ok(&["agents", "restart", "direct-0", "--yes"]);
            self.until_exposed();
            sleep(pause);
        }
        match event {
            KillLeakingCollector => {
                self.world.pods[0].supervisor.allow_own_metrics();
                self.world.pods[0].supervisor.kill_collector();
            }
            KillMusterDuringLeak => {
                self.require(Some(Due::NotProtected));
                self.world.site.server.kill();
                sleep(pause);
                self.restart_masked();
                self.world.site.server.again();
            }
            ForgetLeakingPod => {
                self.forget_pod();
                self.world.pods[0].start_successor();
            }
            AddPattern => self.add_pattern(),
            CutLink => self.leak_behind_cut_link(pause),
            RestoreHost => {
                self.world.pods[0].supervisor.kill();
                sleep(pause);
                self.world.pods[0].restore(&self.snapshot);
            }
            UndoOverlay => self.undo_and_roll_back(pause),
            Backlog => {
                self.world.backend.set(Some(Fault::Unavailable));
                sleep(pause);
                self.restart_masked();
                sleep(Duration::from_secs(10));
                self.world.backend.set(None);
            }
            StartBeforeOffer => {
                self.world.pods[0].supervisor.stop();
                self.world.site.server.kill();
                self.world.pods[0].start_successor();
                self.until_exposed();
                sleep(pause);
                self.world.site.server.again();
            }
        }
        self.until_quiet();
    }

    fn check(&mut self) {
        let shown = count(&self.statement(json!({}))["total"]["matched"]);
        self.world.site.server.kill_and_restart();
        protection::check(&self.world.site, &self.world.ledger, |at| {
            self.duties.iter().rfind(|(from, _)| *from <= at)?.1
        });
        let total = self.statement(json!({}))["total"].take();
        let issued: usize = self
            .world
            .ledger
            .streams()
            .iter()
            .map(|it| it.records.len())
            .sum();
        assert!(
            count(&total["matched"]) == shown && count(&total["examined"]) <= issued,
            "{shown} of {issued}: {total:#}"
        );
    }
}

fn run(seed: u64) {
    let mut random = StdRng::seed_from_u64(seed);
    let first = seed as usize % EVENTS.len();
    let others = [&EVENTS[..first], &EVENTS[first + 1..]].concat();
    let events = [EVENTS[first], *others.choose(&mut random).unwrap()];
    let durable = events.iter().any(|it| matches!(it, Backlog)) || random.random_bool(0.3);
    let mut run = Run::start(durable, !seed.is_multiple_of(7));
    run.roll_out(&run.shape.overlay(1));
    run.until_quiet();
    for event in events {
        run.play(
            event,
            Duration::from_millis(random.random_range(500..6_000)),
        );
    }
    run.check();
}

super::seeds::twenty_seeds!(run);

#[test]
fn short_a_backlog_from_before_masking_is_not_verified_until_it_has_left() {
    let mut run = Run::start(true, true);
    run.world.backend.set(Some(Fault::Unavailable));
    sleep(Duration::from_secs(12));
    run.roll_out(&run.shape.overlay(1));
    let cli = &run.world.site.cli;
    let (leaks, certificate) = (
        cli.run(&["leaks"]),
        cli.ok(&["rollout", "certificate", OVERLAY, "-o", "wide"]),
    );
    assert!(
        leaks.code == 10
            && leaks
                .stdout
                .contains("its queue still holds earlier records"),
        "{leaks:#?}"
    );
    assert!(
        certificate.contains("queues held earlier records that may be unmasked"),
        "{certificate}"
    );
    let before = run.exposures().len();
    run.world.backend.set(None);
    run.until_quiet();
    assert!(run.exposures().len() > before);
    run.world.site.cli.ok(&["leaks", "--since=3s"]);
    run.until_shown("unknown-backlog-");
    run.duties = vec![(Time::ZERO, Some(Due::NotProtected))];
    run.check();
}

#[test]
fn a_backlog_from_out_of_scope_is_not_protected() {
    let mut run = Run::start(true, true);
    let mut excluding = run.shape.overlay(1);
    excluding["spec"]["exclude"] = json!([FAMILY]);
    run.roll_out(&excluding);
    run.world.backend.set(Some(Fault::Unavailable));
    sleep(Duration::from_secs(12));
    run.roll_out(&run.shape.overlay(1));

    let (before, recovered) = (run.exposures().len(), run.world.ledger.now());
    run.world.backend.set(None);
    run.until_quiet();
    assert!(run.exposures().len() > before);
    run.duties = vec![(recovered, Some(Due::NotProtected))];
    run.check();
}

#[test]
fn a_queue_from_before_masking_is_not_protected_when_it_is_opened_again() {
    let mut run = Run::start(true, true);
    let world = &run.world;
    let spare = Backend::start(
        "vendor",
        vec![FAMILY.into()],
        &world.runtime,
        world.ledger.clone(),
    );
    let first = run.shape.family(world.addresses, 2, None);
    let to_spare = Addresses {
        backend: spare.address,
        ..world.addresses
    };
    let second = run
        .shape
        .family(to_spare, 2, None)
        .to_string()
        .replace(r#"\"otlp_http\""#, r#"\"otlp_http/spare\""#);
    let deliver = |manifest: &Value| {
        operator::apply(&world.site, manifest);
        let preview = world.site.cli.json(&["preview", FAMILY]).to_string();
        let warns = preview.contains("opens a disk queue of exporter otlp_http again, on 1 agent");
        assert_eq!(warns, *manifest == first, "{preview}");
        world.site.cli.ok(&[
            "rollout",
            "start",
            FAMILY,
            "--plan=urgent",
            "--yes",
            "--wait",
        ]);
    };

    world.backend.set(Some(Fault::Unavailable));
    sleep(Duration::from_secs(12));
    deliver(&serde_json::from_str(&second).unwrap());
    world.backend.set(None);
    run.roll_out(&run.shape.overlay(1));
    run.until_quiet();

    let before = run.exposures().len();
    let reopened = world.ledger.now();
    deliver(&first);
    run.until_quiet();
    assert!(run.exposures().len() > before);
    run.until_shown("unknown-backlog-");
    run.duties.push((reopened, Some(Due::NotProtected)));
    run.check();
}

#[test]
fn short_a_quiet_run_with_a_rollout_has_no_incident_and_exact_counts() {
    let mut run = Run::start(false, true);
    run.roll_out(&run.shape.overlay(1));
    let rest = |run: &mut Run| {
        run.world.sources.clear();
        sleep(Duration::from_secs(6));
        run.world
            .ledger
            .streams()
            .iter()
            .flat_map(|it| &it.records)
            .map(|it| it.arrivals.len())
            .sum::<usize>()
    };
    let (before, since_ms) = (rest(&mut run), now_ms());
    run.world.ledger.streams().clear();
    run.world.sources = run.world.sources_of(&run.world.pods[0]);
    run.world.take(Step::new(Action::RollOut));
    let arrived = rest(&mut run);
    let leaks = run.statement(json!({"sinceMs": since_ms}));
    println!(
        "{arrived} records arrived after the first {before}: {}",
        leaks["period"]
    );
    assert_eq!(
        (
            count(&leaks["total"]["examined"]),
            count(&leaks["total"]["matched"])
        ),
        (arrived, 0)
    );
    assert!(
        arrived > 0
            && run.exposures().is_empty()
            && causes(&leaks) == ["no counts"]
            && leaks["verdict"]["protection"] == PROTECTED
            && leaks["verdict"]["protectedShare"] == 1.0,
        "{leaks:#}"
    );
}

#[test]
fn a_host_that_is_cut_off_before_masking_is_never_protected() {
    let mut run = Run::start(false, true);
    run.use_link();
    run.world.site.until("direct-0", "converged");
    run.until_exposed();
    run.link.cut();
    eventually_blocking(4 * ARRIVAL, "the host to be lost", || {
        sleep(Duration::from_secs(2));
        let lost = run.world.site.cli.json(&["agents", "list", "--state=lost"]);
        holds(lost["total"] == 1, lost)
    });

    operator::apply(&run.world.site, &run.shape.overlay(1));
    let preview = run.world.site.cli.json(&["preview", OVERLAY]);
    assert!(
        preview
            .to_string()
            .contains("1 lost agent, such as direct-0"),
        "{preview:#}"
    );
    run.duties = vec![(Time::ZERO, Some(Due::NotProtected))];
    run.roll_out(&run.shape.overlay(1));
    run.until_shown("unknown-silent-");
    run.until_exposed();

    run.link.connect();
    run.until_quiet();
    run.check();
}
