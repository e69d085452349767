//! How a partition stores its evidence about sensitive data.
//!
//! Totals and gaps are [`rows`] in [`buckets`] of time. Matches that should have been masked are also stored by agent, in
//! [`matches`], and the [`roster`] names the hosts and workloads in scope. None of it is kept in memory.
//!
//! A leak is stored before Muster shows it anywhere. The report, the gate, compliance, notifications and
//! certificates all read it from there. An agent's matches are stored in eight time spans a day. If a period begins or
//! ends inside a span, that agent's count can include matches from outside the period.

pub mod buckets;
mod columns;
pub mod counts;
pub mod matches;
pub mod roster;
pub mod rows;

pub const CHECKPOINT_KEY: &[u8] = b"leaks";
pub const DAY_S: u64 = 86_400;
