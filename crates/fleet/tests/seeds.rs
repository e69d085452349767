//! Which seeds a simulation runs. The choice depends neither on the commit nor on the speed of the machine.
//!
//! `MUSTER_SIM_WORLDS=n` runs more than the default number, and `MUSTER_SIM_FROM=n` starts at another seed than 0.

/// A number from the environment.
pub fn number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(
        text.parse()
            .unwrap_or_else(|_| panic!("{name} is not a number: {text}")),
    )
}

/// At least `least` seeds: enough for every event that the simulation claims to cover.
pub fn seeds(least: u64) -> impl Iterator<Item = u64> {
    let from = number("MUSTER_SIM_FROM").unwrap_or(0);
    let count = number("MUSTER_SIM_WORLDS").unwrap_or(0).max(least);
    from..from + count
}
