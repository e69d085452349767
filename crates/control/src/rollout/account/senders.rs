//! Finds the agents that have trouble sending to a role that a rollout changes.
//!
//! A sender names an address of a sampled member, as in the map of flows, or has a role that comes `after` that one.

use std::collections::BTreeSet;

use fleet::account::Lost;
use fleet::evidence::Senders;
use fleet::flows::address::split;
use fleet::usage::account::Loss;
use otelconfig::judge::diff::listens_on;
use partition::client::{Batch, Query, Subject};
use partition::{Partition, Sender, TroubledRoute, merged_config};
use proto::store;
use serde::{Deserialize, Serialize};
use state::control::config_map;

use crate::context::Context;

/// A role that takes OTLP, and whose first wave has opened.
#[derive(Serialize, Deserialize)]
struct ReceivingRole {
    role: String,
    opened_ms: u64,
    addresses: BTreeSet<String>,
    hosts: BTreeSet<String>,
    /// Those that come after it, as `FAMILY/ROLE`.
    dependents: Vec<String>,
}

#[derive(Serialize, Deserialize)]
struct ReadSenders {
    family: String,
    gateways: Vec<ReceivingRole>,
}

/// The senders on one route.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct RouteSenders {
    /// The role that they send to.
    pub gateway: String,
    /// They do so only if it listened on this port.
    port: Option<u16>,
    pub senders: Senders,
    pub lost: Lost,
    /// Those that dropped records in their latest interval.
    pub still_dropping: u64,
}

partition::client::register!(ReadSenders, "rollout_senders");

impl Query for ReadSenders {
    type Reply = Vec<RouteSenders>;

    fn run(&self, partition: &Partition) -> Vec<RouteSenders> {
        let routes = partition.troubled_routes();
        let on_route = |(route, senders): (&TroubledRoute, &Vec<Sender>)| {
            let own_role = route
                .role
                .split_once('/')
                .filter(|it| it.0 == self.family)
                .map(|it| it.1);
            let mut others = self
                .gateways
                .iter()
                .rev()
                .filter(|it| Some(&*it.role) != own_role);
            let (gateway, mut found) = others.find_map(|it| Some((it, it.reached_by(route)?)))?;
            for sender in senders {
                found.add(sender, &route.role, gateway.opened_ms);
            }
            Some(found)
        };
        routes.iter().filter_map(on_route).collect()
    }
}

impl ReceivingRole {
    fn reached_by(&self, route: &TroubledRoute) -> Option<RouteSenders> {
        let is_dependent = self.dependents.contains(&route.role);
        let is_declared = route
            .hosts
            .iter()
            .any(|it| self.addresses.contains(it) || self.addresses.contains(split(it).0));
        let mut named = route
            .hosts
            .iter()
            .map(|it| split(it))
            .filter(|(host, _)| is_dependent || self.hosts.contains(*host));
        let port = if is_declared || is_dependent && route.is_only {
            None
        } else {
            Some(named.find_map(|it| it.1)?)
        };
        Some(RouteSenders {
            gateway: self.role.clone(),
            port,
            ..RouteSenders::default()
        })
    }
}

impl RouteSenders {
    fn add(&mut self, sender: &Sender, role: &str, opened_ms: u64) {
        self.senders
            .add(*sender.uid.as_bytes(), role, &sender.episodes, opened_ms);
        // From its own next offer on, a sender's losses belong to the rollout that made that offer.
        let until_ms = if sender.offered_ms > opened_ms {
            sender.offered_ms
        } else {
            u64::MAX
        };

        let was_failing = |new: &Loss| {
            sender.losses.iter().any(|old| {
                old.key == new.key && old.seen_ms <= opened_ms && old.to_ms >= new.from_ms
            })
        };
        let new = sender.losses.iter().filter(|it| {
            it.is_counted() && it.seen_ms > opened_ms && it.to_ms <= until_ms && !was_failing(it)
        });

        let records = new.clone().map(Loss::records).fold(0, u64::saturating_add);
        self.lost.records = self.lost.records.saturating_add(records);
        self.lost.agents += u64::from(records > 0);
        self.still_dropping += u64::from(new.map(|it| it.to_ms).max() == Some(sender.exported_ms));
    }
}

pub(super) fn ask<'a>(
    cx: &'a Context,
    batch: &'a Batch,
    stored: &'a store::Rollout,
) -> impl FnOnce() -> Vec<RouteSenders> {
    let gateways = gateways(cx, stored);
    let replies = (!gateways.is_empty()).then(|| {
        batch.about(
            cx,
            Subject::TroubledSenders,
            &[],
            ReadSenders {
                family: stored.family.clone(),
                gateways,
            },
        )
    });

    move || {
        confirm_ports(
            cx,
            stored,
            replies.into_iter().flat_map(|it| it()).flatten().flatten(),
        )
    }
}

fn confirm_ports(
    cx: &Context,
    stored: &store::Rollout,
    found: impl Iterator<Item = RouteSenders>,
) -> Vec<RouteSenders> {
    let stable = cx
        .control
        .read()
        .revision(&stored.family, stored.from)
        .map(|it| it.value.clone());
    let listened = |role: &str, port| {
        let role = stable
            .iter()
            .flat_map(|it| &it.roles)
            .find(|it| it.name == role);
        role.and_then(|it| merged_config(&config_map(&it.config)))
            .is_none_or(|it| listens_on(&it, port))
    };

    found
        .filter(|it| it.port.is_none_or(|port| listened(&it.gateway, port)))
        .collect()
}

fn gateways(cx: &Context, stored: &store::Rollout) -> Vec<ReceivingRole> {
    let roles = cx.control.read().domain(stored).roles;
    let gateway = |role: &fleet::rollout::Role| {
        let samples = stored
            .samples
            .iter()
            .filter(|it| it.role == role.name && it.opened_ms != 0);
        let members = samples
            .clone()
            .flat_map(|it| &it.members)
            .filter(|it| it.receives_otlp);
        members.clone().next()?;

        Some(ReceivingRole {
            role: role.name.clone(),
            opened_ms: samples.map(|it| it.opened_ms).min()?,
            addresses: members
                .clone()
                .flat_map(|it| it.addresses.clone())
                .collect(),
            hosts: members
                .map(|it| it.host.clone())
                .filter(|it| it != "localhost")
                .collect(),
            dependents: roles
                .iter()
                .filter(|it| it.after.contains(&role.name))
                .map(|it| format!("{}/{}", stored.family, it.name))
                .collect(),
        })
    };
    roles.iter().filter_map(gateway).collect()
}
