//! Reading a config: how its files merge, what a collector makes of it, and which parts are secret or belong to one host.

pub mod bridge;
pub mod host;
pub mod import;
pub mod merge;
pub mod model;
pub mod redact;
pub mod search;
pub mod sharing;
pub(crate) mod spelling;
