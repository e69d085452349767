//! Narrows the catalog to the agents that a query is about.

use std::sync::Arc;

use memchr::memmem::Finder;
use primitives::selector::{Selector, Term};
use proto::uid::Uid;

use super::{Catalog, Class, Cohort, Status, Table};

/// Some of a catalog's agents.
pub struct Selection<'a> {
    catalog: &'a Catalog,
    /// For each table of the catalog.
    slots: Vec<Vec<u32>>,
}

/// Agents that have the same class and effective config.
pub struct Group {
    pub status: Arc<Status>,
    pub config: Arc<str>,
    pub example: Uid,
    pub agents: u64,
}

pub struct Groups {
    pub groups: Vec<Group>,
    /// Each with the index of its group.
    pub agents: Vec<(Uid, u32)>,
}

impl Catalog {
    /// The agents of the classes that `admits` accepts.
    pub fn select(&self, admits: impl Fn(Cohort<'_>) -> bool) -> Selection<'_> {
        let admitted = self.by_class(admits);
        self.select_classes(|class| admitted[class.index()])
    }

    fn select_classes(&self, admits: impl Fn(Class) -> bool) -> Selection<'_> {
        let slots = self.tables.iter().map(|table| {
            let mut slots: Vec<u32> = (0..table.classes.len() as u32).collect();
            keep(&mut slots, |slot| admits(table.class(slot)));
            slots
        });
        Selection {
            catalog: self,
            slots: slots.collect(),
        }
    }

    /// The agents that a family owns or that one of these selectors matches, in rising order.
    pub fn owned_or_matching<'s>(
        &self,
        family: &str,
        selectors: impl Iterator<Item = &'s Selector>,
    ) -> Vec<Uid> {
        // With many families there are more classes than agents, so this reads the agents' slots.
        let owner = |class: Class| Some(self.known[class.parts()?.0 as usize].status.family());
        let owned = self.select_classes(|class| owner(class) == Some(family));
        let mut uids: Vec<Uid> = owned.uids().collect();

        for selector in selectors {
            let all = self.select_classes(|class| class != Class::VACANT);
            uids.extend(all.matching(selector).uids());
        }
        uids.sort_unstable();
        uids.dedup();
        uids
    }
}

impl<'a> Selection<'a> {
    /// Each table with its selected slots, of which there is at least one.
    pub fn tables(&self) -> impl Iterator<Item = (&'a Table, &[u32])> {
        let tables = self
            .catalog
            .tables
            .iter()
            .zip(self.slots.iter().map(Vec::as_slice));
        tables.filter(|(_, slots)| !slots.is_empty())
    }

    pub fn uids(&self) -> impl Iterator<Item = Uid> {
        self.tables()
            .flat_map(|(table, slots)| slots.iter().map(move |slot| table.uid(*slot)))
    }

    pub fn count(&self) -> u64 {
        self.slots.iter().map(|slots| slots.len() as u64).sum()
    }

    /// The result does not borrow the catalog, so its configs can be parsed without the lock.
    pub fn by_class_and_config(&self) -> Groups {
        let catalog = self.catalog;
        let statuses = catalog.by_class(|it| Some(it.status));
        let (mut groups, mut indexes) = (Vec::new(), foldhash::HashMap::default());
        let mut agents = Vec::with_capacity(self.count() as usize);
        // Most agents of a config have the same class, which saves most lookups in `indexes`.
        let mut latest = vec![(Class::VACANT, 0); catalog.configs.len()];
        for (table, slots) in self.tables() {
            for &slot in slots {
                let (class, config) = (table.class(slot), table.configs[slot as usize]);
                let Some(status) = statuses[class.index()] else {
                    continue;
                };
                let (latest_class, index) = &mut latest[config as usize];
                if std::mem::replace(latest_class, class) != class {
                    *index = *indexes.entry((class, config)).or_insert_with(|| {
                        groups.push(Group {
                            status: status.clone(),
                            config: catalog.config(table, slot).clone(),
                            example: table.uid(slot),
                            agents: 0,
                        });
                        groups.len() as u32 - 1
                    });
                }
                groups[*index as usize].agents += 1;
                agents.push((table.uid(slot), *index));
            }
        }
        Groups { groups, agents }
    }

    /// The table, slot and value of each agent that has one of these values for a key.
    pub fn find_values(
        &self,
        key: &str,
        values: &foldhash::HashSet<&str>,
    ) -> Vec<(&'a Table, u32, &'a str)> {
        let mut found = Vec::new();
        for (table, slots) in self.tables() {
            let Some(column) = table.column(key) else {
                continue;
            };
            let all = slots.iter().map(|slot| (table, *slot, column.value(*slot)));
            found.extend(all.filter(|(.., value)| values.contains(value)));
        }
        found
    }

    fn tables_mut(&mut self) -> impl Iterator<Item = (&'a Table, &mut Vec<u32>)> {
        let tables = self.catalog.tables.iter().zip(&mut self.slots);
        tables.filter(|(_, slots)| !slots.is_empty())
    }

    /// Keeps the agents that the selector matches.
    pub fn matching(mut self, selector: &Selector) -> Self {
        for (table, slots) in self.tables_mut() {
            for term in selector.terms() {
                keep_matching(table, slots, term);
            }
        }
        self
    }

    /// Keeps the agents whose effective config `judge` gives the `wanted` answer for, and counts those without an answer.
    /// `judge` is called once for each distinct config, with its key and an agent that has it.
    pub fn with_config(
        mut self,
        mut judge: impl FnMut(&Arc<str>, Uid) -> Option<bool>,
        wanted: Option<bool>,
    ) -> (Self, u64) {
        let configs = &self.catalog.configs;
        let (mut answers, mut unknown) = (vec![None; configs.len()], 0);
        for (table, slots) in self.tables_mut() {
            keep(slots, |slot| {
                let config = table.configs[slot as usize] as usize;
                let answer = *answers[config]
                    .get_or_insert_with(|| judge(&configs[config], table.uid(slot)));
                unknown += u64::from(answer.is_none());
                answer == wanted
            });
        }
        (self, unknown)
    }

    /// Keeps these agents, which come in rising order. Also returns those that the catalog does not have.
    pub fn among(mut self, uids: &[Uid]) -> (Self, Vec<Uid>) {
        let tables = &self.catalog.tables;
        let mut listed: Vec<_> = tables
            .iter()
            .map(|table| vec![false; table.classes.len()])
            .collect();
        let positions = &self.catalog.positions;
        let (mut known, mut unknown) = (
            positions.uids.iter().zip(&positions.at).peekable(),
            Vec::new(),
        );
        for uid in uids {
            while known.next_if(|(other, _)| *other < uid).is_some() {}
            match known.next_if(|(other, _)| *other == uid) {
                Some((_, at)) => listed[at.table as usize][at.slot as usize] = true,
                None => unknown.push(*uid),
            }
        }
        for (slots, listed) in self.slots.iter_mut().zip(listed) {
            keep(slots, |slot| listed[slot as usize]);
        }
        (self, unknown)
    }

    /// Keeps the agents whose uid, keys, values or errors contain this text, in any case.
    pub fn containing(mut self, text: &str) -> Self {
        if text.is_empty() {
            return self;
        }
        let text = text.to_lowercase();
        let contains = |other: &str| other.to_lowercase().contains(&text);
        let in_error = self.catalog.by_class(|cohort| {
            contains(&cohort.status.config_error) || contains(&cohort.status.health_error)
        });
        let needle = Finder::new(&text);
        for (table, slots) in self.tables_mut() {
            if table.columns().iter().any(|column| contains(column.key())) {
                continue;
            }
            let mut rest = slots.clone();
            keep(&mut rest, |slot| !in_error[table.class(slot).index()]);
            keep_without(table, &mut rest, &needle);
            let mut rest = rest.into_iter().peekable();
            slots.retain(|slot| rest.next_if_eq(slot).is_none());
        }
        self
    }
}

/// As `Vec::retain`, without a branch that a filter of mixed results would mispredict.
#[inline]
fn keep(slots: &mut Vec<u32>, mut holds: impl FnMut(u32) -> bool) {
    let mut kept = 0;
    for at in 0..slots.len() {
        let slot = slots[at];
        slots[kept] = slot;
        kept += usize::from(holds(slot));
    }
    slots.truncate(kept);
}

fn keep_matching(table: &Table, slots: &mut Vec<u32>, term: &Term) {
    let column = table.column(term.key());
    let Some(column) = column.filter(|column| column.is_label || !term.labels_only()) else {
        if !term.holds(None) {
            slots.clear();
        }
        return;
    };
    let mut results = vec![None; column.values().len()];
    keep(slots, |slot| {
        *results[column.code(slot)].get_or_insert_with(|| term.holds(Some(column.value(slot))))
    });
}

/// Keeps the slots whose values and uid do not contain the needle.
fn keep_without(table: &Table, slots: &mut Vec<u32>, needle: &Finder<'_>) {
    // Small columns first: a short needle is often in one of them for every agent.
    let mut columns: Vec<_> = table.columns().iter().collect();
    columns.sort_by_key(|column| column.values().len());
    for column in columns {
        if !slots.is_empty()
            && let Some(found) = column.containing(needle)
        {
            keep(slots, |slot| !found[column.code(slot)]);
        }
    }
    if needle
        .needle()
        .iter()
        .all(|byte| byte.is_ascii_hexdigit() || *byte == b'-')
    {
        keep(slots, |slot| needle.find(&table.uid(slot).text()).is_none());
    }
}
