//! What a collector's config means, and what Muster adds to it, as pure functions. It knows nothing of rollouts.
//!
//! | Module | Contents |
//! |---|---|
//! | [`value`] | The parsed document. Start here |
//! | [`family`], [`collector`] | Families, roles and their files, and the collector that a role names |
//! | [`read`] | What a config means. The other groups read it through `read::merge` and `read::model` |
//! | [`add`] | What Muster generates and adds to a config |
//! | [`judge`] | Findings about a config, or about a change to it |
//!
//! # Invariants
//!
//! - No clock, randomness, I/O or async. `value::Value` is the crate's own document type, so it needs no YAML library.
//! - Pipelines, lists of IDs and connectors are read through `read::model::Config`. Only `judge::validate` looks at
//!   their shapes itself.

pub mod add;
pub mod collector;
pub mod family;
pub mod judge;
pub mod read;
pub mod value;
