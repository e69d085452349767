//! Warnings about partitions (shards of the agent inventory) that the server could not read.

use itertools::Itertools;
use proto::api::UnreadablePartition;

use crate::render::text::clean;

/// At most two lines: one for partitions whose agents are missing, and one for those with stale data.
pub fn warnings(partitions: &[UnreadablePartition]) -> Vec<String> {
    let line = |(missing, effect): (bool, &str)| {
        let affected = partitions.iter().filter(|it| it.missing == missing);
        let names = affected.map(name).unique().collect_vec();
        (!names.is_empty()).then(|| {
            format!(
                "warning: the agents of {} {effect}; see `muster cluster status`",
                names.join(", ")
            )
        })
    };
    let kinds = [
        (true, "are left out, because no replica responds"),
        (false, "may be out of date"),
    ];
    kinds.into_iter().filter_map(line).collect()
}

fn name(partition: &UnreadablePartition) -> String {
    match partition.region.as_str() {
        "" | "default" => clean(&partition.name),
        region => format!("{} ({})", clean(&partition.name), clean(region)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_and_stale_partitions_are_listed_separately_and_once() {
        let partition = |name: &str, region: &str, missing| UnreadablePartition {
            name: name.to_owned(),
            region: region.to_owned(),
            missing,
        };
        let lost = partition("inventory-9", "eu", true);
        let lines = warnings(&[
            partition("inventory-1", "default", false),
            lost.clone(),
            lost,
        ]);
        assert!(
            lines[0].contains("of inventory-9 (eu) are left out"),
            "{lines:?}"
        );
        assert!(
            lines[1].contains("of inventory-1 may be out of date"),
            "{lines:?}"
        );
        assert!(warnings(&[]).is_empty());
    }
}
