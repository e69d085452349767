//! A manifest that an operator applies: read, or refused with mistakes; never both, never neither.
#![no_main]

// The module itself rather than the crate `node`, which brings RocksDB. It uses fleet and proto alone.
#[allow(dead_code, unused_imports, reason = "a part of the module is for `node` alone")]
#[path = "../../node/src/manifest/mod.rs"]
mod manifest;

#[allow(dead_code, reason = "manifests need a part of it")]
#[path = "../../state/src/control/convert.rs"]
mod control;

#[path = "../checks/manifest.rs"]
mod checks;

libfuzzer_sys::fuzz_target!(|text: &str| checks::check(text));
