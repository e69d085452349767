//! Counts the agents that match a filter, by error and by attribute key.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use control::survey::drift::Norms;
use node::usage::errors::Logged;
use partition::Partition;
use partition::client::Query;
use proto::api;
use proto::api::list_errors_response::Group;
use proto::wire::Encoded;
use tonic::Status;

use super::filter::Filter;
use crate::Api;

const EXAMPLES: usize = 5;
const KEYS_MAX: usize = 1000;
/// The count of distinct values for one key stops here.
const VALUES_MAX: usize = 1000;

/// Groups the matching agents by their error, normalised so that similar messages share a group.
#[derive(serde::Serialize, serde::Deserialize)]
struct Errors(Filter);

partition::client::register!(Errors, "errors");

impl Query for Errors {
    type Reply = Vec<Encoded<Group>>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let catalog = partition.catalog();
        let (mut groups, mut numbers): (Vec<Group>, BTreeMap<&str, usize>) = Default::default();
        let errors = catalog.by_class(|cohort| {
            let error = Some(&cohort.status.error).filter(|error| !error.is_empty())?;
            let number = *numbers.entry(cohort.folded_error).or_insert_with(|| {
                groups.push(Group {
                    error: cohort.folded_error.to_owned(),
                    ..Group::default()
                });
                groups.len() - 1
            });
            Some((number, error))
        });
        for (table, slots) in self.0.select(&catalog, &Norms::default()).tables() {
            for &slot in slots {
                let Some((number, error)) = errors[table.class(slot).index()] else {
                    continue;
                };
                let group = &mut groups[number];
                if group.agents == 0 {
                    group.example_text = error.to_string();
                }
                group.agents += 1;
                if group.examples.len() < EXAMPLES {
                    group.examples.push(table.uid(slot).to_string());
                }
            }
        }
        groups.retain(|group| group.agents > 0);
        groups.into_iter().map(Encoded).collect()
    }
}

/// For each key with this prefix, how many matching agents have it, and some of its distinct values.
#[derive(serde::Serialize, serde::Deserialize)]
struct Keys(Filter, String);

partition::client::register!(Keys, "keys");

impl Query for Keys {
    type Reply = BTreeMap<String, (u64, BTreeSet<String>)>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let catalog = partition.catalog();
        let mut keys = Self::Reply::new();
        for (table, slots) in self.0.select(&catalog, &Norms::default()).tables() {
            let columns = table.columns().iter();
            for column in columns.filter(|column| column.key().starts_with(&self.1)) {
                let (agents, values) = keys.entry(column.key().to_owned()).or_default();
                *agents += slots.len() as u64;
                let (mut seen, mut unseen) =
                    (vec![false; column.values().len()], column.values().len());
                for &slot in slots {
                    if unseen == 0 || values.len() == VALUES_MAX {
                        break;
                    }
                    if !std::mem::replace(&mut seen[column.code(slot)], true) {
                        unseen -= 1;
                        values.insert(column.value(slot).to_owned());
                    }
                }
            }
        }
        keys
    }
}

/// Sorts by number of agents, largest first, and keeps `limit` items. A limit of 0 keeps all.
pub(super) fn largest<T>(
    items: impl Iterator<Item = T>,
    limit: usize,
    agents: impl Fn(&T) -> u64,
) -> Vec<T> {
    let mut items: Vec<T> = items.collect();
    items.sort_by_key(|item| Reverse(agents(item)));
    if limit > 0 {
        items.truncate(limit);
    }
    items
}

impl Api {
    pub(super) fn errors(
        &self,
        request: &api::ListErrorsRequest,
    ) -> Result<api::ListErrorsResponse, Status> {
        let filter = Filter::new(&request.selector, "", "")?;
        let mut groups: BTreeMap<String, Group> = BTreeMap::new();
        for Encoded(part) in self.node.gather(&Errors(filter.clone())).flatten() {
            if let Some(group) = groups.get_mut(&part.error) {
                group.agents += part.agents;
                group.examples.extend(part.examples);
                group.examples.truncate(EXAMPLES);
            } else {
                groups.insert(part.error.clone(), part);
            }
        }
        let groups = largest(groups.into_values(), request.limit as usize, |group| {
            group.agents
        });
        let mut collector_errors = self.node.logged(&Logged {
            scope: crate::usage::scope(&request.selector, "")?,
            ..Logged::default()
        });
        if request.limit > 0 {
            collector_errors.truncate(request.limit as usize);
        }
        Ok(api::ListErrorsResponse {
            groups,
            collector_errors,
            not_collected: Some(self.uncollected(filter)),
            unreadable: vec![],
        })
    }

    pub(super) fn attribute_keys(
        &self,
        request: &api::ListAttributeKeysRequest,
    ) -> Result<api::ListAttributeKeysResponse, Status> {
        let filter = Filter::new(&request.selector, "", "")?;
        let mut keys: BTreeMap<String, (u64, BTreeSet<String>)> = BTreeMap::new();
        let query = Keys(filter, request.prefix.clone());
        for (key, (agents, values)) in self.node.gather(&query).flatten() {
            let merged = keys.entry(key).or_default();
            merged.0 += agents;
            if merged.1.len() < VALUES_MAX {
                merged.1.extend(values);
            }
        }
        let keys = keys.into_iter().map(|(key, (agents, values))| {
            api::list_attribute_keys_response::Key {
                key,
                agents,
                values: values.len().min(VALUES_MAX) as u32,
            }
        });
        Ok(api::ListAttributeKeysResponse {
            keys: largest(keys, KEYS_MAX, |key| key.agents),
            unreadable: vec![],
        })
    }
}
