//! The results of test cases in `muster test`.

use std::collections::BTreeSet;

use proto::api::{TestOutcome, TestedBinary};
use serde::{Serialize, Serializer};

use super::{names, outcome};
use crate::render::Style;
use crate::render::table::{facts, table};
use crate::render::text::{clean, cut, short};

/// Without `-o wide`: the records that a problem shows, and the characters of each.
const RECORDS_MAX: usize = 5;
const WIDTH_MAX: usize = 300;

#[derive(Serialize)]
pub struct CaseResult {
    pub name: String,
    pub file: String,
    pub family: String,
    pub role: String,
    /// The key of the row that ran; empty for the default row.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub row: Option<String>,
    #[serde(serialize_with = "outcome_name")]
    pub outcome: TestOutcome,
    pub records_sent: usize,
    pub problems: Vec<CaseProblem>,
    pub bypassed: Vec<String>,
    pub binary: TestedBinary,
}

/// As [`leaktest::Problem`].
#[derive(Serialize)]
pub struct CaseProblem {
    exporter: String,
    detail: String,
    records: Vec<String>,
    more_records: usize,
}

impl From<leaktest::Problem> for CaseProblem {
    fn from(it: leaktest::Problem) -> Self {
        CaseProblem {
            exporter: it.exporter,
            detail: it.detail,
            records: it.records,
            more_records: it.more_records,
        }
    }
}

fn outcome_name<S: Serializer>(outcome: &TestOutcome, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(outcome.as_str_name())
}

pub fn role_and_row(role: &str, row: Option<&str>) -> String {
    match row {
        None => role.to_owned(),
        Some("") => format!("{role} (default row)"),
        Some(row) => format!("{role} (row {row})"),
    }
}

/// The worst results come first. Empty if there are none.
pub fn results(results: &[CaseResult], style: &Style) -> String {
    let mut sorted: Vec<_> = results.iter().collect();
    sorted.sort_by_key(|it| outcome(it.outcome).0);
    let Some(CaseResult { binary, .. }) = sorted.first() else {
        return String::new();
    };
    let role = |it: &CaseResult| clean(&role_and_row(&it.role, it.row.as_deref()));
    let row = |it: &&CaseResult| {
        let (_, name, tone) = outcome(it.outcome);
        let cells = [
            clean(&it.family),
            role(it),
            clean(&it.name),
            it.records_sent.to_string(),
        ];
        cells
            .map(Into::into)
            .into_iter()
            .chain([style.cell(tone, name)])
            .collect()
    };
    let mut text = table(
        &["FAMILY", "ROLE", "CASE", "RECORDS", "RESULT"],
        sorted.iter().map(row),
    );
    for it in sorted.iter().filter(|it| !it.problems.is_empty()) {
        text += &format!(
            "\n{}, case {}, {}/{}:\n",
            clean(&it.file),
            clean(&it.name),
            clean(&it.family),
            role(it)
        );
        text.extend(it.problems.iter().map(|it| problem(it, style)));
    }
    let bypassed: BTreeSet<_> = results.iter().flat_map(|it| it.bypassed.clone()).collect();
    let scope = facts([
        ("Bypassed", names(&Vec::from_iter(bypassed), style)),
        (
            "Collector",
            format!(
                "{} (SHA-256 {})",
                clean(&binary.version),
                short(&binary.sha256)
            ),
        ),
    ]);
    format!("{text}\n{scope}")
}

fn problem(problem: &CaseProblem, style: &Style) -> String {
    let mut text = format!("  {}\n", clean(&problem.detail));
    let shown = problem.records.len().min(style.limit(RECORDS_MAX));
    let mut is_cut = shown < problem.records.len();
    for record in &problem.records[..shown] {
        let line = cut(record, style.limit(WIDTH_MAX));
        is_cut |= line != *record;
        text += &format!("    {}\n", clean(&line));
    }
    match (problem.records.len() - shown + problem.more_records, is_cut) {
        (0, false) => text,
        (0, true) => text + "    (-o wide shows more)\n",
        (more, false) => text + &format!("    and {more} more\n"),
        (more, true) => text + &format!("    and {more} more (-o wide shows more)\n"),
    }
}
