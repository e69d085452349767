//! A manifest that an operator applies: read, or refused with mistakes; never both, never neither.
#![no_main]

#[path = "../checks/manifest.rs"]
mod checks;

libfuzzer_sys::fuzz_target!(|text: &str| checks::check(text));
