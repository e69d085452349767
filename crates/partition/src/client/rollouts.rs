//! Queries about the members of a rollout.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

use fleet::rollout::{PlanSpec, WaveSpec, default_plan};
use fleet::waves::Groups;
use primitives::digest::Digest;
use proto::store;
use proto::uid::Uid;
use state::partition::status::cache::Pace;

use super::Partitions;
use super::{Info, Outline, PartitionInfo, Query};
use crate::control::{plan_spec, plan_to_store};
use crate::{ChurnAgent, MemberCounts, MemberView, Partition, Target};

/// A copy for a query about members, which has no use for the bulky parts.
pub fn outline(stored: &store::Rollout) -> store::Rollout {
    store::Rollout {
        samples: vec![],
        restart_risks: vec![],
        ..stored.clone()
    }
}

/// The members that have failed, in uid order.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct Failed(pub store::Rollout);

crate::client::register!(Failed, "failed");

impl Query for Failed {
    type Reply = Vec<MemberView>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        partition.failed(&self.0)
    }
}

/// Counts members by role and wave. Replies with the counts and whether all are current. Local
/// replicas share the pace, behind a standard lock because serde can send that.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct Observe(pub store::Rollout, pub Mutex<Pace>);

crate::client::register!(Observe, "observe");

impl Query for Observe {
    type Reply = (PartitionInfo, MemberCounts, bool);

    fn run(&self, partition: &Partition) -> Self::Reply {
        let info = Info.run(partition);
        let mut pace = self.1.lock().unwrap_or_else(PoisonError::into_inner);
        let (counts, is_whole) = partition.count(&self.0, &mut pace);
        (info, counts, is_whole)
    }

    fn without_subject(&self, outline: &Outline) -> Option<Self::Reply> {
        Some((outline.info.clone(), MemberCounts::default(), true))
    }
}

/// Converged members with when they converged, and how many others still have to.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct Converged(pub store::Rollout);

crate::client::register!(Converged, "converged");

impl Query for Converged {
    type Reply = (Vec<(u64, Uid)>, u64);

    fn run(&self, partition: &Partition) -> Self::Reply {
        partition.converged(&self.0)
    }
}

/// How many agents joined after the rollout opened.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct CountLate(pub String);

crate::client::register!(CountLate, "count_late");

impl Query for CountLate {
    type Reply = u64;

    fn run(&self, partition: &Partition) -> Self::Reply {
        partition.late(&self.0)
    }
}

/// In how many chunks a rollout's member list is stored.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct CountChunks(pub String);

crate::client::register!(CountChunks, "count_chunks");

impl Query for CountChunks {
    type Reply = u32;

    fn run(&self, partition: &Partition) -> Self::Reply {
        partition.chunks(&self.0)
    }
}

/// Asks what has happened within so many milliseconds.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct ReadActivity(pub u64);

crate::client::register!(ReadActivity, "activity");

impl Query for ReadActivity {
    type Reply = crate::RecentActivity;

    fn run(&self, partition: &Partition) -> Self::Reply {
        partition.activity(self.0)
    }
}

/// Whether a member has departed or an agent has arrived.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct HasChurn(pub store::Rollout);

crate::client::register!(HasChurn, "has_churn");

impl HasChurn {
    /// Asks only whether any agent has arrived since about the rollout's start. A rollout without an ID has no members.
    pub fn arrivals(rollout: &store::Rollout) -> Self {
        HasChurn(store::Rollout {
            started_ms: rollout.started_ms,
            ..Default::default()
        })
    }

    /// Asks only whether a member has departed.
    pub fn departures(rollout: &store::Rollout) -> Self {
        HasChurn(store::Rollout {
            id: rollout.id.clone(),
            started_ms: u64::MAX,
            ..Default::default()
        })
    }
}

impl Query for HasChurn {
    type Reply = bool;

    fn run(&self, partition: &Partition) -> Self::Reply {
        Outline::of(partition).has_arrivals(self.0.started_ms) || partition.has_departures(&self.0)
    }

    fn without_subject(&self, outline: &Outline) -> Option<bool> {
        Some(outline.has_arrivals(self.0.started_ms))
    }
}

/// Members and the newcomers that could replace them.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct ChurnAgents {
    pub rollout: store::Rollout,
    pub revision: store::Revision,
    pub precedence: i64,
    pub identity: Vec<String>,
    pub deliveries: Vec<Digest>,
}

crate::client::register!(ChurnAgents, "churn_agents");

impl Query for ChurnAgents {
    type Reply = Vec<ChurnAgent>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let target = Target {
            revision: &self.revision,
            precedence: self.precedence,
            identity: self.identity.clone(),
            deliveries: self.deliveries.clone(),
        };
        partition.churn_agents(&self.rollout, &target)
    }
}

/// The connected agents that a wave's selector and zone take. It holds a plan with only that wave.
#[derive(serde::Serialize, serde::Deserialize)]
struct Eligible(store::Plan);

crate::client::register!(Eligible, "eligible");

impl Query for Eligible {
    type Reply = Vec<Uid>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let waves = plan_spec(&self.0).waves;
        let columns = partition.index().read();
        // An agent that has moved must not be taken for its old record in another region.
        let rows = columns
            .connected()
            .filter(|row| waves.iter().any(|wave| fleet::waves::takes(wave, *row)));
        rows.map(|row| row.uid).collect()
    }
}

/// Tells which agents a wave takes, asking the partitions at most once for each wave.
pub struct WaveMatcher<'a> {
    partitions: &'a Partitions,
    known: RefCell<Vec<(WaveSpec, BTreeSet<Uid>)>>,
}

impl<'a> WaveMatcher<'a> {
    pub fn new(partitions: &'a Partitions) -> Self {
        WaveMatcher {
            partitions,
            known: RefCell::default(),
        }
    }

    pub fn takes(&self, uid: Uid, wave: &WaveSpec) -> bool {
        if wave.selector.is_none() && wave.zone.is_none() {
            return true;
        }
        let mut known = self.known.borrow_mut();
        let is_same = |other: &WaveSpec| other.selector == wave.selector && other.zone == wave.zone;
        let at = known
            .iter()
            .position(|(other, _)| is_same(other))
            .unwrap_or_else(|| {
                let plan = PlanSpec {
                    waves: vec![wave.clone()],
                    ..default_plan()
                };
                known.push((
                    wave.clone(),
                    self.partitions
                        .gather(&Eligible(plan_to_store("", &plan)))
                        .flatten()
                        .collect(),
                ));
                known.len() - 1
            });
        known[at].1.contains(&uid)
    }
}

/// The agents that have this `groupBy` key, by its value. Churn needs the groups of departed members too.
#[derive(serde::Serialize, serde::Deserialize)]
struct WaveGroups(String);

crate::client::register!(WaveGroups, "wave_groups");

impl Query for WaveGroups {
    type Reply = Vec<(String, Vec<Uid>)>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let columns = partition.index().read();
        let mut groups: BTreeMap<&str, Vec<Uid>> = BTreeMap::new();
        for row in columns.agents() {
            if let Some(value) = fleet::waves::group_of(&self.0, row) {
                groups.entry(value).or_default().push(row.uid);
            }
        }
        let owned = groups
            .into_iter()
            .map(|(value, uids)| (value.to_owned(), uids));
        owned.collect()
    }
}

impl Partitions {
    /// Empty for a plan without `groupBy`.
    pub fn groups(&self, plan: &PlanSpec) -> Groups {
        let mut by_value: BTreeMap<String, Vec<[u8; 16]>> = BTreeMap::new();
        if let Some(key) = plan.group_by() {
            for (value, uids) in self.gather(&WaveGroups(key.to_owned())).flatten() {
                let uids = uids.iter().map(|uid| *uid.as_bytes());
                by_value.entry(value).or_default().extend(uids);
            }
        }
        Groups::new(by_value)
    }

    /// Agents that have joined since this rollout's lists were made: see [`Partition::late`].
    pub fn late(&self, rollout: &str) -> u64 {
        self.gather(&CountLate(rollout.to_owned())).sum()
    }
}
