//! Turns what a test observed into its result.

use std::collections::{BTreeMap, BTreeSet};

use otelconfig::judge::leak_test::{Field, LeakTest};
use proto::api::{Leak, LeakTestResult, TestOutcome};

use crate::rig::Rig;

/// Limits each list of names in a result, which is stored with a rollout.
const NAMES_MAX: usize = 20;

#[derive(Default)]
pub(crate) struct Observed {
    pub sent: BTreeSet<Field>,
    /// For each exporter, the fields whose value reached it. For `alwaysKeeps`, those whose value did not.
    pub exported: BTreeMap<String, BTreeSet<Field>>,
    /// A key of the config's settings under which the value leaked from a field that was otherwise safe.
    pub key: Option<String>,
    /// Why the absence of a leak would prove nothing.
    pub doubt: Option<String>,
}

/// The results of tests that could not run.
pub fn inconclusive(tests: &[LeakTest], detail: &str) -> Vec<LeakTestResult> {
    let result = |test: &LeakTest| LeakTestResult {
        value: test.value.clone(),
        keeps: test.keeps,
        outcome: TestOutcome::Inconclusive.into(),
        detail: detail.to_owned(),
        ..LeakTestResult::default()
    };
    tests.iter().map(result).collect()
}

impl Observed {
    pub fn result(self, rig: &Rig, test: &LeakTest) -> LeakTestResult {
        let exported = self.exported.values().flatten().copied();
        let (accepted, leaked): (BTreeSet<_>, BTreeSet<_>) =
            exported.partition(|it| test.accepts(*it));
        let leaks = self.exported.iter().map(|(exporter, fields)| Leak {
            exporter: exporter.clone(),
            fields: fields.intersection(&leaked).map(Field::to_string).collect(),
        });
        let leaks: Vec<Leak> = leaks.filter(|it| !it.fields.is_empty()).collect();
        let sent = self.sent.len();
        let tested = self.sent.iter().filter(|it| !test.accepts(**it)).count();
        let verb = if test.keeps {
            "was changed before"
        } else {
            "reached"
        };
        let (outcome, mut detail) = match (leaks.as_slice(), self.doubt) {
            ([first, others @ ..], _) => {
                let exporters = match others.len() {
                    0 => format!("exporter {}", first.exporter),
                    others => format!("{} exporters", others + 1),
                };
                (
                    TestOutcome::Failed,
                    format!(
                        "The value {verb} {exporters} in {} of {sent} fields",
                        leaked.len()
                    ),
                )
            }
            ([], Some(doubt)) => (TestOutcome::Inconclusive, doubt),
            ([], None) if tested == 0 && test.keeps => (
                TestOutcome::Inconclusive,
                "The config exports none of the tested fields, whatever their value".to_owned(),
            ),
            ([], None) if tested == 0 => (
                TestOutcome::Passed,
                "The test accepts every field of this config's signals".to_owned(),
            ),
            ([], None) if test.keeps => (
                TestOutcome::Passed,
                format!("The value arrived unchanged in {sent} fields"),
            ),
            ([], None) if accepted.is_empty() => (
                TestOutcome::Passed,
                format!("The value was exported in none of {sent} fields"),
            ),
            ([], None) => (
                TestOutcome::Passed,
                format!(
                    "The value was exported only in accepted fields ({} of {sent})",
                    accepted.len()
                ),
            ),
        };
        if let Some(key) = self.key {
            detail += &format!("; it leaks under the key {key:?}");
        }
        if !rig.unresolved.is_empty() {
            detail += &format!(
                "; references were not resolved in {}",
                first_names(&rig.unresolved).join(", ")
            );
        }
        LeakTestResult {
            value: test.value.clone(),
            keeps: test.keeps,
            outcome: outcome.into(),
            detail,
            leaks: leaks.into_iter().take(NAMES_MAX).collect(),
            accepted: accepted.iter().map(Field::to_string).collect(),
            bypassed: first_names(&rig.bypassed),
            ..LeakTestResult::default()
        }
    }
}

pub(crate) fn first_names(names: &BTreeSet<String>) -> Vec<String> {
    let more = (names.len() > NAMES_MAX).then(|| format!("{} more", names.len() - NAMES_MAX));
    names.iter().take(NAMES_MAX).cloned().chain(more).collect()
}
