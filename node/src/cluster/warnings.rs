//! What will cause an outage or a surprise later: differing settings, expiring certificates, low disk and a clock that has jumped.
//!
//! A warning leaves the cluster healthy, because a rolling restart that changes a flag waits for health after each node.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use itertools::Itertools;
use membership::NodeId;
use membership::observe::Observed;
use membership::settings;
use primitives::wording::thousands;
use proto::api::Cluster;
use state::control::{Documents, storage};

use crate::disk::DiskSpace;
use crate::local::Node;

/// Unix milliseconds by flag.
type Expiring = BTreeMap<String, u64>;

/// The end of the year 9999, the last that can be printed.
const LAST_MS: u64 = 253_402_300_799_000;

pub fn add(cluster: &mut Cluster, node: &Node, found: &[Observed]) {
    let last = |id| node.last_expiring(id);
    add_certificates(cluster, found, last, partition::ledger::now_ms());
    add_disks(cluster);
    add_clocks(cluster, found);
    add_settings(cluster, &node.control.read());
}

fn add_clocks(cluster: &mut Cluster, found: &[Observed]) {
    let reports = found.iter().flat_map(|it| &it.status);
    for report in reports.filter(|it| it.clock_jump_ms != 0) {
        cluster.warnings.push(format!(
            "the clock of node {} is {} its last run: if that is wrong, correct it. Freezes and pins last, and no evidence is stored, until the time is confirmed, within {} minutes",
            report.node,
            clock_error(report.clock_jump_ms),
            partition::clock::DOUBT_MS / 60_000
        ));
    }
}

/// Such as `9h ahead of`.
pub(super) fn clock_error(ahead_ms: i64) -> String {
    let seconds = (ahead_ms.unsigned_abs() + 500) / 1000;
    let amount = humantime::format_duration(Duration::from_secs(seconds));
    format!(
        "{amount} {}",
        if ahead_ms > 0 { "ahead of" } else { "behind" }
    )
}

fn add_settings(cluster: &mut Cluster, documents: &Documents) {
    for (flag, values) in settings::differences(documents) {
        let values = values
            .iter()
            .map(|(value, ids)| format!("{value} on {}", nodes(ids)))
            .join("; ");
        cluster.warnings.push(format!(
            "--{flag} differs: {values}. Restart nodes until all have the same value"
        ));
    }
    cluster.storage_format = documents.format();
    let keeping = settings::keeping_format(documents);
    if documents.format() < storage::FORMAT && !keeping.is_empty() {
        let (format, nodes) = (documents.format(), nodes(&keeping));
        cluster.remarks.push(format!(
            "storage format {format} stays until you start {nodes} on this release without --keep-storage-format"
        ));
    }
}

fn nodes(ids: &[u64]) -> String {
    let noun = if ids.len() == 1 { "node" } else { "nodes" };
    format!("{noun} {}", ids.iter().join(", "))
}

fn add_disks(cluster: &mut Cluster) {
    for node in &cluster.nodes {
        let (free, total) = (node.disk_free_bytes, node.disk_bytes);
        let disk = DiskSpace { free, total };
        if disk.is_low() {
            let (id, free) = (node.id, thousands(free >> 20));
            cluster.warnings.push(format!(
                "node {id} has {free} MiB of disk left, and stops when that is used: free space or grow the volume"
            ));
        }
    }
}

/// An expired certificate is a problem, listed first because it causes others. `last` supplies those of unreachable nodes.
fn add_certificates(
    cluster: &mut Cluster,
    found: &[Observed],
    last: impl Fn(NodeId) -> Expiring,
    now_ms: u64,
) {
    let mut holders: BTreeMap<String, Expiring> = BTreeMap::new();
    for node in found {
        let own = node
            .status
            .as_ref()
            .map(|it| it.expiring_certificates.clone());
        holders.insert(
            format!("node {}", node.id.0),
            own.unwrap_or_else(|| last(node.id)),
        );
    }
    let reports = found.iter().flat_map(|node| &node.status);
    for gateway in reports.flat_map(|report| &report.gateways) {
        let known = holders.entry(gateway.name.clone()).or_default();
        known.extend(gateway.expiring_certificates.clone());
    }
    let mut expired = Vec::new();
    for (holder, certificates) in holders {
        for (flag, until_ms) in certificates {
            let at = UNIX_EPOCH + Duration::from_millis(until_ms.min(LAST_MS));
            let at = humantime::format_rfc3339_seconds(at);
            if until_ms <= now_ms {
                expired.push(format!("a new --{flag} on {holder}: it expired at {at}"));
            } else {
                let warning = format!("--{flag} of {holder} expires at {at}: replace the file");
                cluster.warnings.push(warning);
            }
        }
    }
    cluster.waits_for.splice(..0, expired);
}

#[cfg(test)]
mod tests {
    use proto::api::ClusterNode;
    use proto::cluster::{GatewayDescription, NodeDescription};

    use super::*;

    #[test]
    fn an_expiring_certificate_is_a_warning_and_an_expired_one_explains_a_silent_node() {
        let gateway = GatewayDescription {
            name: "gateway-7".to_owned(),
            expiring_certificates: [("tls-cert".to_owned(), 9_000)].into(),
            ..GatewayDescription::default()
        };
        let report = NodeDescription {
            gateways: vec![gateway],
            ..NodeDescription::default()
        };
        let found = [1, 2, 3].map(|id| Observed {
            id: NodeId(id),
            address: String::new(),
            status: (id != 3).then(|| report.clone()),
            removed: false,
            lost: false,
        });
        let mut cluster = Cluster::default();
        let last = |_| Expiring::from([("peer-cert".to_owned(), 1_000)]);
        add_certificates(&mut cluster, &found, last, 5_000);
        assert_eq!(
            cluster.warnings,
            ["--tls-cert of gateway-7 expires at 1970-01-01T00:00:09Z: replace the file"]
        );
        assert_eq!(
            cluster.waits_for,
            ["a new --peer-cert on node 3: it expired at 1970-01-01T00:00:01Z"]
        );
    }

    #[test]
    fn only_a_disk_that_is_known_to_be_low_is_named() {
        let nodes =
            [(1, 9, 20), (2, 1, 20), (3, 0, 0)].map(|(id, free, total): (u64, u64, u64)| {
                ClusterNode {
                    id,
                    disk_free_bytes: free << 30,
                    disk_bytes: total << 30,
                    ..ClusterNode::default()
                }
            });
        let mut cluster = Cluster {
            nodes: nodes.into(),
            ..Cluster::default()
        };
        add_disks(&mut cluster);
        assert_eq!(cluster.warnings.len(), 1);
        assert!(cluster.warnings[0].starts_with("node 2 has 1,024 MiB of disk left"));
    }
}
