//! What the certificate of a secret's rollout states about the agents that hold the secret.

use formats::certificate::document::{Caveat, Kind, Line};
use partition::Partition;
use partition::client::{Query, StoreError};
use primitives::wording::{first_few, plural};
use proto::store::Link;

use super::caveats::{NOT_VERIFIED, caveat};
use super::lines::{NOT_APPLIED, PartitionLines, line, position};
use super::timestamp;
use crate::survey::holders;

/// Agents that one caveat names. Each has its own line.
const NAMED_MAX: usize = 10;

/// A line for every agent whose config uses the secret.
#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct Holders {
    /// `secret/NAME`.
    pub secret: String,
    pub version: u64,
}

partition::client::register!(Holders, "secret_certificate_lines");

impl Query for Holders {
    type Reply = Result<PartitionLines, StoreError>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let mut lines = Vec::new();
        holders::scan(partition, &self.secret, |row, version| {
            let has_it = version == self.version;
            let kind = match (row.link, has_it) {
                (Link::Connected, true) => Kind::Member,
                (Link::Connected, false) => Kind::Exception,
                _ => Kind::Absent,
            };
            let (family, role) = row.owner().unwrap_or_default();
            let converged = row.delivery.as_ref().filter(|_| has_it);
            lines.push(Line {
                converged_at: timestamp(converged.map_or(0, |it| it.converged_ms)),
                detail: match version {
                    0 => "it has not applied its last offer".to_owned(),
                    _ => format!("it holds version {version}"),
                },
                family: family.to_owned(),
                role: role.to_owned(),
                ..line(
                    row.uid,
                    Some(row),
                    None,
                    kind,
                    if has_it { "applied" } else { NOT_APPLIED },
                )
            });
        });
        Ok(PartitionLines {
            lines,
            // After the rows, so that the position covers everything that the lines say.
            group: position(&*partition.ledger)?,
            roles: vec![],
        })
    }
}

/// Names the agents that would lose data if the old key were revoked now.
pub(super) fn caveats(lines: &[Line]) -> Vec<Caveat> {
    let of_kind = |(kind, state, outlook): (Kind, &str, &str)| {
        let lacking = lines
            .iter()
            .filter(|it| it.kind == kind && it.status == NOT_APPLIED);
        let names = Vec::from_iter(lacking.map(|it| it.name.clone()));
        let subject = format!("{} {state}", plural(names.len() as u64, "agent"));
        let detail = format!("{}. {outlook}", first_few(&names, NAMED_MAX));
        (!names.is_empty()).then(|| caveat(NOT_VERIFIED, subject, &detail))
    };
    let kinds = [
        (
            Kind::Exception,
            "connected without this version",
            "They may still send an earlier one",
        ),
        (
            Kind::Absent,
            "away without this version",
            "They get it when they return",
        ),
    ];
    kinds.into_iter().filter_map(of_kind).collect()
}
