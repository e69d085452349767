//! Counts over the matching agents: by the value of a key, by error, and by attribute key.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use fleet::family::stop_delivery;
use fleet::selector::Facts;
use proto::api;
use proto::store::Link;
use tonic::Status;

use super::filter::Filter;
use super::scan::Seen;
use super::show::{error, link_word};
use crate::api::Api;
use crate::folding::fold;
use crate::inventory::Delivery;
use crate::partition::is_failing;

const EXAMPLES: usize = 5;
const KEYS_MAX: usize = 1000;
/// Distinct values that are counted for one key.
const VALUES_MAX: usize = 1000;

/// `web r3`; what has no revision is named.
fn revision_word(delivery: &Delivery) -> String {
    match delivery.revision {
        0 if delivery.hash == stop_delivery() => format!("{} stopped", delivery.family),
        0 => format!("{} baseline", delivery.family),
        revision => format!("{} r{revision}", delivery.family),
    }
}

fn value<'a>(seen: &Seen<'a>, by: &str) -> Cow<'a, str> {
    let (row, delivery) = (seen.row, seen.row.delivery.as_ref());
    match by {
        "state" => seen.state().into(),
        "link" => link_word(row.link).into(),
        "family" => delivery.map_or("", |d| &d.family).into(),
        "revision" => delivery.map(revision_word).unwrap_or_default().into(),
        "version" => row.get("service.version").unwrap_or_default().into(),
        key => row.get(key).unwrap_or_default().into(),
    }
}

/// Updates the entry of `key`, which is copied only when it is new.
pub(super) fn update<T: Default>(
    map: &mut BTreeMap<String, T>,
    key: &str,
    change: impl FnOnce(&mut T),
) {
    match map.get_mut(key) {
        Some(value) => change(value),
        None => change(map.entry(key.to_owned()).or_default()),
    }
}

/// Most agents first, and at most `limit` unless that is 0.
fn largest<T>(items: impl Iterator<Item = T>, limit: usize, agents: impl Fn(&T) -> u64) -> Vec<T> {
    let mut items: Vec<T> = items.collect();
    items.sort_by_key(|item| Reverse(agents(item)));
    if limit > 0 {
        items.truncate(limit);
    }
    items
}

impl Api {
    /// Counts by the value of one key.
    pub(super) fn groups(
        &self,
        request: &api::GroupAgentsRequest,
    ) -> Result<api::GroupAgentsResponse, Status> {
        use api::group_agents_response::Group;
        if request.by.is_empty() {
            return Err(Status::invalid_argument(
                "no key to group by: give an attribute, a label, or state, link, family, revision, version",
            ));
        }
        let filter = Filter::new(&request.selector, &request.text, &request.state)?
            .with_family(&request.family);
        let mut groups: BTreeMap<String, Group> = BTreeMap::new();
        let mut total = 0;
        self.each(&filter, |seen| {
            let value = value(seen, &request.by);
            if !value.starts_with(&request.prefix) {
                return;
            }
            total += 1;
            update(&mut groups, &value, |group| {
                group.agents += 1;
                if seen.row.link == Link::Connected {
                    let state = seen.state();
                    group.connected += 1;
                    group.healthy += u64::from(seen.row.healthy);
                    group.failed += u64::from(is_failing(state));
                    group.drifted += u64::from(state == "drifted");
                }
            });
        });
        let total_groups = groups.len() as u64;
        let groups = groups
            .into_iter()
            .map(|(value, group)| Group { value, ..group });
        Ok(api::GroupAgentsResponse {
            groups: largest(groups, request.limit as usize, |group| group.agents),
            total,
            total_groups,
        })
    }

    /// Identical errors as one, most agents first.
    pub(super) fn errors(
        &self,
        request: &api::ListErrorsRequest,
    ) -> Result<api::ListErrorsResponse, Status> {
        use api::list_errors_response::Group;
        let mut groups: BTreeMap<String, Group> = BTreeMap::new();
        self.each(
            &Filter::new(&request.selector, "", "")?,
            |Seen { row, .. }| {
                let error = error(row);
                if error.is_empty() {
                    return;
                }
                let group = groups
                    .entry(fold(error))
                    .or_insert_with_key(|folded| Group {
                        error: folded.clone(),
                        example_text: error.to_owned(),
                        ..Group::default()
                    });
                group.agents += 1;
                if group.examples.len() < EXAMPLES {
                    group.examples.push(row.uid.to_string());
                }
            },
        );
        let groups = largest(groups.into_values(), request.limit as usize, |group| {
            group.agents
        });
        Ok(api::ListErrorsResponse { groups })
    }

    /// The keys that the matching agents have.
    pub(super) fn attribute_keys(
        &self,
        request: &api::ListAttributeKeysRequest,
    ) -> Result<api::ListAttributeKeysResponse, Status> {
        let mut keys: BTreeMap<String, (u64, BTreeSet<String>)> = BTreeMap::new();
        self.each(&Filter::new(&request.selector, "", "")?, |seen| {
            for (key, value) in seen
                .row
                .facts()
                .filter(|(key, _)| key.starts_with(&request.prefix))
            {
                update(&mut keys, key, |(agents, values)| {
                    *agents += 1;
                    if values.len() < VALUES_MAX && !values.contains(value) {
                        values.insert(value.to_owned());
                    }
                });
            }
        });
        let keys = keys.into_iter().map(|(key, (agents, values))| {
            api::list_attribute_keys_response::Key {
                key,
                agents,
                values: u32::try_from(values.len()).unwrap_or(u32::MAX),
            }
        });
        Ok(api::ListAttributeKeysResponse {
            keys: largest(keys, KEYS_MAX, |key| key.agents),
        })
    }
}
