//! The parts of the page that are particular to an overlay: the verdict, the overlay's text, its tests and its families.

use std::fmt::{self, Write};

use primitives::wording::{plural, thousands};

use super::{HASH_DIGITS, Text};
use crate::certificate::document::{Kind, Statement};
use crate::certificate::overlay::{
    Counts, EXCLUDED, FAILED, INCONCLUSIVE, NOT_TESTED, NOT_UPDATED, Overlay, PASSED, Records,
    SKIPPED, Test, UPDATED,
};
use crate::certificate::verdict::{self as stated, ALLOWED, NEVER_CONNECTED, is_warning};

pub(super) fn verdict(out: &mut String, statement: &Statement, overlay: &Overlay) -> fmt::Result {
    let name = statement.family.trim_start_matches("overlay/");
    let (name, version) = (Text(name), statement.revision);
    writeln!(
        out,
        "<title>Overlay certificate: {name} version {version}</title>\n<h1>Overlay certificate: {name}, version {version}</h1>"
    )?;
    let coverage = headline(statement, overlay);
    match stated::of_caveats(&statement.caveats) {
        Some((protection, sentence)) => writeln!(
            out,
            "<div class=\"verdict {}\">\n<p><b>{}.</b></p>\n<ul>\n<li>{coverage}\n<li>Not covered: {NEVER_CONNECTED}.\n<li>Allowed: {}.",
            stated::name(protection),
            Text(sentence),
            Text(&allowed(statement)),
        )?,
        None => writeln!(
            out,
            "<div class=\"verdict\">\n<p><b>{coverage}</b></p>\n<ul>"
        )?,
    }
    for sentence in findings(statement, overlay) {
        writeln!(out, "<li>{}", Text(&sentence))?;
    }
    if statement.exceptions > 0 {
        writeln!(
            out,
            "<li><a href=\"#agents\">The exceptions</a> are listed by name, each with its reason."
        )?;
    }
    writeln!(
        out,
        "</ul>\n</div>\n<p>An overlay is a change to the telemetry collectors of many teams. Each collector is an <i>agent</i>, and a <i>family</i> is a group of agents that one team configures. This page states what the agents themselves had reported at {}. It says nothing about earlier or later times, or about collectors that Muster does not know.</p>",
        Text(&statement.observed_at)
    )
}

fn allowed(statement: &Statement) -> String {
    let allowed = statement.caveats.iter().filter(|it| it.kind == ALLOWED);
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
    let is_whole = statement.agents == statement.members
        && !statement.caveats.iter().any(|it| is_warning(&it.kind));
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
    let parts: Vec<String> = counts
        .map(|(count, what)| format!("{} {what}", thousands(count)))
        .collect();
    (!parts.is_empty()).then(|| parts.join(", "))
}

pub(super) fn details(out: &mut String, overlay: &Overlay) -> fmt::Result {
    if !overlay.removal {
        writeln!(out, "<h2>The overlay</h2>\n<pre>")?;
        for line in overlay.manifest.lines() {
            writeln!(out, "{}", Text(line))?;
        }
        writeln!(out, "</pre>")?;
    }
    overlay.counts.iter().try_for_each(|it| traffic(out, it))?;
    if !overlay.tests.is_empty() {
        writeln!(
            out,
            "<h2>Leak tests</h2>\n<p>A test runs a collector with a family's processors, puts one value into each text field of generated records, and checks whether it reaches an exporter. A pass holds for that value and that binary. It does not show that all data of its kind is masked.</p>"
        )?;
        overlay.tests.iter().try_for_each(|it| test(out, it))?;
    }
    families(out, overlay)
}

fn traffic(out: &mut String, counts: &Counts) -> fmt::Result {
    writeln!(
        out,
        "<h2>Live traffic</h2>\n<p>Each collector examined the records that reached its exporters, after all processors, and reported how many matched a pattern: {}. Nothing is claimed for other records.</p>\n<table>\n<tr><th>Family<th>Examined<th>Matched<th>By pattern<th>Agents leaking<th>Agents not verified",
        Text(&counts.summary())
    )?;
    for (family, records) in &counts.families {
        let patterns = records.patterns.iter();
        let patterns = self::counts(patterns.map(|(name, matched)| (*matched, name.as_str())));
        writeln!(
            out,
            "<tr><td>{}<td>{}<td>{}<td>{}<td>{}<td>{}",
            Text(if family.is_empty() { "(none)" } else { family }),
            thousands(records.examined),
            thousands(records.matched),
            Text(&patterns.unwrap_or_default()),
            thousands(records.leaking),
            thousands(records.not_verified),
        )?;
    }
    writeln!(out, "</table>")
}

fn test(out: &mut String, test: &Test) -> fmt::Result {
    writeln!(
        out,
        "<h3>Test that <code>{}</code> {}: {}</h3>\n<dl>",
        Text(&test.value),
        if test.keeps {
            "arrives unchanged"
        } else {
            "is not exported"
        },
        Text(&test.outcome)
    )?;
    let configs = test.configs.iter();
    let configs: Vec<String> = configs
        .map(|it| format!("{}/{}", it.family, it.role))
        .collect();
    for (name, value) in [
        ("Result", &test.detail),
        ("Leaks that the test accepts", &test.accepted.join(", ")),
        ("Components left out", &test.bypassed.join(", ")),
        ("Collector", &test.binary),
        ("Its SHA-256", &test.binary_sha256),
        ("Defined in", &test.origin),
        ("Family and role", &configs.join(", ")),
    ] {
        if !value.is_empty() {
            writeln!(out, "<dt>{name}<dd>{}", Text(value))?;
        }
    }
    writeln!(out, "</dl>")
}

fn families(out: &mut String, overlay: &Overlay) -> fmt::Result {
    writeln!(
        out,
        "<h2>Families</h2>\n<table>\n<tr><th>Family<th>Owner<th>Status<th>Agents in scope<th>Exceptions<th>Revision<th>Revision hash<th>Config hash by role<th>Rollout"
    )?;
    let short = |hash| Text(str::get(hash, ..HASH_DIGITS).unwrap_or_default());
    for family in &overlay.families {
        let roles = family.roles.iter();
        let roles: Vec<String> = roles
            .map(|it| {
                format!(
                    "{} <code>{}</code>",
                    Text(&it.name),
                    short(&it.delivery_hash)
                )
            })
            .collect();
        writeln!(
            out,
            "<tr><td>{}<td>{}<td>{}<td>{}<td>{}<td>{}<td><code>{}</code><td>{}<td><code>{}</code>",
            Text(&family.name),
            Text(&family.owner),
            Text(&family.status),
            thousands(family.members),
            thousands(family.exceptions),
            family.revision,
            short(&family.revision_hash),
            roles.join("<br>"),
            Text(&family.rollout),
        )?;
    }
    writeln!(out, "</table>")
}

pub(super) fn section(kind: Kind) -> (&'static str, &'static str) {
    match kind {
        Kind::Exception | Kind::LateJoiner => (
            "Exceptions",
            "Connected agents in scope for which the change could not be confirmed.",
        ),
        Kind::Absent => (
            "Agents that were not connected",
            "The status is that of their last report, and confirms nothing about the present.",
        ),
        Kind::LeftOut => (
            "Agents out of scope",
            "The overlay does not select them or any of their pipelines, they run no collector, or they have an accepted exception.",
        ),
        Kind::Member => (
            "Confirmed agents",
            "Each reported its family's config as applied. Unless this version removes the overlay, the config that the agent reported as running also has the overlay in every pipeline that it selects.",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certificate::overlay::TestedConfig;

    fn tested(outcome: &str) -> Overlay {
        let config = TestedConfig {
            delivery_hash: String::new(),
            family: "web".into(),
            role: "agent".into(),
        };
        Overlay {
            manifest: "a: <script>\nb: 2\n".into(),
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
        let mut out = String::new();
        details(&mut out, &tested(PASSED)).unwrap();
        assert!(out.contains("a: &#60;script&#62;\nb: 2\n"), "{out}");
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
        let mut out = String::new();
        verdict(&mut out, &statement, &tested(PASSED)).unwrap();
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
