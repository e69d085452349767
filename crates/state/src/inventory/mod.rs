//! The column index of one partition: every agent in memory, compact, rebuilt from the documents at start.

pub mod accounts;
mod answer;
pub mod build;
mod changes;
mod facts;
mod interner;
mod list;
mod matched;
mod profile;
mod record;
mod row;
mod row_wire;
pub mod upgrade;
mod values;
mod watched;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::iter::Peekable;
use std::ops::Bound;
use std::sync::Arc;

use otelconfig::judge::components::Available;
use parking_lot::{RwLock, RwLockReadGuard};
use prost::Message;
use proto::store::{self, MemberChunk};
use proto::uid::Uid;

pub use build::{Build, Told};
pub use changes::Changes;
pub use interner::Interner;
pub use list::{List, Walk};
pub use matched::Question;
pub(crate) use profile::Profile;
pub use record::{
    RecordFacts, StoredOverride, is_healthy, keep_old_facts, last_full_report, old_facts, old_key,
    overlap, owner, ownership, previous_owner, reported, resolved, reverted, runs_local_files,
    state, state_name, store_key, stored_overlap, stored_state, stored_state_name,
};
pub use row::{
    Delivery, NAME_KEYS, Row, RowFields, Shape, SharedFields, effective_key, has_left_at,
};
pub use watched::Watched;

use crate::Rising;
use crate::ledger::{Mirror, table};
use crate::repack::Repack;

/// Unused texts are freed once this many rows, and half of all, have been replaced or removed. A sweep reads every row, so a
/// fixed count would make each change cost more as the fleet grows.
const SWEEP_AFTER: usize = 10_000;

/// A member of a rollout's list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Index into the rollout's roles.
    pub role: u32,
    /// Wave index from 0.
    pub wave: u32,
    /// Its delivery did not change when the list was made.
    pub unchanged: bool,
    /// Family and role that the rollout takes it over from; also another role of its own family.
    pub taken_from: Option<Owner>,
    /// What churn has changed; none for most members.
    pub succession: Option<Box<store::Succession>>,
}

/// Family and role.
pub type Owner = Box<(Arc<str>, Arc<str>)>;

/// What readers see, always at one applied position.
#[derive(Default)]
pub struct Columns {
    /// Includes aliases, so other crates read it through [`Columns::agents`] and the methods beside it.
    pub(crate) rows: BTreeMap<Uid, Row>,
    /// Member lists by rollout.
    pub lists: HashMap<String, List>,
    /// By rollout, the agents that were absent when it opened. These lists decide no offers: an agent that returns is a late
    /// joiner. They keep the names, and the owners that the agents are taken from.
    pub absent: HashMap<String, List>,
    /// By rollout, how many chunks its list is stored in.
    pub chunks: HashMap<String, u32>,
    /// The open rollouts an agent is listed by.
    pub listed: HashMap<Uid, Vec<Arc<str>>>,
    /// Component lists by hash as reported that some agent has told in full.
    pub components: HashMap<Box<[u8]>, Told>,
    /// Those of them that nobody has read here yet: see [`Index::tell`].
    pub unread: HashMap<Box<[u8]>, [u8; 32]>,
    /// Grows with every change.
    pub moment: u64,
    /// The moment in which a member list changed last, or a component list was read; 0: there was none.
    pub lists_changed: u64,
    /// The moment in which a component list was read last; 0: none was.
    pub builds_told: u64,
    /// Agents whose record changed.
    pub changes: Changes,
    pub watched: Watched,
}

/// Shared between the state machine, which writes, and everybody else.
#[derive(Clone, Default)]
pub struct Index(Arc<RwLock<Columns>>);

/// The writing side.
pub struct IndexMirror {
    index: Index,
    interner: Interner,
    staged: Vec<Staged>,
    /// Rows that were replaced or removed since the last sweep.
    dropped: usize,
    repack_rows: Repack,
    repack_connected: Repack,
}

enum Staged {
    Agent(Uid, Option<(Row, Option<Told>)>),
    Chunk((String, u32), Option<MemberChunk>),
}

// === impl Member ===

impl Member {
    /// Is it in its rollout's counts? A replaced member is not, unless it returns.
    pub fn is_counted(&self, row: Option<&Row>) -> bool {
        let retired = self.succession.as_ref().is_some_and(|s| s.retired);
        !retired || row.is_some_and(|row| row.link == store::Link::Connected)
    }
}

// === impl Index ===

impl Index {
    /// For reading; short, and never over an await.
    pub fn read(&self) -> RwLockReadGuard<'_, Columns> {
        self.0.read()
    }

    /// What stands in the component list of this hash was read; nothing: it cannot be read, and stays unknown. Whoever has
    /// looked at its agents looks again.
    pub fn tell(&self, hash: &[u8], available: Available) {
        let mut columns = self.0.write();
        if columns.unread.remove(hash).is_none() {
            return;
        }
        if let Some(told) = columns.components.get(hash) {
            told.build.tell(available);
            columns.moment += 1;
            columns.lists_changed = columns.moment;
            columns.builds_told = columns.moment;
        }
    }

    /// The writing side, for the state machine.
    pub fn mirror(&self) -> IndexMirror {
        IndexMirror {
            index: self.clone(),
            interner: Interner::default(),
            staged: Vec::new(),
            dropped: 0,
            repack_rows: Repack::default(),
            repack_connected: Repack::default(),
        }
    }
}

// === impl IndexMirror ===

impl Mirror for IndexMirror {
    const TABLES: &'static [u8] = &[table::AGENT, table::MEMBERS];

    fn reset(&mut self) {
        self.staged.clear();
        let mut columns = self.index.0.write();
        *columns = Columns {
            moment: columns.moment + 1,
            changes: columns.changes.restarted(),
            ..Columns::default()
        };
    }

    fn put(&mut self, table: u8, key: &[u8], version: u64, value: &[u8]) {
        match table {
            table::AGENT => {
                let Ok(uid) = Uid::from_wire(key) else {
                    return;
                };
                let Ok((agent, attributes)) = facts::decode(value) else {
                    // As after a restart. An older row would give `version` a wrong answer.
                    return self.delete(table, key);
                };
                let facts = facts::merged(&agent, attributes);
                let row = Row::with_facts(uid, version, &agent, &facts, &mut self.interner);
                let told = agent.components.and_then(|list| {
                    Some(Told {
                        address: list.body.try_into().ok()?,
                        build: row.build.clone()?,
                    })
                });
                self.staged.push(Staged::Agent(uid, Some((row, told))));
            }
            table::MEMBERS => {
                if let (Some(rollout), Ok(list)) = (chunk_key(key), MemberChunk::decode(value)) {
                    self.staged.push(Staged::Chunk(rollout, Some(list)));
                }
            }
            _ => {}
        }
    }

    fn delete(&mut self, table: u8, key: &[u8]) {
        match table {
            table::AGENT => self
                .staged
                .extend(Uid::from_wire(key).ok().map(|uid| Staged::Agent(uid, None))),
            table::MEMBERS => self
                .staged
                .extend(chunk_key(key).map(|rollout| Staged::Chunk(rollout, None))),
            _ => {}
        }
    }

    fn version(&self, table: u8, key: &[u8]) -> Option<u64> {
        let uid = Uid::from_wire(key).ok().filter(|_| table == table::AGENT)?;
        Some(self.index.read().rows.get(&uid)?.version)
    }

    fn publish(&mut self) {
        if self.staged.is_empty() {
            return;
        }
        let mut columns = self.index.0.write();
        columns.moment += 1;
        let (before, changes) = (columns.rows.len(), self.staged.len());
        let mut staged = std::mem::take(&mut self.staged).into_iter().peekable();
        if before == 0 {
            columns.load(&mut staged);
        }
        for staged in staged {
            columns.take(staged);
        }
        self.repack_rows.if_grown(&mut columns.rows);
        self.repack_connected
            .if_grown(&mut columns.watched.connected);
        self.dropped += before + changes - columns.rows.len();
        if self.dropped >= SWEEP_AFTER.max(columns.rows.len() / 2) {
            self.dropped = 0;
            columns.forget_components();
            drop(columns);
            self.interner.sweep();
        }
    }
}

impl Columns {
    /// Every agent once, in uid order. An agent that was given a new uid leaves an alias behind, which this skips.
    pub fn agents(&self) -> impl Iterator<Item = &Row> {
        self.rows.values().filter(|row| !row.alias)
    }

    pub fn connected(&self) -> impl Iterator<Item = &Row> {
        self.agents()
            .filter(|row| row.link == store::Link::Connected)
    }

    pub fn owned_by(&self, family: &str) -> impl Iterator<Item = &Row> {
        self.agents()
            .filter(move |row| row.owner().is_some_and(|(owner, _)| owner == family))
    }

    /// `None` for an alias too.
    pub fn agent(&self, uid: &Uid) -> Option<&Row> {
        self.row(uid).filter(|row| !row.alias)
    }

    /// The row of an agent or of an alias. A rollout's list can name either.
    pub fn row(&self, uid: &Uid) -> Option<&Row> {
        self.rows.get(uid)
    }

    /// As [`Columns::row`], but faster for many uids in rising order.
    pub fn rising(&self) -> Rising<'_, Uid, Row> {
        Rising::of(&self.rows)
    }

    /// The rows of agents and aliases in uid order, for a scan that releases the lock between batches.
    pub fn rows_from(&self, start: Bound<Uid>) -> impl Iterator<Item = (&Uid, &Row)> {
        self.rows.range((start, Bound::Unbounded))
    }

    /// A rollout's list of members, then its list of absent agents.
    pub fn lists_with_absent(&self, rollout: &str) -> impl Iterator<Item = &List> + use<'_> {
        self.lists
            .get(rollout)
            .into_iter()
            .chain(self.absent.get(rollout))
    }

    /// A rollout's members, in uid order.
    pub fn members(&self, rollout: &str) -> impl Iterator<Item = (&Uid, &Member)> + use<'_> {
        self.lists.get(rollout).into_iter().flat_map(List::iter)
    }

    /// Component lists that no agent names any more. Whoever names one again is asked for it again.
    fn forget_components(&mut self) {
        let builds = self.rows.values().filter_map(|row| row.build.as_ref());
        let named: HashSet<&[u8]> = builds.map(|build| build.hash()).collect();
        self.components.retain(|hash, _| named.contains(&**hash));
        self.unread.retain(|hash, _| named.contains(&**hash));
    }

    /// The lists that name this agent know that its record was written.
    fn touch(&mut self, uid: &Uid) {
        self.changes.push(*uid);
        for id in self.listed.get(uid).into_iter().flatten() {
            if let Some(list) = self.lists.get_mut(&**id) {
                list.touch(uid, self.moment);
            }
        }
    }

    fn learn(&mut self, told: Option<Told>) {
        if let Some(told) = told {
            let hash: Box<[u8]> = told.build.hash().into();
            if !told.build.is_read() {
                self.unread.insert(hash.clone(), told.address);
            }
            self.components.insert(hash, told);
        }
    }

    /// Fills an empty index with the leading agents that come in rising order, as in a restore. Inserting them one by one
    /// would leave the map's nodes half empty.
    fn load(&mut self, staged: &mut Peekable<impl ExactSizeIterator<Item = Staged>>) {
        let mut rows: Vec<(Uid, Row)> = Vec::with_capacity(staged.len());
        loop {
            let last = rows.last().map(|(uid, _)| *uid);
            let rises =
                |next: &Staged| matches!(next, Staged::Agent(uid, Some(_)) if last < Some(*uid));
            let Some(Staged::Agent(uid, Some((row, told)))) = staged.next_if(rises) else {
                break;
            };
            self.learn(told);
            self.watched.replace(uid, None, Some(&row));
            self.touch(&uid);
            rows.push((uid, row));
        }
        self.rows = rows.into_iter().collect();
    }

    fn take(&mut self, staged: Staged) {
        match staged {
            Staged::Agent(uid, Some((row, told))) => {
                self.learn(told);
                match self.rows.entry(uid) {
                    Entry::Occupied(mut entry) => {
                        let old = entry.insert(row);
                        self.watched.replace(uid, Some(&old), Some(entry.get()));
                    }
                    Entry::Vacant(entry) => {
                        self.watched.replace(uid, None, Some(entry.insert(row)))
                    }
                }
                self.touch(&uid);
            }
            Staged::Agent(uid, None) => {
                self.watched
                    .replace(uid, self.rows.remove(&uid).as_ref(), None);
                self.touch(&uid);
            }
            Staged::Chunk((rollout, number), Some(chunk)) => self.add_chunk(rollout, number, chunk),
            Staged::Chunk((rollout, _), None) => self.remove_lists(&rollout),
        }
    }

    fn add_chunk(&mut self, rollout: String, number: u32, chunk: MemberChunk) {
        let chunks = self.chunks.entry(rollout.clone()).or_default();
        *chunks = number.saturating_add(1).max(*chunks);
        self.lists_changed = self.moment;
        let id: Arc<str> = rollout.as_str().into();
        let absent = self.absent.entry(rollout.clone()).or_default();
        let list = self.lists.entry(rollout).or_default();
        // A rollout takes agents from only a few families, so members share the names.
        let mut owners = Interner::default();
        for member in chunk.members {
            let Ok(uid) = Uid::from_wire(&member.uid) else {
                continue;
            };
            let entry = Member {
                role: member.role,
                wave: member.wave,
                unchanged: member.unchanged,
                taken_from: row::owner(member.taken_from.as_ref(), &mut owners),
                succession: member.succession.map(Box::new),
            };
            if member.absent {
                absent.insert(uid, entry, self.moment);
                continue;
            }
            list.insert(uid, entry, self.moment);
            let listed = self.listed.entry(uid).or_default();
            if !listed.contains(&id) {
                listed.push(Arc::clone(&id));
            }
        }
    }

    /// Removes a rollout's whole member lists, since one entry deletes all of their chunks.
    fn remove_lists(&mut self, rollout: &str) {
        self.chunks.remove(rollout);
        self.lists_changed = self.moment;
        self.absent.remove(rollout);
        let list = self.lists.remove(rollout).unwrap_or_default();
        for (uid, _) in list.iter() {
            if let Some(listed) = self.listed.get_mut(uid) {
                listed.retain(|id| **id != *rollout);
                if listed.is_empty() {
                    self.listed.remove(uid);
                }
            }
        }
    }
}

/// Key of a chunk: rollout id, a zero byte, chunk number.
pub fn chunk(rollout: &str, number: u32) -> Vec<u8> {
    let mut key = rollout.as_bytes().to_vec();
    key.push(0);
    key.extend_from_slice(&number.to_be_bytes());
    key
}

/// The rollout that a chunk belongs to, and the chunk's number.
fn chunk_key(key: &[u8]) -> Option<(String, u32)> {
    let (rest, number) = key.split_last_chunk()?;
    let rollout = String::from_utf8(rest.split_last()?.1.to_vec()).ok()?;
    Some((rollout, u32::from_be_bytes(*number)))
}
