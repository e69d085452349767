//! Tests of the `muster` binary as a whole, in one binary so that they are linked once.
#![allow(clippy::unwrap_used, reason = "test helpers may fail the test")]

mod api;
mod backup;
mod budgets;
mod clock;
mod cluster;
mod conformance;
mod coverage;
mod disks;
mod faults;
mod fuzz_corpus;
mod governance;
mod guards;
mod input;
mod linearizable;
mod links;
mod manual;
mod membership;
mod metrics;
mod notifications;
mod overload;
mod ownership;
mod placement;
mod proof;
mod quorum;
mod refusals;
mod regions;
mod remote_partitions;
mod retention;
mod revisions;
mod rollouts;
mod server;
mod sources;
mod truth;
mod upgrade;
mod usage;
