//! Muster against programs that know nothing of it: the OpenTelemetry supervisor with a real collector under it, and the
//! Python OpAMP client. The README beside this file says which versions they have and what they can and cannot do.
#![allow(clippy::unwrap_used, reason = "the helpers of a test may fail it, too")]

mod awkward;
mod daemon;
mod fleet;
mod host;
mod logs;
mod peers;
mod sigterm;
mod site;

mod adoption;
mod age;
mod baseline;
mod content;
mod counts;
mod dashboards;
mod durability;
mod enrolment;
mod errors;
mod fallback;
mod flow;
mod forms;
mod leak_tests;
mod overlays;
mod own_telemetry;
mod packages;
mod port;
mod prometheus;
mod python;
mod quickstart;
mod readiness;
mod recovery;
mod redaction;
mod rendered;
mod restarts;
mod s3;
mod sample_lines;
mod samples;
mod secure;
mod sensitive;
mod simulator;
mod startup;
mod stopped;
mod trouble;
mod truth;
mod variables;
