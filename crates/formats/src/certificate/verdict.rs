//! The server's verdict as certificates carry it. Fields are in alphabetical order, as in [`super::document`].

use proto::api::Protection;
use serde::{Deserialize, Serialize};

use super::document::Caveat;
use super::overlay::LAST_MATCH;

/// The kind of the caveat that holds a rollout's verdict. A field would be refused by a verifier before 0.5.0.
pub const VERDICT: &str = "verdict";
/// The kind of a caveat or note about `spec.sensitive.allow`.
pub const ALLOWED: &str = "allowed";
/// The kind of a caveat about what the detector never sees.
pub const LIMIT: &str = "limit";

pub const NEVER_CONNECTED: &str = "collectors that never connected to Muster are in no figure";

/// Certificates carry the names, so they must not change.
const NAMES: [(Protection, &str); 5] = [
    (Protection::Protected, "protected"),
    (Protection::Exposed, "exposed"),
    (Protection::Unknown, "unknown"),
    (Protection::Counted, "counted"),
    (Protection::Exempt, "exempt"),
];

/// The verdict whose colour a headline takes. Protection for only a part of the period is not shown as success.
pub fn shown_as(protection: Protection, incomplete: &str) -> Protection {
    match protection {
        Protection::Protected if !incomplete.is_empty() => Protection::Unknown,
        other => other,
    }
}

/// The verdict on a period. See `muster.v1.LeakVerdict`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Verdict {
    pub agents: Vec<AgentGap>,
    pub collectors: u64,
    pub from: String,
    pub incomplete: String,
    pub notes: Vec<Note>,
    pub protection: String,
    pub to: String,
    pub tolerance: String,
    pub unknown_agent_seconds: u64,
}

/// See `muster.v1.AgentGap`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AgentGap {
    pub cause: String,
    pub detail: String,
    pub family: String,
    pub from: String,
    pub name: String,
    pub protection: String,
    pub to: String,
    pub uid: String,
}

/// See `muster.v1.VerdictNote`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Note {
    pub kind: String,
    pub text: String,
}

/// Empty if it is unspecified.
pub fn name(protection: Protection) -> &'static str {
    let found = NAMES.iter().find(|it| it.0 == protection);
    found.map_or("", |it| it.1)
}

pub fn parse(name: &str) -> Protection {
    let found = NAMES.iter().find(|it| it.1 == name);
    found.map_or(Protection::Unspecified, |it| it.0)
}

/// The label for a kind of note.
pub fn label(kind: &str) -> &'static str {
    match kind {
        ALLOWED => "Allowed",
        "excepted" => "Excepted",
        "not selected" => "Not selected",
        "not covered" => "Not covered",
        "tolerance" => "Tolerance",
        "outage" => "Outage",
        "restore" => "Restore",
        _ => "Note",
    }
}

pub fn to_caveat(protection: Protection, headline: &str) -> Caveat {
    Caveat {
        by: String::new(),
        detail: headline.to_owned(),
        kind: VERDICT.to_owned(),
        subject: name(protection).to_owned(),
    }
}

/// A rollout's verdict with its headline. `None` before 0.5.0, and without `spec.sensitive`.
pub fn of_caveats(caveats: &[Caveat]) -> Option<(Protection, &str)> {
    let found = caveats.iter().find(|it| it.kind == VERDICT)?;
    Some((parse(&found.subject), found.detail.as_str()))
}

/// False for the kinds of caveat that state a fact, and have their own place beside the verdict.
pub fn is_warning(kind: &str) -> bool {
    !matches!(kind, VERDICT | ALLOWED | LIMIT | LAST_MATCH)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rollouts_verdict_is_read_back_from_its_caveat() {
        for (protection, _) in NAMES {
            let caveats = [to_caveat(protection, "text")];
            assert_eq!(of_caveats(&caveats), Some((protection, "text")));
        }
        assert_eq!(of_caveats(&[]), None);
        assert_eq!(parse("newer"), Protection::Unspecified);
    }
}
