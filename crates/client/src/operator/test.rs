//! `muster test`: runs the leak tests and test cases of manifests on a collector binary, without a server.

mod cases;
mod objects;

use std::collections::BTreeMap;
use std::path::PathBuf;

use leaktest::{Collector, Rig};
use otelconfig::family::delivery_hash;
use otelconfig::judge::leak_test::LeakTest;
use proto::api::{LeakTestResult, TestOutcome};

use super::manifests;
use crate::exit::{Code, Failure};
use crate::output::Output;
use crate::render::Style;
use crate::render::leak_tests::{self, cases::CaseResult};
use objects::Subject;

#[derive(clap::Args)]
#[command(after_help = "\
Runs the leak tests in `spec.tests`, and the cases of `kind: Test`, which send OTLP JSON through a role's pipelines. \
Overlays are composed into the families that they select, and policies' tests run on every family. An overlay that \
selects none of the families is tested on minimal pipelines. Exits with 9 if a test fails, and with 10 if one is \
inconclusive.

Example:
  muster test -f manifests/ --otelcol /usr/bin/otelcol-contrib")]
pub struct TestArgs {
    /// Manifest or case file, directory of them, or - for manifests on stdin (repeatable)
    #[arg(short, long, required = true, value_name = "FILE|DIR")]
    file: Vec<PathBuf>,
    /// Collector to run; it needs the otlp receiver and the otlphttp exporter
    #[arg(long, value_name = "BINARY")]
    otelcol: PathBuf,
}

#[derive(serde::Serialize)]
struct Report {
    tests: Vec<RowResult>,
    cases: Vec<CaseResult>,
}

#[derive(serde::Serialize)]
struct RowResult {
    #[serde(flatten)]
    result: LeakTestResult,
    /// As in [`Subject`].
    #[serde(skip_serializing_if = "Option::is_none")]
    row: Option<String>,
}

pub async fn run(args: TestArgs, out: Output) -> Result<(), Failure> {
    let (files, case_files) = manifests::read_with_cases(&args.file)?;
    let objects = objects::read(&files)?;
    let subjects = objects.subjects()?;
    let cases = cases::prepare(&case_files, &objects)?;
    if subjects.is_empty() && cases.is_empty() {
        let failure = Failure::new(
            Code::Failed,
            "the manifests have no leak test that applies to a config, and no test case",
        );
        return Err(failure.hint(
            "add `tests: [{neverExports: VALUE}]` to a spec, or a file of `kind: Test`; a policy's tests need a family",
        ));
    }
    let collector = Collector::open(&args.otelcol).await;
    let collector = collector.map_err(|error| {
        Failure::usage(format!("cannot run {}: {error}", args.otelcol.display()))
    })?;
    let mut report = Report {
        tests: leak_test(subjects, &collector).await,
        cases: vec![],
    };
    for case in cases {
        report.cases.extend(case.run(&collector).await);
    }
    let shown = out.show(&report, Report::text);
    // A closed pipe must not turn a leak into success.
    report.verdict().and(shown)
}

async fn leak_test(subjects: Vec<Subject>, collector: &Collector) -> Vec<RowResult> {
    // Configs that differ only in what does not run share one run.
    let mut done: BTreeMap<(Rig, Vec<LeakTest>), Vec<LeakTestResult>> = BTreeMap::new();
    let mut all = vec![];
    for subject in subjects {
        let (origins, tests): (Vec<_>, Vec<_>) = subject.tests.into_iter().unzip();
        let results = match Rig::of(&subject.config).map(|rig| (rig, tests.clone())) {
            Ok(key) => match done.get(&key) {
                Some(results) => results.clone(),
                None => {
                    let run = leaktest::run(collector, &key.0, &tests).await;
                    done.extend(run.is_repeatable.then(|| (key, run.results.clone())));
                    run.results
                }
            },
            Err(why) => leaktest::inconclusive(&tests, &why),
        };
        let label = |(result, origin)| RowResult {
            result: LeakTestResult {
                family: subject.family.clone(),
                role: subject.role.clone(),
                origin,
                delivery_hash: delivery_hash(&subject.config).to_hex(),
                ..result
            },
            row: subject.row.clone(),
        };
        all.extend(results.into_iter().zip(origins).map(label));
    }
    all
}

impl Report {
    fn text(&self, style: &Style) -> String {
        let with_row = |it: &RowResult| LeakTestResult {
            role: leak_tests::cases::role_and_row(&it.result.role, it.row.as_deref()),
            ..it.result.clone()
        };
        let tests: Vec<_> = self.tests.iter().map(with_row).collect();
        let mut parts = vec![
            leak_tests::results(&tests, style),
            leak_tests::cases::results(&self.cases, style),
        ];
        parts.retain(|it| !it.is_empty());
        parts.join("\n")
    }

    fn verdict(&self) -> Result<(), Failure> {
        let tests: Vec<_> = self.tests.iter().map(|it| it.result.outcome()).collect();
        let cases: Vec<_> = self.cases.iter().map(|it| it.outcome).collect();
        for (outcome, code, name) in [
            (TestOutcome::Failed, Code::NotCovered, "failed"),
            (TestOutcome::Inconclusive, Code::Partial, "inconclusive"),
        ] {
            let summary = |(kind, all): (&str, &Vec<TestOutcome>)| {
                let count = all.iter().filter(|it| **it == outcome).count();
                (count > 0).then(|| format!("{kind} {name}: {count} of {}", all.len()))
            };
            let summaries: Vec<_> = [("leak tests", &tests), ("test cases", &cases)]
                .into_iter()
                .filter_map(summary)
                .collect();
            if !summaries.is_empty() {
                return Err(Failure::new(code, summaries.join("; ")));
            }
        }
        Ok(())
    }
}
