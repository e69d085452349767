//! Backups.

use proto::api::UnreadablePartition;
use serde::Serialize;

use crate::render::Look;
use crate::render::table::table;
use crate::render::text::{clean, plural, short, thousands, timestamp};

/// What a backup is of, for people and programs.
#[derive(Serialize)]
pub struct Made {
    /// Id of the cluster, in hex.
    pub cluster: String,
    /// Its name; empty: one process.
    pub name: String,
    /// How often it had been restored.
    pub incarnation: u32,
    /// When it was made, unix milliseconds.
    pub at_ms: u64,
    /// Version of the software that made it.
    pub version: String,
    /// Length of the file.
    pub bytes: u64,
    /// Can it be read with a key only?
    pub encrypted: bool,
    /// Where it was uploaded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// Every group in it.
    pub groups: Vec<Group>,
    /// The partitions that it lacks.
    pub missing: Vec<UnreadablePartition>,
}

/// A group in a backup.
#[derive(Serialize)]
pub struct Group {
    /// control, inventory-0, …
    pub name: String,
    /// Index of the last entry in it.
    pub applied: u64,
    /// Keys in it.
    pub rows: u64,
}

/// One line that says what it is of, then its groups.
pub fn made(made: &Made, _: &Look) -> String {
    let of = match made.name.as_str() {
        "" => short(&made.cluster).to_owned(),
        name => format!("{} ({})", clean(name), short(&made.cluster)),
    };
    let restored = match made.incarnation {
        0 => String::new(),
        times => format!(", restored {} before", plural(times.into(), "time")),
    };
    let groups = made.groups.iter().map(|group| {
        vec![
            clean(&group.name),
            thousands(group.applied),
            thousands(group.rows),
        ]
    });
    let stored = (made.url.as_ref()).map_or(String::new(), |url| format!("\nstored as {url}"));
    let (kind, lacks) = match made.missing.as_slice() {
        [] => ("backup", String::new()),
        missing => (
            "partial backup",
            format!("\nwithout {}", partitions(missing)),
        ),
    };
    format!(
        "{kind} of cluster {of}, made {} by version {}{restored}\n{}, {} bytes, {}{lacks}{stored}\n\n{}",
        timestamp(made.at_ms),
        clean(&made.version),
        plural(made.groups.len() as u64, "group"),
        thousands(made.bytes),
        match made.encrypted {
            true => "encrypted",
            false => "not encrypted",
        },
        table(&["GROUP", ">APPLIED", ">KEYS"], groups)
    )
}

/// `inventory-4 (ap), inventory-5 (ap)`.
pub fn partitions(partitions: &[UnreadablePartition]) -> String {
    let name = |it: &UnreadablePartition| clean(&format!("{} ({})", it.name, it.region));
    partitions.iter().map(name).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_says_of_what_and_when_it_was_made() {
        let made = made(
            &Made {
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
            &Look::default(),
        );
        assert!(
            made.starts_with("backup of cluster prod (0f3a91c2"),
            "{made}"
        );
        assert!(made.contains("restored 1 time before"), "{made}");
        assert!(made.contains("1 group, 12,345 bytes, encrypted"), "{made}");
    }
}
