//! Configs that would close a port which the agents' probes or Services need.

use std::collections::{BTreeMap, BTreeSet};

use manifest::checks::{by_row, told};
use otelconfig::add::addon::{self, Set};
use otelconfig::add::variables::Variables;
use otelconfig::family::Role;
use otelconfig::judge::validate;
use otelconfig::read::host::{LocalConfig, PORTS_ATTRIBUTE};
use otelconfig::value::{Path, Value};
use partition::Partition;
use partition::client::Query;
use primitives::digest::Digest;
use primitives::selector::{Facts, Selector};
use proto::api::Finding;
use state::control::variables::Merged;
use state::inventory::Row;

use super::hosts::{HostConfig, delivered};
use crate::context::Context;

/// Kinds of agents that are checked for one role.
const KINDS_MAX: usize = 32;

/// An agent's ports, the config that it was sent, and the one that it runs.
struct Host {
    ports: String,
    delivered: Value,
    effective: Value,
    /// The new config, with the add-ons that select it.
    next: Merged,
}

/// An error for each role whose config closes a port that its connected agents report as needed.
pub fn closed_ports(cx: &Context, roles: &[Role], variables: Option<&Variables>) -> Vec<Finding> {
    let of_role = |role: &Role| {
        let hosts = Some(hosts(cx, role)).filter(|it| !it.is_empty())?;
        let found = by_row(&role.config, variables, |values| {
            let closed = |it: &Host| {
                let config = (&it.next.with(values), LocalConfig::of(&role.config));
                otelconfig::read::host::closed_ports(
                    &it.ports,
                    config,
                    &it.delivered,
                    &it.effective,
                )
            };
            let ports: BTreeSet<u16> = hosts.iter().flat_map(closed).collect();
            ports.into_iter().map(error).collect()
        });
        Some(told(role, found))
    };
    roles.iter().filter_map(of_role).flatten().collect()
}

fn error(port: u16) -> validate::Finding {
    let message = format!(
        "the config does not listen on port {port}, which the agents' probes or Services need: open it on an address other than \
         localhost, or first remove it from their attribute {PORTS_ATTRIBUTE} (`ports` in the muster-collectors chart, or \
         `supervisor-config --attribute`)"
    );
    validate::Finding::error(Path::of(["receivers"]), message)
}

fn hosts(cx: &Context, role: &Role) -> Vec<Host> {
    let mut kinds = BTreeMap::new();
    let replies = cx.gather_each(&WithPorts(role.selector.clone()));
    for (at, reply) in replies.into_iter().enumerate() {
        kinds.extend(
            reply
                .into_iter()
                .flatten()
                .map(|(kind, row)| (kind, (at, row))),
        );
    }

    let kinds = Vec::from_iter(kinds.into_iter().take(KINDS_MAX));
    let queries = kinds
        .iter()
        .map(|(_, (at, row))| (*at, HostConfig(row.uid)));
    let configs = cx.scatter(&Vec::from_iter(queries));
    let mut hosts = Vec::new();
    for (((ports, ..), (_, row)), effective) in kinds.into_iter().zip(configs) {
        let addons = Set::selecting(&role.addons, &row).pick(&role.addons);
        let names = Vec::from_iter(addons.map(|it| it.name.as_str()));
        let next = Merged::of(&addon::with(&role.config, &names));
        hosts.extend(delivered(cx, &row).zip(next).map(|(delivered, next)| Host {
            next,
            ports,
            effective: effective.flatten().unwrap_or_else(|| delivered.clone()),
            delivered,
        }));
    }
    hosts
}

/// An agent's ports, effective config and delivery.
type Kind = (String, String, Option<Digest>);

/// One agent of each kind among those that a selector matches and that report ports.
#[derive(serde::Serialize, serde::Deserialize)]
struct WithPorts(Selector);

partition::client::register!(WithPorts, "with_ports");

impl Query for WithPorts {
    type Reply = BTreeMap<Kind, Row>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let mut kinds = BTreeMap::new();
        let columns = partition.index().read();
        for row in columns.connected() {
            let ports = row.get(PORTS_ATTRIBUTE).filter(|_| !row.is_report_only());
            if let Some(ports) = ports.filter(|_| kinds.len() < KINDS_MAX && self.0.matches(row)) {
                let delivery = row.delivery.as_ref().map(|it| it.hash);
                let kind = (ports.to_owned(), row.effective.to_string(), delivery);
                kinds.entry(kind).or_insert_with(|| row.clone());
            }
        }
        kinds
    }
}
