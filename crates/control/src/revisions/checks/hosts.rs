//! Configs that rely on components or pipelines from the hosts' local files.

use std::collections::{BTreeMap, BTreeSet};

use manifest::checks::{by_row, told};
use otelconfig::add::variables::Variables;
use otelconfig::family::Role;
use otelconfig::judge::validate::{self, Severity, validate};
use otelconfig::read::host::{Local, LocalConfig, other_pipelines};
use otelconfig::value::Value;
use primitives::digest::Digest;
use primitives::selector::Selector;
use proto::api::{Finding, FindingKind};
use proto::store::Link;
use proto::uid::Uid;

use crate::context::Context;
use partition::client::Query;
use partition::client::agents::{GetRecord, merged_effective};
use partition::{Partition, delivered_config, merged_config};
use state::control::variables::Merged;
use state::inventory::Row;

/// Distinct effective configs that are read for one role. Hosts beyond that are left to the rollout's gates.
const CONFIGS_MAX: usize = 256;

/// Different ways of being incomplete that are looked up for one role, each with a scan. Further rows are errors.
const GAPS_MAX: usize = 8;

/// What the configs of these roles lack: errors, or warnings if the connected agents have it locally.
pub fn incomplete(cx: &Context, roles: &[Role], variables: Option<&Variables>) -> Vec<Finding> {
    let mut findings: Vec<Finding> = Vec::new();
    for role in roles {
        let alone =
            (!role.addons.is_empty()).then(|| otelconfig::add::addon::with(&role.config, &[]));
        let configs = [&role.config, &role.baseline]
            .into_iter()
            .chain(&alone)
            .filter(|files| !files.is_empty() && state::bridge::resource_keys(files).is_none());
        for (files, merged) in configs.filter_map(|it| Some((it, Merged::of(it)?))) {
            // The hosts are asked once for all rows that lack the same.
            let mut judged: BTreeMap<Vec<String>, Vec<validate::Finding>> = BTreeMap::new();
            let found = by_row(files, variables, |values| {
                let config = merged.with(values);
                let mut found = validate(&config);
                found.retain(|finding| finding.incomplete);
                if found.is_empty() {
                    return found;
                }

                let gaps: Vec<String> = found.iter().map(|it| it.message.clone()).collect();
                if judged.len() == GAPS_MAX && !judged.contains_key(&gaps) {
                    return found;
                }

                let known = judged.entry(gaps);
                known
                    .or_insert_with(|| {
                        judge(found, on_hosts(cx, role, (&config, LocalConfig::of(files))))
                    })
                    .clone()
            });

            let mut new = told(role, found);
            new.retain(|it| alone.is_none() || !findings.contains(it));
            findings.extend(new);
        }
    }
    findings
}

fn judge(mut found: Vec<validate::Finding>, local: Local) -> Vec<validate::Finding> {
    match local {
        Local::Complete => {
            for finding in &mut found {
                finding.severity = Severity::Warning;
                finding.message = format!(
                    "{} relies on the hosts' local config files: the connected agents have what it needs, but new hosts must too",
                    finding.path
                );
            }
            found
        }
        Local::Hidden(hidden) => hidden,
        Local::Incomplete => found,
    }
}

/// An error if the role's agents run local pipelines that it lacks. Stopping them would lose their data, and keeping them
/// could deliver it twice, so only the author can choose.
pub fn unchosen(cx: &Context, role: &Role) -> Option<Finding> {
    const NAMED_MAX: usize = 10;
    const NAME_BYTES_MAX: usize = 128;
    let config = merged_config(&role.config)?;
    let mut local = BTreeSet::new();
    for (row, effective) in hosts(cx, role) {
        if let Some((effective, delivered)) = effective.zip(delivered(cx, &row)) {
            local.extend(other_pipelines(&effective, &[&config, &delivered]));
        }
    }

    let named = Vec::from_iter(
        local
            .iter()
            .take(NAMED_MAX)
            .map(|it| &it[..it.floor_char_boundary(NAME_BYTES_MAX)]),
    );
    let message = format!(
        "its agents run local pipelines that this config lacks ({}): set `localConfig: replace` on the role to stop them, \
         or `merge` to run them too",
        named.join(", ")
    );
    (!named.is_empty()).then(|| super::error(FindingKind::Agents, &role.name, message))
}

fn on_hosts(cx: &Context, role: &Role, config: (&Value, LocalConfig)) -> Local {
    let hosts = hosts(cx, role);
    if hosts.is_empty() {
        return Local::Incomplete;
    }
    hosts
        .into_iter()
        .map(|(row, effective)| on_host(cx, &row, config, effective).unwrap_or(Local::Incomplete))
        .find(|local| *local != Local::Complete)
        .unwrap_or(Local::Complete)
}

/// One of the role's connected agents for each config that they run, with that config if it can be read.
fn hosts(cx: &Context, role: &Role) -> Vec<(Row, Option<Value>)> {
    let mut distinct = BTreeMap::new();
    let replies = cx.gather_each(&DistinctConfigs(role.selector.clone()));
    for (at, reply) in replies.into_iter().enumerate() {
        for (key, row) in reply.into_iter().flatten() {
            if distinct.len() < CONFIGS_MAX {
                distinct.entry(key).or_insert((at, row));
            }
        }
    }

    let queries: Vec<_> = distinct
        .values()
        .map(|(at, row)| (*at, HostConfig(row.uid)))
        .collect();
    distinct
        .into_values()
        .zip(cx.scatter(&queries))
        .map(|((_, row), effective)| (row, effective.flatten()))
        .collect()
}

/// One matching agent for each pair of effective config and delivery.
#[derive(serde::Serialize, serde::Deserialize)]
struct DistinctConfigs(Selector);

partition::client::register!(DistinctConfigs, "distinct_configs");

impl Query for DistinctConfigs {
    type Reply = BTreeMap<(String, Option<Digest>), Row>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let mut distinct = BTreeMap::new();
        let columns = partition.index().read();
        for row in columns
            .agents()
            .filter(|row| is_evidence(row) && self.0.matches(*row))
        {
            if distinct.len() == CONFIGS_MAX {
                break;
            }
            let key = (
                row.effective.to_string(),
                row.delivery.as_ref().map(|d| d.hash),
            );
            distinct.entry(key).or_insert_with(|| row.clone());
        }
        distinct
    }
}

/// Local keys can be told apart only if the remote config that the agent runs is known.
fn is_evidence(row: &Row) -> bool {
    let applied = row
        .delivery
        .as_ref()
        .map(|d| (d.hash, fleet::offer::Reported::Applied));
    row.link == Link::Connected && !row.effective.is_empty() && row.reported == applied
}

/// `None`: one of the configs cannot be read.
fn on_host(
    cx: &Context,
    row: &Row,
    config: (&Value, LocalConfig),
    effective: Option<Value>,
) -> Option<Local> {
    Some(otelconfig::read::host::check(
        config,
        &delivered(cx, row)?,
        &effective?,
    ))
}

/// The config that an agent was last sent, which is null if there is none. `None` if it cannot be read.
pub(super) fn delivered(cx: &Context, row: &Row) -> Option<Value> {
    Some(match &row.delivery {
        None => Value::Null,
        Some(d) => {
            let config = delivered_config(
                &cx.control.read(),
                &d.family,
                &d.role,
                d.revision,
                &d.rollout,
                d.hash,
            )?;
            merged_config(&config.files)?
        }
    })
}

/// An agent's merged effective config, unless another server's remote config is part of it.
#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct HostConfig(pub Uid);

partition::client::register!(HostConfig, "host_config");

impl Query for HostConfig {
    type Reply = Option<Value>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let (_, agent) = GetRecord(self.0).run(partition).ok()??;
        // Another server's hash may have a length that the row does not keep.
        if agent.delivery.is_none() && agent.status.is_some_and(|status| !status.hash.is_empty()) {
            return None;
        }
        merged_effective(partition, &agent.effective?)
    }
}
