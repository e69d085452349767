//! Groups a rollout's failed members by error.

use std::collections::BTreeMap;

use fleet::bucket::Bucket;
use itertools::Itertools;
use proto::store::ErrorGroup;
use state::catalog::fold;

use partition::MemberView;

/// Uids named as examples.
const EXAMPLES: usize = 5;

/// Failed members by kind and folded error, most agents first.
pub fn error_groups(members: &[MemberView]) -> Vec<ErrorGroup> {
    let mut groups: BTreeMap<(&str, String), ErrorGroup> = BTreeMap::new();
    for member in members {
        let Bucket::Failed(failure) = member.bucket else {
            continue;
        };
        let group = groups
            .entry((failure.name(), fold(&member.error)))
            .or_insert_with(|| ErrorGroup {
                kind: failure.name().to_owned(),
                error: member.error.clone(),
                ..ErrorGroup::default()
            });
        group.agents += 1;
        if group.examples.len() < EXAMPLES {
            group.examples.push(member.uid.as_bytes().to_vec());
        }
    }

    groups
        .into_values()
        .sorted_by_key(|group| std::cmp::Reverse(group.agents))
        .collect()
}
