//! The results of leak tests, in `muster test`, previews and rollouts.

pub mod cases;

use std::collections::BTreeSet;

use proto::api::{LeakTestResult, TestOutcome};

use crate::render::table::{facts, table};
use crate::render::text::{clean, indent, or_dash, short};
use crate::render::{Style, Tone};

/// Without `-o wide`, the rest are counted.
const ROWS_MAX: usize = 10;
const NAMES_MAX: usize = 8;

/// The worst results come first. Empty if there are none.
pub fn results(results: &[LeakTestResult], style: &Style) -> String {
    if results.is_empty() {
        return String::new();
    }
    let not_run = |it: &LeakTestResult| {
        it.outcome() == TestOutcome::NotTested && it.detail == results[0].detail
    };
    if !style.wide && results.iter().all(not_run) {
        return format!(
            "{} not tested: {}\n",
            results.len(),
            clean(&results[0].detail)
        );
    }
    let mut sorted: Vec<_> = results.iter().collect();
    sorted.sort_by_key(|it| outcome(it.outcome()).0);
    let (shown, hidden) = sorted.split_at(sorted.len().min(style.limit(ROWS_MAX)));
    let row = |it: &&LeakTestResult| {
        let (_, name, tone) = outcome(it.outcome());
        let value = format!("{}{}", if it.keeps { "keeps " } else { "" }, it.value);
        let cells = [&it.family, &it.role, &it.origin, &value].map(|text| or_dash(text).into());
        cells.into_iter().chain([style.cell(tone, name)]).collect()
    };
    let mut text = table(
        &["FAMILY", "ROLE", "TEST OF", "VALUE", "RESULT"],
        shown.iter().map(row),
    );
    for same in hidden.chunk_by(|a, b| a.outcome == b.outcome) {
        text += &format!(
            "and {} more {} (-o wide lists them)\n",
            same.len(),
            outcome(same[0].outcome()).1
        );
    }
    // The values of one test often have the same explanation.
    let mut explanations = Vec::from_iter(shown.iter().map(|it| explanation(it, style)));
    explanations.dedup();
    text + &explanations.concat() + &scope(results, style)
}

/// Its rank, name and colour.
fn outcome(outcome: TestOutcome) -> (u8, &'static str, Tone) {
    match outcome {
        TestOutcome::Failed => (0, "failed", Tone::Bad),
        TestOutcome::Inconclusive => (1, "inconclusive", Tone::InProgress),
        TestOutcome::NotTested | TestOutcome::Unspecified => (2, "not tested", Tone::InProgress),
        TestOutcome::Passed => (3, "passed", Tone::Good),
    }
}

fn explanation(result: &LeakTestResult, style: &Style) -> String {
    if !style.wide
        && !matches!(
            result.outcome(),
            TestOutcome::Failed | TestOutcome::Inconclusive
        )
    {
        return String::new();
    }
    let subject = match result.family.as_str() {
        "" => result.origin.clone(),
        family => format!("{family}/{}, {}", result.role, result.origin),
    };
    let mut text = format!("\n{}: {}\n", clean(&subject), clean(&result.detail));
    for leak in &result.leaks {
        let line = format!(
            "{}: {}\n",
            clean(&leak.exporter),
            names(&leak.fields, style)
        );
        text += &indent(&line, 2);
    }
    text
}

/// What the results do not cover, and the binaries that they hold for.
fn scope(results: &[LeakTestResult], style: &Style) -> String {
    let all = |of: fn(&LeakTestResult) -> Vec<String>| {
        let distinct: BTreeSet<String> = results.iter().flat_map(of).collect();
        names(&Vec::from_iter(distinct), style)
    };
    let binary = |it: &LeakTestResult| {
        let binary = it.binary.iter();
        binary
            .map(|it| format!("{} (SHA-256 {})", it.version, short(&it.sha256)))
            .collect()
    };
    let not_tested = |it: &LeakTestResult| {
        Vec::from_iter((it.outcome() == TestOutcome::NotTested).then(|| it.detail.clone()))
    };
    let text = facts([
        ("Accepted leaks", all(|it| it.accepted.clone())),
        ("Bypassed", all(|it| it.bypassed.clone())),
        ("Collector", all(binary)),
        ("Not tested", all(not_tested)),
    ]);
    if text.is_empty() {
        text
    } else {
        format!("\n{text}")
    }
}

fn names(names: &[String], style: &Style) -> String {
    let (shown, hidden) = names.split_at(names.len().min(style.limit(NAMES_MAX)));
    let shown = clean(&shown.join(", "));
    match hidden.len() {
        0 => shown,
        more => format!("{shown} and {more} more (-o wide lists them)"),
    }
}

#[cfg(test)]
mod tests {
    use proto::api::Leak;

    use super::*;

    #[test]
    fn a_failure_is_shown_before_many_passes() {
        let result = |outcome: TestOutcome| LeakTestResult {
            family: "web".into(),
            role: "agent".into(),
            origin: "overlay/mask".into(),
            outcome: outcome.into(),
            ..LeakTestResult::default()
        };
        let mut all = vec![result(TestOutcome::Passed); 12];
        all.push(LeakTestResult {
            detail: "It leaked".into(),
            leaks: vec![Leak {
                exporter: "otlp\x1b[2J".into(),
                fields: vec!["span.name".into()],
            }],
            bypassed: vec!["processor k8sattributes".into()],
            ..result(TestOutcome::Failed)
        });
        let text = results(&all, &Style::default());
        assert!(text.lines().nth(1).unwrap().contains("failed"), "{text}");
        for part in [
            "and 3 more passed",
            "web/agent, overlay/mask: It leaked",
            ": span.name",
            "processor k8sattributes",
        ] {
            assert!(text.contains(part), "{part} in {text}");
        }
        assert!(!text.contains('\x1b'), "{text:?}");
    }

    #[test]
    fn values_with_one_explanation_share_it() {
        let result = |(family, value): (&str, &str)| LeakTestResult {
            family: family.into(),
            value: value.into(),
            outcome: TestOutcome::Inconclusive.into(),
            detail: "Nothing arrived".into(),
            ..LeakTestResult::default()
        };
        let all = [("web", "a"), ("web", "b"), ("shop", "a")].map(result);
        let text = results(&all, &Style::default());
        assert_eq!(text.matches("Nothing arrived").count(), 2, "{text}");
    }
}
