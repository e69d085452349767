//! The component matrix over the fleet: which agents could not run a revision, since their build lacks something.

use std::collections::BTreeMap;
use std::sync::Arc;

use fleet::components::{self, Used};
use fleet::family::delivery_hash;
use proto::store;
use proto::uid::Uid;

use crate::client::agents::GetRow;
use crate::client::{PartitionClient, Query};
use crate::control::{config_map, needs};
use crate::inventory::Build;
use crate::local::Node;
use crate::partition::{Candidate, Partition};

const ABSENT: &str = "absent (left or lost): in no wave; an agent that returns is a late joiner";

/// Everyone the revision touches, by partition, and how many of them do not report their components.
///
/// The component matrix is part of it: agents whose build lacks what the config needs are left out by name.
pub fn candidates(
    node: &Node,
    family: &str,
    precedence: i64,
    revision: &store::Revision,
) -> Result<(Vec<Vec<Candidate>>, u64), raft::Fatal> {
    let used = |stored: &store::Role| {
        let config = config_map(&stored.config);
        needs(delivery_hash(&config), &config)
    };
    let used: Vec<Arc<Used>> = revision.roles.iter().map(used).collect();
    let mut unknown = 0;
    let mut all = Vec::new();
    for candidates in node.gather(&Candidates {
        family,
        precedence,
        revision,
    }) {
        let mut candidates = candidates?;
        // By build and role: agents share few of both.
        let mut known: BTreeMap<(*const Build, u32), Option<String>> = BTreeMap::new();
        for candidate in &mut candidates {
            if !candidate.reachable {
                candidate.absent_from = candidate.role.take();
                candidate.conflict = None;
                candidate.left_out.get_or_insert_with(|| ABSENT.to_owned());
            }
            let Some(role) = candidate.role else {
                continue;
            };
            let Some(used) = used.get(role as usize) else {
                continue;
            };
            let build = candidate.build.as_ref();
            let Some((build, available)) = build.and_then(|b| Some((b, b.available()?))) else {
                unknown += 1;
                continue;
            };
            let lacks = known.entry((Arc::as_ptr(build), role));
            let lacks = lacks.or_insert_with(|| components::lacking(used, available));
            if let Some(names) = lacks {
                candidate.left_out = Some(format!("its build lacks {names}"));
                candidate.lacks = Some(names.clone());
                candidate.role = None;
            }
        }
        all.push(candidates);
    }
    Ok((all, unknown))
}

struct Candidates<'a> {
    family: &'a str,
    precedence: i64,
    revision: &'a store::Revision,
}

impl Query for Candidates<'_> {
    type Reply = Result<Vec<Candidate>, raft::Fatal>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        partition.read_components()?;
        Ok(partition.candidates(self.family, self.precedence, self.revision, |_, _| true))
    }
}

/// Who lacks what, as a reason not to start; none: nobody lacks anything.
pub fn lacking(node: &Node, candidates: &[Vec<Candidate>]) -> Option<String> {
    let mut groups: BTreeMap<&str, Vec<Uid>> = BTreeMap::new();
    for candidate in candidates.iter().flatten() {
        if let Some(lacks) = &candidate.lacks {
            groups.entry(lacks).or_default().push(candidate.uid);
        }
    }
    let name = |uid: Uid| {
        let row = node.client(uid).query(&GetRow(uid));
        row.map_or_else(|| uid.to_string(), |row| row.name())
    };
    let groups = groups.into_iter().map(|(lacks, uids)| match uids[..] {
        [one] => format!("1 agent lacks {lacks}: {}", name(one)),
        _ => format!("{} agents lack {lacks}, e.g. {}", uids.len(), name(uids[0])),
    });
    block_text(&groups.collect::<Vec<_>>())
}

fn block_text(groups: &[String]) -> Option<String> {
    (!groups.is_empty()).then(|| {
        format!(
            "{}; upgrade them, or let the family exclude them with missingComponents: exclude",
            groups.join("; ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_names_agents_and_components_and_the_way_out() {
        let lacks = "3 agents lack processor redaction, e.g. web-1".to_owned();
        assert_eq!(
            block_text(&[lacks]).unwrap(),
            "3 agents lack processor redaction, e.g. web-1; upgrade them, or let the family exclude them with missingComponents: exclude"
        );
        assert_eq!(block_text(&[]), None);
    }
}
