//! Random fleets, failures, kills and operators; after each event the invariants of the design hold.
//!
//! `MUSTER_SIM_SEED=n` repeats one run, and with `MUSTER_SIM_AGENT=n` it tells what happened to that agent.
//! A failure prints its seed.
//! Invariant 5 (no needless request for full state) is about messages, which the domain does not have.

mod chaos;
mod invariants;
mod ownership;
mod room;

use crate::seeds::{number, seeds};
use crate::world::{Event, Id, World};
use chaos::Chaos;
use invariants::Checker;

/// Ticks of trouble in one run, and ticks to settle afterwards.
const TROUBLE: u64 = 900;
const SETTLE: u64 = 400;

/// Says by which seed a panic can be repeated.
struct Seed(u64);

impl Drop for Seed {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("repeat with MUSTER_SIM_SEED={}", self.0);
        }
    }
}

#[test]
fn invariants_hold_after_each_event_whatever_happens() {
    if let Some(seed) = number("MUSTER_SIM_SEED") {
        run(seed);
        return;
    }
    let mut total = Total::default();
    for seed in seeds(40) {
        total.add(&run(seed));
    }
    println!("{total:?}");
    assert!(total.completed > 0 && total.rolled_back > 0, "{total:?}");
    let happened = [
        total.inherited,
        total.taken,
        total.given_back,
        total.left_where_put,
        total.granted,
        total.kept_from_a_list,
        total.words_taken_back,
        total.by_policy,
        total.renamed,
        total.limited,
        total.limited_in_the_dark,
        total.limited_by_waves,
        total.full_waves,
        total.quotas_late,
        total.quotas_stale,
        total.counts_late,
        total.counts_refused,
    ];
    assert!(happened.iter().all(|times| *times > 0), "{total:?}");
}

/// What a simulation has seen: a run in which nothing happens proves nothing.
#[derive(Debug, Default)]
struct Total {
    ticks: u64,
    offers: u64,
    started: u64,
    completed: u64,
    rolled_back: u64,
    stopped: u64,
    superseded: u64,
    /// By tick: members that failed under the rollout that theirs replaces.
    inherited: u64,
    taken: u64,
    on_two_lists: u64,
    given_back: u64,
    left_where_put: u64,
    granted: u64,
    kept_from_a_list: u64,
    words_taken_back: u64,
    by_policy: u64,
    late_given_back: u64,
    renamed: u64,
    limited: u64,
    limited_in_the_dark: u64,
    beside_a_way_back: u64,
    limited_by_waves: u64,
    full_waves: u64,
    quotas_late: u64,
    quotas_stale: u64,
    counts_late: u64,
    counts_refused: u64,
}

impl Total {
    fn add(&mut self, other: &Total) {
        self.ticks += other.ticks;
        self.offers += other.offers;
        self.started += other.started;
        self.completed += other.completed;
        self.rolled_back += other.rolled_back;
        self.stopped += other.stopped;
        self.superseded += other.superseded;
        self.inherited += other.inherited;
        self.taken += other.taken;
        self.on_two_lists += other.on_two_lists;
        self.given_back += other.given_back;
        self.left_where_put += other.left_where_put;
        self.granted += other.granted;
        self.kept_from_a_list += other.kept_from_a_list;
        self.words_taken_back += other.words_taken_back;
        self.by_policy += other.by_policy;
        self.late_given_back += other.late_given_back;
        self.renamed += other.renamed;
        self.limited += other.limited;
        self.limited_in_the_dark += other.limited_in_the_dark;
        self.beside_a_way_back += other.beside_a_way_back;
        self.limited_by_waves += other.limited_by_waves;
        self.full_waves += other.full_waves;
        self.quotas_late += other.quotas_late;
        self.quotas_stale += other.quotas_stale;
        self.counts_late += other.counts_late;
        self.counts_refused += other.counts_refused;
    }
}

/// What has happened to this agent, and to rollouts.
fn tell(world: &World, tick: u64, agent: Id) {
    let labels = world.agents.get(&agent).map(|agent| &agent.labels);
    for event in &world.events {
        let concerns = match event {
            Event::Offered { agent: of, .. }
            | Event::Answered { agent: of, .. }
            | Event::Retried { agent: of }
            | Event::Adopted { agent: of, .. }
            | Event::Resolved { agent: of, .. } => *of == agent,
            Event::Planned { .. } => false,
            Event::Moved { .. } => true,
        };
        if concerns {
            eprintln!("{tick} {event:?} {labels:?}");
        }
    }
}

fn run(seed: u64) -> Total {
    let told = number("MUSTER_SIM_AGENT").and_then(|id| Id::try_from(id).ok());
    let guard = Seed(seed);
    let mut chaos = Chaos::new(seed);
    let mut checker = Checker::default();
    let mut total = Total::default();
    for tick in 0..TROUBLE + SETTLE {
        match tick {
            ..TROUBLE => chaos.trouble(),
            TROUBLE => chaos.calm(),
            _ => {}
        }
        chaos.world.tick();
        if let Some(agent) = told {
            tell(&chaos.world, tick, agent);
        }
        if let Err(broken) = checker.check(&mut chaos.world, &mut total) {
            panic!("seed {seed}, tick {tick}: {broken}");
        }
    }
    checker
        .settled(&chaos.world)
        .unwrap_or_else(|broken| panic!("seed {seed}: {broken}"));
    total.ticks += TROUBLE + SETTLE;
    let heard = &chaos.world.rooms.heard;
    total.quotas_late += heard.late;
    total.quotas_stale += heard.stale;
    total.counts_late += heard.counts;
    total.counts_refused += heard.old_counts;
    drop(guard);
    total
}
