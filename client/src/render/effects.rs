//! The consequences of a change that a reviewer must not miss.

use proto::api;

use crate::render::text::clean;
use crate::render::{Style, Tone};

/// One line for each effect, in the server's order of importance.
pub fn list(effects: &[api::Effect], style: &Style) -> String {
    let line = |effect: &api::Effect| {
        let message = style.paint(Tone::InProgress, &clean(&effect.message));
        match clean(&effect.path).as_str() {
            "" => format!("{message}\n"),
            path => format!("{message} ({path})\n"),
        }
    };
    effects.iter().map(line).collect()
}
