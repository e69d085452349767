//! What a successor inherits: its predecessor's operator labels, refused hashes and pins. An agent that moves to another
//! region succeeds its own record there, and also keeps its owner and orders.

use std::collections::BTreeMap;

use fleet::churn::Identity;
use fleet::desired_state::{Desired, Snapshot, SnapshotFamily, matching};
use fleet::governance::pin;
use otelconfig::family::stop_delivery;
use primitives::selector::Facts;
use proto::store::{self, DeliveryState, Link};
use proto::uid::Uid;

use crate::inventory::Row;

/// The agents that have something to inherit, gone or not, by identifying attributes and identity.
#[derive(Default)]
pub struct Predecessors(BTreeMap<Vec<String>, BTreeMap<Identity, Vec<Predecessor>>>);

struct Predecessor {
    row: Row,
    labels: BTreeMap<String, String>,
    seen_ms: u64,
}

/// An agent that may be a successor.
pub struct Newcomer<'a> {
    /// Name of its enrolment token.
    pub token: &'a str,
    /// Its labels and attributes.
    pub facts: &'a dyn Facts,
    /// When it registered, wall clock.
    pub arrived_ms: u64,
}

/// Facts with further labels on top.
struct Labelled<'a>(&'a BTreeMap<String, String>, &'a dyn Facts);

impl Facts for Labelled<'_> {
    fn get(&self, key: &str) -> Option<&str> {
        self.0
            .get(key)
            .map(String::as_str)
            .or_else(|| self.1.get(key))
    }

    fn label(&self, key: &str) -> Option<&str> {
        self.0
            .get(key)
            .map(String::as_str)
            .or_else(|| self.1.label(key))
    }
}

impl Predecessors {
    /// Adds an agent that `keys` identify, and that was last seen at `seen_ms`.
    pub fn add(&mut self, keys: &[String], row: Row, seen_ms: u64) {
        let Some(identity) = Identity::of(keys, &row.token, &row) else {
            return;
        };
        let seen_ms = match row.link {
            Link::Connected => seen_ms,
            _ => seen_ms.min(row.link_since_ms),
        };
        let twins = self
            .0
            .entry(keys.to_vec())
            .or_default()
            .entry(identity)
            .or_default();
        twins.push(Predecessor {
            labels: row.labels().collect(),
            row,
            seen_ms,
        });
    }

    /// Is there nothing to inherit?
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Older agents of the newcomer's identity.
    fn twins(&self, new: &Newcomer<'_>) -> impl Iterator<Item = &Predecessor> {
        let twins = self
            .0
            .iter()
            .filter_map(|(keys, all)| all.get(&Identity::of(keys, new.token, new.facts)?));
        twins
            .flatten()
            .filter(|old| old.row.first_seen_ms < new.arrived_ms)
    }

    /// Could [`Predecessors::holds_back`] have applied to it?
    pub fn concerns(&self, new: &Newcomer<'_>) -> bool {
        self.twins(new).next().is_some()
    }

    /// Must the first offer to this newcomer wait? It must if a likely predecessor's pin, refusal or labels would
    /// change the offer. The wait ends when that agent is seen again, or the newcomer has inherited.
    pub fn holds_back(&self, new: &Newcomer<'_>, desired: &Desired, snapshot: &Snapshot) -> bool {
        let offer = desired.delivery;
        // The predecessor may have had another owner, or none, when it left or was indexed.
        let offering = desired.owner.as_ref().map_or("", |(family, _)| family);
        let likely = self
            .twins(new)
            .filter(|old| old.row.link != Link::Connected || old.seen_ms <= new.arrived_ms);
        likely
            .filter(|old| old.has_role_of(new, snapshot))
            .any(|old| {
                let family = old.row.owner().map_or(offering, |(family, _)| family);
                let pin = pin::of(&snapshot.pins, family, old.row.uid.as_bytes(), &old.row);
                let pinned = pin
                    .zip(snapshot.family(family))
                    .map(|(pin, family)| family.roles(pin.revision));
                pinned.is_some_and(|roles| {
                    !roles
                        .iter()
                        .any(|role| offer.is_some_and(|hash| role.delivers(hash)))
                }) || offer.is_some_and(|hash| old.row.refused.contains(&hash))
                    || snapshot
                        .family(offering)
                        .is_some_and(|family| old.has_labels_for_another_row(new, family))
                    || snapshot.claims(&old.row)
                        != snapshot.claims(&Labelled(&BTreeMap::new(), new.facts))
            })
    }

    /// The agent that this newcomer succeeds: the one of its identity and role that went last, among those `available`.
    /// The two may have run side by side for `overlap_ms`, as in a rolling update.
    pub fn of(
        &self,
        new: &Newcomer<'_>,
        overlap_ms: u64,
        snapshot: &Snapshot,
        available: impl Fn(Uid) -> bool,
    ) -> Option<Uid> {
        let gone = self.twins(new).filter(|old| {
            old.row.link != Link::Connected && old.seen_ms <= new.arrived_ms + overlap_ms
        });
        let gone = gone.filter(|old| available(old.row.uid) && old.has_role_of(new, snapshot));
        gone.max_by_key(|old| old.row.link_since_ms)
            .map(|old| old.row.uid)
    }
}

impl Predecessor {
    /// Would this agent's labels give the newcomer another row of the variables, or other add-ons? An agent keeps those of its first offer.
    fn has_labels_for_another_row(&self, new: &Newcomer<'_>, family: &SnapshotFamily) -> bool {
        let labelled = Labelled(&self.labels, new.facts);
        let roles = family.revisions.values().flatten();
        let mut addons = roles.clone().flat_map(|role| role.addons());
        let mut tables = roles.filter_map(|role| role.rows());
        tables.any(|rows| rows.position(&labelled) != rows.position(new.facts))
            || addons.any(|it| it.selector.matches(&labelled) != it.selector.matches(new.facts))
    }

    /// Would the newcomer, with this agent's labels, match the same roles? Before a family's first rollout has completed,
    /// only its target has any.
    fn has_role_of(&self, new: &Newcomer<'_>, snapshot: &Snapshot) -> bool {
        let labelled = Labelled(&self.labels, new.facts);
        let own = self
            .row
            .owner()
            .and_then(|(family, _)| snapshot.family(family));
        match own
            .and_then(|own| Some(own.roles(own.stable.or(own.rollout.as_ref().map(|r| r.to))?)))
        {
            Some(roles) => matching(roles, &labelled) == matching(roles, &self.row),
            None => snapshot.claims(&labelled) == snapshot.claims(&self.row),
        }
    }
}

/// Does this agent belong to a family with approvals that no longer selects it? Its operator labels are then not inherited:
/// one editor could set them, and they would move the successor out of the family without an approval.
pub fn labels_evade_approvals(row: &Row, snapshot: &Snapshot) -> bool {
    let own = row.owner().and_then(|(family, _)| snapshot.family(family));
    own.is_some_and(|own| {
        let target = own.rollout.as_ref().map(|rollout| rollout.to);
        let mut revisions = own.stable.into_iter().chain(target);
        own.approvals.required > 0
            && revisions.all(|revision| matching(own.roles(revision), row).is_empty())
    })
}

/// Copies labels and refusals to a successor's record. Labels that it already has stay.
pub fn inherit(successor: &mut store::Agent, predecessor: &store::Agent) {
    for (key, value) in &predecessor.operator_labels {
        successor
            .operator_labels
            .entry(key.clone())
            .or_insert_with(|| value.clone());
    }
    for refusal in &predecessor.refused {
        // An offer that is already out has an outcome of its own.
        let was_offered = successor
            .delivery
            .as_ref()
            .is_some_and(|offer| offer.hash == refusal.hash);
        if !was_offered && successor.refused.iter().all(|own| own.hash != refusal.hash) {
            successor.refused.push(refusal.clone());
        }
    }
    successor.predecessor.clone_from(&predecessor.uid);
}

/// Earlier holders that a pin remembers: the agent that it was set on, and the most recent ones.
const PIN_PREDECESSORS_MAX: usize = 4;

/// The pin after `successor` has inherited it.
pub fn pass_pin(pin: &store::Pin, successor: Uid) -> store::Pin {
    let mut pin = pin.clone();
    let holder = std::mem::replace(&mut pin.uid, successor.as_bytes().to_vec());
    pin.predecessors.push(holder);
    if pin.predecessors.len() > PIN_PREDECESSORS_MAX {
        pin.predecessors.remove(1);
    }
    pin
}

/// The pin after an earlier holder has returned, and so was not replaced. None: this agent is no earlier holder.
pub fn return_pin(pin: &store::Pin, returned: Uid) -> Option<store::Pin> {
    let mut holders = pin.predecessors.iter();
    let at = holders.position(|uid| uid == returned.as_bytes())?;
    Some(store::Pin {
        uid: returned.as_bytes().to_vec(),
        predecessors: pin.predecessors[..at].to_vec(),
        ..pin.clone()
    })
}

/// How much the clocks of two regions may differ.
const SKEW_MS: u64 = 2_000;

/// Of two records of one agent, the one that ranks higher is in the region that it reports to.
pub fn rank(record: &store::Agent) -> (bool, u64) {
    match record.link() {
        Link::Connected => (true, record.link_since_ms),
        _ => (false, record.last_seen_ms),
    }
}

/// Whether the agent has left the region of its `old` record, which saw it last at `seen_ms`. If it has not, two agents
/// share the uid, or one alternates between regions.
pub fn has_moved(old: &store::Agent, seen_ms: u64, new: &store::Agent, lost_after_ms: u64) -> bool {
    // Otherwise two agents with one uid would keep removing each other's record.
    let just_arrived =
        old.predecessor == old.uid && new.link_since_ms < old.first_seen_ms + lost_after_ms;
    old.link() != Link::Connected || seen_ms <= new.link_since_ms + SKEW_MS && !just_arrived
}

/// Copies what operators have decided about an agent to its record in another region. What that one has stays.
pub fn carry_over(new: &mut store::Agent, old: &store::Agent) {
    // A stop that the agent had carried out is copied once, so that a later start is not undone.
    let delivered = old.delivery.as_ref();
    let has_stopped = delivered.is_some_and(|last| last.hash == stop_delivery().as_bytes());
    new.stopped |= old.stopped && !(has_stopped && new.predecessor == new.uid);
    new.restart_pending |= old.restart_pending && new.predecessor != new.uid;
    inherit(new, old);
    if new.delivery.is_some() {
        return;
    }
    new.delivery.clone_from(&old.delivery);
    new.granted.clone_from(&old.granted);
    new.kept_from.clone_from(&old.kept_from);
    new.resolved_epoch = old.resolved_epoch;
    // The other region's offer can no longer be answered. It is adopted or made again.
    if let Some(last) = &mut new.delivery
        && matches!(
            last.state(),
            DeliveryState::Offered | DeliveryState::Applying
        )
    {
        last.set_state(DeliveryState::Withdrawn);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn uid(n: u8) -> Uid {
        Uid::from_wire(&[n; 16]).unwrap()
    }

    #[test]
    fn a_pin_remembers_its_first_holder_and_only_an_earlier_holder_takes_it_back() {
        let set = store::Pin {
            uid: vec![1; 16],
            ..store::Pin::default()
        };
        let passed = (2..=9).fold(set.clone(), |pin, n| pass_pin(&pin, uid(n)));
        assert_eq!(passed.predecessors, [1, 6, 7, 8].map(|n| vec![n; 16]));
        let returned = return_pin(&passed, uid(7)).unwrap();
        assert_eq!(return_pin(&returned, uid(8)), None);
        assert_eq!(return_pin(&returned, uid(1)), Some(set));
    }

    fn connected(since_ms: u64) -> store::Agent {
        store::Agent {
            uid: vec![1; 16],
            link: Link::Connected.into(),
            link_since_ms: since_ms,
            first_seen_ms: since_ms,
            ..store::Agent::default()
        }
    }

    #[test]
    fn a_record_that_is_still_in_use_is_not_taken_for_a_move() {
        let (mut old, new) = (connected(1_000), connected(10_000));
        assert!(has_moved(&old, 9_000, &new, 90_000));
        assert!(!has_moved(&old, 20_000, &new, 90_000));
        carry_over(&mut old, &connected(0));
        assert!(!has_moved(&old, 9_000, &new, 90_000));
        old.set_link(Link::Lost);
        assert!(has_moved(&old, 20_000, &new, 90_000));
    }

    #[test]
    fn a_start_after_a_move_is_not_undone_by_the_old_record() {
        let old = store::Agent {
            stopped: true,
            delivery: Some(store::Delivery {
                hash: stop_delivery().as_bytes().to_vec(),
                ..store::Delivery::default()
            }),
            ..connected(1)
        };
        let mut new = connected(2);
        carry_over(&mut new, &old);
        assert!(new.stopped && new.delivery == old.delivery);
        new.stopped = false;
        carry_over(&mut new, &old);
        assert!(!new.stopped);
    }
}
