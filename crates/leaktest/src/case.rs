//! A user's own test: sample data, and what each exporter must or must not receive of it.

mod file;
mod pattern;

use proto::api::TestOutcome;

use crate::collector::Collector;
use crate::otlp::{self, Input, Record};
use crate::rig::Rig;
use crate::sample::{self, Delivery, SampleError};
pub use file::{is_case_file, parse_cases};
use pattern::{Pattern, Search};

/// How many records a problem shows, and how much of each.
const SHOWN_MAX: usize = 20;
const SHOWN_BYTES_MAX: usize = 4_000;

/// One document of a case file.
#[derive(Debug, PartialEq)]
pub struct Case {
    pub name: String,
    pub family: String,
    pub role: String,
    /// The key of a row of the family's variables. `None`: every row.
    pub row: Option<String>,
    /// Where the input enters. `None`: in every pipeline that has a receiver.
    pub receiver: Option<String>,
    /// Relative to the case file.
    pub input_file: String,
    expectations: Vec<Expectation>,
}

/// It has at least one check.
#[derive(Debug, PartialEq)]
struct Expectation {
    exporter: String,
    records: Option<usize>,
    receives: Vec<Pattern>,
    never_receives: Vec<Pattern>,
}

/// A check that failed, or that the run could not decide.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// `Failed` or `Inconclusive`.
    pub outcome: TestOutcome,
    /// Empty if the run itself did not finish.
    pub exporter: String,
    /// One sentence for display.
    pub detail: String,
    /// The first of the records that the sentence counts, each as a line of JSON.
    pub records: Vec<String>,
    /// How many more there are.
    pub more_records: usize,
}

impl Case {
    /// Refuses a case that would pass whatever the processors do, or that names what the config lacks.
    ///
    /// # Errors
    ///
    /// The mistake and its fix.
    pub fn check(&self, rig: &Rig, input: &Input) -> Result<(), String> {
        rig.for_sample(self.receiver.as_deref(), &input.signals())?;
        let known = rig.all_exporters();
        let sent: Vec<_> = input
            .requests
            .iter()
            .flat_map(|(_, it)| otlp::records(it))
            .collect();
        for Expectation {
            exporter,
            never_receives,
            ..
        } in &self.expectations
        {
            if !known.contains(exporter.as_str()) {
                return Err(format!(
                    "no pipeline sends data out through an exporter `{exporter}`; the exporters are {}",
                    Vec::from_iter(known).join(", ")
                ));
            }
            let is_sent =
                |pattern: &&Pattern| sent.iter().any(|it| pattern.matches(it, Search::Loose));
            if let Some(pattern) = never_receives.iter().find(|it| !is_sent(it)) {
                return Err(format!(
                    "neverReceives {pattern} of exporter {exporter} matches no record of {}, so it checks nothing; \
                     fix the pattern, or add such a record",
                    self.input_file
                ));
            }
        }
        Ok(())
    }

    /// Runs a case that [`Case::check`] has accepted. It passes if there are no problems.
    pub async fn run(&self, collector: &Collector, rig: &Rig, input: &Input) -> Vec<Problem> {
        match sample::run(collector, rig, self.receiver.as_deref(), input).await {
            Ok(sample) => {
                let judge = |it: &Expectation| it.judge(&sample.delivery(&it.exporter));
                self.expectations.iter().flat_map(judge).collect()
            }
            Err(error @ SampleError::Rejected(_)) => vec![Problem::new(
                TestOutcome::Failed,
                "",
                error.to_string(),
                &[],
            )],
            Err(error) => vec![Problem::inconclusive(error.to_string())],
        }
    }
}

impl Problem {
    /// Of a case that could not run.
    pub fn inconclusive(detail: String) -> Problem {
        Problem::new(TestOutcome::Inconclusive, "", detail, &[])
    }

    fn new(outcome: TestOutcome, exporter: &str, detail: String, records: &[&Record]) -> Problem {
        let line = |record: &&Record| {
            let line = record.line();
            match line.floor_char_boundary(SHOWN_BYTES_MAX) {
                end if end < line.len() => format!("{}…", &line[..end]),
                _ => line,
            }
        };
        Problem {
            outcome,
            exporter: exporter.to_owned(),
            detail,
            records: records.iter().take(SHOWN_MAX).map(line).collect(),
            more_records: records.len().saturating_sub(SHOWN_MAX),
        }
    }
}

impl Expectation {
    fn judge(&self, delivery: &Delivery) -> Vec<Problem> {
        let exporter = &self.exporter;
        let failed = |what: String, records: &[&Record]| {
            Problem::new(
                TestOutcome::Failed,
                exporter,
                format!("Exporter {exporter} received {what}"),
                records,
            )
        };
        let undecided = |what: String, connector: &str| {
            let detail = format!(
                "Whether exporter {exporter} receives {what} depends on connector {connector}, which does not run in tests"
            );
            Problem::new(TestOutcome::Inconclusive, exporter, detail, &[])
        };
        let all: Vec<_> = delivery.certain.iter().collect();
        let mut problems = vec![];
        if let Some(expected) = self.records {
            match delivery
                .doubt(|_| true, |_| true)
                .filter(|_| all.len() <= expected)
            {
                Some(connector) => problems.push(undecided(counted(expected), connector)),
                None if all.len() == expected => {}
                None => problems.push(failed(
                    format!("{}, expected {expected}", counted(all.len())),
                    &all,
                )),
            }
        }
        for (patterns, search) in [
            (&self.receives, Search::Exact),
            (&self.never_receives, Search::Loose),
        ] {
            for pattern in patterns {
                let matches = |record: &Record| pattern.matches(record, search);
                let found: Vec<_> = all.iter().copied().filter(|it| matches(it)).collect();
                let doubt = found
                    .is_empty()
                    .then(|| delivery.doubt(matches, |it| pattern.can_match(it)));
                problems.extend(match (search, doubt) {
                    (_, Some(Some(connector))) => Some(undecided(pattern.to_string(), connector)),
                    (Search::Exact, Some(None)) => Some(failed(
                        format!("{}, and none matches {pattern}", counted(all.len())),
                        &all,
                    )),
                    (Search::Loose, None) => Some(failed(
                        format!("{} matching neverReceives {pattern}", counted(found.len())),
                        &found,
                    )),
                    (Search::Exact, None) | (Search::Loose, Some(None)) => None,
                });
            }
        }
        problems
    }
}

fn counted(records: usize) -> String {
    match records {
        1 => "1 record".to_owned(),
        _ => format!("{records} records"),
    }
}

#[cfg(test)]
mod tests;
