//! An overlay's rollout: no family starts before its stage, a halt stops every family, and a family that has adopted the
//! overlay is offered nothing without it.

use std::collections::{BTreeMap, BTreeSet};

use otelconfig::add::overlay::FILE;
use otelconfig::family::delivery_hash;
use primitives::digest::Digest;
use prost::Message;
use proto::store::{self, RolloutState};
use state::control::config_map;
use state::ledger::table;

use super::{Fact, Invariant, Verdict, hold};
use crate::ledger::Ledger;
use crate::types::CONTROL;

#[derive(Debug, Default)]
pub struct Overlays {
    /// This world rolls out an overlay.
    pub is_on: bool,
    /// Entries of the control group that have been checked.
    checked: u64,
    /// The family of each delivery that has the overlay.
    composed: BTreeMap<Digest, String>,
    /// The epoch from which each family's stable revision has had the overlay.
    adopted: BTreeMap<String, u64>,
    /// The ID of the overlay's own rollout.
    pub parent: String,
    is_rolled_back: bool,
    is_halted: bool,
    pub seen: BTreeSet<&'static str>,
}

impl Overlays {
    pub fn check(&mut self, fact: &Fact) -> Verdict {
        match fact {
            Fact::OverlayPlanned => self.is_on = true,
            _ if !self.is_on => {}
            Fact::OverlayHalted => self.is_halted = true,
            Fact::OverlayResuming => self.is_halted = false,
            Fact::Written { agent, hash, .. } if self.is_halted => {
                let family = self.composed.get(hash);
                let is_adopted = family.is_none_or(|it| self.adopted.contains_key(it));
                hold(is_adopted, Invariant::Overlay, || {
                    format!("agent {agent} is offered the overlay during a halt")
                })?;
            }
            Fact::Applied { group, ledger, .. } if *group != CONTROL => {
                self.check_offers(ledger)?
            }
            Fact::Applied { ledger, .. } if ledger.entries > self.checked => {
                self.checked = ledger.entries;
                self.read_revisions(ledger);
                self.check_children(ledger)?;
            }
            _ => {}
        }
        Ok(())
    }

    fn read_revisions(&mut self, ledger: &Ledger) {
        for revision in documents::<store::Revision>(ledger, table::REVISION) {
            let mut roles = revision.roles.iter();
            let Some(role) = roles.find(|it| it.config.contains_key(FILE)) else {
                continue;
            };
            let hash = delivery_hash(&config_map(&role.config));
            self.composed.insert(hash, revision.family.clone());
            if ledger.family(&revision.family).stable == Some(revision.number) {
                self.adopted.entry(revision.family).or_insert(ledger.epoch);
            }
        }
    }

    fn check_children(&mut self, ledger: &Ledger) -> Verdict {
        let rollouts: Vec<store::Rollout> = documents(ledger, table::ROLLOUT).collect();
        let Some(parent) = rollouts.iter().find(|it| it.overlay.is_some()) else {
            return Ok(());
        };
        self.parent.clone_from(&parent.id);
        self.is_rolled_back |= parent.roll_back.is_some();
        let children = || rollouts.iter().filter(|it| it.parent == parent.id);
        let count = |state| children().filter(|it| it.state() == state).count();
        let started: BTreeSet<&str> = children().map(|it| it.family.as_str()).collect();
        let is_in_stage = started.len() <= 1 || count(RolloutState::Completed) > 0;
        hold(is_in_stage, Invariant::Overlay, || {
            format!("{started:?} have started before the first family completed")
        })?;
        let is_stopped = parent.state() == RolloutState::Halted && parent.roll_back.is_none();
        let runs = count(RolloutState::Running) + count(RolloutState::Planned) > 0;
        hold(!(is_stopped && runs), Invariant::Overlay, || {
            "a family's rollout runs while the overlay's is halted".to_owned()
        })?;
        let seen = match parent.state() {
            RolloutState::Completed => Some("overlay completed"),
            RolloutState::RolledBack => Some("overlay rolled back"),
            _ => (count(RolloutState::Halted) > 1).then_some("several families halted"),
        };
        self.seen.extend(seen);
        Ok(())
    }

    fn check_offers(&mut self, partition: &Ledger) -> Verdict {
        let offers = partition.agents();
        let offers = offers.filter_map(|(id, _, agent)| Some((id, agent.delivery.as_ref()?)));
        for (agent, offer) in offers.filter(|_| !self.is_rolled_back) {
            let adopted = self.adopted.get(&offer.family);
            if adopted.is_some_and(|epoch| offer.epoch >= *epoch) {
                self.seen.insert("offered after adoption");
                let hash = Digest::from_slice(&offer.hash);
                let is_composed = hash.is_some_and(|it| self.composed.contains_key(&it));
                hold(is_composed, Invariant::Overlay, || {
                    format!("agent {agent} is offered a config without the overlay: {offer:?}")
                })?;
            }
        }
        Ok(())
    }
}

fn documents<M: Message + Default>(ledger: &Ledger, table: u8) -> impl Iterator<Item = M> {
    let documents = ledger.documents.range((table, vec![])..(table + 1, vec![]));
    documents.map(|(_, (_, value))| M::decode(&value[..]).expect("it was stored"))
}
