//! Compares the flags that the nodes have registered. A node's record counts while the node is down.

use std::collections::BTreeMap;

use itertools::Itertools;
use partition::control::Documents;
use proto::store::ClusterNode;

/// Values by flag. Both are stored and compared between releases, so their spelling never changes.
pub type Settings = BTreeMap<String, String>;

/// The IDs of the nodes that have each value of one flag.
pub type Values = BTreeMap<String, Vec<u64>>;

pub const KEEP_STORAGE_FORMAT: &str = "keep-storage-format";
pub const SET: &str = "set";
pub const UNSET: &str = "unset";

fn staying(documents: &Documents) -> impl Iterator<Item = &ClusterNode> {
    let records = documents.nodes.values().map(|known| &*known.value);
    records.filter(|node| !node.removed)
}

/// The flags that have several values. A node whose release does not report a flag is left out.
pub fn differences(documents: &Documents) -> BTreeMap<String, Values> {
    let mut flags: BTreeMap<String, Values> = BTreeMap::new();
    for node in staying(documents) {
        for (flag, value) in &node.settings {
            let values = flags.entry(flag.clone()).or_default();
            values.entry(value.clone()).or_default().push(node.id);
        }
    }
    flags.retain(|_, values| values.len() > 1);
    flags
}

/// The nodes that forbid a new storage format, or have not reported whether they do.
pub fn keeping_format(documents: &Documents) -> Vec<u64> {
    let keeping = staying(documents).filter(|node| {
        let flag = node.settings.get(KEEP_STORAGE_FORMAT);
        flag.is_none_or(|value| value != UNSET)
    });
    keeping.map(|node| node.id).collect()
}

/// What a restart has changed, for the audit log. Empty if nothing is known to have changed.
pub(crate) fn changes(before: &Settings, after: &Settings) -> String {
    let mut changes = after.iter().filter_map(|(flag, new)| {
        let old = before.get(flag)?;
        (old != new).then(|| format!("--{flag} from {old} to {new}"))
    });
    changes.join("; ")
}

#[cfg(test)]
mod tests {
    use partition::ledger::table;
    use prost::Message;

    use super::*;

    fn flag(value: Option<&str>) -> Settings {
        Settings::from_iter(value.map(|it| (KEEP_STORAGE_FORMAT.to_owned(), it.to_owned())))
    }

    /// Node 4 was removed.
    fn cluster(values: [Option<&str>; 4]) -> Documents {
        let mut documents = Documents::default();
        for (id, value) in (1_u64..).zip(values) {
            let record = ClusterNode {
                id,
                removed: id == 4,
                settings: flag(value),
                ..ClusterNode::default()
            };
            documents.take(
                table::NODE,
                &id.to_be_bytes(),
                Some((1, record.encode_to_vec())),
            );
        }
        documents
    }

    #[test]
    fn a_difference_names_the_nodes_of_each_value() {
        let documents = cluster([SET, UNSET, SET, SET].map(Some));
        let values = Values::from([(SET.into(), vec![1, 3]), (UNSET.into(), vec![2])]);
        assert_eq!(differences(&documents)[KEEP_STORAGE_FORMAT], values);
        assert_eq!(keeping_format(&documents), [1, 3]);
    }

    #[test]
    fn an_older_node_keeps_the_format_without_differing_and_a_removed_one_does_neither() {
        let documents = cluster([Some(UNSET), None, Some(UNSET), Some(SET)]);
        assert!(differences(&documents).is_empty());
        assert_eq!(keeping_format(&documents), [2]);
    }

    #[test]
    fn a_first_report_is_no_change() {
        let unset = flag(Some(UNSET));
        assert_eq!(changes(&flag(None), &unset), "");
        assert_eq!(
            changes(&flag(Some(SET)), &unset),
            "--keep-storage-format from set to unset"
        );
    }
}
