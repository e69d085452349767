//! What each feature says about the same collector, for every situation in `cases.yaml`.
//!
//! `MUSTER_BLESS=1 cargo test -p sim --features suites answers` rewrites `answers.txt`. Review the diff.
//!
//! | Column | Answer |
//! |---|---|
//! | `effects` | The effects of the case's last step |
//! | `policy` | Whether the collector's merged files meet `require: {mask: email}` |
//! | `search`, `flows` | The searches that match its effective config, and its sources and destinations |
//! | `preview` | The reach of each version of the overlay, and of a next one with another pattern |
//! | `compliance`, `certificate`, `leak report` | Its status after the last step |
//! | `recorder` | The watched and masked shares of a later period, and the causes of its gaps |
//! | `gate` | The `leaks` check of a next revision, with which it exports matches |

mod agreement;
mod cases;
mod collector;
mod judges;
mod readers;
mod situation;

use std::path::Path;

use crate::standalone::{self, Script};
use cases::{Case, Defaults};
use situation::Situation;

/// A column's name and its answer.
type Answer = (&'static str, String);

#[test]
fn every_case_gets_its_recorded_answers() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/answers");
    let (defaults, cases) = cases::read(&folder.join("cases.yaml"));
    let mut rows = Vec::new();
    for case in &cases {
        // Names the case if it panics.
        println!("{}", case.name);
        let answers = standalone::run(async |script| play(script, &defaults, case).await);
        rows.push(row(case, &answers));
    }
    let (file, actual) = (folder.join("answers.txt"), rows.join("\n"));
    if std::env::var_os("MUSTER_BLESS").is_some() {
        std::fs::write(&file, &actual).unwrap();
    }
    let expected = std::fs::read_to_string(&file).unwrap();
    rows.retain(|row| !expected.contains(row));
    assert!(
        actual == expected,
        "the answers differ from {}. New or changed rows:\n\n{}",
        file.display(),
        rows.join("\n")
    );
}

async fn play(script: &mut Script, defaults: &Defaults, case: &Case) -> Vec<Answer> {
    let mut situation = Box::pin(Situation::new(script, defaults, &case.host)).await;
    let (mut answers, mut before) = (Vec::new(), situation.subject.config());
    for step in &case.steps {
        before = situation.subject.config();
        if let Err(why) = Box::pin(situation.take(step)).await {
            answers.push(("failed step", why));
        }
    }
    answers.extend(readers::answers(&situation, defaults, &before));
    answers.extend(Box::pin(judges::answers(&mut situation)).await);
    answers
}

fn row(case: &Case, answers: &[Answer]) -> String {
    let (mut text, mut right) = (format!("{}\n", case.name), case.right.clone());
    for (column, answer) in answers {
        text += &format!("  {column:<12} {answer}\n");
        if let Some(right) = right.remove(*column).filter(|it| it != answer) {
            text += &format!("    SHOULD BE  {right}\n");
        }
    }
    assert!(right.is_empty(), "there is no such column: {right:?}");
    text
}

fn list_or(empty: &str, items: impl IntoIterator<Item = String>) -> String {
    let items = Vec::from_iter(items);
    match items.is_empty() {
        true => empty.to_owned(),
        false => items.join("; "),
    }
}
