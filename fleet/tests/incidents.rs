//! Random incidents: what operators do to a family within an hour, while hosts come, sleep and wake. Whatever it is, an agent
//! that belongs to the family is moved by a wave, by a way back or by a word that names it, and by nothing else; what was
//! taken back is given to nobody; and no agent sends what its gateways do not take.
//!
//! `MUSTER_SIM_SEED=n` repeats one, and tells it.

mod acts;
mod rules;

use std::collections::{BTreeMap, BTreeSet};

use fleet::rollout::PlanSpec;
use fleet::waves::{Size, WHOLE};

use crate::random::Random;
use crate::seeds::{number, seeds};
use crate::world::{Id, TICK_MS, World};
use acts::wave;

const WEB: &str = "web";
/// Takes some agents of the other.
const OPS: &str = "ops";

struct Incident {
    world: World,
    random: Random,
    next_id: Id,
    /// Who gets something once that belongs to no wave: it was away when others got it, say.
    owed: BTreeSet<Id>,
    /// Whom a person has set apart from its role: by a pin, another label, or an order to stop.
    apart: BTreeSet<Id>,
    /// By family: revisions that were taken back, or that a person has led it away from.
    bad: BTreeSet<(String, u64)>,
    /// How often each agent was sent something since the last act.
    sent: BTreeMap<Id, u32>,
    told: bool,
}

#[test]
fn an_agent_is_moved_by_waves_and_ways_back_only_and_nobody_gets_what_was_taken_back() {
    if let Some(seed) = number("MUSTER_SIM_SEED") {
        if let Err(broken) = Incident::new(seed, true).run() {
            panic!("{broken}");
        }
        return;
    }
    for seed in seeds(100) {
        if let Err(why) = Incident::new(seed, false).run() {
            panic!("MUSTER_SIM_SEED={seed}: {why}");
        }
    }
}

impl Incident {
    fn new(seed: u64, told: bool) -> Self {
        let mut incident = Incident {
            world: World::new(),
            random: Random::new(seed),
            next_id: 1,
            owed: BTreeSet::new(),
            apart: BTreeSet::new(),
            bad: BTreeSet::new(),
            sent: BTreeMap::new(),
            told,
        };
        incident.found();
        incident
    }

    fn run(mut self) -> Result<(), String> {
        let quick = PlanSpec::of(vec![
            wave(Size::Count(1), 10),
            wave(Size::Percent(WHOLE), 10),
        ]);
        for _ in 0..1 + self.random.below(3) {
            self.start(WEB, quick.clone(), None);
            self.wait(300)?;
        }
        for _ in 0..4 + self.random.below(6) {
            self.act();
            let seconds = self.random.pick(&[15, 45, 60, 180]).unwrap_or(15);
            self.wait(seconds)?;
        }
        Ok(())
    }

    fn tell(&self, what: &str) {
        if self.told {
            println!("{:>5} s {what}", self.world.now_ms / 1000);
        }
    }

    fn wait(&mut self, seconds: u64) -> Result<(), String> {
        for _ in 0..seconds * 1000 / TICK_MS {
            self.world.tick();
            for event in std::mem::take(&mut self.world.events) {
                self.check(&event)?;
            }
        }
        Ok(())
    }
}
