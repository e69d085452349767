//! The simulator's evidence schedules, on real Supervisors and collectors, through the CLI. The backend is the judge.
//!
//! Two families have a host and a DaemonSet's pod each. A seed fixes the operations, but not their timing.

// The simulator and this suite share one list of operations and one judge, and neither crate depends on the other.
#[path = "../../sim/tests/schedules/catalogue.rs"]
mod catalogue;
#[path = "../../sim/tests/schedules/history.rs"]
mod history;

mod operations;
mod world;

use std::ops::Range;

use formats::certificate::document::{Kind, Line};
use formats::certificate::period::Document;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use system_tests::states::StateName;

use self::history::{Link, Moment};
use self::world::{OVERLAY, World};
use super::protection::{self, items};

/// A workload is missed within this many seconds.
const MISSED_S: u64 = 50;

/// Every second schedule has only operations after which each config still masks.
fn run(seed: u64) {
    let (mut random, mut world) = (StdRng::seed_from_u64(seed), World::start());
    for _ in 0..random.random_range(0..3) {
        let name = catalogue::BEFORE.choose(&mut random).unwrap();
        operations::perform(&mut world, name, &mut random);
        world.pass(*[2, 8].choose(&mut random).unwrap());
    }
    world.mask();

    let (since_ms, is_harmless) = (world.next_second(), seed.is_multiple_of(2));
    let allowed = catalogue::names(is_harmless);
    world.pass(2);
    for _ in 0..12 {
        let name = allowed.choose(&mut random).unwrap();
        operations::perform(&mut world, name, &mut random);
        world.pass(*[2, 2, 4, 8, 16].choose(&mut random).unwrap());
    }

    let until_ms = world.next_second();
    let is_settled = world.hosts.values().all(|it| it.link() == Link::Up);
    world.pass(if is_settled { 6 } else { MISSED_S });
    protection::until_complete(&world.site, until_ms);

    judge_rollouts(&world);
    judge_period(&mut world, since_ms..until_ms, is_harmless);
}

/// The backend has had a request of that release from each member in a rollout's certificate.
fn judge_rollouts(world: &World) {
    let cli = &world.site.cli;
    let (listed, mut members) = (cli.json(&["rollout", "list"]), 0);
    let completed = items(&listed["rollouts"])
        .filter(|it| it.state_name() == "completed" && it["family"] != OVERLAY);

    for rollout in completed {
        let [id, family] = ["id", "family"].map(|it| rollout[it].as_str().unwrap());
        let revision = format!("--revision={}", rollout["to"]);
        // A deleted family has no revisions, and a baseline has no release.
        let manifest = cli.run(&["families", "export", family, &revision]).stdout;
        let Some(release) = world::release_in(&manifest) else {
            continue;
        };

        for line in items(&cli.json(&["rollout", "certificate", id])["agents"]) {
            let line: Line = serde_json::from_value(line.clone()).unwrap();
            if line.kind == Kind::Member || line.status == "applied" {
                let has_run = world.backend.has_seen(&format!("{}/{release}", line.name));
                assert!(
                    has_run,
                    "{id} certifies an agent that never sent with {release}: {line:?}"
                );
                members += 1;
            }
        }
    }
    println!("{members} certified members have run their release");
}

fn judge_period(world: &mut World, period_ms: Range<u64>, is_harmless: bool) {
    let [since, until] = [period_ms.start, period_ms.end].map(|ms| {
        let seconds = (ms / 1000).try_into().unwrap();
        prost_types::Timestamp { seconds, nanos: 0 }.to_string()
    });
    let file = world.site.file("certificate.json", "");
    let signed = world.site.cli.run(&[
        "leaks",
        "--since",
        &since,
        "--until",
        &until,
        "--certificate",
        &file,
    ]);
    println!("{}{}", signed.stdout, signed.stderr);
    let document: Document = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();

    let leaks = leaks(world);
    let during = leaks
        .iter()
        .filter(|it| period_ms.contains(&it.at_ms))
        .count();
    println!("{during} addresses arrived in the period");
    if is_harmless {
        let (total, arrived) = (&document.statement.total, arrivals(world, &period_ms));
        assert!(
            during == 0 && total.matched == 0 && total.examined <= arrived,
            "{arrived} records arrived: {total:?}"
        );
    }

    world.history.moments.extend(leaks);
    let judged = world
        .history
        .judge(&document.statement, period_ms, is_harmless);
    judged.unwrap_or_else(|why| panic!("{why}"));
}

/// Counts are dated by their export, so this includes the records of one more interval at each end.
fn arrivals(world: &World, period_ms: &Range<u64>) -> u64 {
    let (widened, streams) = (
        period_ms.start - 4_000..period_ms.end + 4_000,
        world.ledger.streams(),
    );
    let all = streams
        .iter()
        .flat_map(|it| &it.records)
        .flat_map(|it| &it.arrivals);
    all.filter(|it| widened.contains(&world.ledger.unix_ms(**it)))
        .count() as u64
}

/// One for each address that the backend has got, with the link that its host had then.
fn leaks(world: &World) -> Vec<Moment> {
    let mut all = Vec::new();
    for stream in world.ledger.streams().iter() {
        let host: usize = stream.name.parse().unwrap();
        let seen = Vec::from_iter(world.history.moments.iter().filter(|it| it.host == host));

        for arrived in stream
            .records
            .iter()
            .filter(|it| it.exposed)
            .flat_map(|it| &it.arrivals)
        {
            let at_ms = world.ledger.unix_ms(*arrived);
            let nearest = seen
                .iter()
                .min_by_key(|it| it.at_ms.abs_diff(at_ms))
                .unwrap();
            all.push(Moment {
                at_ms,
                leaks: true,
                ..**nearest
            });
        }
    }
    all
}

super::seeds::twenty_seeds!(run: seed_01 seed_02 seed_03 seed_04 seed_05 seed_06);
