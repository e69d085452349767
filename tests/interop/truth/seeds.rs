//! The seeded schedules. `MUSTER_TRUTH_FROM` is added to each seed.

use super::{schedule, world};

pub fn seed_of(test: &str) -> u64 {
    let from: u64 = std::env::var("MUSTER_TRUTH_FROM").map_or(0, |it| it.parse().unwrap());
    let seed = from + test.trim_start_matches("seed_").parse::<u64>().unwrap();
    println!("seed {seed}");
    seed
}

fn run(seed: u64) {
    let (shape, steps) = schedule::seeded(seed);
    world::run(shape, &steps);
}

/// One test for each seed.
macro_rules! twenty_seeds {
    ($run:ident) => {
        $crate::truth::seeds::twenty_seeds! {
            $run:
            seed_01 seed_02 seed_03 seed_04 seed_05 seed_06 seed_07 seed_08 seed_09 seed_10
            seed_11 seed_12 seed_13 seed_14 seed_15 seed_16 seed_17 seed_18 seed_19 seed_20
        }
    };
    ($run:ident: $($name:ident)*) => {$(
        #[test]
        fn $name() {
            $run($crate::truth::seeds::seed_of(stringify!($name)));
        }
    )*};
}
pub(super) use twenty_seeds;

twenty_seeds!(run);

#[test]
fn the_twenty_schedules_have_every_kind_of_step_with_and_without_durability() {
    let kinds = "RollOut, RollOutWith RollOutAndUndo GoBack Mask Unavailable Unauthorized Slow SpansRefused ReplacePod KillMuster";
    for durable in [false, true] {
        let schedules = (1..=20)
            .map(schedule::seeded)
            .filter(|(shape, _)| shape.durable == durable);
        let steps = format!(
            "{:?}",
            schedules.map(|(_, steps)| steps).collect::<Vec<_>>()
        );
        let missing: Vec<_> = kinds.split(' ').filter(|it| !steps.contains(it)).collect();
        assert!(missing.is_empty(), "{missing:?} is not in {steps}");
    }
}
