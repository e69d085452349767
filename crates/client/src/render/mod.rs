//! Turns API responses into text for people. These functions are pure: they use no terminal, clock or network.

mod addons;
pub mod admin;
pub mod agent;
pub mod agents;
pub mod applied;
pub mod at;
pub mod audit;
pub mod backlogs;
pub mod backup;
pub mod beside;
mod bridge;
pub mod brief;
pub mod budget;
pub mod catalog;
pub mod certificate;
pub mod changes;
pub mod cluster;
pub mod compliance;
pub mod content;
pub mod counts;
pub mod coverage;
pub mod diff;
pub mod effects;
pub mod families;
pub mod family;
pub mod flows;
pub mod frame;
mod generated;
pub mod governance;
pub mod groups;
pub mod health;
pub mod leak_tests;
pub mod leaks;
pub mod lint;
pub mod listed;
pub mod logged;
pub mod markdown;
pub mod names;
pub mod notifications;
pub mod overlays;
pub mod plans;
pub mod policies;
pub mod preview;
pub mod progress;
pub mod recipes;
pub mod restart_risks;
mod revisions;
pub mod rollout;
pub mod samples;
pub mod secrets;
pub mod sources;
pub mod status;
pub mod table;
pub mod tenants;
pub mod text;
pub mod throughput;
pub mod unreadable;
pub mod upgrade;
pub mod volume;

use clap::builder::styling::{self, AnsiColor};
use comfy_table::{Attribute, Cell, Color};

use names::Names;

/// The options and context for rendering.
#[derive(Clone, Debug, Default)]
pub struct Style {
    pub colour: bool,
    /// Set by `-o wide`, which adds columns and details, and turns off truncation.
    pub wide: bool,
    /// The current Unix time in milliseconds, from which ages are computed.
    pub now_ms: u64,
    /// Names to show in place of the agent UIDs in a response.
    pub names: Names,
}

/// The meaning of a piece of text, which determines its colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    Good,
    InProgress,
    Bad,
    Quiet,
    Title,
}

impl Style {
    /// Adds ANSI colour codes if colours are enabled.
    pub fn paint(&self, tone: Tone, text: &str) -> String {
        if !self.colour || text.is_empty() {
            return text.to_owned();
        }
        let ansi = match tone {
            Tone::Good => AnsiColor::Green.on_default(),
            Tone::InProgress => AnsiColor::Yellow.on_default(),
            Tone::Bad => AnsiColor::Red.on_default(),
            Tone::Quiet => styling::Style::new().dimmed(),
            Tone::Title => styling::Style::new().bold(),
        };
        format!("{ansi}{text}{ansi:#}")
    }

    /// Like `paint`, for a table. ANSI codes in a cell's text would distort the column widths.
    pub fn cell(&self, tone: Tone, text: &str) -> Cell {
        let cell = Cell::new(text);
        match tone {
            _ if !self.colour => cell,
            Tone::Good => cell.fg(Color::DarkGreen),
            Tone::InProgress => cell.fg(Color::DarkYellow),
            Tone::Bad => cell.fg(Color::DarkRed),
            Tone::Quiet => cell.add_attribute(Attribute::Dim),
            Tone::Title => cell.add_attribute(Attribute::Bold),
        }
    }

    /// Colours the name of an agent's, revision's, rollout's or wave's state.
    pub fn state(&self, state: &str) -> String {
        let name = text::clean(state);
        tone_of(state).map_or(name.clone(), |tone| self.paint(tone, &name))
    }

    pub fn state_cell(&self, state: &str) -> Cell {
        self.state_cell_with(state, "")
    }

    pub fn state_cell_with(&self, state: &str, suffix: &str) -> Cell {
        let text = format!("{}{suffix}", text::clean(state));
        tone_of(state).map_or(Cell::new(&text), |tone| self.cell(tone, &text))
    }

    /// Truncates `text` to `width` characters, except with `-o wide`.
    pub fn fit(&self, text: String, width: usize) -> String {
        if self.wide {
            text
        } else {
            text::cut(&text, width)
        }
    }

    /// `most`, or no limit with `-o wide`.
    pub fn limit(&self, most: usize) -> usize {
        if self.wide { usize::MAX } else { most }
    }

    /// `text` with `-o wide`, and otherwise nothing, which leaves out its fact or section.
    pub fn if_wide(&self, text: String) -> String {
        if self.wide { text } else { String::new() }
    }

    /// Prints each body indented under its title. Sections with an empty body are omitted.
    pub fn sections<'a>(&self, sections: impl IntoIterator<Item = (&'a str, String)>) -> String {
        let mut out = String::new();
        for (title, body) in sections.into_iter().filter(|(_, body)| !body.is_empty()) {
            let title = self.paint(Tone::Title, title);
            out += &format!("\n{title}\n{}", text::indent(&body, 2));
        }
        out
    }

    /// The time since `at_ms`, such as `3m`. The API uses 0 for "never", which is shown as `-`.
    pub fn age(&self, at_ms: u64) -> String {
        if at_ms == 0 {
            "-".to_owned()
        } else {
            text::age(self.now_ms.saturating_sub(at_ms))
        }
    }
}

fn tone_of(state: &str) -> Option<Tone> {
    match state {
        "converged" | "completed" | "active" | "passed" | "done" | "unchanged" => Some(Tone::Good),
        "failed" | "halted" | "rolled back" | "aborted" | "rejected" | "refused" => Some(Tone::Bad),
        "running" | "applying" | "soaking" | "in flight" | "pending pickup" | "paused"
        | "rolling back" | "awaiting approval" => Some(Tone::InProgress),
        _ => None,
    }
}

#[cfg(test)]
impl Style {
    fn at(now_ms: u64) -> Self {
        Style {
            now_ms,
            ..Style::default()
        }
    }

    fn wide() -> Self {
        Style {
            wide: true,
            ..Style::default()
        }
    }
}
