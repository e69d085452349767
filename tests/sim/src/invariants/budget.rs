//! The budget: of a failure domain, over all partitions, no more agents are in work at once than it says.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use primitives::digest::Digest;
use proto::store::{self, DeliveryState};

use super::{Fact, Invariant, Verdict, hold};
use crate::agent::zone_of;
use crate::families::delivery;
use crate::ledger::Ledger;
use crate::types::{CONTROL, GroupId};

#[derive(Debug, Default)]
pub struct Budget {
    /// So many may be in work in each zone; none: as many as one likes.
    in_work: Option<u64>,
    /// Each partition, after so many entries.
    partitions: BTreeMap<GroupId, (u64, Arc<Ledger>)>,
    /// Agent and time of each offer that has had its time. Its room is free: that its agent says later that it is at work
    /// nobody can prevent.
    given_up: BTreeSet<(u32, u64)>,
    /// The delivery hash of each rollout's revision.
    targets: BTreeMap<String, Digest>,
    /// In how many looks a zone was full.
    pub full: u64,
}

impl Budget {
    pub fn check(&mut self, fact: &Fact) -> Verdict {
        match fact {
            Fact::Limited { in_work } => self.in_work = Some(*in_work),
            Fact::Applied { group, ledger, .. } if *group == CONTROL => {
                for doc in ledger.rollouts() {
                    let target = self.targets.entry(doc.id.clone());
                    target.or_insert_with(|| delivery(&doc.family, doc.to));
                }
            }
            Fact::Applied {
                group,
                applied,
                ledger,
                ..
            } if self.in_work.is_some() => {
                let (newest, partition) = self.partitions.entry(*group).or_default();
                if *applied > *newest {
                    (*newest, *partition) = (*applied, Arc::clone(ledger));
                    return self.is_kept();
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn is_kept(&mut self) -> Verdict {
        let Some(limit) = self.in_work else {
            return Ok(());
        };
        let agents = self
            .partitions
            .values()
            .flat_map(|(_, ledger)| ledger.agents());
        let offers =
            agents.filter_map(|(agent, _, record)| Some((agent, record.delivery.as_ref()?)));
        let mut zones: BTreeMap<&str, Vec<u32>> = BTreeMap::new();
        for (agent, last) in offers {
            if last.state() == DeliveryState::NoAnswer {
                self.given_up.insert((agent, last.offered_ms));
            }
            if is_in_work(last, &self.targets) && !self.given_up.contains(&(agent, last.offered_ms))
            {
                zones.entry(zone_of(agent)).or_default().push(agent);
            }
        }
        self.full += u64::from(zones.values().any(|agents| agents.len() as u64 == limit));
        zones.into_iter().try_for_each(|(zone, agents)| {
            hold(agents.len() as u64 <= limit, Invariant::Budget, || {
                format!("in zone {zone} {agents:?} are in work, and {limit} may be")
            })
        })
    }
}

/// Whether the offer has no outcome yet. A rollback is exempt from the budget, and offers something other than the
/// rollout's target.
fn is_in_work(last: &store::Delivery, targets: &BTreeMap<String, Digest>) -> bool {
    let is_open = matches!(
        last.state(),
        DeliveryState::Offered | DeliveryState::Applying
    );
    let target = targets.get(&last.rollout);
    is_open && target.is_none_or(|target| last.hash == target.as_bytes())
}
