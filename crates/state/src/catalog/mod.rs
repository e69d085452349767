//! A columnar copy of one partition's agents, for pages, filters and counts.
//!
//! Scanning a million rows takes hundreds of milliseconds, mostly in cache misses and in computing desired state. Here
//! each agent is a few integers in dense arrays: a code for each attribute value, and a [`Class`] for everything else.
//! A filter is evaluated once per distinct value and class.
//!
//! The catalog is derived. It catches up from the rows before each query, and can be dropped at any time.
//!
//! After a change of the desired state or a member list, `peers` groups the agents that no rule can tell apart, and
//! evaluates one row for each group. Tests compare the results with a plain scan.

mod fold;
mod peers;
mod positions;
mod select;
mod status;
mod table;
#[cfg(test)]
mod tests;
mod texts;

use std::collections::BTreeSet;
use std::sync::Arc;

use fleet::desired_state::{Difference, Snapshot};
use fleet::offer::AgentState;
use fleet::reasons::DeliveryFilter;
use foldhash::HashMap;
use proto::store::Link;
use proto::uid::Uid;

pub use fold::fold;
pub use select::{Group, Groups, Selection};
pub use status::{FLAGS, Owner, Status, competing_claims};
pub use table::{Column, Table};
pub use texts::Texts;

use self::positions::{Position, Positions};
use crate::Rising;
use crate::inventory::{Index, Profile, Row, Shape};

/// Rows that are read under one lock, so that a rebuild does not hold up writes.
const BATCH: usize = 1024;

/// The catalog is rebuilt once it has this many unused slots and statuses more than it has agents.
const SLACK: usize = 1024;

/// A status, and whether the agent has been silent for too long for its last report to count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Class(u32);

/// The agents of one class.
#[derive(Clone, Copy)]
pub struct Cohort<'a> {
    pub status: &'a Arc<Status>,
    pub state: AgentState,
    /// Not heard for two intervals.
    pub silent: bool,
    /// The error with ids, numbers and addresses replaced.
    pub folded_error: &'a str,
    pub agents: u64,
}

struct Known {
    status: Arc<Status>,
    folded_error: String,
    /// Agents that were heard lately, and agents that were not.
    agents: [u64; 2],
}

/// What the statuses were computed from.
struct Basis {
    snapshot: Arc<Snapshot>,
    lists_changed: u64,
    changes: u64,
}

impl Basis {
    /// Whether an agent can have another status although its row is the same.
    fn is_outdated_by(&self, newer: &Basis) -> bool {
        let (old, new) = (&self.snapshot, &newer.snapshot);
        self.lists_changed != newer.lists_changed
            || !Arc::ptr_eq(old, new) && !Difference::between(old, new).is_empty()
    }
}

#[derive(Default)]
pub struct Catalog {
    /// The desired state or a member list has changed since all statuses were computed.
    has_old_statuses: bool,
    tables: Vec<Table>,
    shapes: HashMap<Shape, u32>,
    positions: Positions,
    vacant: usize,
    known: Vec<Known>,
    numbers: HashMap<Arc<Status>, u32>,
    /// Each value of [`Row::effective`] that was seen, and its index.
    configs: Vec<Arc<str>>,
    config_numbers: HashMap<Arc<str>, u32>,
    profiles: HashMap<Profile, u32>,
    /// When a status changes by time alone.
    expiries: BTreeSet<(u64, Uid)>,
    basis: Option<Basis>,
    overdue: Vec<(Uid, bool)>,
    presence_ms: Option<u64>,
    /// The agents that each of [`DeliveryFilter::ALL`] finds, in rising order. The partition sets it before a query.
    pub troubled: [Vec<Uid>; DeliveryFilter::ALL.len()],
}

impl Class {
    const VACANT: Class = Class(0);

    fn new(status: u32, silent: bool) -> Self {
        Class(1 + 2 * status + u32::from(silent))
    }

    /// Its status number and whether it is silent. None: vacant.
    fn parts(self) -> Option<(u32, bool)> {
        self.0
            .checked_sub(1)
            .map(|number| (number / 2, number % 2 == 1))
    }

    /// Its index in the result of [`Catalog::by_class`].
    #[inline]
    pub fn index(self) -> usize {
        self.0 as usize
    }
}

impl Catalog {
    /// Brings the catalog up to date with the rows, the desired state and the wall clock.
    pub fn refresh(&mut self, index: &Index, snapshot: &Arc<Snapshot>, now_ms: u64) {
        self.refresh_rows(index, snapshot, now_ms);
        if std::mem::take(&mut self.has_old_statuses) {
            self.reevaluate(index, snapshot, now_ms);
        }
    }

    /// Reads only the rows that have changed, which is enough for owners and attributes.
    pub fn refresh_rows(&mut self, index: &Index, snapshot: &Arc<Snapshot>, now_ms: u64) {
        let unused = self
            .known
            .iter()
            .filter(|known| known.agents == [0, 0])
            .count();
        let limit = self.positions.uids.len() + SLACK;
        if self.vacant + unused > limit || self.configs.len().max(self.profiles.len()) > 2 * limit {
            *self = Catalog::default();
        }
        let (mut added, mut removed) = (Vec::new(), Vec::new());
        let (changed, before) = self.advance(index, snapshot);
        for batch in self.with_expired(changed, now_ms).chunks(BATCH) {
            let columns = index.read();
            let mut rows = Rising::of(&columns.rows);
            for (uid, facts_may_differ) in batch {
                let known = self.positions.find(*uid);
                let before = known.map(|index| self.positions.at[index]);
                let Some(row) = rows.find(uid).filter(|row| !row.alias) else {
                    before.into_iter().for_each(|at| self.vacate(at));
                    removed.extend(known);
                    continue;
                };
                let status = Status::of(row, &columns, snapshot, now_ms);
                let at = self.update(row, status, before, *facts_may_differ);
                let next = self.profiles.len() as u32;
                let profile = self.profiles.entry(Profile::of(row, now_ms));
                self.tables[at.table as usize].profiles[at.slot as usize] =
                    *profile.or_insert(next);
                match known {
                    Some(index) => self.positions.at[index] = at,
                    None => added.push((*uid, at)),
                }
                self.expiries
                    .extend(Status::expires_ms(row, now_ms).map(|at_ms| (at_ms, *uid)));
            }
        }
        self.positions.remove(&removed);
        self.positions.insert(&added);
        self.has_old_statuses |= before
            .zip(self.basis.as_ref())
            .is_some_and(|(old, new)| old.is_outdated_by(new));
    }

    /// The desired state that the statuses were last computed from.
    pub fn snapshot(&self) -> Option<Arc<Snapshot>> {
        self.basis.as_ref().map(|it| it.snapshot.clone())
    }

    /// Moves the basis to the present, and returns the agents that have changed and the basis before. If the changes
    /// are not known, it returns all agents and no basis.
    fn advance(&mut self, index: &Index, snapshot: &Arc<Snapshot>) -> (Vec<Uid>, Option<Basis>) {
        let columns = index.read();
        let before = self.basis.replace(Basis {
            snapshot: snapshot.clone(),
            lists_changed: columns.lists_changed,
            changes: columns.changes.position(),
        });
        if let Some(before) = before
            && let Some(changed) = columns.changes.since(before.changes)
        {
            return (changed.collect(), Some(before));
        }
        self.presence_ms = None;
        let all = columns.rows.keys().chain(&self.positions.uids);
        (all.copied().collect(), None)
    }

    /// The agents to read again, in rising order, each with whether its facts may have changed.
    fn with_expired(&mut self, changed: Vec<Uid>, now_ms: u64) -> Vec<(Uid, bool)> {
        let mut outdated: Vec<_> = changed.into_iter().map(|uid| (uid, true)).collect();
        while let Some(&(_, uid)) = self.expiries.first().filter(|(at_ms, _)| *at_ms <= now_ms) {
            self.expiries.pop_first();
            outdated.push((uid, false));
        }
        outdated.sort_by_key(|(uid, _)| *uid);
        // The sort is stable, so an agent that changed keeps its `true`.
        outdated.dedup_by_key(|(uid, _)| *uid);
        outdated
    }

    fn update(
        &mut self,
        row: &Row,
        status: Status,
        before: Option<Position>,
        facts_may_differ: bool,
    ) -> Position {
        let is_current = |at: &Position| {
            let table = &self.tables[at.table as usize];
            !facts_may_differ && table.version(at.slot) == row.version || table.holds(at.slot, row)
        };
        let at = match before.filter(is_current) {
            Some(at) => at,
            None => {
                before.into_iter().for_each(|at| self.vacate(at));
                self.append(row)
            }
        };
        let table = &mut self.tables[at.table as usize];
        table.absent_since_ms[at.slot as usize] = match row.link {
            Link::Connected => u64::MAX,
            _ => row.link_since_ms,
        };
        table.versions[at.slot as usize] = row.version;
        let config = &mut table.configs[at.slot as usize];
        if self.configs.get(*config as usize) != Some(&row.effective) {
            *config = *self
                .config_numbers
                .entry(row.effective.clone())
                .or_insert_with(|| {
                    self.configs.push(row.effective.clone());
                    self.configs.len() as u32 - 1
                });
        }
        let status = self.number(status);
        self.classify(row.uid, at, status);
        at
    }

    fn classify(&mut self, uid: Uid, at: Position, status: u32) {
        let overdue = self.overdue.binary_search_by_key(&uid, |(uid, _)| *uid);
        let silent = overdue.is_ok_and(|index| {
            !(self.overdue[index].1 && self.known[status as usize].status.quiet)
        });
        set_class(
            &mut self.tables,
            &mut self.known,
            at,
            Class::new(status, silent),
        );
    }

    fn append(&mut self, row: &Row) -> Position {
        let table = *self
            .shapes
            .entry(row.shape().clone())
            .or_insert_with_key(|shape| {
                self.tables.push(Table::new(shape));
                self.tables.len() as u32 - 1
            });
        let slot = self.tables[table as usize].push(row);
        Position { table, slot }
    }

    fn vacate(&mut self, at: Position) {
        set_class(&mut self.tables, &mut self.known, at, Class::VACANT);
        self.vacant += 1;
    }

    fn number(&mut self, status: Status) -> u32 {
        if let Some(number) = self.numbers.get(&status) {
            return *number;
        }
        let (status, number) = (Arc::new(status), self.known.len() as u32);
        self.numbers.insert(status.clone(), number);
        self.known.push(Known {
            folded_error: fold(&status.error),
            status,
            agents: [0, 0],
        });
        number
    }

    /// The key of a slot's effective config.
    pub fn config(&self, table: &Table, slot: u32) -> &Arc<str> {
        &self.configs[table.configs[slot as usize] as usize]
    }

    /// Every agent, in rising order.
    pub fn uids(&self) -> &[Uid] {
        &self.positions.uids
    }

    /// Whether presence should be set again. That reads every agent, so a large partition reuses it, for up to 2 s.
    pub fn needs_presence(&self, now_ms: u64) -> bool {
        let reuse_ms = (self.positions.uids.len() as u64 / 64).min(2000);
        self.presence_ms
            .is_none_or(|at_ms| now_ms.saturating_sub(at_ms) >= reuse_ms)
    }

    /// Takes the agents that have not been heard lately, in rising order, each with whether its connection is open.
    pub fn set_presence(&mut self, overdue: Vec<(Uid, bool)>, now_ms: u64) {
        self.presence_ms = Some(now_ms);
        let before = std::mem::replace(&mut self.overdue, overdue);
        let changed: Vec<Uid> = without(&before, &self.overdue)
            .chain(without(&self.overdue, &before))
            .collect();
        for uid in changed {
            let Some(at) = self
                .positions
                .find(uid)
                .map(|index| self.positions.at[index])
            else {
                continue;
            };
            if let Some((status, _)) = self.tables[at.table as usize].class(at.slot).parts() {
                self.classify(uid, at, status);
            }
        }
    }

    /// Every class by [`Class::index`]. None: it has no agents.
    pub fn classes(&self) -> impl Iterator<Item = Option<Cohort<'_>>> {
        let cohorts = self.known.iter().flat_map(|known| {
            [0, 1].map(|silent| {
                (known.agents[silent] > 0).then(|| Cohort {
                    status: &known.status,
                    state: known.status.states[silent],
                    silent: silent == 1,
                    folded_error: &known.folded_error,
                    agents: known.agents[silent],
                })
            })
        });
        std::iter::once(None).chain(cohorts)
    }

    /// Evaluates a function once for each class that has agents. Other classes get the default.
    pub fn by_class<'a, T: Default>(&'a self, mut of: impl FnMut(Cohort<'a>) -> T) -> Vec<T> {
        self.classes()
            .map(|cohort| cohort.map(&mut of).unwrap_or_default())
            .collect()
    }
}

/// The agents whose entry in one sorted list is not in another.
fn without<'a>(
    list: &'a [(Uid, bool)],
    other: &'a [(Uid, bool)],
) -> impl Iterator<Item = Uid> + 'a {
    let mut other = other.iter().peekable();
    let missing = list.iter().filter(move |entry| {
        while other.next_if(|next| next < entry).is_some() {}
        other.next_if_eq(entry).is_none()
    });
    missing.map(|(uid, _)| *uid)
}

/// The only writer of classes, which keeps their counts right.
fn set_class(tables: &mut [Table], known: &mut [Known], at: Position, class: Class) {
    let slot = &mut tables[at.table as usize].classes[at.slot as usize];
    if let Some((status, silent)) = std::mem::replace(slot, class).parts() {
        known[status as usize].agents[usize::from(silent)] -= 1;
    }
    if let Some((status, silent)) = class.parts() {
        known[status as usize].agents[usize::from(silent)] += 1;
    }
}
