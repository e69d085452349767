//! The page of a period's certificate.

use std::cmp::Reverse;

use askama::Template;
use primitives::wording::{duration, thousands};

use super::{filters, rendered};
use crate::certificate::period::audit::TestResult;
use crate::certificate::period::{
    Document, Gap, INCOMPLETE, Interval, Records, Statement, Version,
};
use crate::certificate::verdict;

/// Rows of one table. The JSON has all of them.
const ROWS_MAX: usize = 1_000;
/// Agents that a row names.
const NAMED_MAX: usize = 10;

#[derive(Template)]
#[template(path = "certificate/period.html")]
struct PeriodPage<'a> {
    document: &'a Document,
    statement: &'a Statement,
    /// Those that leaked most come first.
    families: Vec<(&'a String, &'a Records)>,
}

/// A rectangle of the chart, which is 1,000 wide and 100 high.
struct Bar {
    x: f64,
    y: f64,
    width: f64,
    height: f64,
    colour: &'static str,
}

impl Document {
    /// A self-contained HTML page.
    pub fn page(&self) -> String {
        let mut families = Vec::from_iter(&self.statement.families);
        families.sort_by_key(|(_, it)| Reverse((it.leaked, it.matched)));
        rendered(&PeriodPage {
            document: self,
            statement: &self.statement,
            families,
        })
    }
}

/// For each interval, a wide bar for the share that was not counted and a narrow one for the matches.
fn bars(intervals: &[Interval]) -> Vec<Bar> {
    let seconds: f64 = intervals.iter().map(|it| it.seconds as f64).sum();
    let peak = intervals.iter().map(|it| it.matched).max().unwrap_or(0);

    let (mut bars, mut left) = (Vec::new(), 0.0);
    for interval in intervals {
        let width = 1000.0 * interval.seconds as f64 / seconds;
        let matched = 100.0 * interval.matched as f64 / peak.max(1) as f64;
        for (height, inset, colour) in [
            (f64::from(interval.unwatched_percent), 0.0, "#c9d1d9"),
            (matched, width / 5.0, "#a40e26"),
        ] {
            if height > 0.0 {
                // The smallest bar must still be visible.
                let (width, height) = ((width - 2.0 * inset).max(2.0), height.max(3.0));
                bars.push(Bar {
                    x: f64::min(left + inset, 1000.0 - width),
                    y: 100.0 - height,
                    width,
                    height,
                    colour,
                });
            }
        }
        left += width;
    }
    bars
}

fn count(rows: &usize) -> String {
    thousands(*rows as u64)
}

fn family(name: &str) -> &str {
    match name {
        "" => "(none)",
        "*" => "(any)",
        name => name,
    }
}

fn agent_time(gap: &Gap) -> String {
    match gap.agent_seconds {
        0 => "unknown".to_owned(),
        seconds => duration(seconds.saturating_mul(1000)),
    }
}

fn test_result(test: &TestResult) -> String {
    let mut result = test.outcome.clone();
    if !test.accepted.is_empty() {
        result += &format!(", except in {}", test.accepted.join(", "));
    }
    if !test.detail.is_empty() {
        result += &format!(" ({})", test.detail);
    }
    result
}

fn effect(version: &Version) -> String {
    let effect = match &*version.action {
        "" => "neither masks nor counts".to_owned(),
        action => format!(
            "{action}s {}, in {}",
            version.patterns.join(", "),
            version.scope
        ),
    };
    match version.allowed() {
        Some(allowed) => format!("{effect}; allows {allowed}"),
        None => effect,
    }
}
