//! The output of `muster rollout certificate` and `rollout verify`.

use formats::certificate::document::{Line, Statement};
use formats::certificate::overlay::{
    EXCLUDED, FAILED, INCONCLUSIVE, NOT_TESTED, NOT_UPDATED, Overlay, PASSED, SKIPPED, UPDATED,
};
use formats::certificate::period;
use formats::certificate::verdict::{self, ALLOWED, LIMIT, NEVER_CONNECTED};
use itertools::Itertools;
use primitives::wording::{plural, thousands};
use proto::api::{self, Protection};
use serde::Serialize;

use crate::render::Style;
use crate::render::leaks::headline;
use crate::render::overlays::PREFIX;
use crate::render::table::{facts, table};
use crate::render::text::{clean, head, or_dash, prefixed, revision, timestamp};

/// An overlay can have a caveat for each of its families. `-o wide` lists them all.
const CAVEATS: usize = 30;

/// The result of `rollout verify`. Its fields are the JSON output.
#[derive(Serialize)]
pub struct Verified<'a> {
    pub statement: &'a Statement,
    pub merkle_root: &'a str,
    pub key_fingerprint: &'a str,
    /// Set if the file was exported with `--agent` and so covers only that agent.
    pub excerpt: Option<&'a Line>,
}

/// Only the `exported` statement has the approvers.
pub fn summary(
    summary: &api::CertificateSummary,
    exported: Option<&Statement>,
    style: &Style,
) -> String {
    let statuses = summary
        .statuses
        .iter()
        .map(|count| (count.agents, count.status.as_str()));
    let of_overlay = |text: String| match summary.family.starts_with(PREFIX) {
        true => text,
        false => String::new(),
    };
    let counts = summary.counts.as_ref().filter(|it| !it.headline.is_empty());
    let stated = counts.map(|it| (it.protection(), it.headline.as_str()));
    let facts = facts([
        ("Rollout", clean(&summary.rollout)),
        (
            "Revision",
            format!("{} {}", clean(&summary.family), revision(summary.revision)),
        ),
        ("Revision hash", clean(&summary.revision_hash)),
        ("Completed", timestamp(summary.observed_ms)),
        (
            "Approval",
            exported.map(|it| clean(&it.approval())).unwrap_or_default(),
        ),
        (
            "Families",
            if summary.family.contains('/') {
                summary.families.to_string()
            } else {
                String::new()
            },
        ),
        (
            "Leak tests",
            of_overlay(match summary.tests_passed {
                0 => "not verified".to_owned(),
                passed => format!("{passed} passed"),
            }),
        ),
        (
            "Live traffic",
            summary.counts.iter().map(|it| clean(&it.summary)).collect(),
        ),
        ("Members", members(summary.members, statuses)),
        ("Exceptions", thousands(summary.exceptions)),
        (
            "Not members",
            others(summary.late_joiners, summary.absent, summary.left_out),
        ),
        ("Merkle root", clean(&summary.merkle_root)),
        ("Signing key", clean(&summary.key_fingerprint)),
    ]);
    lead(stated, &summary.caveats, style) + &facts + &caveats(&summary.caveats, style)
}

pub fn verified(verified: &Verified<'_>, style: &Style) -> String {
    let statement = verified.statement;
    let overlay = statement.overlay.as_ref();
    let agent = verified.excerpt.map(agent);
    let statuses = statement
        .statuses
        .iter()
        .map(|count| (count.agents, count.status.as_str()));
    let facts = facts([
        ("Agent", agent.unwrap_or_default()),
        ("Rollout", clean(&statement.rollout)),
        (
            "Revision",
            format!(
                "{} {}",
                clean(&statement.family),
                revision(statement.revision)
            ),
        ),
        ("Revision hash", clean(&statement.revision_hash)),
        ("Completed", clean(&statement.observed_at)),
        ("Approval", clean(&statement.approval())),
        ("Families", overlay.map(families).unwrap_or_default()),
        (
            "Leak tests",
            overlay
                .filter(|_| statement.family.starts_with(PREFIX))
                .map(tests)
                .unwrap_or_default(),
        ),
        (
            "Live traffic",
            overlay
                .iter()
                .flat_map(|it| &it.counts)
                .map(|it| clean(&it.headline(&statement.caveats)))
                .collect(),
        ),
        ("Members", members(statement.members, statuses)),
        ("Exceptions", thousands(statement.exceptions)),
        (
            "Not members",
            others(statement.late_joiners, statement.absent, statement.left_out),
        ),
        ("Merkle root", clean(verified.merkle_root)),
        ("Signing key", clean(verified.key_fingerprint)),
    ]);
    let all = Vec::from_iter(statement.caveats.iter().cloned().map(api::Caveat::from));
    format!(
        "verified: {}\n{}{facts}{}",
        scope(verified),
        lead(verdict::of_caveats(&statement.caveats), &all, style),
        caveats(&all, style)
    )
}

fn scope(verified: &Verified<'_>) -> String {
    let lines = plural(verified.statement.agents, "agent line");
    match verified.excerpt {
        Some(_) => format!("an excerpt with 1 of {lines}"),
        None => format!("the whole certificate, with {lines}"),
    }
}

/// A rollout's verdict, and what it leaves out. Empty if the certificate has none.
fn lead(stated: Option<(Protection, &str)>, caveats: &[api::Caveat], style: &Style) -> String {
    let Some((protection, sentence)) = stated else {
        return String::new();
    };
    let allowed = caveats.iter().filter(|it| it.kind == ALLOWED);
    let mut terms = Vec::from_iter(allowed.map(|it| ("Allowed", clean(&it.detail))));
    if terms.is_empty() {
        terms.push(("Allowed", "nothing".to_owned()));
    }
    terms.push(("Not covered", NEVER_CONNECTED.to_owned()));
    format!(
        "{}\n{}\n",
        headline(protection, sentence, style),
        facts(terms)
    )
}

pub fn verified_period(document: &period::Document, style: &Style) -> String {
    format!(
        "verified: the signature and the statement\n{}",
        self::period(&document.statement, style)
    )
}

pub fn period(statement: &period::Statement, style: &Style) -> String {
    let answers = statement
        .answers()
        .into_iter()
        .map(|(name, text)| (name, clean(&text)));
    format!(
        "{}\n{}",
        headline(statement.shown_as(), &statement.headline, style),
        facts(answers)
    )
}

/// The entries of one host or workload, and then the verdict of the whole period.
pub fn covered(
    statement: &period::Statement,
    found: &[&period::audit::Covered],
    style: &Style,
) -> String {
    let rows = found.iter().map(|it| {
        vec![
            clean(&it.name),
            or_dash(&it.family),
            clean(&it.describe_times()),
            clean(&it.result()),
        ]
    });
    format!(
        "{}\nFor the whole period and scope:\n{}\n",
        table(&["NAME", "FAMILY", "COVERED", "RESULT"], rows),
        headline(statement.shown_as(), &statement.headline, style),
    )
}

fn agent(line: &Line) -> String {
    clean(&format!(
        "{} ({}): {}, reported hash {}",
        line.name, line.uid, line.status, line.reported_hash
    ))
}

fn families(overlay: &Overlay) -> String {
    let statuses = [UPDATED, NOT_UPDATED, SKIPPED, EXCLUDED];
    let counts = statuses.map(|it| (overlay.families_with(it), it));
    members(
        overlay.families.len() as u64,
        counts.into_iter().filter(|it| it.0 > 0),
    )
}

fn tests(overlay: &Overlay) -> String {
    let outcomes = [PASSED, FAILED, INCONCLUSIVE, NOT_TESTED];
    let counts = outcomes.map(|it| (overlay.tests_with(it), it));
    members(
        counts.iter().map(|it| it.0).sum(),
        counts.into_iter().filter(|it| it.0 > 0),
    )
}

fn caveats(caveats: &[api::Caveat], style: &Style) -> String {
    let line = |caveat: &api::Caveat| {
        let (by, detail) = (prefixed(" by ", &caveat.by), prefixed(": ", &caveat.detail));
        let text = format!("{} ({}{by}{detail})", caveat.subject, caveat.kind);
        clean(&text) + "\n"
    };
    let limit = style.limit(CAVEATS);
    let warnings = caveats.iter().filter(|it| verdict::is_warning(&it.kind));
    let limits = caveats.iter().filter(|it| it.kind == LIMIT);
    let limits = limits.map(|it| format!("{}: {}\n", clean(&it.subject), clean(&it.detail)));
    style.sections([
        (
            "Caveats",
            head(&warnings.map(line).collect::<String>(), limit),
        ),
        ("Limits", head(&limits.collect::<String>(), limit)),
    ])
}

fn members<'a>(total: u64, statuses: impl Iterator<Item = (u64, &'a str)>) -> String {
    let statuses = statuses
        .map(|(agents, status)| format!("{} {}", thousands(agents), clean(status)))
        .join(", ");
    match statuses.is_empty() {
        true => thousands(total),
        false => format!("{} ({statuses})", thousands(total)),
    }
}

fn others(late: u64, absent: u64, left_out: u64) -> String {
    format!(
        "{}, {} absent, {} left out",
        plural(late, "late joiner"),
        thousands(absent),
        thousands(left_out)
    )
}
