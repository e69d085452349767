//! The documents of a group in memory, under the server's own rule of how an entry changes them.
//!
//! The server's code reads the stored bytes. The checker reads decoded copies.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use fleet::audit;
use fleet::desired_state::OwnerChange;
use fleet::rollout::Rollout;
use partition::ledger::Stored;
use prost::Message;
use proto::store::{self, ActRecord, Outcome};
use proto::uid::Uid;
use state::ledger::{Documents, apply, record, table};

use crate::families::number;

/// A family as the checker reads it.
#[derive(Clone, Debug, Default)]
pub struct Family {
    pub stable: Option<u64>,
    pub rollout: Option<String>,
    pub owner_change: OwnerChange,
}

/// A rollout as the checker reads it.
#[derive(Debug)]
pub struct RolloutDoc {
    pub id: String,
    pub family: String,
    pub from: Option<u64>,
    pub to: u64,
    /// The epoch at which it was opened.
    pub opened: u64,
    pub moves: Rollout,
}

/// A partition's part of a member list, by agent.
pub type List = BTreeMap<u32, store::Member>;

/// What is proposed.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Change {
    /// No two proposals have the same; for the checker, the ledger does not look at it.
    pub id: u64,
    pub entry: store::Entry,
}

/// A document's table and key.
pub type Key = (u8, Vec<u8>);

/// State of a group.
#[derive(Clone, Debug)]
pub struct Ledger {
    /// Entries seen, and a sum of all of them in order: what makes two replicas comparable anywhere.
    pub entries: u64,
    pub trail: u64,
    /// Version of the newest family, rollout or list of accepted tokens: the epoch of the desired state.
    pub epoch: u64,
    pub floor: u64,
    pub head: audit::Head,
    pub documents: BTreeMap<Key, Stored>,
    pub outcomes: BTreeMap<String, Outcome>,
    agents: BTreeMap<u32, (u64, Arc<store::Agent>)>,
    families: BTreeMap<String, Family>,
    rollouts: BTreeMap<String, Arc<RolloutDoc>>,
    /// By rollout. A dropped list stays here, since an offer that was decided by it may be stored later.
    lists: BTreeMap<String, Arc<List>>,
}

/// One entry on its way into a ledger.
struct Applying<'a> {
    ledger: &'a mut Ledger,
    links: Vec<audit::Entry>,
    changed: Vec<Key>,
}

impl Default for Ledger {
    fn default() -> Self {
        Ledger {
            entries: 0,
            trail: 0,
            epoch: 0,
            floor: 0,
            head: audit::Head::genesis("sim"),
            documents: BTreeMap::new(),
            outcomes: BTreeMap::new(),
            agents: BTreeMap::new(),
            families: BTreeMap::new(),
            rollouts: BTreeMap::new(),
            lists: BTreeMap::new(),
        }
    }
}

/// The decoded copies follow from the rest.
impl PartialEq for Ledger {
    fn eq(&self, other: &Self) -> bool {
        let position = |of: &Ledger| (of.entries, of.trail, of.epoch, of.floor, of.head);
        position(self) == position(other)
            && self.documents == other.documents
            && self.outcomes == other.outcomes
    }
}

// === impl Ledger ===

impl Ledger {
    /// An entry that changes nothing.
    pub fn pass(&mut self) {
        self.entries += 1;
        self.trail = mix(self.trail, 0);
    }

    /// Applies a change by the server's rule. Returns its outcome, its audit entries and the keys that it changed.
    pub fn apply(&mut self, index: u64, change: &Change) -> (Outcome, Vec<audit::Entry>, Vec<Key>) {
        self.entries += 1;
        self.trail = mix(self.trail, change.id);
        let mut applying = Applying {
            ledger: self,
            links: vec![],
            changed: vec![],
        };
        let Ok(outcome) = apply(index, change.entry.clone(), &mut applying);
        (outcome, applying.links, applying.changed)
    }

    pub fn agents(&self) -> impl Iterator<Item = (u32, u64, &store::Agent)> {
        let agents = self.agents.iter();
        agents.map(|(id, (version, agent))| (*id, *version, &**agent))
    }

    pub fn agent(&self, id: u32) -> Option<(u64, &store::Agent)> {
        let (version, agent) = self.agents.get(&id)?;
        Some((*version, agent))
    }

    pub fn family(&self, name: &str) -> Family {
        self.families.get(name).cloned().unwrap_or_default()
    }

    pub fn rollouts(&self) -> impl Iterator<Item = &RolloutDoc> {
        self.rollouts.values().map(|doc| &**doc)
    }

    pub fn rollout(&self, id: &str) -> Option<&RolloutDoc> {
        self.rollouts.get(id).map(|doc| &**doc)
    }

    pub fn list(&self, rollout: &str) -> Option<&List> {
        self.lists.get(rollout).map(|list| &**list)
    }

    fn decode(&mut self, table: u8, key: &[u8], version: u64, value: &[u8]) -> Option<()> {
        let revision = |number| Some(number).filter(|number| *number != 0);
        match table {
            table::AGENT => {
                let agent = Arc::new(store::Agent::decode(value).ok()?);
                self.agents
                    .insert(number(Uid::from_wire(key).ok()?), (version, agent));
            }
            table::FAMILY => {
                let stored = store::Family::decode(value).ok()?;
                let family = Family {
                    stable: revision(stored.stable),
                    owner_change: state::control::settings(stored.settings.as_ref()).owner_change,
                    rollout: Some(stored.rollout).filter(|id| !id.is_empty()),
                };
                self.families.insert(stored.name, family);
                self.epoch = version;
            }
            table::ROLLOUT => {
                let stored = store::Rollout::decode(value).ok()?;
                let doc = RolloutDoc {
                    moves: state::control::rollout(&stored, |_| vec![]),
                    id: stored.id.clone(),
                    family: stored.family,
                    from: revision(stored.from),
                    to: stored.to,
                    opened: stored.opening_epoch,
                };
                self.rollouts.insert(stored.id, Arc::new(doc));
                self.epoch = version;
            }
            table::ACCEPTED_TOKENS => self.epoch = version,
            table::MEMBERS => {
                let (id, chunk) = key.split_last_chunk::<5>()?;
                let list = self.lists.entry(String::from_utf8_lossy(id).into());
                let list = Arc::make_mut(list.or_default());
                if *chunk == [0; 5] {
                    list.clear();
                }
                for member in store::MemberChunk::decode(value).ok()?.members {
                    list.insert(number(Uid::from_wire(&member.uid).ok()?), member);
                }
            }
            _ => {}
        }
        Some(())
    }
}

// === impl Applying ===

impl Documents for Applying<'_> {
    type Error = Infallible;

    fn outcome(&self, key: &str) -> Result<Option<Outcome>, Infallible> {
        Ok(self.ledger.outcomes.get(key).cloned())
    }

    fn remember(&mut self, key: &str, outcome: &Outcome) -> Result<(), Infallible> {
        let outcomes = &mut self.ledger.outcomes;
        outcomes.insert(key.to_owned(), outcome.clone());
        Ok(())
    }

    fn floor(&self) -> Result<u64, Infallible> {
        Ok(self.ledger.floor)
    }

    fn raise_floor(&mut self, floor: u64) {
        self.ledger.floor = floor;
    }

    fn version(&self, table: u8, key: &[u8]) -> Result<Option<u64>, Infallible> {
        let stored = self.ledger.documents.get(&(table, key.to_vec()));
        Ok(stored.map(|(version, _)| *version))
    }

    fn put(&mut self, table: u8, key: Vec<u8>, version: u64, value: Vec<u8>) {
        // Nothing reads it here, and each entry copies the ledger.
        if table == table::HISTORY {
            return;
        }
        let decoded = self.ledger.decode(table, &key, version, &value);
        decoded.expect("this program wrote it");
        self.changed.push((table, key.clone()));
        self.ledger
            .documents
            .insert((table, key), (version, value.into()));
    }

    fn delete(&mut self, table: u8, key: Vec<u8>) {
        self.changed.push((table, key.clone()));
        self.ledger.documents.remove(&(table, key));
    }

    fn head(&self) -> Result<audit::Head, Infallible> {
        Ok(self.ledger.head)
    }

    fn chain(&mut self, records: Vec<ActRecord>, head: audit::Head) {
        self.links.extend(records.iter().map(link));
        self.ledger.head = head;
    }
}

/// As the checker verifies it: from the stored bytes alone.
fn link(stored: &ActRecord) -> audit::Entry {
    let digest = |bytes: &[u8]| primitives::digest::Digest::from_slice(bytes).expect("32 bytes");
    audit::Entry {
        seq: stored.seq,
        prev: digest(&stored.prev),
        digest: digest(&stored.hash),
        record: record(stored.act.as_ref().expect("an act")),
    }
}

fn mix(trail: u64, id: u64) -> u64 {
    (trail ^ id.wrapping_add(0x9e37_79b9_7f4a_7c15))
        .rotate_left(23)
        .wrapping_mul(0xbf58_476d_1ce4_e5b9)
}
