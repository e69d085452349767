//! Runs validation, leak tests and sample data on a real collector, for the server and the client.
//!
//! [`Rig`] rewrites a config so that nothing in it reaches outside the process or buffers data. The runner then sends one
//! request per field. Whatever the exporters receive before the response came from that field, wherever processors have
//! moved it, so a test needs neither markers in the data nor a wait for late arrivals.
//!
//! A [`Case`] sends the user's own [`Input`] through the same rig, and checks what each exporter receives. A [`Trial`]
//! first makes that input from the lines of a log. A [`Review`] sends both kinds through two configs, and compares the results.

mod case;
mod changes;
mod collector;
mod finder;
mod lines;
mod loopback;
mod otlp;
mod readiness;
mod records;
mod references;
mod report;
mod review;
mod rig;
mod run;
mod sample;
mod session;
mod validate;

pub use case::{Case, Problem, is_case_file, parse_cases};
pub use collector::{Collector, limit_memory};
pub use lines::{LOG_LINES_MAX, Lines, Trial, keep_first_lines};
pub use otlp::{Input, is_otlp_json};
pub use readiness::{Candidate, Outcome};
pub use report::inconclusive;
pub use review::{Review, SAMPLES_MAX};
pub use rig::Rig;
pub use run::{Run, run};
pub use sample::{Sample, SampleError, run as run_sample};
pub use validate::{Verdict, components, validate};
