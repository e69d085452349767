//! Events, and the request bodies that carry them.

use control::certificate::timestamp;
use primitives::digest::Digest;
use proto::api::event::Data;
use proto::api::{self, EventType, WebhookFormat};
use proto::operator::type_name;
use serde_json::{Value, json};

const LINE_BYTES_MAX: usize = 500;

/// Slack splits a text of about 4,000 characters, and the rest is then outside the code block.
const SLACK_BYTES_MAX: usize = 3_500;

/// What a webhook gets.
pub struct Event {
    pub kind: EventType,
    pub at_ms: u64,
    /// One sentence of validated names and numbers. It is formatted as a title.
    pub summary: String,
    /// May contain text from operators and agents.
    pub details: Vec<String>,
    /// A JSON object with the fields of this type.
    pub data: Value,
}

/// Something that holds now.
pub(super) struct Condition {
    /// Identifies it across passes and leaders.
    pub key: u64,
    /// One line for people.
    pub text: String,
    pub data: Data,
}

/// An event as the log has it.
pub(super) fn typed(
    kind: EventType,
    at_ms: u64,
    summary: String,
    data: Option<Data>,
) -> api::Event {
    api::Event {
        r#type: kind.into(),
        position: String::new(),
        at_ms,
        summary,
        data,
    }
}

pub(super) fn key(parts: &[&str]) -> u64 {
    let parts: Vec<&[u8]> = parts.iter().map(|part| part.as_bytes()).collect();
    let digest = Digest::of("muster.condition.v1", &parts);
    u64::from_be_bytes(std::array::from_fn(|index| digest.as_bytes()[index]))
}

/// Text from outside as one line of bounded length.
pub(super) fn one_line(text: &str) -> String {
    text[..text.floor_char_boundary(LINE_BYTES_MAX)].replace(char::is_control, " ")
}

/// What a rollout delivers: `web revision 3` or `overlay/mask version 2`.
pub(super) fn target(rollout: &proto::store::Rollout) -> String {
    let noun = if rollout.overlay.is_some() {
        "version"
    } else {
        "revision"
    };
    format!("{} {noun} {}", rollout.family, rollout.to)
}

impl Event {
    pub(super) fn of(event: &api::Event, details: Vec<String>) -> Self {
        Event {
            kind: event.r#type(),
            at_ms: event.at_ms,
            summary: event.summary.clone(),
            details,
            data: json!(event.data),
        }
    }

    pub fn body(&self, format: WebhookFormat) -> Vec<u8> {
        let details: Vec<String> = self.details.iter().map(|line| one_line(line)).collect();
        let body = match format {
            WebhookFormat::Slack => {
                let mut text = format!("*{}*", slack_text(&self.summary));
                if !details.is_empty() {
                    // In a code block, Slack and its clones format nothing.
                    text += &format!(
                        "\n```\n{}\n```",
                        slack_lines(&details, SLACK_BYTES_MAX.saturating_sub(text.len()))
                    );
                }
                json!({"text": text, "unfurl_links": false, "unfurl_media": false})
            }
            WebhookFormat::Json | WebhookFormat::Unspecified => json!({
                "type": type_name(self.kind),
                "timestamp": timestamp(self.at_ms),
                "summary": self.summary,
                "data": self.data,
            }),
        };
        body.to_string().into_bytes()
    }
}

/// The lines that fit into `bytes`, and a count of the others.
fn slack_lines(lines: &[String], mut bytes: usize) -> String {
    let fits = |line: &String| {
        bytes
            .checked_sub(line.len() + 1)
            .map(|left| bytes = left)
            .is_some()
    };
    let mut shown: Vec<String> = lines
        .iter()
        .map(|it| slack_text(it))
        .take_while(fits)
        .collect();
    let left = lines.len() - shown.len();
    shown.extend((left > 0).then(|| format!("and {left} more")));
    shown.join("\n")
}

/// Escapes Slack's control characters, and keeps text from ending a code block or mentioning anyone.
fn slack_text(text: &str) -> String {
    let escaped = text
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;");
    escaped.replace('`', "'").replace('@', "@\u{200b}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slack_message_stays_in_one_piece() {
        let text = slack_lines(&vec!["<".repeat(100); 20], SLACK_BYTES_MAX);
        assert!(
            text.len() < SLACK_BYTES_MAX && text.ends_with("\nand 12 more"),
            "{text}"
        );
    }
}
