//! Previews are kept so that an activation can be bound to one: it is refused when the fleet is not what was shown.

use std::collections::{BTreeMap, BTreeSet};

use fleet::membership::reach_limit;
use primitives::wording::plural;
use prost::Message;
use proto::{api, store};

use super::Error;
use super::quota::PreviewQuota;
use crate::context::Context;
use partition::control::Documents;
use partition::ledger::{entry, now_ms, put, table};

/// Members in one document: 2 MiB of 4.
const PART: usize = 100_000;

/// Members in all previews that are kept, at most: 64 MiB of memory. The oldest previews go first.
const KEPT_MEMBERS: usize = 4_000_000;

/// Previews that are kept, at most.
const KEPT: usize = 1_000;

/// Previews are kept for a day.
pub const KEPT_MS: u64 = 24 * 3600 * 1000;

/// Bytes of a stored response, at most. It shares a log entry with [`PART`] members.
const SHOWN_BYTES_MAX: usize = 512 << 10;

/// Bytes of a member in a stored preview.
const MEMBER_BYTES: usize = 16;

/// The response as it is stored. If it is too large it loses its diffs, then the ends of its longest lists.
pub fn shown_bytes(shown: &api::PreviewResponse) -> Vec<u8> {
    let mut shown = shown.clone();
    if shown.encoded_len() > SHOWN_BYTES_MAX {
        shown.truncated = true;
        for group in &mut shown.groups {
            group.changes.clear();
        }
        for family in shown.overlay.iter_mut().flat_map(|it| &mut it.families) {
            family.roles.iter_mut().for_each(|it| it.changes.clear());
        }
    }
    for keep in [100, 10, 0] {
        if shown.encoded_len() > SHOWN_BYTES_MAX {
            shown.groups.truncate(keep);
            shown.setting_changes.truncate(keep);
            shown.findings.truncate(keep);
            shown.tests.truncate(keep);
            shown.restart_risks.truncate(keep);
        }
    }
    Some(shown.encode_to_vec())
        .filter(|bytes| bytes.len() <= SHOWN_BYTES_MAX)
        .unwrap_or_default()
}

/// The stored response of a preview; none: it has expired, or none was stored.
pub fn shown(documents: &Documents, id: &str) -> Option<api::PreviewResponse> {
    let stored = &documents.previews.get(id)?.value;
    let shown = api::PreviewResponse::decode(stored.shown.as_slice());
    shown.ok().filter(|_| is_shown(documents, id))
}

/// Whether [`shown`] has a response. The preview of an open rollout does not expire.
pub fn is_shown(documents: &Documents, id: &str) -> bool {
    documents.previews.get(id).is_some_and(|doc| {
        let is_recent = doc.value.created_ms + KEPT_MS >= now_ms();
        !doc.value.shown.is_empty() && (is_recent || bound(documents).any(|it| it == id))
    })
}

/// The previews of open rollouts. One that awaits approval is compared with its preview before it begins.
fn bound(documents: &Documents) -> impl Iterator<Item = &str> {
    documents
        .rollouts
        .open()
        .map(|it| it.value.preview.as_str())
}

/// What a preview counts towards [`KEPT_MEMBERS`].
fn weight(preview: &store::Preview) -> usize {
    preview.members.len() + preview.shown.len() / MEMBER_BYTES
}

/// Keeps a preview so that an activation can be bound to it; old ones go.
pub async fn keep(cx: &Context, preview: &store::Preview) -> Result<(), Error> {
    let replaced = PreviewQuota::charge(&preview.id, weight(preview));
    let old: Vec<store::Write> = {
        let documents = cx.control.read();
        let all = documents.previews.values().map(|p| &p.value);
        let (replaced, mut newest): (Vec<_>, Vec<_>) =
            all.partition(|p| replaced.iter().any(|id| id == whole_id(&p.id)));
        newest.sort_by_key(|p| std::cmp::Reverse(p.created_ms));
        let mut members = weight(preview);
        let old = newest.into_iter().enumerate().filter(|(i, p)| {
            members += weight(p);
            *i >= KEPT || members > KEPT_MEMBERS || p.created_ms + KEPT_MS < now_ms()
        });
        let bound: BTreeSet<&str> = bound(&documents).collect();
        let old = old.map(|(_, p)| p).chain(replaced);
        let old = old.filter(|p| !bound.contains(whole_id(&p.id)));
        old.map(|p| partition::ledger::delete_any(table::PREVIEW, p.id.as_str()))
            .collect()
    };
    let mut parts = preview.members.chunks(PART);
    let first = store::Preview {
        members: parts.next().unwrap_or_default().to_vec(),
        parts: u32::try_from(parts.len()).unwrap_or(u32::MAX),
        ..preview.clone()
    };
    let rest = parts.enumerate().map(|(i, members)| store::Preview {
        id: part_id(&preview.id, i + 1),
        created_ms: preview.created_ms,
        members: members.to_vec(),
        ..store::Preview::default()
    });
    // The document that names the parts comes last.
    let documents: Vec<store::Preview> = rest.chain([first]).collect();
    let mut writes = old;
    for document in documents {
        writes.push(put(table::PREVIEW, document.id.as_str(), 0, &document));
        cx.control_ledger
            .propose(entry(std::mem::take(&mut writes), vec![]))
            .await
            .map_err(Error::Store)?;
    }
    Ok(())
}

/// A kept preview with all its members; none: it is not there any more, or not whole.
pub fn kept(documents: &Documents, id: &str) -> Option<store::Preview> {
    let first = &documents
        .previews
        .get(id)
        .filter(|_| !id.contains('/'))?
        .value;
    let mut whole = store::Preview::clone(first);
    for part in 1..=whole.parts as usize {
        let part = documents.previews.get(&part_id(id, part))?;
        whole.members.extend_from_slice(&part.value.members);
    }
    Some(whole)
}

/// The ID of the preview that this document is, or is a part of.
fn whole_id(id: &str) -> &str {
    id.split_once('/').map_or(id, |(whole, _)| whole)
}

fn part_id(id: &str, part: usize) -> String {
    format!("{id}/{part}")
}

/// Does the fleet still look as it did? If not, what is different, in words.
pub fn differences(before: &store::Preview, now: &store::Preview) -> Vec<String> {
    let mut differences = Vec::new();
    if before.plan_hash != now.plan_hash {
        differences.push("the plan has changed".to_owned());
    }
    if before.revision_hash != now.revision_hash {
        differences.push(format!(
            "it shows revision {}, not {}",
            before.revision, now.revision
        ));
    }

    let groups = now
        .diff_groups
        .iter()
        .filter(|group| !before.diff_groups.contains(group))
        .count();
    if groups > 0 {
        differences.push(format!(
            "{groups} new group(s) of diffs that the preview did not show"
        ));
    }
    differences.extend(new_takeovers(&before.takeovers, &now.takeovers));
    let conflicts = now
        .conflicts
        .iter()
        .filter(|it| !before.conflicts.contains(it));
    differences.extend(conflicts.map(|c| format!("new role conflict: {c}")));
    let (shown, members) = (before.members.len() as u64, now.members.len() as u64);
    let limit = reach_limit(shown);
    if members > limit {
        differences.push(format!(
            "members grew from {shown} to {members}, past the reach limit of {limit}"
        ));
    }
    differences
}

/// Agents that nobody has said may be taken: from a family that lost none, or more of them than were shown.
fn new_takeovers(before: &[String], now: &[String]) -> Vec<String> {
    fn split(text: &str) -> (&str, u64) {
        let (family, agents) = text.rsplit_once(' ').unwrap_or((text, "0"));
        (family, agents.parse().unwrap_or(0))
    }
    let shown: BTreeMap<&str, u64> = before.iter().map(|text| split(text)).collect();
    let now = now.iter().map(|text| split(text));
    let more = now.filter(|(family, agents)| shown.get(family).is_none_or(|n| agents > n));
    more.map(|(family, agents)| {
        let before = shown.get(family).copied().unwrap_or(0);
        let agents = plural(agents, "agent");
        format!("it takes {agents} from family {family}, where {before} had been shown")
    })
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Of a hundred members and more.
    fn shown(members: std::ops::Range<u16>) -> store::Preview {
        store::Preview {
            members: members.map(|n| n.to_be_bytes().to_vec()).collect(),
            diff_groups: vec![vec![1], vec![2]],
            takeovers: vec!["base 3".into()],
            conflicts: vec!["agent 1".into()],
            ..store::Preview::default()
        }
    }

    #[test]
    fn what_nobody_has_seen_is_named_whatever_it_is() {
        let before = shown(0..100);
        let change = |change: fn(&mut store::Preview)| {
            let mut now = before.clone();
            change(&mut now);
            differences(&before, &now)
        };
        assert_eq!(change(|_| {}), Vec::<String>::new());
        assert_eq!(
            change(|now| now.diff_groups.push(vec![3])),
            ["1 new group(s) of diffs that the preview did not show"]
        );
        assert_eq!(
            change(|now| now.conflicts.push("agent 2".into())),
            ["new role conflict: agent 2"]
        );
        assert_eq!(
            change(|now| now.takeovers = vec!["base 4".into(), "edge 1".into()]),
            [
                "it takes 4 agents from family base, where 3 had been shown",
                "it takes 1 agent from family edge, where 0 had been shown"
            ]
        );
        assert_eq!(
            change(|now| now.plan_hash = vec![1]),
            ["the plan has changed"]
        );
        // What is no more asks for no second look.
        let less = change(|now| {
            now.diff_groups.clear();
            now.takeovers.clear();
            now.conflicts.clear();
        });
        assert_eq!(less, Vec::<String>::new());
    }

    #[test]
    fn members_may_change_until_they_grow_past_the_reach_limit() {
        let moved = |before: std::ops::Range<u16>, now| differences(&shown(before), &shown(now));
        for now in [200..400, 0..1, 0..400] {
            assert_eq!(moved(0..200, now), Vec::<String>::new());
        }
        assert_eq!(
            moved(0..200, 0..401),
            ["members grew from 200 to 401, past the reach limit of 400"]
        );
        assert_eq!(moved(0..3, 0..103), Vec::<String>::new());
        assert_eq!(moved(0..3, 0..104).len(), 1);
    }
}
