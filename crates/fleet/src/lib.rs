//! The domain of Muster, as functions of their arguments: no clock, no randomness, no I/O, no serialisation.
//!
//! Read in this order: who an agent is and how it is selected, what a family delivers, what follows for one agent,
//! how one offer lives, who may change what, how a rollout moves, how far the fleet is from what it should be, and how it
//! is all written down. `tests/sim/tests/scenarios` shows it at work.

pub mod digest;
pub mod duration;
pub mod sdk;
pub mod selector;
pub mod share;
pub mod wording;

pub mod bridge;
pub mod census;
pub mod collector;
pub mod components;
pub mod consistency;
pub mod diff;
pub mod durability;
pub mod family;
pub mod flows;
pub mod host;
pub mod import;
pub mod leak_test;
pub mod memo;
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
pub mod validate;
pub mod value;
pub mod variables;

pub mod baseline;
pub mod desired_state;
pub mod offer;
pub mod restored;

pub mod governance;
pub mod revisions;
pub mod roles;
pub mod source;
pub mod versions;

pub mod bucket;
pub mod budget;
pub mod churn;
pub mod membership;
pub mod queues;
pub mod reasons;
pub mod rollout;
pub mod waves;

pub mod compliance;
pub mod drift;
pub mod gaps;

pub mod audit;
pub mod certificate;
pub mod coverage;
pub mod evidence;
pub mod exception;
pub mod telemetry;
pub mod usage;
