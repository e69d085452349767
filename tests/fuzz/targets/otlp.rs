//! An OTLP request, read as metrics and as logs: what each scan makes of it must be finite and within its limits.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| gateway::fuzzing::fuzz_otlp(bytes));
