//! A config that an agent reports: redacting twice is redacting once, as a tree and as text.
#![no_main]

#[path = "../checks/redact.rs"]
mod checks;

libfuzzer_sys::fuzz_target!(|text: &str| checks::check(text));
