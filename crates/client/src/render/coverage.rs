//! The output of `muster coverage`.

use std::fmt::Write;

use primitives::wording::{plural, thousands};
use proto::api::{self, GapKind, HostListFormat};
use proto::enums::words;

use crate::render::Style;
use crate::render::table::table;
use crate::render::text::{clean, or_dash};

pub fn kind(kind: GapKind) -> String {
    match kind {
        GapKind::Unspecified => "unknown".to_owned(),
        kind => words(kind),
    }
}

pub fn report(report: &api::CoverageReport, style: &Style) -> String {
    let mut out = groups("ENVIRONMENT", &report.environments);
    if style.wide {
        out += &format!("\n{}", groups("EXPECTATION", &report.expectations));
    }
    if !report.gaps.is_empty() {
        let mut headers = vec!["ENVIRONMENT", "GAP", "NAME", "EXPECTATION", "DETAIL"];
        headers.extend(style.wide.then_some("UID"));
        out += &format!(
            "\n{}",
            table(&headers, report.gaps.iter().map(|gap| row(gap, style)))
        );
    }
    if report.undeclared > 0 {
        let _ = writeln!(
            out,
            "\nnot declared: {}",
            plural(report.undeclared, "connected agent")
        );
    }
    out
}

fn groups(title: &str, groups: &[api::CoverageGroup]) -> String {
    let rows = groups.iter().map(|group| {
        let counts = group.counts.unwrap_or_default();
        let numbers = [
            counts.expected,
            counts.covered,
            counts.missing,
            counts.silent,
            counts.outdated,
            counts.unmanaged,
        ];
        [or_dash(&group.name)]
            .into_iter()
            .chain(numbers.map(thousands))
            .collect::<Vec<_>>()
    });
    table(
        &[
            title,
            ">EXPECTED",
            ">COVERED",
            ">MISSING",
            ">SILENT",
            ">OUTDATED",
            ">UNMANAGED",
        ],
        rows,
    )
}

fn row(gap: &api::CoverageGap, style: &Style) -> Vec<String> {
    let mut row = vec![
        or_dash(&gap.environment),
        kind(gap.kind()),
        match gap.name.as_str() {
            "" => format!("({})", plural(gap.agents, "agent")),
            name => clean(name),
        },
        clean(&gap.expectation),
        match gap.since_ms {
            0 => clean(&gap.detail),
            since_ms => format!("{} {} ago", clean(&gap.detail), style.age(since_ms)),
        },
    ];
    row.extend(style.wide.then(|| or_dash(&gap.uid)));
    row
}

fn expected(expectation: &api::Expectation) -> String {
    let noun = match expectation.format() {
        HostListFormat::Unspecified => "agent",
        HostListFormat::Text | HostListFormat::Table => "host",
        HostListFormat::Kubernetes => "node",
    };
    plural(expectation.expected, noun)
}

pub fn expectations(list: &api::ListExpectationsResponse, style: &Style) -> String {
    if list.expectations.is_empty() {
        return "no expectations; declare one with `muster coverage set`\n".to_owned();
    }
    let rows = list.expectations.iter().map(|expectation| {
        vec![
            clean(&expectation.name),
            expected(expectation),
            or_dash(&expectation.selector),
            or_dash(&expectation.environment),
            style.age(expectation.updated_ms),
            clean(&expectation.updated_by),
        ]
    });
    table(
        &[
            "NAME",
            "EXPECTS",
            "SELECTOR",
            "ENVIRONMENT",
            "UPDATED",
            "BY",
        ],
        rows,
    )
}

pub fn set(set: &api::SetExpectationResponse, dry_run: bool) -> String {
    let expectation = set.expectation.clone().unwrap_or_default();
    let verb = if dry_run { "would expect" } else { "expects" };
    let mut out = format!(
        "{} {verb} {}",
        clean(&expectation.name),
        expected(&expectation)
    );
    if !set.sample_hosts.is_empty() {
        let more = if expectation.expected > set.sample_hosts.len() as u64 {
            ", ..."
        } else {
            ""
        };
        let _ = write!(out, ": {}{more}", clean(&set.sample_hosts.join(", ")));
    }
    for note in &set.notes {
        let _ = write!(out, "\n  {}", clean(note));
    }
    out
}
