//! The page of a period's certificate: the answers first, then the tables behind them.

use std::cmp::Reverse;
use std::fmt::{self, Write};

use primitives::wording::{duration, thousands};

use super::{HEAD, Text, signature};
use crate::certificate::period::{Document, Gap, INCOMPLETE, Statement};
use crate::certificate::verdict;

/// Rows of one table. The JSON has all of them.
const ROWS_MAX: usize = 1_000;
/// Agents that a row names.
const NAMED_MAX: usize = 10;

impl Document {
    /// A self-contained HTML page.
    pub fn page(&self) -> String {
        let (mut out, statement) = (HEAD.to_owned(), &self.statement);
        // Writing to a string cannot fail.
        let _ = [
            summary,
            incidents,
            chart,
            unprotected,
            findings,
            method,
            versions,
            families,
            covered,
        ]
        .iter()
        .try_for_each(|part| part(&mut out, statement));
        let _ = signature(
            &mut out,
            [&self.merkle_root, &self.key_fingerprint, &self.signature],
        );
        let [at, to] = [&statement.issued_at, &statement.issued_to].map(|it| Text(it));
        out + &format!(
            "<p>Issued at {at} to {to}. All figures come from the collectors' own reports.</p>\n</html>\n"
        )
    }
}

fn summary(out: &mut String, statement: &Statement) -> fmt::Result {
    let [overlay, from, to, headline] = [
        &statement.overlay,
        &statement.from,
        &statement.to,
        &statement.headline,
    ]
    .map(|it| Text(it));
    writeln!(
        out,
        "<title>Sensitive data certificate: {overlay}, {from} to {to}</title>\n<h1>Sensitive data certificate</h1>"
    )?;
    writeln!(
        out,
        "<div class=\"verdict {}\">\n<p><b>{headline}.</b></p>\n<dl>",
        verdict::name(statement.shown_as())
    )?;
    for (name, answer) in statement.answers() {
        match name {
            INCOMPLETE => writeln!(out, "<dt>{name}<dd><mark>{}</mark>", Text(&answer))?,
            _ => writeln!(out, "<dt>{name}<dd>{}", Text(&answer))?,
        }
    }
    writeln!(out, "</dl>\n</div>")
}

fn chart(out: &mut String, statement: &Statement) -> fmt::Result {
    let intervals = &statement.intervals;
    let seconds: f64 = intervals.iter().map(|it| it.seconds as f64).sum();
    let peak = intervals.iter().map(|it| it.matched).max().unwrap_or(0);
    writeln!(
        out,
        "<h2>Over time</h2>\n<svg class=\"chart\" viewBox=\"0 0 1000 100\" preserveAspectRatio=\"none\" role=\"img\" aria-label=\"Matches and gaps over the period\">"
    )?;
    let mut left = 0.0;
    for interval in intervals {
        let width = 1000.0 * interval.seconds as f64 / seconds;
        let matched = 100.0 * interval.matched as f64 / peak.max(1) as f64;
        for (height, inset, colour) in [
            (f64::from(interval.unwatched_percent), 0.0, "#c9d1d9"),
            (matched, width / 5.0, "#a40e26"),
        ] {
            if height > 0.0 {
                let (x, width, height) = (
                    left + inset,
                    (width - 2.0 * inset).max(2.0),
                    height.max(3.0),
                );
                writeln!(
                    out,
                    "<rect x=\"{:.1}\" y=\"{:.1}\" width=\"{width:.1}\" height=\"{height:.1}\" fill=\"{colour}\"/>",
                    f64::min(x, 1000.0 - width),
                    100.0 - height
                )?;
            }
        }
        left += width;
    }
    writeln!(
        out,
        "</svg>\n<p class=\"ends\"><span>{}</span><span>Dark: matches. Light: the share that was not counted.</span><span>{}</span></p>",
        Text(&statement.from),
        Text(&statement.to)
    )
}

fn table<const N: usize>(
    out: &mut String,
    title: &str,
    headers: [&str; N],
    rows: impl ExactSizeIterator<Item = [String; N]>,
) -> fmt::Result {
    writeln!(out, "<h2>{title}</h2>")?;
    match rows.len() {
        0 => return writeln!(out, "<p>None.</p>"),
        1..=ROWS_MAX => {}
        all => writeln!(
            out,
            "<p>The first {} of the {} in the JSON.</p>",
            thousands(ROWS_MAX as u64),
            thousands(all as u64)
        )?,
    }
    writeln!(
        out,
        "<table>\n<thead><tr><th>{}<tbody>",
        headers.join("<th>")
    )?;
    for row in rows.take(ROWS_MAX) {
        writeln!(
            out,
            "<tr><td>{}",
            row.map(|it| Text(&it).to_string()).join("<td>")
        )?;
    }
    writeln!(out, "</table>")
}

fn family(name: &str) -> String {
    match name {
        "" => "(none)",
        "*" => "(any)",
        name => name,
    }
    .to_owned()
}

fn agent_time(gap: &Gap) -> String {
    match gap.agent_seconds {
        0 => "unknown".to_owned(),
        seconds => duration(seconds.saturating_mul(1000)),
    }
}

fn incidents(out: &mut String, statement: &Statement) -> fmt::Result {
    let Some(audit) = &statement.audit else {
        return Ok(());
    };
    let rows = audit.incidents.iter().map(|it| {
        let explanations = it
            .explanations
            .iter()
            .map(|it| format!("{} ({}, {})", it.text, it.by, it.at));
        [
            it.id.clone(),
            format!("{}; {}", it.detail, it.describe_records()),
            it.describe_times(),
            it.describe_agents(NAMED_MAX),
            Vec::from_iter(explanations).join("; "),
        ]
    });
    table(
        out,
        "Incidents",
        ["Incident", "What happened", "When", "Agents", "Explanation"],
        rows,
    )
}

fn method(out: &mut String, statement: &Statement) -> fmt::Result {
    let Some(audit) = &statement.audit else {
        return Ok(());
    };
    let patterns = audit.patterns.iter().map(|it| {
        let versions = Vec::from_iter(it.versions.iter().map(u64::to_string));
        [it.name.clone(), it.definition.clone(), versions.join(", ")]
    });
    table(out, "Patterns", ["Pattern", "Finds", "Versions"], patterns)?;

    let tests = audit.tests.iter().map(|it| {
        let demand = if it.keeps {
            "always keeps"
        } else {
            "never exports"
        };
        let mut result = it.outcome.clone();
        if !it.accepted.is_empty() {
            result += &format!(", except in {}", it.accepted.join(", "));
        }
        if !it.detail.is_empty() {
            result += &format!(" ({})", it.detail);
        }
        [
            it.version.to_string(),
            format!("{demand} {}", it.value),
            result,
            thousands(it.configs),
            it.binary.clone(),
        ]
    });
    table(
        out,
        "Leak tests",
        ["Version", "Test", "Result", "Configs", "Collector"],
        tests,
    )
}

fn covered(out: &mut String, statement: &Statement) -> fmt::Result {
    let Some(audit) = &statement.audit else {
        return Ok(());
    };
    let rows = audit.covered.iter().map(|it| {
        [
            it.name.clone(),
            family(&it.family),
            it.describe_times(),
            it.result(),
        ]
    });
    table(
        out,
        "Covered hosts and workloads",
        ["Name", "Family", "When", "Incidents"],
        rows,
    )?;

    if !audit.covered_incomplete.is_empty() {
        writeln!(
            out,
            "<p>This list is incomplete: {}.</p>",
            Text(&audit.covered_incomplete)
        )?;
    }
    writeln!(
        out,
        "<p>Check any name in the JSON with <code>muster rollout verify FILE --key KEY --host NAME</code>.</p>"
    )
}

fn unprotected(out: &mut String, statement: &Statement) -> fmt::Result {
    let Some(stated) = statement
        .verdict
        .as_ref()
        .filter(|it| !it.agents.is_empty())
    else {
        return Ok(());
    };
    let rows = stated.agents.iter().map(|it| {
        let name = if it.name.is_empty() {
            &it.uid
        } else {
            &it.name
        };
        [
            name.clone(),
            family(&it.family),
            it.protection.clone(),
            it.cause.clone(),
            it.detail.clone(),
            it.from.clone(),
            it.to.clone(),
        ]
    });
    let headers = [
        "Agent", "Family", "Verdict", "Cause", "Detail", "First", "Last",
    ];
    table(out, "Gaps by agent", headers, rows)
}

fn findings(out: &mut String, statement: &Statement) -> fmt::Result {
    let agents = statement.agents.iter().map(|it| {
        let name = if it.name.is_empty() {
            &it.uid
        } else {
            &it.name
        };
        [
            name.clone(),
            family(&it.family),
            thousands(it.matched),
            it.detail.clone(),
            it.from.clone(),
            it.to.clone(),
        ]
    });
    table(
        out,
        "Agents that leaked despite masking",
        ["Agent", "Family", "Records", "What", "From", "Until"],
        agents,
    )?;
    let causes = statement.causes.iter().map(|it| {
        [
            it.cause.clone(),
            it.detail.clone(),
            agent_time(it),
            it.from.clone(),
            it.to.clone(),
        ]
    });
    table(
        out,
        "Gaps",
        ["Cause", "Meaning", "Agent time", "First", "Last"],
        causes,
    )?;
    let caveats = statement
        .caveats
        .iter()
        .map(|it| [&it.subject, &it.kind, &it.detail, &it.by].map(String::clone));
    table(
        out,
        "Exceptions and failures",
        ["Subject", "Caveat", "Reason", "Decided by"],
        caveats,
    )
}

fn versions(out: &mut String, statement: &Statement) -> fmt::Result {
    let rows = statement.versions.iter().map(|it| {
        let effect = match &*it.action {
            "" => "neither masks nor counts".to_owned(),
            action => format!("{action}s {}, in {}", it.patterns.join(", "), it.scope),
        };
        let allowed = it.allowed().map(|it| format!("; allows {it}"));
        [
            it.version.to_string(),
            effect + &allowed.unwrap_or_default(),
            format!("{} by {}", it.started_at, it.started_by),
            format!("{} {}", it.state, it.ended_at),
        ]
    });
    table(
        out,
        "Versions of the overlay",
        ["Version", "Effect", "Started", "Result"],
        rows,
    )?;
    for version in statement
        .versions
        .iter()
        .filter(|it| !it.manifest.is_empty())
    {
        writeln!(
            out,
            "<h3>Version {}</h3>\n<p>Limits: {}.</p>\n<pre>",
            version.version,
            Text(&version.limits)
        )?;
        version
            .manifest
            .lines()
            .try_for_each(|it| writeln!(out, "{}", Text(it)))?;
        writeln!(out, "</pre>")?;
    }
    Ok(())
}

fn families(out: &mut String, statement: &Statement) -> fmt::Result {
    let mut all = Vec::from_iter(&statement.families);
    all.sort_by_key(|(_, it)| Reverse((it.leaked, it.matched)));
    let rows = all.into_iter().map(|(name, it)| {
        let patterns = Vec::from_iter(
            it.patterns
                .iter()
                .map(|(name, matched)| format!("{} {name}", thousands(*matched))),
        );
        [
            family(name),
            thousands(it.examined),
            thousands(it.matched),
            thousands(it.leaked),
            patterns.join(", "),
            it.last_match.clone(),
        ]
    });
    table(
        out,
        "Families",
        [
            "Family",
            "Examined",
            "Matched",
            "Leaked",
            "By pattern",
            "Last match",
        ],
        rows,
    )?;
    let gaps = statement.gaps.iter().map(|it| {
        [
            family(&it.family),
            it.region.clone(),
            it.cause.clone(),
            agent_time(it),
            it.from.clone(),
            it.to.clone(),
        ]
    });
    table(
        out,
        "Gaps by family",
        ["Family", "Region", "Cause", "Agent time", "First", "Last"],
        gaps,
    )
}
