//! Renders a certificate as a self-contained HTML page, incrementally so that large ones can be streamed.
//!
//! The templates are in `templates/certificate`, and escape every value.

mod filters;
mod overlay;
mod period;

use askama::Template;
use itertools::Itertools;
use primitives::wording::thousands;

use super::document::{Caveat, Document, Kind, Line, Statement};
use super::verdict::is_warning;
use overlay::OverlayPage;

/// Tracks which section's table is open while agents are appended.
pub struct Page {
    section: Option<Kind>,
    is_overlay: bool,
}

#[derive(Template)]
#[template(path = "certificate/family.html")]
struct FamilyPage<'a> {
    document: &'a Document,
    statement: &'a Statement,
    /// The members without an exception.
    confirmed: u64,
    /// The agents that are not members.
    others: u64,
}

#[derive(Template)]
#[template(path = "certificate/section.html")]
struct Section {
    kind: Kind,
    is_overlay: bool,
}

#[derive(Template)]
#[template(path = "certificate/agent.html")]
struct Agent<'a> {
    line: &'a Line,
    is_overlay: bool,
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
        for line in &document.agents {
            page.line(&mut out, line);
        }
        out + page.end()
    }

    /// Renders everything before the first agent.
    pub fn begin(document: &Document) -> String {
        let statement = &document.statement;
        match &statement.overlay {
            Some(overlay) => rendered(&OverlayPage {
                document,
                statement,
                overlay,
            }),
            None => rendered(&FamilyPage {
                document,
                statement,
                confirmed: statement.members.saturating_sub(statement.exceptions),
                others: statement.agents.saturating_sub(statement.members),
            }),
        }
    }

    /// Appends one agent. Call it in document order, so that each section gets one heading.
    pub fn line(&mut self, out: &mut String, line: &Line) {
        let (kind, is_overlay) = (line.kind, self.is_overlay);
        if self.section != Some(kind) {
            out.push_str(match self.section.replace(kind) {
                Some(_) => "</table>\n",
                None => "<a id=\"agents\"></a>\n",
            });
            out.push_str(&rendered(&Section { kind, is_overlay }));
        }
        out.push_str(&rendered(&Agent { line, is_overlay }));
    }

    pub fn end(&self) -> &'static str {
        match self.section {
            Some(_) => "</table>\n</html>\n",
            None => "</html>\n",
        }
    }
}

/// The template's lines, without the characters that would hide or reorder text.
fn rendered(template: &impl Template) -> String {
    let is_deceptive = |c: char| {
        matches!(c, '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
            || c.is_control() && !matches!(c, '\n' | '\t')
    };
    let html = template
        .render()
        .expect("no value or filter of these templates fails");
    html.replace("\r\n", "\n").replace(is_deceptive, "\u{fffd}") + "\n"
}

impl Statement {
    fn warnings(&self) -> Vec<&Caveat> {
        Vec::from_iter(self.caveats.iter().filter(|it| is_warning(&it.kind)))
    }

    fn caveats_of(&self, kind: &str) -> Vec<&Caveat> {
        Vec::from_iter(self.caveats.iter().filter(|it| it.kind == kind))
    }

    /// The names and values of the list below the verdict.
    fn facts(&self) -> Vec<(&'static str, String)> {
        let approvals = self.approvals.iter();
        let mut approvals = Vec::from_iter(
            approvals.map(|it| format!("{} for plan {} at {}", it.by, it.plan, it.at)),
        );
        if self.break_glass {
            approvals.push("required approvals were skipped (break glass)".to_owned());
        }
        let mut facts = vec![
            ("Rollout", self.rollout.clone()),
            ("Revision hash", self.revision_hash.clone()),
            (
                "Started",
                format!("{} by {}", self.started_at, self.started_by),
            ),
            ("Approvals", approvals.join("; ")),
        ];

        // An overlay's verdict has these counts.
        if self.overlay.is_none() {
            let statuses = self.statuses.iter();
            let mut statuses = statuses.map(|it| format!("{} {}", thousands(it.agents), it.status));
            facts.extend([
                ("Members", statuses.join(", ")),
                ("Late joiners", thousands(self.late_joiners)),
                ("Absent", thousands(self.absent)),
                ("Left out", thousands(self.left_out)),
            ]);
        }

        if !self.overlays.is_empty() {
            let overlays = self.overlays.iter();
            let mut overlays = overlays.map(|it| format!("{} version {}", it.name, it.version));
            facts.push(("Overlays", overlays.join(", ")));
        }
        facts.push(("Cluster", self.cluster.clone()));
        facts
    }
}
