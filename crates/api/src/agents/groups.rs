//! Counts the matching agents by the value of one key.

use std::cmp::Reverse;
use std::hash::BuildHasher;

use control::survey::drift::Norms;
use fleet::offer::AgentState;
use hashbrown::hash_table::{Entry, HashTable};
use partition::Partition;
use partition::client::Query;
use proto::api;
use proto::store::Link;
use state::catalog::{Cohort, Column, Owner, Table, Texts};
use tonic::Status;

use super::filter::Filter;
use super::search::{self, ConfigFilter, Unknown};
use super::show::link_name;
use super::top::Top;
use crate::Api;

/// Numbers of agents: total, connected, healthy, failed and drifted.
#[derive(Clone, Copy, Default, serde::Serialize, serde::Deserialize)]
struct Counts([u32; 5]);

impl Counts {
    /// What one agent of this cohort adds to the counts.
    fn of(cohort: Cohort<'_>) -> Self {
        let connected = cohort.status.link == Link::Connected;
        let [healthy, failed, drifted] = [
            cohort.status.healthy,
            cohort.state.is_failing(),
            cohort.state == AgentState::Drifted,
        ]
        .map(|holds| u32::from(connected && holds));
        Counts([1, connected.into(), healthy, failed, drifted])
    }

    fn add(&mut self, other: Counts) {
        for (count, other) in self.0.iter_mut().zip(other.0) {
            *count += other;
        }
    }

    fn group(self, value: &str) -> api::group_agents_response::Group {
        let [agents, connected, healthy, failed, drifted] = self.0.map(u64::from);
        api::group_agents_response::Group {
            value: value.to_owned(),
            agents,
            connected,
            healthy,
            failed,
            drifted,
        }
    }

    fn agents(self) -> u32 {
        self.0[0]
    }
}

/// One partition's groups, in which a value may repeat. Stored as two columns because a key such as `host.name` yields
/// one group per agent.
#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Groups {
    values: Texts,
    counts: Vec<Counts>,
    unknown_configs: Unknown,
}

#[derive(serde::Serialize, serde::Deserialize)]
struct GroupBy {
    filter: Filter,
    norms: Norms,
    by: String,
    prefix: String,
    config: Option<ConfigFilter>,
}

/// How to compute a built-in key such as `state`. `None` if `by` is an attribute or label.
fn built_in(by: &str) -> Option<fn(Cohort<'_>) -> String> {
    Some(match by {
        "state" => |cohort| cohort.state.name().to_owned(),
        "link" => |cohort| link_name(cohort.status.link).to_owned(),
        "family" => |cohort| cohort.status.family().to_owned(),
        "revision" => |cohort| {
            let owner = cohort.status.owner.as_ref();
            owner.map(revision_name).unwrap_or_default()
        },
        "version" => |cohort| cohort.status.version.to_string(),
        _ => return None,
    })
}

fn revision_name(owner: &Owner) -> String {
    match owner.revision {
        0 if owner.stopped => format!("{} stopped", owner.family),
        0 => format!("{} baseline", owner.family),
        revision => format!("{} r{revision}", owner.family),
    }
}

partition::client::register!(GroupBy, "group_by");

impl Query for GroupBy {
    type Reply = Groups;

    fn run(&self, partition: &Partition) -> Groups {
        let answers = (self.config.as_ref()).map(|it| {
            it.answers(partition, |catalog| {
                self.filter.select(catalog, &self.norms)
            })
        });
        let catalog = partition.catalog();
        let selection = self.filter.select(&catalog, &self.norms);
        let (selection, unknown_configs) = search::narrow(answers, selection);
        let each = catalog.by_class(Counts::of);
        let mut groups = Groups {
            unknown_configs,
            ..Groups::default()
        };
        if let Some(value) = built_in(&self.by) {
            let mut counts = vec![Counts::default(); each.len()];
            for (table, slots) in selection.tables() {
                for class in slots.iter().map(|slot| table.class(*slot).index()) {
                    counts[class].add(each[class]);
                }
            }
            let values = catalog.by_class(value);
            self.collect(&mut groups, counts, |class| &values[class]);
            return groups;
        }
        for (table, slots) in selection.tables() {
            let column = table.column(&self.by);
            if let Some(column) = column.filter(|column| column.values().len() > slots.len() / 2) {
                // Almost every value is unique, so counting per distinct value first would only add a pass.
                let counts = slots.iter().map(|slot| each[table.class(*slot).index()]);
                self.collect(&mut groups, counts, |index| column.value(slots[index]));
                continue;
            }
            let counts = count_by_code(table, slots, column, &each);
            self.collect(&mut groups, counts, |code| {
                column.map_or("", |column| column.values().get(code))
            });
        }
        groups
    }
}

fn count_by_code(
    table: &Table,
    slots: &[u32],
    column: Option<&Column>,
    each: &[Counts],
) -> Vec<Counts> {
    let mut counts = vec![Counts::default(); column.map_or(1, |column| column.values().len())];
    for &slot in slots {
        counts[column.map_or(0, |column| column.code(slot))].add(each[table.class(slot).index()]);
    }
    counts
}

impl GroupBy {
    fn collect<'v>(
        &self,
        groups: &mut Groups,
        counts: impl IntoIterator<Item = Counts>,
        value: impl Fn(usize) -> &'v str,
    ) {
        for (index, counts) in counts.into_iter().enumerate() {
            if counts.agents() > 0
                && (self.prefix.is_empty() || value(index).starts_with(&self.prefix))
            {
                groups.values.push(value(index));
                groups.counts.push(counts);
            }
        }
    }
}

/// Adds the counts of each repeated value to its first occurrence, and zeroes the others.
fn merge(values: &[Texts], counts: &mut [Vec<Counts>]) {
    let hasher = foldhash::fast::RandomState::default();
    let value = |(part, index): &(u32, u32)| values[*part as usize].get(*index as usize);
    let all = || {
        (0..)
            .zip(values)
            .flat_map(|(part, texts)| (0..texts.len() as u32).map(move |index| (part, index)))
    };
    let hashes: Vec<u64> = all().map(|at| hasher.hash_one(value(&at))).collect();
    // A hash table of a million values misses the CPU cache on every lookup. A bit set fits in the cache, and rules out
    // most unique values first.
    let words = (hashes.len() / 8).next_power_of_two();
    let bit = |hash: u64| {
        (
            (hash >> 32) as usize & (words - 1),
            1u64 << (hash >> 26 & 63),
        )
    };
    let mut bits = vec![(0u64, 0u64); words];
    for (word, mask) in hashes.iter().copied().map(bit) {
        let (once, twice) = &mut bits[word];
        *twice |= *once & mask;
        *once |= mask;
    }
    let may_repeat = |(_, hash): &(_, u64)| bits[bit(*hash).0].1 & bit(*hash).1 != 0;
    let mut firsts = HashTable::new();
    for (at, hash) in all().zip(hashes).filter(may_repeat) {
        let is_same =
            |(first, first_hash): &(_, u64)| *first_hash == hash && value(first) == value(&at);
        match firsts.entry(hash, is_same, |(_, hash)| *hash) {
            Entry::Vacant(entry) => _ = entry.insert((at, hash)),
            Entry::Occupied(entry) => {
                let (repeated, (first, _)) = (
                    std::mem::take(&mut counts[at.0 as usize][at.1 as usize]),
                    entry.get(),
                );
                counts[first.0 as usize][first.1 as usize].add(repeated);
            }
        }
    }
}

impl Api {
    pub(crate) fn groups(
        &self,
        request: &api::GroupAgentsRequest,
    ) -> Result<api::GroupAgentsResponse, Status> {
        if request.by.is_empty() {
            return Err(Status::invalid_argument(
                "no key to group by: give an attribute, a label, or state, link, family, revision, version",
            ));
        }
        let query = GroupBy {
            filter: self
                .filter(&request.selector, &request.text, &request.state)?
                .with_family(&request.family),
            norms: control::survey::drift::norms(&self.node),
            by: request.by.clone(),
            prefix: request.prefix.clone(),
            config: ConfigFilter::parse(request.config.as_ref())?,
        };
        let parts: Vec<_> = self.node.gather(&query).collect();
        let config = search::result(
            query.config.as_ref(),
            parts.iter().map(|it| it.unknown_configs),
        );
        let parts = parts.into_iter().map(|part| (part.values, part.counts));
        let (values, mut counts): (Vec<_>, Vec<_>) = parts.unzip();
        merge(&values, &mut counts);
        let mut response = api::GroupAgentsResponse {
            config,
            ..Default::default()
        };
        let limit = Some(request.limit as usize).filter(|limit| *limit > 0);
        let mut top = Top::new(limit.unwrap_or(usize::MAX), Ord::cmp);
        for (values, counts) in values.iter().zip(&counts) {
            let groups = counts.iter().enumerate();
            for (index, counts) in groups.filter(|(_, counts)| counts.agents() > 0) {
                response.total += u64::from(counts.agents());
                response.total_groups += 1;
                top.offer((Reverse(counts.agents()), values.get(index), counts.0));
            }
        }
        let sorted = top.into_sorted().into_iter();
        response.groups = sorted
            .map(|(_, value, counts)| Counts(counts).group(value))
            .collect();
        Ok(response)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_values_of_all_partitions_become_one_group() {
        let (mut values, mut counts) = (Vec::new(), Vec::new());
        for part in [0..3000, 2000..5000, 0..0, 4999..5000] {
            let mut texts = Texts::default();
            part.for_each(|n| texts.push(&format!("host-{n}")));
            counts.push(vec![Counts([1; 5]); texts.len()]);
            values.push(texts);
        }
        merge(&values, &mut counts);
        let with = |agents| {
            counts
                .iter()
                .flatten()
                .filter(|counts| counts.agents() == agents)
                .count()
        };
        assert_eq!((with(1), with(2)), (3999, 1001));
    }
}
