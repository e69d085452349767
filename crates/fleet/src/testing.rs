//! Helpers for the tests of this crate.

#[path = "../../otelconfig/src/value/builders.rs"]
mod builders;

pub(crate) use builders::{flow, list, map, names};
use otelconfig::value::{Map, Value};
