//! An agent's line in a certificate, and a partition's reply with its lines.

use fleet::desired_state::SnapshotRole;
use formats::certificate::document::{Group, Kind, Line, Role};
use partition::ledger::{Fatal, Log};
use proto::uid::Uid;
use state::inventory::Row;

use super::timestamp;

const NAME_BYTES_MAX: usize = 253;

pub(super) const NOT_APPLIED: &str = "not applied";

pub(super) const ACCEPTED: &str = "accepted exception";

#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct PartitionLines {
    pub lines: Vec<Line>,
    pub group: Group,
    pub roles: Vec<Role>,
}

pub(super) fn position(ledger: &dyn Log) -> Result<Group, Fatal> {
    let head = ledger.chain_head()?;
    Ok(Group {
        audit_hash: match head.seq {
            0 => String::new(),
            _ => head.digest.to_hex(),
        },
        audit_seq: head.seq,
        log_index: ledger.applied(),
        name: ledger.name().to_owned(),
    })
}

pub(super) fn line(
    uid: Uid,
    row: Option<&Row>,
    role: Option<&SnapshotRole>,
    kind: Kind,
    status: &str,
) -> Line {
    let listed = Line {
        kind,
        role: role.map(|role| role.name.clone()).unwrap_or_default(),
        status: status.to_owned(),
        uid: uid.to_string(),
        ..Line::default()
    };

    let Some(row) = row else {
        return listed;
    };
    let delivery = row.delivery.as_deref();
    let delivery =
        delivery.filter(|delivery| role.is_some_and(|role| role.delivers(delivery.hash)));

    let mut name = row.name();
    name.truncate(name.floor_char_boundary(NAME_BYTES_MAX));

    Line {
        connection: state::partition::merge::link_name(row.link).to_owned(),
        converged_at: timestamp(delivery.map_or(0, |delivery| delivery.converged_ms)),
        healthy: row.counts_as_healthy(),
        name,
        reported_hash: row
            .reported
            .map(|(hash, _)| hash.to_hex())
            .unwrap_or_default(),
        seen_at: timestamp(row.last_seen_ms),
        ..listed
    }
}
