//! The output of `muster audit`.

use proto::api;
use serde::Serialize;

use crate::render::table::{table, table_if_any};
use crate::render::text::{clean, or_dash, short, thousands, timestamp};
use crate::render::{Style, Tone};

/// Width of the DETAIL column in characters. `-o wide` does not truncate.
const DETAIL_WIDTH: usize = 100;

/// The result of verifying one Raft group's hash chain in exported files.
#[derive(Debug, Serialize)]
pub struct Chain {
    pub group: String,
    /// Sequence number of the first entry read. It is 1 if the export starts at the beginning of the chain.
    pub first: u64,
    /// Sequence number of the last valid entry.
    pub last: u64,
    pub entries: u64,
    /// Hash of the last valid entry.
    pub head: String,
    /// Describes the first break in the chain. Empty if the chain is intact.
    pub problem: String,
}

/// The UID of the agent that the entry is about, if its object is an agent.
pub fn agent_of(entry: &api::AuditEntry) -> Option<&str> {
    entry.object.strip_prefix("agent/")
}

pub fn no_entries(filtered: bool) -> &'static str {
    if filtered {
        "no entries match; `muster audit list` shows the newest of all\n"
    } else {
        "no entries yet\n"
    }
}

/// Shows agents by name. `-o wide` shows their UIDs instead.
pub fn audit(response: &api::ListAuditResponse, style: &Style) -> String {
    table(
        &["TIME", "ACTOR", "ACTION", "OBJECT", "DETAIL", "ENTRY"],
        response.entries.iter().map(|entry| {
            let position = format!(
                "{}/{} {}",
                clean(&entry.group),
                entry.seq,
                short(&entry.hash)
            );
            let object = match agent_of(entry) {
                Some(uid) if !style.wide => format!("agent/{}", style.names.of(uid)),
                _ => or_dash(&entry.object),
            };
            vec![
                timestamp(entry.at_ms),
                or_dash(&entry.actor),
                clean(&entry.action),
                object,
                style.fit(clean(&entry.detail), DETAIL_WIDTH),
                position,
            ]
        }),
    )
}

/// The result of `audit verify`. Head hashes are printed in full, so that they can be compared with saved copies.
pub fn verified(groups: &[api::VerifyAuditResponse], style: &Style) -> String {
    table(
        &["GROUP", ">ENTRIES", "CHAIN", "HEAD"],
        groups.iter().map(|group| {
            let chain = if group.intact {
                style.cell(Tone::Good, "intact")
            } else {
                style.cell(Tone::Bad, &format!("BROKEN: {}", or_dash(&group.problem)))
            };
            vec![
                clean(&group.group).into(),
                thousands(group.entries).into(),
                chain,
                or_dash(&group.head).into(),
            ]
        }),
    )
}

/// The result of `audit check`.
pub fn chains(chains: &[Chain], style: &Style) -> String {
    table_if_any(
        &["GROUP", ">ENTRIES", ">FROM", ">TO", "CHAIN", "HEAD"],
        chains.iter().map(|chain| {
            let status = match chain.problem.as_str() {
                "" => style.cell(Tone::Good, "intact"),
                problem => style.cell(Tone::Bad, &format!("BROKEN: {}", clean(problem))),
            };
            vec![
                clean(&chain.group).into(),
                thousands(chain.entries).into(),
                thousands(chain.first).into(),
                thousands(chain.last).into(),
                status,
                or_dash(&chain.head).into(),
            ]
        }),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checked_chain_shows_its_verified_range() {
        let chain = Chain {
            group: "control".into(),
            first: 3,
            last: 1_200,
            entries: 1_198,
            head: "ab12".into(),
            problem: String::new(),
        };
        assert_eq!(
            chains(&[chain], &Style::default()),
            "\
GROUP     ENTRIES   FROM      TO   CHAIN    HEAD
control     1,198      3   1,200   intact   ab12
"
        );
    }

    #[test]
    fn broken_chain_names_its_problem_and_its_head() {
        let broken = api::VerifyAuditResponse {
            group: "control".into(),
            entries: 1_200,
            head: "ab12".into(),
            intact: false,
            problem: "entry 7 was changed".into(),
        };
        let text = verified(&[broken], &Style::default());
        assert_eq!(
            text.lines().nth(1).unwrap(),
            "control     1,200   BROKEN: entry 7 was changed   ab12"
        );
    }

    #[test]
    fn agents_are_shown_by_name_and_in_wide_output_by_uid() {
        let uid = "019a0000-0000-72bb-bd85-b5b5176c3ee3";
        let entry = api::AuditEntry {
            object: format!("agent/{uid}"),
            detail: "d".repeat(200),
            ..Default::default()
        };
        let response = api::ListAuditResponse {
            entries: vec![entry],
            ..Default::default()
        };
        let mut style = Style::default();
        style.names.insert(uid.into(), "web-1".into());
        let text = audit(&response, &style);
        assert!(text.contains("agent/web-1 (…176c3ee3)   ddd"), "{text}");
        assert!(text.contains("d…"), "{text}");
        style.wide = true;
        let text = audit(&response, &style);
        assert!(
            text.contains(uid) && text.contains(&"d".repeat(200)),
            "{text}"
        );
    }

    #[test]
    fn audit_entry_says_who_did_what_when() {
        let entry = api::AuditEntry {
            at_ms: 1_788_271_320_000,
            actor: "alice".into(),
            action: "halt".into(),
            object: "rollout/r1".into(),
            group: "control".into(),
            seq: 9,
            ..Default::default()
        };
        let text = audit(
            &api::ListAuditResponse {
                entries: vec![entry],
                ..Default::default()
            },
            &Style::default(),
        );
        assert!(
            text.lines()
                .nth(1)
                .unwrap()
                .starts_with("2026-09-01T14:02:00Z   alice   halt     rollout/r1"),
            "{text}"
        );
    }
}
