//! What a collector's config means, and what Muster adds to it, as pure functions. It knows nothing of rollouts.
//!
//! Start with `value`, the parsed document, then `merge` and `model`, through which the other modules read it.
//!
//! # Invariants
//!
//! - No clock, randomness, I/O or async. `value::Value` is the crate's own document type, so it needs no YAML library.
//! - Pipelines, lists of IDs and connectors are read through `model::Config`. Only `validate` looks at their shapes
//!   itself.

pub mod addon;
pub mod bridge;
pub mod census;
pub mod collector;
pub mod components;
pub mod consistency;
pub mod diff;
pub mod drops;
pub mod durability;
pub mod exception;
pub mod family;
pub mod gaps;
pub mod host;
pub mod import;
pub mod independence;
pub mod leak_test;
pub mod merge;
pub mod model;
pub mod overlay;
pub mod policy;
pub mod redact;
pub mod restart;
pub mod search;
pub mod sensitive;
pub mod sharing;
mod spelling;
pub mod telemetry;
pub mod validate;
pub mod value;
pub mod variables;
