//! Counts the agents that a pin holds, and ends a team's pins on agents that have left the team.

use std::collections::BTreeMap;

use fleet::governance::grants::TEAM_LABEL;
use fleet::program::{PinTarget, RevisionNumber};
use fleet::selector::Facts;
use partition::Partition;
use partition::client::agents::GetRow;
use partition::client::{Located, Query};
use partition::ledger::{act, entry, now_ms, put, table};
use proto::store;
use proto::uid::Uid;
use state::inventory::{Delivery, Row};
use tonic::Status;

use super::{Api, teams};

impl Api {
    /// Ends the pins of teams' families on those of these agents that are not in that team. The new team could neither
    /// see nor remove them. Returns whether any ended.
    pub(super) async fn end_pins_outside_team(
        &self,
        agents: &[Located],
        actor: &str,
    ) -> Result<bool, Status> {
        let pinned: Vec<Uid> = {
            let documents = self.node.control.read();
            let pins = documents.live_pins();
            let mut uids: Vec<_> = pins
                .flat_map(|pin| Uid::from_wire(&pin.value.uid))
                .collect();
            uids.sort_unstable();
            uids
        };
        let agents = agents
            .iter()
            .filter(|(_, uid)| pinned.binary_search(uid).is_ok());
        let queries: Vec<_> = agents.map(|(at, uid)| (*at, GetRow(*uid))).collect();
        let rows = self.node.scatter(&queries).into_iter().flatten().flatten();
        let rows: BTreeMap<Uid, Row> = rows.map(|row| (row.uid, row)).collect();
        let ended = self.decide("", |documents| {
            let ends = documents.live_pins().filter_map(|pin| {
                let row = rows.get(&Uid::from_wire(&pin.value.uid).ok()?)?;
                let team = teams::team_of(documents, &pin.value.family)?;
                if row.label(TEAM_LABEL) == Some(team.as_str()) {
                    return None;
                }
                let ended = store::Pin {
                    ended: true,
                    until_ms: pin.value.until_ms.min(now_ms()),
                    ..store::Pin::clone(&pin.value)
                };
                let detail = format!("agent {} left team {team}", row.uid);
                Some((
                    put(table::PIN, ended.name.as_str(), pin.version, &ended),
                    act(actor, "pin.remove", format!("pin/{}", ended.name), detail),
                ))
            });
            let (writes, acts): (Vec<_>, Vec<_>) = ends.unzip();
            let any = !writes.is_empty();
            Ok((any.then(|| entry(writes, acts)), any))
        });
        ended.await
    }
}

/// Replies with how many agents the pin holds, and how many of them do not run its revision.
#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct Pinned {
    pub stored: store::Pin,
    pub target: PinTarget,
}

partition::client::register!(Pinned, "pinned");

impl Query for Pinned {
    type Reply = (u64, u64);

    fn run(&self, partition: &Partition) -> Self::Reply {
        let Pinned { stored, target } = self;
        let matches = |row: &&Row| match target {
            PinTarget::Agent(uid) => row.uid.as_bytes() == uid,
            PinTarget::Selected(selector) => selector.matches(*row),
        };
        let program = partition.program();
        let family = program.family(&stored.family);
        let is_there = |d: &Delivery| {
            let role = family.and_then(|f| f.role(RevisionNumber(stored.revision), &d.role));
            d.revision == stored.revision || role.is_some_and(|r| r.delivery == d.hash)
        };
        let columns = partition.index().read();
        let deliveries = columns
            .rows
            .values()
            .filter(matches)
            .filter_map(|row| row.delivery.as_deref());
        let ours = deliveries.filter(|d| *d.family == *stored.family);
        ours.fold((0, 0), |(agents, elsewhere), d| {
            (agents + 1, elsewhere + u64::from(!is_there(d)))
        })
    }
}
