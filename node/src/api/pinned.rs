//! Counts the agents that a pin holds.

use fleet::program::{PinTarget, RevisionNumber};
use proto::store;

use crate::client::Query;
use crate::inventory::{Delivery, Row};
use crate::partition::Partition;

/// Replies with how many agents the pin holds, and how many of them do not run its revision.
#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct Pinned {
    pub stored: store::Pin,
    pub target: PinTarget,
}

crate::client::register!(Pinned, "pinned");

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
