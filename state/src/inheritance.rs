//! What a successor inherits: its predecessor's operator labels, refused hashes and pins.

use std::collections::BTreeMap;

use fleet::churn::Identity;
use fleet::digest::Digest;
use fleet::governance::pin;
use fleet::program::{Program, matching};
use fleet::selector::Facts;
use proto::store::{self, Link};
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

    /// Must the first `offer` to this newcomer wait? It must if a likely predecessor's pin, refusal or labels would
    /// change the offer. The wait ends when that agent is seen again, or the newcomer has inherited.
    pub fn holds_back(&self, new: &Newcomer<'_>, offer: Option<Digest>, program: &Program) -> bool {
        let likely = self
            .twins(new)
            .filter(|old| old.row.link != Link::Connected || old.seen_ms <= new.arrived_ms);
        likely
            .filter(|old| old.has_role_of(new, program))
            .any(|old| {
                let family = old.row.owner().map_or("", |(family, _)| family);
                let pin = pin::of(&program.pins, family, old.row.uid.as_bytes(), &old.row);
                let pinned = pin
                    .zip(program.family(family))
                    .map(|(pin, family)| family.roles(pin.revision));
                pinned.is_some_and(|roles| roles.iter().all(|role| Some(role.delivery) != offer))
                    || offer.is_some_and(|hash| old.row.refused.contains(&hash))
                    || program.claims(&old.row)
                        != program.claims(&Labelled(&BTreeMap::new(), new.facts))
            })
    }

    /// The agent that this newcomer succeeds: the one of its identity and role that went last, among those `available`.
    /// The two may have run side by side for `overlap_ms`, as in a rolling update.
    pub fn of(
        &self,
        new: &Newcomer<'_>,
        overlap_ms: u64,
        program: &Program,
        available: impl Fn(Uid) -> bool,
    ) -> Option<Uid> {
        let gone = self.twins(new).filter(|old| {
            old.row.link != Link::Connected && old.seen_ms <= new.arrived_ms + overlap_ms
        });
        let gone = gone.filter(|old| available(old.row.uid) && old.has_role_of(new, program));
        gone.max_by_key(|old| old.row.link_since_ms)
            .map(|old| old.row.uid)
    }
}

impl Predecessor {
    /// Would the newcomer, with this agent's labels, match the same roles? Before a family's first rollout has completed,
    /// only its target has any.
    fn has_role_of(&self, new: &Newcomer<'_>, program: &Program) -> bool {
        let labelled = Labelled(&self.labels, new.facts);
        let own = self
            .row
            .owner()
            .and_then(|(family, _)| program.family(family));
        match own
            .and_then(|own| Some(own.roles(own.stable.or(own.rollout.as_ref().map(|r| r.to))?)))
        {
            Some(roles) => matching(roles, &labelled) == matching(roles, &self.row),
            None => program.claims(&labelled) == program.claims(&self.row),
        }
    }
}

/// Does this agent belong to a family with approvals that no longer selects it? Its operator labels are then not inherited:
/// one editor could set them, and they would move the successor out of the family without an approval.
pub fn labels_evade_approvals(row: &Row, program: &Program) -> bool {
    let own = row.owner().and_then(|(family, _)| program.family(family));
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
