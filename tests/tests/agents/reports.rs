//! Diffs, previews, imports and lists say what is true.

mod agents;
mod flows;
mod search;
mod settings;

use system_tests::manifest::{family, role};

/// The family `edge` with one role for the agents of a scene, and these further lines of `spec`.
fn edge(config: &str, spec: &[&str]) -> String {
    let spec: String = spec.iter().map(|line| format!("  {line}\n")).collect();
    let edge = family("edge", 10, &[role("agent", "role = agent", config)]);
    match spec.contains("telemetry:") {
        true => system_tests::manifest::with_defaults(&edge) + &spec,
        false => edge + &spec,
    }
}
