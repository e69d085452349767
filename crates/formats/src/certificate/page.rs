//! Renders a certificate as a self-contained HTML page, incrementally so that large ones can be streamed.

mod overlay;
mod period;

use std::fmt::{self, Write};

use primitives::wording::{plural, thousands};

use super::document::{Document, Kind, Line, Statement};
use super::verdict::{LIMIT, is_warning};

const HEAD: &str = r#"<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<meta name="viewport" content="width=device-width, initial-scale=1">
<style>
body { font: 15px/1.5 system-ui, sans-serif; color: #1b1f24; background: #fff; max-width: 80rem; margin: 2rem auto; padding: 0 1rem }
h2 { margin: 2rem 0 .25rem; font-size: 1.15rem }
h3 { margin: 1rem 0 .25rem; font-size: 1rem }
h3 code { font-size: inherit }
.verdict { border: 2px solid var(--tone, #1b1f24); padding: 0 1rem }
.verdict p { font-size: 1.2rem }
.protected { --tone: #116329 }
.exposed { --tone: #a40e26 }
.unknown { --tone: #7d4e00 }
.verdict p b { color: var(--tone, #1b1f24) }
pre { font: 12px/1.4 ui-monospace, monospace; background: #f6f8fa; padding: .75rem; white-space: pre-wrap; overflow-wrap: anywhere }
table { border-collapse: collapse; width: 100%; font-size: 13px }
th, td { text-align: left; vertical-align: top; padding: .3rem .75rem .3rem 0; border-bottom: 1px solid #d8dee4 }
tr { break-inside: avoid }
dl { display: grid; grid-template-columns: max-content 1fr; gap: .2rem 1.5rem }
dt { color: #57606a }
dd { margin: 0; overflow-wrap: anywhere }
code { font: 12px ui-monospace, monospace; overflow-wrap: anywhere }
.chart { display: block; width: 100%; height: 5rem; border-bottom: 1px solid #57606a }
.ends { display: flex; justify-content: space-between; margin: 0; font-size: 13px }
h2, h3 { break-after: avoid }
@media print { body { margin: 0; font-size: 10pt } table { font-size: 8.5pt } }
</style>
"#;

/// Hex digits of a reported hash on the page. The JSON has all of them.
const HASH_DIGITS: usize = 12;

/// Tracks which section's table is open while agents are appended.
pub struct Page {
    section: Option<Kind>,
    is_overlay: bool,
}

/// Escapes text for HTML, and replaces characters that would hide or reorder it.
struct Text<'a>(&'a str);

impl fmt::Display for Text<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.chars().try_for_each(|c| match c {
            '&' | '<' | '>' | '"' | '\'' => write!(f, "&#{};", u32::from(c)),
            '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
                f.write_char('\u{fffd}')
            }
            c if c.is_control() => f.write_char('\u{fffd}'),
            c => f.write_char(c),
        })
    }
}

impl Page {
    pub fn of(document: &Document) -> Self {
        Page {
            section: None,
            is_overlay: document.statement.overlay.is_some(),
        }
    }

    /// Renders the whole page at once.
    pub fn render(document: &Document) -> String {
        let mut page = Page::of(document);
        let mut out = Page::begin(document);
        document
            .agents
            .iter()
            .for_each(|line| page.line(&mut out, line));
        out + page.end()
    }

    /// Renders everything before the first agent.
    pub fn begin(document: &Document) -> String {
        let mut out = HEAD.to_owned();
        // Writing to a string cannot fail.
        let _ = summary(&mut out, document).and_then(|()| details(&mut out, document));
        out
    }

    /// Appends one agent. Call it in document order, so that each section gets one heading.
    pub fn line(&mut self, out: &mut String, line: &Line) {
        if self.section != Some(line.kind) {
            out.push_str(match self.section.replace(line.kind) {
                Some(_) => "</table>\n",
                None => "<a id=\"agents\"></a>\n",
            });
            let ((title, meaning), standing) = match self.is_overlay {
                true => (
                    overlay::section(line.kind),
                    "Family<th>Role<th>Status<th>Detail",
                ),
                false => (section(line.kind), "Role<th>Status"),
            };
            let _ = writeln!(
                out,
                "<h2>{title}</h2>\n<p>{meaning}</p>\n<table>\n<tr><th>Agent<th>UID<th>{standing}<th>Connection<th>Healthy<th>Reported hash<th>Converged<th>Last change reported"
            );
        }
        let _ = write!(
            out,
            "<tr><td>{}<td><code>{}</code>",
            Text(&line.name),
            Text(&line.uid)
        );
        let standing: &[&str] = match self.is_overlay {
            true => &[&line.family, &line.role, &line.status, &line.detail],
            false => &[&line.role, &line.status],
        };
        for cell in standing {
            let _ = write!(out, "<td>{}", Text(cell));
        }
        let _ = writeln!(
            out,
            "<td>{}<td>{}<td><code>{}</code><td>{}<td>{}",
            Text(&line.connection),
            if line.healthy { "yes" } else { "no" },
            Text(line.reported_hash.get(..HASH_DIGITS).unwrap_or_default()),
            Text(&line.converged_at),
            Text(&line.seen_at),
        );
    }

    pub fn end(&self) -> &'static str {
        match self.section {
            Some(_) => "</table>\n</html>\n",
            None => "</html>\n",
        }
    }
}

fn section(kind: Kind) -> (&'static str, &'static str) {
    match kind {
        Kind::Exception => (
            "Exceptions",
            "Members that were not shown to run this revision.",
        ),
        Kind::LateJoiner => (
            "Late joiners",
            "Agents that joined or returned after the rollout opened. No wave or gate covered them.",
        ),
        Kind::Absent => (
            "Absent agents",
            "Matching agents that were away when the rollout opened and when it completed.",
        ),
        Kind::LeftOut => (
            "Agents left out",
            "Agents that the rollout could not take, for example because another family has precedence, and agents of this family that no role selects any more.",
        ),
        Kind::Member => (
            "Members on this revision",
            "Converged members reported the config as applied and were healthy. Unchanged members already ran it when the rollout opened.",
        ),
    }
}

fn caveats(out: &mut String, statement: &Statement) -> fmt::Result {
    let warnings = Vec::from_iter(statement.caveats.iter().filter(|it| is_warning(&it.kind)));
    if warnings.is_empty() {
        return Ok(());
    }
    let count = plural(warnings.len() as u64, "caveat");
    writeln!(
        out,
        "<p>This certificate has <b>{count}</b>:</p>\n<table>\n<tr><th>Subject<th>Caveat<th>Cause or reason<th>Decided by"
    )?;
    for caveat in warnings {
        let cells = [&caveat.subject, &caveat.kind, &caveat.detail, &caveat.by];
        let [subject, kind, detail, by] = cells.map(|cell| Text(cell));
        writeln!(out, "<tr><td>{subject}<td>{kind}<td>{detail}<td>{by}")?;
    }
    writeln!(out, "</table>")
}

fn limits(out: &mut String, statement: &Statement) -> fmt::Result {
    let limits = Vec::from_iter(statement.caveats.iter().filter(|it| it.kind == LIMIT));
    if limits.is_empty() {
        return Ok(());
    }
    writeln!(
        out,
        "<h2>Method and limits</h2>\n<ul>\n<li>{}",
        super::period::METHOD
    )?;
    for limit in limits {
        writeln!(out, "<li>{}: {}", Text(&limit.subject), Text(&limit.detail))?;
    }
    writeln!(out, "</ul>")
}

fn summary(out: &mut String, document: &Document) -> fmt::Result {
    let statement = &document.statement;
    match &statement.overlay {
        Some(overlay) => overlay::verdict(out, statement, overlay)?,
        None => verdict(out, statement)?,
    }
    caveats(out, statement)?;
    if document.inclusion.is_some() {
        writeln!(
            out,
            "<p><b>This is an excerpt.</b> It lists one of {}.</p>",
            plural(statement.agents, "agent")
        )?;
    }
    facts(out, statement)
}

fn verdict(out: &mut String, statement: &Statement) -> fmt::Result {
    let Statement {
        revision,
        members,
        exceptions,
        ..
    } = *statement;
    let family = Text(&statement.family);
    writeln!(
        out,
        "<title>Convergence certificate: {family} revision {revision}</title>"
    )?;
    writeln!(out, "<h1>Convergence certificate</h1>")?;
    writeln!(
        out,
        "<p>The rollout of <b>{family}</b> revision <b>{revision}</b> completed at {}. By their own reports, <b>{} of {}</b> ran that revision, with <b>{}</b>.</p>",
        Text(&statement.observed_at),
        thousands(members.saturating_sub(exceptions)),
        plural(members, "member"),
        plural(exceptions, "exception"),
    )?;
    let others = statement.agents.saturating_sub(members);
    if others > 0 {
        let others = plural(others, "other agent");
        writeln!(
            out,
            "<p>The rollout did not cover <b>{others}</b>: late, absent or left out.</p>"
        )?;
    }
    Ok(())
}

fn facts(out: &mut String, statement: &Statement) -> fmt::Result {
    let statuses = statement
        .statuses
        .iter()
        .map(|count| format!("{} {}", thousands(count.agents), count.status));
    let approvals = statement
        .approvals
        .iter()
        .map(|given| format!("{} for plan {} at {}", given.by, given.plan, given.at));
    let mut approvals: Vec<String> = approvals.collect();
    approvals.extend(
        statement
            .break_glass
            .then(|| "required approvals were skipped (break glass)".to_owned()),
    );
    let mut facts = vec![
        ("Rollout", statement.rollout.clone()),
        ("Revision hash", statement.revision_hash.clone()),
        (
            "Started",
            format!("{} by {}", statement.started_at, statement.started_by),
        ),
        ("Approvals", approvals.join("; ")),
    ];
    // An overlay's verdict has these counts.
    if statement.overlay.is_none() {
        facts.extend([
            ("Members", statuses.collect::<Vec<_>>().join(", ")),
            ("Late joiners", thousands(statement.late_joiners)),
            ("Absent", thousands(statement.absent)),
            ("Left out", thousands(statement.left_out)),
        ]);
    }
    if !statement.overlays.is_empty() {
        let overlays = statement.overlays.iter();
        let overlays = overlays.map(|it| format!("{} version {}", it.name, it.version));
        facts.push(("Overlays", overlays.collect::<Vec<_>>().join(", ")));
    }
    facts.push(("Cluster", statement.cluster.clone()));
    writeln!(out, "<dl>")?;
    for (name, value) in &facts {
        writeln!(
            out,
            "<dt>{name}<dd>{}",
            Text(if value.is_empty() { "none" } else { value })
        )?;
    }
    writeln!(out, "</dl>")
}

fn roles(out: &mut String, statement: &Statement) -> fmt::Result {
    writeln!(
        out,
        "<h2>Roles</h2>\n<table>\n<tr><th>Role<th>Selector<th>Config hash"
    )?;
    for role in &statement.roles {
        let whole = role
            .rows
            .is_empty()
            .then(|| (role.name.clone(), &role.delivery_hash));
        let row = |(key, hash): (&String, _)| {
            (
                format!("{}, {}", role.name, otelconfig::variables::row_name(key)),
                hash,
            )
        };
        for (name, hash) in whole.into_iter().chain(role.rows.iter().map(row)) {
            writeln!(
                out,
                "<tr><td>{}<td><code>{}</code><td><code>{}</code>",
                Text(&name),
                Text(&role.selector),
                Text(hash)
            )?;
        }
    }
    writeln!(out, "</table>")
}

fn details(out: &mut String, document: &Document) -> fmt::Result {
    match &document.statement.overlay {
        Some(overlay) => overlay::details(out, overlay)?,
        None => roles(out, &document.statement)?,
    }
    limits(out, &document.statement)?;
    signature(
        out,
        [
            &document.merkle_root,
            &document.key_fingerprint,
            &document.signature,
        ],
    )?;
    writeln!(
        out,
        "<h2>Audit log positions</h2>\n<table>\n<tr><th>Group<th>Log index<th>Last audit event<th>Its hash"
    )?;
    for group in &document.statement.groups {
        writeln!(
            out,
            "<tr><td>{}<td>{}<td>{}<td><code>{}</code>",
            Text(&group.name),
            group.log_index,
            group.audit_seq,
            Text(&group.audit_hash)
        )?;
    }
    writeln!(out, "</table>")
}

fn signature(
    out: &mut String,
    [merkle_root, key_fingerprint, signature]: [&str; 3],
) -> fmt::Result {
    writeln!(
        out,
        "<h2>Signature</h2>\n<p>The signature covers the JSON certificate, not this page. To check the JSON and produce this page from it, run <code>muster rollout verify certificate.json --key signing-key.pem --html certificate.html</code> with a public key that you obtained separately.</p>\n<dl>"
    )?;
    for (name, value) in [
        ("Merkle root", merkle_root),
        ("Key fingerprint", key_fingerprint),
        ("Ed25519 signature", signature),
    ] {
        writeln!(out, "<dt>{name}<dd><code>{}</code>", Text(value))?;
    }
    writeln!(out, "</dl>")
}
