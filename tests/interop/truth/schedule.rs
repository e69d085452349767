//! The steps of a run, and their choice by a seed. A seed fixes the steps, but not the processes' timing.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};

use super::backend::Fault;
use super::configs::{Mistake, Shape, Tail};
use super::sources::Traffic;

const STEPS: usize = 3;

/// Taken in turn, so that a few seeds cover them all.
const FAULTS: [Option<Fault>; 7] = [
    Some(Fault::Unavailable),
    Some(Fault::Slow),
    Some(Fault::Unavailable),
    Some(Fault::Unauthorized),
    None,
    Some(Fault::Unavailable),
    Some(Fault::SpansRefused),
];

/// One change by Muster, and the trouble around it. Times are in seconds.
#[derive(Clone, Copy, Debug)]
pub struct Step {
    pub action: Action,
    /// How long traffic runs, and the outage lasts, before the change starts.
    pub lead: u64,
    pub outage: Option<(Fault, Until)>,
    /// With its time after the start of the change.
    pub upset: Option<(Upset, u64)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    RollOut,
    RollOutWith(Mistake),
    /// `rollout rollback`, as soon as a collector has restarted.
    RollOutAndUndo,
    /// `rollout back` to the first revision.
    GoBack,
    Mask,
}

#[derive(Clone, Copy, Debug)]
pub enum Until {
    /// After the start of the change.
    Seconds(u64),
    /// Until a collector that exports to the backend has ended.
    Restart,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Upset {
    /// The first pod of the role `direct`.
    ReplacePod,
    KillMuster,
}

impl Step {
    /// Its lead covers four export intervals, so that Muster can see the state of the queues.
    pub const fn new(action: Action) -> Self {
        Step {
            action,
            lead: 9,
            outage: None,
            upset: None,
        }
    }

    pub const fn during(self, fault: Fault, until: Until) -> Self {
        Step {
            outage: Some((fault, until)),
            ..self
        }
    }

    pub fn fault(&self) -> Option<Fault> {
        self.outage.map(|(fault, _)| fault)
    }

    pub fn is_mistake(&self) -> bool {
        matches!(self.action, Action::RollOutWith(_))
    }

    pub fn is_quiet(&self) -> bool {
        self.outage.is_none() && self.upset.is_none() && !self.is_mistake()
    }
}

pub fn seeded(seed: u64) -> (Shape, Vec<Step>) {
    let (stock, native) = (seed.is_multiple_of(5), matches!(seed % 5, 1 | 2));
    let shape = Shape {
        direct: &["direct-0", "direct-1"],
        chain: Some([Tail::Stored, Tail::End, Tail::Beginning][seed as usize % 3]),
        logs: Some(Traffic::steady(50)),
        spans: Some(Traffic::steady(10)),
        durable: seed.is_multiple_of(4),
        sensitive: stock || native,
        native,
        drain_timeout: Some(8),
        // A Supervisor gives a collector 10 s to drain to a slow backend, and that counts towards this timeout.
        apply_timeout: if stock { 20 } else { 14 },
        ..Shape::ONE_POD
    };
    let mut random = StdRng::seed_from_u64(seed);
    let mut steps: Vec<Step> = Vec::new();
    for n in 0..STEPS {
        let fault = FAULTS[(seed as usize * STEPS + n) % FAULTS.len()];
        steps.push(draw(&mut random, fault, steps.last().map(|it| it.action)));
    }
    (shape, steps)
}

fn draw(random: &mut StdRng, fault: Option<Fault>, previous: Option<Action>) -> Step {
    let action = match random.random_range(0..10) {
        0..6 if previous == Some(Action::RollOut) => Action::GoBack,
        0..4 => Action::RollOut,
        4..6 => Action::Mask,
        6..8 => Action::RollOutAndUndo,
        8 => Action::RollOutWith(Mistake::EmptyHeader),
        _ => Action::RollOutWith(Mistake::ClosedPort),
    };
    let mut step = Step::new(action);
    // An agent that was losing data before may pass its wave, so a mistake gets a healthy backend.
    if let Some(fault) = fault.filter(|_| !step.is_mistake()) {
        let ends = [Until::Seconds(2), Until::Seconds(25), Until::Restart];
        step = step.during(fault, *ends.choose(random).unwrap());
    }
    if random.random_bool(0.35) {
        let upset = *[Upset::ReplacePod, Upset::KillMuster]
            .choose(random)
            .unwrap();
        step.upset = Some((upset, random.random_range(0..14)));
    }
    step
}
