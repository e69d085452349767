//! Clients of the control API see one history, whatever happens to nodes: what they did and saw is checked by porcupine
//! (`tests/linearizable`, built here with Go).
//!
//! A family is a register: an apply writes its next revision, and to get it is to read the latest one. A rollout is a
//! small machine that pause, resume and halt move; the reason that it shows tells who has moved it last.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use proto::api::{ApplyRequest, GetFamilyRequest, Manifest, RolloutVerb};
use system_tests::apart::{Apart, GATEWAYS};
use system_tests::api::Api;
use system_tests::api::cause;
use system_tests::by_hand::node;
use system_tests::cluster::Cluster;
use system_tests::crowd::{Crowd, NODE, PATIENCE};
use system_tests::history::{History, Op, Outcome, Seen};
use system_tests::manifest::{config, family, role};
use system_tests::network::in_own_network;
use system_tests::process::{Signal, signal};
use system_tests::server::binary;
use system_tests::states::StateName;
use tokio::task::JoinHandle;
use tonic::{Code, Status};

const CLIENTS: usize = 8;
/// Beside them, of the one rollout.
const ORDERING: usize = 4;
const KEYS: usize = 5;
const RUN: Duration = Duration::from_secs(20);

/// Between two calls of a client: some hundred operations a key are enough to see, and quick to check.
const PAUSE: Duration = Duration::from_millis(50);

/// A client goes on when it has no answer within this. Shorter than a node is frozen, so that others go on meanwhile.
const CALL: Duration = Duration::from_secs(2);

/// The same for a verb, which waits until nothing contrary can be sent any more.
const VERB: Duration = Duration::from_secs(7);

/// Each verb must succeed more often than this.
const FEW_VERBS: usize = 1;

/// The same for reads and for writes.
const FEW_CALLS: usize = 50;

/// An operator at one of the gateways.
struct Client {
    number: usize,
    api: Api,
    history: History,
}

// === impl Client ===

impl Client {
    fn new(number: usize, gateway: SocketAddr, history: &History) -> Self {
        Client {
            number,
            api: Api::new(gateway),
            history: history.clone(),
        }
    }

    /// Reads and writes until then, every key in turn, never twice the same value.
    async fn run(self, until: Instant) {
        let has_enough = |op: &Op| self.history.count(*op, Outcome::Ok) > FEW_CALLS;
        for turn in 0.. {
            // On a busy machine, elections can take up most of the fixed time.
            let end = match [Op::Read, Op::Write].iter().all(has_enough) {
                true => until,
                false => until + RUN,
            };
            if Instant::now() >= end {
                return;
            }
            let key = (turn + self.number / 2) % KEYS;
            // Neighbours write the same key at the same time; in the next round they read it.
            if (turn + turn / KEYS + self.number / 4).is_multiple_of(2) {
                let value = format!("c{}-{turn}", self.number);
                self.record(Op::Write, key, self.write(key, value)).await;
            } else {
                self.record(Op::Read, key, self.read(key)).await;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn record(&self, op: Op, key: usize, call: impl Future<Output = (Outcome, Seen)>) {
        self.history.record(self.number, op, &name(key), call).await;
    }

    async fn write(&self, key: usize, value: String) -> (Outcome, Seen) {
        let yaml = family(
            &name(key),
            20 + i64::try_from(key).unwrap(),
            &[role(
                "agent",
                &format!("role = {}", name(key)),
                &config(&value),
            )],
        );
        let request = ApplyRequest {
            manifests: vec![Manifest {
                path: "history.yaml".to_owned(),
                yaml,
                ..Manifest::default()
            }],
            note: value.clone(),
            idempotency_key: value.clone(),
            ..ApplyRequest::default()
        };
        let mut families = self.api.families.clone();
        let answer = tokio::time::timeout(CALL, families.apply(request)).await;
        let (outcome, version) = match answer {
            Err(_) => (Outcome::Unknown, 0),
            Ok(Err(status)) => (not_stored(&status), 0),
            Ok(Ok(answer)) => (Outcome::Ok, answer.into_inner().results[0].revision),
        };
        (outcome, Seen { version, value })
    }

    async fn read(&self, key: usize) -> (Outcome, Seen) {
        let request = GetFamilyRequest {
            name: name(key),
            revision: 0,
        };
        let mut families = self.api.families.clone();
        let answer = tokio::time::timeout(CALL, families.get_family(request)).await;
        match answer {
            Ok(Ok(answer)) => {
                let latest = answer.into_inner().revision.unwrap();
                let seen = Seen {
                    version: latest.number,
                    value: latest.note,
                };
                (Outcome::Ok, seen)
            }
            Ok(Err(status)) if status.code() == Code::NotFound => (Outcome::Ok, Seen::default()),
            _ => (Outcome::Unknown, Seen::default()),
        }
    }

    /// Orders the rollout about until then, and looks at it after each order.
    async fn run_verbs(self, rollout: String, until: Instant) {
        let verbs = [Op::Pause, Op::Resume, Op::Halt, Op::Pause, Op::Resume];
        for (turn, verb) in verbs.into_iter().cycle().enumerate().skip(self.number) {
            // A verb takes seconds and clients undo each other's, so a fixed time can pass with too few of one kind.
            let has_enough = |verb: &Op| self.history.count(*verb, Outcome::Ok) > FEW_VERBS;
            let end = match verbs.iter().all(has_enough) {
                true => until,
                false => until + RUN,
            };
            if Instant::now() >= end {
                return;
            }
            self.order(&rollout, verb, format!("c{}-{turn}", self.number))
                .await;
            self.history
                .record(self.number, Op::Read, &rollout, self.look(&rollout))
                .await;
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn order(&self, rollout: &str, verb: Op, value: String) -> Outcome {
        let request = RolloutVerb {
            id: rollout.to_owned(),
            reason: value.clone(),
            idempotency_key: value.clone(),
            ..RolloutVerb::default()
        };
        let mut rollouts = self.api.rollouts.clone();
        let answer = async {
            match verb {
                Op::Pause => rollouts.pause_rollout(request).await,
                Op::Resume => rollouts.resume_rollout(request).await,
                Op::Halt => rollouts.halt_rollout(request).await,
                Op::Read | Op::Write => panic!("{verb:?} is no verb"),
            }
        };
        let call = async {
            let outcome = match tokio::time::timeout(VERB, answer).await {
                Err(_) => Outcome::Unknown,
                Ok(Err(status)) if status.code() == Code::FailedPrecondition => Outcome::Impossible,
                Ok(Err(status)) => not_stored(&status),
                Ok(Ok(_)) => Outcome::Ok,
            };
            (outcome, Seen { version: 0, value })
        };
        self.history
            .record(self.number, verb, rollout, Box::pin(call))
            .await
    }

    async fn look(&self, rollout: &str) -> (Outcome, Seen) {
        let Ok(Ok(seen)) = tokio::time::timeout(CALL, self.api.try_rollout(rollout)).await else {
            return (Outcome::Unknown, Seen::default());
        };
        let reason = &cause(&seen).detail;
        let value = format!("{}: {reason}", seen.state_name());
        (Outcome::Ok, Seen { version: 0, value })
    }
}

fn name(key: usize) -> String {
    format!("family-{key}")
}

/// What is known of a write that was not answered as stored. Whoever is told that nothing has happened believes it.
fn not_stored(status: &Status) -> Outcome {
    let nothing = ["nothing has happened", "nothing was stored"];
    match status.code() {
        Code::Aborted => Outcome::Refused,
        Code::Unavailable if nothing.iter().any(|n| status.message().contains(n)) => {
            Outcome::Refused
        }
        Code::Unavailable
        | Code::Unknown
        | Code::Internal
        | Code::Cancelled
        | Code::DeadlineExceeded => Outcome::Unknown,
        _ => panic!("a write is refused: {status}"),
    }
}

/// Builds the checker; Go keeps what it has built.
fn checker() -> PathBuf {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("linearizable");
    let program = Path::new(env!("CARGO_TARGET_TMPDIR")).join("linearizable");
    // The caller's Go settings must not change what is built.
    let built = Command::new("go")
        .args(["build", "-mod=readonly", "-trimpath", "-o"])
        .arg(&program)
        .arg(".")
        .current_dir(source)
        .env("CGO_ENABLED", "0")
        .env("GOWORK", "off")
        .env("GOFLAGS", "-buildvcs=false")
        .status();
    let built = built.expect("Go builds the checker: `scripts/setup interop` says how to get it");
    assert!(built.success(), "go build in tests/linearizable: {built}");
    program
}

/// Clients at all of these gateways for the time of a run, and a rollout of what the crowd has stored: it soaks for longer.
async fn clients(
    crowd: &Crowd,
    gateways: &[SocketAddr],
    history: &History,
    run: Duration,
) -> Vec<JoinHandle<()>> {
    let client = |number: usize| Client::new(number, gateways[number % gateways.len()], history);
    let rollout = crowd.api.start("edge", "canary").await.unwrap().id;
    crowd.converge(&rollout, 1).await;
    // From here on the checker knows where it stands.
    let paused = client(0)
        .order(&rollout, Op::Pause, "first".to_owned())
        .await;
    assert_eq!(paused, Outcome::Ok);
    let until = Instant::now() + run;
    let run = |number| match number < CLIENTS {
        true => tokio::spawn(client(number).run(until)),
        false => tokio::spawn(client(number).run_verbs(rollout.clone(), until)),
    };
    (0..CLIENTS + ORDERING).map(run).collect()
}

/// Waits for the clients' end, and has what they saw checked.
async fn is_one_history(clients: Vec<JoinHandle<()>>, history: &History, checker: &Path) {
    for client in clients {
        client.await.unwrap();
    }
    let verbs = [Op::Pause, Op::Resume, Op::Halt].map(|verb| (verb, FEW_VERBS));
    let calls = [Op::Read, Op::Write].map(|op| (op, FEW_CALLS));
    for (op, few) in calls.into_iter().chain(verbs) {
        let done = history.count(op, Outcome::Ok);
        assert!(done > few, "{done} × {op:?}: too few to show anything");
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    history.write(file.path()).unwrap();
    let checked = Command::new(checker).arg(file.path()).output().unwrap();
    let said = String::from_utf8_lossy(&checked.stdout);
    assert!(
        checked.status.success(),
        "{said}{}",
        String::from_utf8_lossy(&checked.stderr)
    );
    println!("{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_at_all_gateways_see_one_history_while_leaders_are_killed_and_frozen() {
    let checker = checker();
    let cluster = Cluster::start(&NODE, &[]);
    let gateways = cluster.described().gateways;
    let gateways: Vec<SocketAddr> = gateways.iter().map(|gateway| gateway.api).collect();
    let history = History::default();
    let crowd = Crowd::of(2, cluster.http_urls(), gateways[0]).await;
    crowd.store(&cluster.write("edge.yaml", ""), "one").await;
    let clients = clients(&crowd, &gateways, &history, RUN).await;

    tokio::time::sleep(RUN / 6).await; // the run is about time: some of it before, between and after
    let killed = cluster.leader("control", PATIENCE).await;
    assert!(signal(killed, Signal::KILL));
    tokio::time::sleep(RUN / 4).await;
    let frozen = cluster.leader("control", PATIENCE).await;
    assert!(signal(frozen, Signal::STOP));
    // Longer than lease and election: it wakes believing that it leads, while another one does.
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert!(signal(frozen, Signal::CONT));
    is_one_history(clients, &history, &checker).await;
    crowd.fleet.stop().await;
    cluster.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_see_one_history_while_a_dead_node_and_a_wiped_one_are_replaced() {
    let checker = checker();
    let (mut cluster, crowd) = super::repair::with_a_spare(2, &[]).await;
    let history = History::default();
    crowd.store(&cluster.path("edge.yaml"), "one").await;
    let gateways = ["gateway-1", "gateway-2"].map(|it| cluster.address(it));
    let clients = clients(&crowd, &gateways, &history, 3 * RUN).await;

    let killed = crowd.api.leader("control", PATIENCE).await;
    let mut voters = Vec::from_iter((1..=4).filter(|it| *it != killed));
    let began = Instant::now();
    cluster.kill(&node(killed));
    crowd.is_voted_by(&voters).await;
    println!("a dead node was replaced in {:.1?}", began.elapsed());

    let wiped = crowd.api.leader("control", PATIENCE).await;
    voters.retain(|it| *it != wiped);
    voters.push(wiped + 100);
    let began = Instant::now();
    cluster.kill(&node(wiped));
    std::fs::remove_dir_all(cluster.path(&node(wiped))).unwrap();
    cluster.again(&node(wiped), &binary());
    crowd.is_voted_by(&voters).await;
    println!("a wiped node was replaced in {:.1?}", began.elapsed());

    assert!(!clients.iter().any(JoinHandle::is_finished));
    is_one_history(clients, &history, &checker).await;
    crowd.assert_audit_verifies();
    crowd.fleet.stop().await;
}

#[test]
fn clients_see_one_history_while_leaders_are_cut_off_from_the_others_and_not_from_gateways() {
    let checker = checker();
    in_own_network(async move {
        cut_off_leaders(Apart::of(2).await, &checker).await;
    });
}

#[test]
fn clients_see_one_history_while_control_leaders_without_partitions_are_cut_off() {
    let checker = checker();
    in_own_network(async move {
        cut_off_leaders(Apart::with_dedicated_control(2).await, &checker).await;
    });
}

async fn cut_off_leaders(scene: Apart, checker: &Path) {
    let history = History::default();
    scene.store("one").await;
    let clients = clients(&scene, &GATEWAYS.map(Apart::api), &history, RUN).await;
    tokio::time::sleep(RUN / 6).await; // as above
    // Who asks it reads what was true before, unless it knows that it may not answer. First nobody hears it, then it
    // hears nobody, then both.
    for (heard, hears) in [(false, true), (true, false), (false, false)] {
        let alone = scene.leader("control").await;
        for other in scene.others(alone) {
            if !heard {
                scene.network.cut(alone, other);
            }
            if !hears {
                scene.network.cut(other, alone);
            }
        }
        tokio::time::sleep(RUN / 6).await;
        for other in scene.others(alone) {
            if !heard {
                scene.network.heal(alone, other);
            }
            if !hears {
                scene.network.heal(other, alone);
            }
        }
    }
    is_one_history(clients, &history, checker).await;
    scene.stop().await;
}
