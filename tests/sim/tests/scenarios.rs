//! Each file in `scenarios/` is a transcript: commands begin with `$ `, and their output is indented.
//!
//! `MUSTER_BLESS=1 cargo test -p sim --features suites scenarios` rewrites the output. Review the diff.

use std::path::Path;

use crate::standalone::{self, Script};

#[test]
fn every_scenario_prints_its_transcript() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scenarios");
    let files: Vec<_> = folder
        .read_dir()
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    assert!(!files.is_empty());
    let mut failures = Vec::new();
    for file in files {
        let expected = std::fs::read_to_string(&file).unwrap();
        match standalone::run(async |script| play(script, &expected).await) {
            Ok(actual) if actual == expected => {}
            Ok(actual) if std::env::var_os("MUSTER_BLESS").is_some() => {
                std::fs::write(&file, actual).unwrap()
            }
            Ok(actual) => {
                let same = expected
                    .lines()
                    .zip(actual.lines())
                    .take_while(|(a, b)| a == b)
                    .count();
                failures.push(format!(
                    "{}:{}: now {:?}",
                    file.display(),
                    same + 1,
                    actual.lines().nth(same)
                ));
            }
            Err(violation) => failures.push(format!("{}: {violation}", file.display())),
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

async fn play(script: &mut Script, transcript: &str) -> Result<String, String> {
    let mut played = String::new();
    for line in transcript.lines().filter(|line| !line.starts_with("  ")) {
        played += &format!("{line}\n");
        if let Some(command) = line.strip_prefix("$ ") {
            played.extend(
                script
                    .execute(command)
                    .await?
                    .lines()
                    .map(|line| format!("  {line}\n")),
            );
        }
    }
    Ok(played)
}
