//! What collectors have logged, for `agents errors`, `agents get` and a failed `flow` check.

use itertools::Itertools;
use proto::api::{CheckEvidence, CollectorError};

use crate::render::text::{clean, plural, timestamp};
use crate::render::{Style, Tone};

/// For example `exporter otlphttp, HTTP 401, since 2026-01-31T14:02:00Z, 12 records, the last 40s ago`.
fn summary(error: &CollectorError, style: &Style) -> String {
    let parts = [
        format!("{} {}", error.kind, error.component)
            .trim()
            .to_owned(),
        error.cause.clone(),
        match (error.rejected, error.warning) {
            (0, true) => "warning".to_owned(),
            (0, false) => String::new(),
            (items, _) => format!("{} lost", plural(items, "item")),
        },
        format!("since {}", timestamp(error.first_ms)),
        plural(error.records, "record"),
        format!("the last {} ago", style.age(error.last_ms)),
    ];
    clean(&parts.iter().filter(|it| !it.is_empty()).join(", "))
}

fn tone(error: &CollectorError) -> Tone {
    if error.warning {
        Tone::Quiet
    } else {
        Tone::Bad
    }
}

fn message(error: &CollectorError) -> String {
    match error.message.as_str() {
        "" => String::new(),
        message => format!("    {}\n", clean(message)),
    }
}

/// Groups across the fleet, each with its agents.
pub fn of_fleet(errors: &[CollectorError], style: &Style) -> String {
    let group = |error: &CollectorError| {
        let agents = style.paint(tone(error), &plural(error.agents, "agent"));
        let examples = style.names.examples(&error.examples);
        format!(
            "{agents}: {}{examples}\n{}",
            summary(error, style),
            message(error)
        )
    };
    errors.iter().map(group).collect()
}

/// Groups of agents that the reader already knows.
pub fn of_agents(errors: &[CollectorError], style: &Style) -> String {
    let group = |error: &CollectorError| {
        let summary = style.paint(tone(error), &summary(error, style));
        format!("{summary}\n{}", message(error))
    };
    errors.iter().map(group).collect()
}

/// What the agents that failed a check have logged, or why that is unknown.
pub fn of_check(evidence: &CheckEvidence, style: &Style) -> String {
    match evidence.errors_not_collected {
        true => "collectors' errors are not collected\n".to_owned(),
        false => of_agents(&evidence.errors, style),
    }
}

/// Empty for no agents.
pub fn not_collected(agents: u64) -> String {
    if agents == 0 {
        return String::new();
    }
    let agents = plural(agents, "agent");
    format!("collectors' errors are not collected from {agents}\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_summary_names_the_component_the_cause_and_rejected_items() {
        let error = CollectorError {
            kind: "exporter".into(),
            component: "otlp\u{1b}".into(),
            cause: "partly rejected".into(),
            rejected: 1_200,
            first_ms: 1_000,
            ..CollectorError::default()
        };
        let shown = summary(&error, &Style::default());
        assert!(shown.starts_with("exporter otlp") && !shown.contains('\u{1b}'));
        assert!(shown.contains(", partly rejected, 1,200 items lost, since 1970-"));
    }
}
