//! The output of `muster backup` and `backup verify`.

use itertools::Itertools;
use proto::api::UnreadablePartition;
use serde::Serialize;

use crate::render::Style;
use crate::render::table::table;
use crate::render::text::{clean, plural, short, thousands, timestamp};

/// The summary of a backup. Its fields are the JSON output.
#[derive(Serialize)]
pub struct Report {
    /// The cluster ID in hex.
    pub cluster: String,
    /// The cluster's name. Empty for `muster serve`.
    pub name: String,
    /// How many times the cluster had been restored from a backup before this one was made.
    pub incarnation: u32,
    pub at_ms: u64,
    /// The version of Muster that made the backup.
    pub version: String,
    pub bytes: u64,
    pub encrypted: bool,
    /// The S3 URL, if the backup was uploaded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    pub groups: Vec<Group>,
    /// Partitions that were left out because they had no quorum.
    pub missing: Vec<UnreadablePartition>,
}

/// One Raft group in a backup.
#[derive(Serialize)]
pub struct Group {
    /// For example `control` or `inventory-0`.
    pub name: String,
    /// Index of the last Raft log entry that the backup includes.
    pub applied: u64,
    /// Number of stored keys.
    pub rows: u64,
}

pub fn report(report: &Report, _: &Style) -> String {
    let of = match report.name.as_str() {
        "" => short(&report.cluster).to_owned(),
        name => format!("{} ({})", clean(name), short(&report.cluster)),
    };
    let restored = match report.incarnation {
        0 => String::new(),
        times => format!(", restored {} before", plural(times.into(), "time")),
    };
    let groups = report.groups.iter().map(|group| {
        vec![
            clean(&group.name),
            thousands(group.applied),
            thousands(group.rows),
        ]
    });
    let stored = (report.url.as_ref()).map_or(String::new(), |url| format!("\nstored as {url}"));
    let (kind, lacks) = match report.missing.as_slice() {
        [] => ("backup", String::new()),
        missing => (
            "partial backup",
            format!("\nwithout {}", partitions(missing)),
        ),
    };
    format!(
        "{kind} of cluster {of}, made {} by version {}{restored}\n{}, {} bytes, {}{lacks}{stored}\n\n{}",
        timestamp(report.at_ms),
        clean(&report.version),
        plural(report.groups.len() as u64, "group"),
        thousands(report.bytes),
        match report.encrypted {
            true => "encrypted",
            false => "not encrypted",
        },
        table(&["GROUP", ">APPLIED", ">KEYS"], groups)
    )
}

/// Lists partitions with their regions, such as `inventory-4 (ap), inventory-5 (ap)`.
pub fn partitions(partitions: &[UnreadablePartition]) -> String {
    let name = |it: &UnreadablePartition| clean(&format!("{} ({})", it.name, it.region));
    partitions.iter().map(name).join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_shows_the_cluster_history_and_size() {
        let report = report(
            &Report {
                cluster: "0f3a91c2d4e500112233445566778899".into(),
                name: "prod".into(),
                incarnation: 1,
                at_ms: 1_700_000_000_000,
                version: "0.1.0".into(),
                bytes: 12_345,
                encrypted: true,
                url: None,
                missing: vec![],
                groups: vec![Group {
                    name: "control".into(),
                    applied: 1_234,
                    rows: 56,
                }],
            },
            &Style::default(),
        );
        assert!(
            report.starts_with("backup of cluster prod (0f3a91c2"),
            "{report}"
        );
        assert!(report.contains("restored 1 time before"), "{report}");
        assert!(
            report.contains("1 group, 12,345 bytes, encrypted"),
            "{report}"
        );
    }
}
