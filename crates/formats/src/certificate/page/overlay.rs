//! The page of an overlay's rollout, and the sentences of its verdict.

use askama::Template;
use itertools::Itertools;
use primitives::wording::{plural, thousands};

use super::filters;
use crate::certificate::document::{Document, Statement};
use crate::certificate::overlay::{
    EXCLUDED, FAILED, INCONCLUSIVE, NOT_TESTED, NOT_UPDATED, Overlay, PASSED, Records, SKIPPED,
    Test, UPDATED,
};
use crate::certificate::verdict::{self as stated, ALLOWED};

#[derive(Template)]
#[template(path = "certificate/overlay.html")]
pub(super) struct OverlayPage<'a> {
    pub document: &'a Document,
    pub statement: &'a Statement,
    pub overlay: &'a Overlay,
}

impl OverlayPage<'_> {
    /// The name of the protection and its sentence. Only an overlay for sensitive data has them.
    fn verdict(&self) -> Option<(&'static str, &str)> {
        let (protection, sentence) = stated::of_caveats(&self.statement.caveats)?;
        Some((stated::name(protection), sentence))
    }
}

fn allowed(statement: &Statement) -> String {
    let allowed = statement.caveats_of(ALLOWED).into_iter();
    let texts = Vec::from_iter(allowed.map(|it| it.detail.as_str()));
    match texts.is_empty() {
        true => "nothing".to_owned(),
        false => texts.join("; "),
    }
}

fn headline(statement: &Statement, overlay: &Overlay) -> String {
    let good = statement.members.saturating_sub(statement.exceptions);
    let count = format!(
        "{} of {}",
        thousands(good),
        plural(statement.members, "agent")
    );
    let claim = match (statement.members, overlay.removal) {
        (0, _) => return "No connected agent was in scope, so nothing was confirmed.".to_owned(),
        (_, true) => format!("{count} in scope applied a config without this overlay"),
        (_, false) => format!("{count} in scope ran this overlay"),
    };
    let is_counted = overlay
        .counts
        .as_ref()
        .is_some_and(|it| it.total.examined > 0);
    let is_tested = overlay.removal || is_counted || overlay.tests_with(PASSED) > 0;
    let is_whole = statement.agents == statement.members && statement.warnings().is_empty();
    match statement.exceptions {
        0 if !is_tested => format!("{claim}. Its effect on data was not verified."),
        0 if is_whole => format!("{claim}."),
        0 => format!("{claim}, with the limits below."),
        exceptions => format!("{claim}, with {}.", plural(exceptions, "exception")),
    }
}

fn findings(statement: &Statement, overlay: &Overlay) -> Vec<String> {
    let families = [UPDATED, SKIPPED, NOT_UPDATED, EXCLUDED];
    let families = counts(families.map(|status| (overlay.families_with(status), status)));
    let tests = [PASSED, FAILED, INCONCLUSIVE, NOT_TESTED];
    let tests = counts(tests.map(|outcome| (overlay.tests_with(outcome), outcome)));
    let statuses = statement.statuses.iter();
    let agents = counts(statuses.map(|it| (it.agents, it.status.as_str())));
    let others = counts([
        (statement.absent, "not connected"),
        (statement.left_out, "out of scope"),
    ]);
    let mut sentences = vec![
        format!("Agents in scope: {}.", agents.as_deref().unwrap_or("none")),
        format!("Families: {}.", families.as_deref().unwrap_or("none")),
    ];
    if let Some(counts) = &overlay.counts {
        let Records { not_verified, .. } = counts.total;
        let mut traffic = format!("Live traffic: {}.", counts.headline(&statement.caveats));
        if !overlay.changes_data() {
            traffic += " This version only counts, and masks nothing.";
        }
        if not_verified > 0 {
            traffic += &format!(
                " The traffic of {} is not verified.",
                plural(not_verified, "agent")
            );
        }
        sentences.insert(0, traffic);
    }
    sentences.extend(others.map(|others| format!("Agents that this does not cover: {others}.")));
    if overlay.changes_data() {
        let tests = tests
            .as_deref()
            .unwrap_or("none, so the overlay is not tested");
        sentences.push(format!("Leak tests: {tests}."));
    }
    let has_verdict = stated::of_caveats(&statement.caveats).is_some();
    if !has_verdict && overlay.tests.iter().any(|test| !test.accepted.is_empty()) {
        sentences.push(
            "A test value is still exported in some fields, which the test accepts.".to_owned(),
        );
    }
    sentences.push(format!("Rollout: {}.", statement.approval()));
    sentences
}

/// `3 passed, 1 failed`. `None` if all counts are zero.
fn counts<'a>(counts: impl IntoIterator<Item = (u64, &'a str)>) -> Option<String> {
    let counts = counts.into_iter().filter(|(count, _)| *count > 0);
    let text = counts
        .map(|(count, what)| format!("{} {what}", thousands(count)))
        .join(", ");
    (!text.is_empty()).then_some(text)
}

fn by_pattern(records: &Records) -> String {
    let patterns = records.patterns.iter();
    counts(patterns.map(|(name, matched)| (*matched, name.as_str()))).unwrap_or_default()
}

fn tested_roles(test: &Test) -> String {
    let configs = test.configs.iter();
    Vec::from_iter(configs.map(|it| format!("{}/{}", it.family, it.role))).join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certificate::Page;
    use crate::certificate::overlay::TestedConfig;

    fn page(statement: Statement) -> String {
        Page::render(&Document {
            format: String::new(),
            statement: Statement {
                overlay: Some(tested(PASSED)),
                ..statement
            },
            merkle_root: String::new(),
            key_fingerprint: String::new(),
            signature: String::new(),
            inclusion: None,
            agents: vec![],
        })
    }

    fn tested(outcome: &str) -> Overlay {
        let config = TestedConfig {
            delivery_hash: String::new(),
            family: "web".into(),
            role: "agent".into(),
        };
        Overlay {
            manifest: "a: <script>\nb: \u{202e}2\n".into(),
            tests: vec![Test {
                outcome: outcome.into(),
                configs: vec![config],
                ..Test::default()
            }],
            ..Overlay::default()
        }
    }

    #[test]
    fn the_headline_is_unqualified_only_if_nothing_is_open() {
        for (members, exceptions, agents, outcome, expected) in [
            (3, 0, 3, PASSED, "3 of 3 agents in scope ran this overlay."),
            (3, 0, 4, PASSED, "overlay, with the limits below."),
            (3, 1, 3, PASSED, "overlay, with 1 exception."),
            (3, 0, 3, NOT_TESTED, "Its effect on data was not verified."),
            (0, 0, 2, PASSED, "so nothing was confirmed."),
        ] {
            let statement = Statement {
                members,
                exceptions,
                agents,
                ..Statement::default()
            };
            let headline = headline(&statement, &tested(outcome));
            assert!(headline.ends_with(expected), "{headline}");
        }
    }

    #[test]
    fn the_manifest_keeps_its_lines_and_stays_text() {
        let out = page(Statement::default());
        assert!(out.contains("a: &#60;script&#62;\nb: \u{fffd}2\n"), "{out}");
    }

    #[test]
    fn the_verdict_leads_in_its_colour_and_is_no_caveat() {
        let statement = Statement {
            members: 3,
            agents: 3,
            caveats: vec![stated::to_caveat(
                proto::api::Protection::Protected,
                "Protected: <3>",
            )],
            ..Statement::default()
        };
        let out = page(statement);
        assert!(
            out.contains("verdict protected\">\n<p><b>Protected: &#60;3&#62;."),
            "{out}"
        );
        assert!(
            out.contains("3 of 3 agents in scope ran this overlay."),
            "{out}"
        );
    }
}
