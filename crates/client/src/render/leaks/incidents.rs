//! The incidents in the output of `muster leaks`.

use formats::certificate::period::audit::Incident;
use itertools::Itertools;
use proto::api;

use crate::render::Style;
use crate::render::text::{clean, plural, timestamp};

/// `-o wide` shows all incidents, and all their agents.
const LISTED_MAX: usize = 10;
const NAMED_MAX: usize = 10;

pub(super) fn list(all: &[api::Incident], style: &Style) -> String {
    let listed = all.len().min(style.limit(LISTED_MAX));
    let mut text: String = all[..listed].iter().map(|it| incident(it, style)).collect();
    if listed < all.len() {
        let more = plural((all.len() - listed) as u64, "more incident");
        text += &format!("… and {more}; see -o wide\n");
    }
    text
}

pub fn incident(found: &api::Incident, style: &Style) -> String {
    let incident = Incident::of(found, timestamp);
    let mut lines = vec![
        format!("{}: {}", incident.id, incident.detail),
        format!(
            "{}; {}",
            incident.describe_times(),
            incident.describe_records()
        ),
        incident.describe_agents(style.limit(NAMED_MAX)),
    ];

    if !found.remedy.is_empty() {
        lines.push(format!("to end it: {}", found.remedy));
    }
    for it in &incident.explanations {
        lines.push(format!("explained by {}: {}", it.by, it.text));
    }
    lines.iter().map(|it| clean(it)).join("\n  ") + "\n"
}
