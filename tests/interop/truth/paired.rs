//! Two collectors get the same records, faults and change. The one with `durability` must not deliver less.
//!
//! There are ten seeded schedules, each with an outage and a rollout. The schedules add large records, 12,000 small
//! requests, partial rejections, a full queue or a second backend that stays down. One runs on a cluster, and kills its
//! control leader during the rollout.
//!
//! With `durability`, at least as many records must arrive, including every accepted one that arrives without it. The
//! only exception is a dead backend's full queue, which the preview must name as `coupled`.

mod schedule;
mod twin;

use std::net::SocketAddr;
use std::thread::sleep;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use serde_json::{Value, json};
use system_tests::cli::Cli;
use system_tests::cluster::Cluster;
use system_tests::server::Server;
use system_tests::states::StateName;
use tokio::runtime::Runtime;

use self::schedule::{Load, Queue, Schedule};
use self::twin::{ARCHIVE, DURABLE, Twin};
use super::backend::Fault;
use super::configs::{PLAN, manifest};
use super::ledger::Record;
use crate::fleet::{ROLLOUT, watch};
use crate::peers::Home;

const TICK: Duration = Duration::from_millis(200);
/// Longer than a file receiver's longest pause between retries.
const DRAIN: Duration = Duration::from_secs(50);

super::seeds::twenty_seeds! {
    run: seed_01 seed_02 seed_03 seed_04 seed_05 seed_06 seed_07 seed_08 seed_09 seed_10
}

fn run(seed: u64) {
    let (schedule, random) = Schedule::seeded(seed);
    println!("{schedule:?}");
    let runtime = Runtime::new().unwrap();
    if schedule.fails_over {
        let cluster = Cluster::start(&[], &[]);
        let opamp = cluster.described().gateways[0].opamp;
        Pair::start(schedule, random, &cluster.cli(), opamp, &runtime)
            .play(|| cluster.kill(runtime.block_on(cluster.leader("control", ROLLOUT))));
    } else {
        let server = Server::start(&[]);
        Pair::start(schedule, random, &server.cli(), server.opamp, &runtime).play(|| ());
    }
}

struct Pair {
    /// Without `durability`, and with it.
    twins: [Twin; 2],
    schedule: Schedule,
    random: StdRng,
    cli: Cli,
    home: Home,
}

impl Pair {
    fn start(
        schedule: Schedule,
        random: StdRng,
        cli: &Cli,
        opamp: SocketAddr,
        runtime: &Runtime,
    ) -> Self {
        let (cli, home) = (cli.with_patience(ROLLOUT), Home::new());
        let endpoint = format!("ws://{opamp}/v1/opamp");
        let twins =
            ["plain", DURABLE].map(|name| Twin::start(name, &cli, &endpoint, &home, runtime));
        let pair = Pair {
            twins,
            schedule,
            random,
            cli,
            home,
        };
        let plan = json!({"waves": [{"size": "100%", "soak": "1s"}], "drainTimeout": "3s"});
        pair.apply(&manifest("Plan", PLAN, plan));
        pair
    }

    fn play(mut self, during_change: impl FnOnce()) {
        self.store(1);
        let preview = self.cli.json(&["preview", DURABLE, "--plan", PLAN]);
        for id in self.roll_out() {
            watch(&self.cli, &id).completed();
        }
        self.store(2);
        self.set_outage(false);
        self.ticks(10, Load::Usual);
        self.set_outage(true);
        self.ticks(self.schedule.outage_ticks, self.schedule.load);
        if !self.schedule.changes_in_outage {
            self.set_outage(false);
            self.drain();
        }
        self.change(during_change);
        self.drain();
        self.check(&preview);
    }

    fn apply(&self, manifest: &Value) {
        let path = self.home.path().join("manifest.yaml");
        std::fs::write(&path, manifest.to_string()).unwrap();
        self.cli.apply(&path);
    }

    fn store(&self, edition: usize) {
        for twin in &self.twins {
            self.apply(&twin.family(&self.schedule, edition));
        }
    }

    fn roll_out(&self) -> [String; 2] {
        self.twins.each_ref().map(|twin| {
            let started = self
                .cli
                .json(&["rollout", "start", twin.name, "--plan", PLAN, "--yes"]);
            started["id"].as_str().unwrap().to_owned()
        })
    }

    fn set_outage(&self, is_down: bool) {
        let usual = self
            .schedule
            .rejects_in_part
            .then_some(Fault::PartlyRejected);
        for twin in &self.twins {
            twin.vendor
                .set(is_down.then_some(Fault::Unavailable).or(usual));
        }
    }

    fn ticks(&mut self, count: usize, load: Load) {
        for _ in 0..count {
            let requests = load.requests(&mut self.random);
            for twin in &self.twins {
                requests.iter().for_each(|it| twin.send(it));
                twin.write_lines();
            }
            sleep(TICK);
        }
    }

    fn send_until(&mut self, what: &str, is_done: impl Fn(&Self) -> bool) {
        let started = Instant::now();
        while !is_done(self) {
            assert!(
                started.elapsed() < ROLLOUT,
                "waited too long for {what}: {}",
                self.cli.ok(&["rollout", "list"])
            );
            self.ticks(10, Load::Usual);
        }
    }

    /// An outage ends once both collectors have restarted.
    fn change(&mut self, meanwhile: impl FnOnce()) {
        let before = self.twins.each_ref().map(|it| it.supervisor.collector());
        let ids = self.roll_out();
        meanwhile();
        self.send_until("both restarts", |pair| {
            let mut twins = pair.twins.iter().zip(before);
            twins.all(|(twin, old)| twin.supervisor.collector() != old)
        });
        self.set_outage(false);
        for id in &ids {
            self.send_until("the rollout's end", |pair| {
                let rollout = pair.cli.json(&["rollout", "get", id]);
                rollout.state_name() == "completed" || rollout.state_name() == "rolled back"
            });
            println!("{}", self.cli.ok(&["rollout", "get", id]));
        }
    }

    /// Whether the dead backend's queue fills, with no processor before it.
    fn is_held_up(&self) -> bool {
        self.schedule.archive == Some(Queue::Small)
    }

    /// What has not arrived by then counts as missing.
    fn drain(&mut self) {
        self.ticks(15, Load::Usual);
        let started = Instant::now();
        while !self.is_held_up()
            && !self.twins.iter().all(Twin::has_caught_up)
            && started.elapsed() < DRAIN
        {
            sleep(TICK);
        }
        // A request that waits for its retry can be overtaken.
        sleep(10 * TICK);
    }

    fn check(&self, preview: &Value) {
        let [plain, durable] = self.twins.each_ref().map(Twin::records);
        let arrived = |it: &Record| !it.arrivals.is_empty();
        let [without, with] =
            [&plain, &durable].map(|all| all.iter().filter(|it| arrived(it)).count());
        // What `durability` saves elsewhere must not hide an accepted record that only it loses.
        let only_without = (plain.iter().zip(&durable))
            .filter(|(plain, durable)| {
                arrived(plain) && durable.accepted.is_some() && !arrived(durable)
            })
            .count();
        let sent = plain.len();
        println!(
            "| {sent} sent; {without} arrived without durability and {with} with it; {only_without} only without"
        );
        assert!(without > 0, "there is nothing to compare");
        if self.is_held_up() {
            let risks = preview["restart_risks"].as_array().unwrap();
            let says_why = |it: &Value| it["kind"] == "coupled" && it["component"] == ARCHIVE;
            assert!(risks.iter().any(says_why), "{risks:#?}");
        } else {
            assert!(
                with >= without && only_without == 0,
                "durability delivered less"
            );
        }
    }
}
