//! A selector: what is accepted can be printed, read again, and means the same.
#![no_main]

#[path = "../checks/selector.rs"]
mod checks;

libfuzzer_sys::fuzz_target!(|text: &str| checks::check(text));
