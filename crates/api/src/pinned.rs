//! Pins as the API shows them, with the number of agents that each holds.

use fleet::desired_state::{PinTarget, RevisionNumber};
use partition::Partition;
use partition::client::Query;
use proto::uid::Uid;
use proto::{api, store};
use state::inventory::{Delivery, Row};

use crate::Api;

impl Api {
    pub(super) fn pin_view(&self, stored: &store::Pin) -> api::Pin {
        let pin_state = match stored.ended {
            true => api::WindowState::Ended,
            false => api::WindowState::Active,
        };
        let mut view = api::Pin {
            name: stored.name.clone(),
            family: stored.family.clone(),
            agent: Uid::from_wire(&stored.uid).map_or_else(|_| String::new(), |u| u.to_string()),
            selector: stored.selector.clone(),
            revision: stored.revision,
            reason: stored.reason.clone(),
            owner: stored.owner.clone(),
            until_ms: stored.until_ms,
            created_by: stored.created_by.clone(),
            pin_state: pin_state.into(),
            ..api::Pin::default()
        };
        if let Some(pin) = partition::control::pin(stored).filter(|_| !stored.ended) {
            let (stored, target) = (stored.clone(), pin.held.target);
            let replies;
            (replies, view.unreadable) = self
                .node
                .partial(|| self.node.gather(&Pinned { stored, target }));
            for (agents, elsewhere) in replies {
                view.agents += agents;
                view.elsewhere += elsewhere;
            }
        }
        view
    }
}

/// Replies with how many agents the pin holds, and how many of them do not run its revision.
#[derive(serde::Serialize, serde::Deserialize)]
struct Pinned {
    stored: store::Pin,
    target: PinTarget,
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
        let snapshot = partition.snapshot();
        let family = snapshot.family(&stored.family);
        let is_current = |d: &Delivery| {
            let role = family.and_then(|f| f.role(RevisionNumber(stored.revision), &d.role));
            d.revision == stored.revision || role.is_some_and(|r| r.delivers(d.hash))
        };
        let columns = partition.index().read();
        let deliveries = columns
            .agents()
            .filter(matches)
            .filter_map(|row| row.delivery.as_deref());
        let ours = deliveries.filter(|d| *d.family == *stored.family);
        ours.fold((0, 0), |(agents, elsewhere), d| {
            (agents + 1, elsewhere + u64::from(!is_current(d)))
        })
    }
}
