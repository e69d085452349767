//! Runs leak tests on a real collector, for the server and for `muster test`.
//!
//! [`Rig`] rewrites a config so that nothing in it reaches outside the process or buffers data. The runner then sends one
//! request per field. Whatever the exporters receive before the response came from that field, wherever processors have
//! moved it, so a test needs neither markers in the data nor a wait for late arrivals.

mod collector;
mod loopback;
mod records;
mod references;
mod report;
mod rig;
mod run;

pub use collector::Collector;
pub use report::inconclusive;
pub use rig::Rig;
pub use run::{Run, run};
