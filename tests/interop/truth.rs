//! Numbered records go through real collectors to a recording backend while Muster changes those collectors. A checker
//! then compares what arrived with what Muster said. `checker` has its rules.
//!
//! Every tenth record has an email address. Two pods take logs and spans over OTLP/HTTP. A third also tails a file, and
//! sends over gRPC to a gateway, which has a gRPC source too.
//!
//! Each step of a schedule is one change: a rollout, a broken revision, a rollback, a return or a masking overlay. The
//! backend may answer 503 or 401, be slow or refuse spans. A pod may be replaced, or Muster killed. Every fourth seed
//! uses `durability`. A seed fixes the steps, but not their timing.
//!
//! Each test prints a row for each change, how often the answer was unknown, and how long the listeners were closed.
//!
//! | To add | Edit |
//! |---|---|
//! | A protocol or a kind of traffic | `sources.rs` |
//! | A backend fault | `backend.rs` |
//! | A pipeline or a broken config | `configs.rs` |
//! | An action | `schedule.rs`, and `world.rs`, which performs it |
//! | A claim of Muster's, and its rule | `said.rs`, `checker.rs` |
//! | A fixed case | `cases.rs` |
//!
//! A schedule runs one server and one change at a time, and lets the queues drain between steps. Its exporters retry
//! every second. It has no metrics pipeline, stateful processor or full queue, and a replaced pod keeps its volume.

mod backend;
mod checker;
mod configs;
mod engines;
mod ledger;
mod link;
mod operator;
mod planted;
mod pod;
mod protection;
mod said;
mod schedule;
mod sources;
mod world;

mod adoption;
mod cases;
mod defaults;
mod edits;
mod evidence;
mod flows;
mod paired;
mod recipes;
mod restarts;
mod schedules;
mod secrets;
mod seeds;
mod starts;
mod tenants;
mod upgrades;
mod verdicts;
