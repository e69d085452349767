//! Finds the distinct restarts among a rollout's agents, and reads the effective configs that their risks depend on.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use otelconfig::add::durability;
use otelconfig::family::ability::Abilities;
use otelconfig::judge::restart::on_host;
use otelconfig::read::host::{LocalConfig, cleared};
use otelconfig::value::Value;
use partition::client::agents::GetBody;
use partition::control::{config_map, extras, files, masks};
use partition::{Candidate, merged_config};
use proto::store;

use super::super::changes::Written;
use super::super::returns::{Destination, destinations};
use super::super::{Error, located};
use super::{Base, Comparer, Delivered, addresses};
use crate::context::Context;
use crate::survey::restart_risks::{HostConfigs, RestartRisks, RoleName};

/// Effective configs that are read for one role. Its other agents are judged by what they were sent.
const READ_MAX: usize = 128;
/// Effective configs that an overlay's preview fetches in one round trip.
const FETCHED_MAX: usize = 1_024;

/// The risks for the members that a rollout of `revision` would restart.
pub(crate) fn of_members(
    cx: &Context,
    revision: &store::Revision,
    candidates: &[Vec<Candidate>],
) -> Result<RestartRisks, Error> {
    let mut comparer = Comparer::new(cx, &revision.family);
    comparer.prefetch(candidates)?;
    let documents = cx.control.shared();
    comparer.restart_risks(&destinations(&documents, revision, candidates))
}

/// Hosts of one role whose config an overlay changes.
pub(crate) struct Restart<'a> {
    pub role: &'a str,
    /// The stable one, and the composed one.
    pub revisions: [&'a store::Revision; 2],
    pub hosts: &'a HostConfigs,
}

/// The risks of an overlay's rollout.
pub(crate) fn of_hosts(cx: &Context, mut restarts: &[Restart<'_>]) -> Result<RestartRisks, Error> {
    let mut risks = RestartRisks::default();
    while !restarts.is_empty() {
        let (mut comparer, mut wanted, mut part) = (Comparer::new(cx, ""), vec![], vec![]);
        while wanted.len() < FETCHED_MAX
            && let Some(next) = restarts.split_off_first()
        {
            wanted.extend(chosen(next.hosts));
            part.push(next);
        }
        comparer.fetch(&wanted)?;
        for Restart {
            role,
            revisions,
            hosts,
        } in part
        {
            let configs = |abilities| {
                let config = |of: &store::Revision| {
                    let role = of.roles.iter().find(|it| it.name == *role)?;
                    merged_config(&extras(role).over(&config_map(&role.config), abilities))
                };
                revisions.map(|it| config(it).unwrap_or_default())
            };
            let plain = LazyCell::new(|| configs(Abilities::NONE));
            let durable = LazyCell::new(|| configs(Abilities::DURABILITY));

            let place = RoleName {
                family: &revisions[1].family,
                role,
            };
            let mask = masks::of_revision(revisions[1]);
            let read = comparer.read_hosts(hosts, place, &mut risks)?;
            for effective in effective_configs(hosts, &read) {
                let [old, new] = match effective.is_some_and(durability::is_on) {
                    true => &*durable,
                    false => &*plain,
                };
                risks.add(place, [old, new], &on_host(old, new, effective), &mask);
            }
            comparer.parsed.clear();
        }
    }
    Ok(risks)
}

/// The effective configs to read, each with its partition.
fn chosen(hosts: &HostConfigs) -> Vec<(usize, Arc<str>)> {
    let reported = hosts.iter().filter(|((_, address), _)| !address.is_empty());
    reported
        .take(READ_MAX)
        .map(|((_, address), at)| (*at, address.clone()))
        .collect()
}

/// With one `None` for all hosts whose config is unknown.
fn effective_configs<'v>(
    hosts: &HostConfigs,
    read: &'v BTreeMap<Arc<str>, Arc<Value>>,
) -> Vec<Option<&'v Value>> {
    let known = hosts.keys().filter_map(|(_, address)| read.get(address));
    let mut configs: Vec<_> = known.map(|it| Some(&**it)).collect();
    if configs.len() < hosts.len() {
        configs.push(None);
    }
    configs
}

impl Comparer<'_> {
    /// Needs [`Comparer::prefetch`].
    pub(in crate::preview) fn restart_risks(
        &mut self,
        destinations: &[Destination<'_>],
    ) -> Result<RestartRisks, Error> {
        destinations
            .iter()
            .try_fold(RestartRisks::default(), |risks, (revision, candidates)| {
                self.add_restart_risks(risks, revision, candidates)
            })
    }

    fn add_restart_risks(
        &mut self,
        mut risks: RestartRisks,
        revision: &store::Revision,
        candidates: &[Vec<Candidate>],
    ) -> Result<RestartRisks, Error> {
        let mask = self.mask(revision, candidates);
        for (index, role) in revision.roles.iter().enumerate() {
            let Some(target) = Written::of_role(String::new(), revision, role) else {
                continue;
            };
            let plain = files::delivery(&role.config);
            let place = RoleName {
                family: "",
                role: &role.name,
            };
            let mut restarts: BTreeMap<_, HostConfigs> = BTreeMap::new();
            for (partition, member) in located(candidates, index)
                .filter(|(_, it)| !(it.unchanged || it.pinned || it.refuses))
            {
                let next = target.delivery(member).unwrap_or(plain);
                let (delivered, agrees) = self.remote_config(partition, member)?;
                // A replaced rollout may have delivered the target already.
                if delivered
                    .as_ref()
                    .is_none_or(|(hash, _)| *hash != Some(next))
                    || !agrees
                {
                    let hosts = restarts.entry((delivered, next)).or_default();
                    let is_all = agrees && !member.extended;
                    hosts.insert((is_all, member.effective.clone()), partition);
                }
            }
            let all: HostConfigs = restarts.values().flat_map(HostConfigs::clone).collect();
            let read = self.read_hosts(&all, place, &mut risks)?;
            for ((delivered, next), hosts) in restarts {
                let written =
                    delivered.and_then(|(hash, origin)| Some((self.written(&origin)?, hash)));
                let old = written.as_ref().map(|(it, hash)| it.document(*hash));
                let (old, new) = (old.unwrap_or_default(), target.document(Some(next)));
                let replaces = |it: &Written| it.local_config() == LocalConfig::Replace;
                let switches = replaces(&target) && written.is_none_or(|(it, _)| !replaces(&it));
                for effective in effective_configs(&hosts, &read) {
                    let mut configs = on_host(&old, &new, effective);
                    if let Some(effective) = effective.filter(|_| switches) {
                        LocalConfig::Replace.apply(&mut configs[1], &new);
                        let of_role = self.cleared.entry(role.name.clone()).or_default();
                        of_role.extend(cleared(effective, &old, &new));
                    }
                    risks.add(place, [&old, &new], &configs, &mask);
                }
            }
        }
        Ok(risks)
    }

    /// The delivery in a member's effective config, and whether that config agrees with it.
    fn remote_config(
        &mut self,
        partition: usize,
        member: &Candidate,
    ) -> Result<(Option<Delivered>, bool), Error> {
        Ok(match self.base(partition, member)? {
            Base::Delivered(delivered) => (Some(delivered), true),
            Base::Reported { .. } if member.applied => {
                (member.delivery.as_ref().map(super::last_delivered), false)
            }
            Base::Reported { .. } => (self.before_offer((partition, member.uid)), false),
        })
    }

    /// Reads in one round trip.
    fn read_hosts(
        &mut self,
        hosts: &HostConfigs,
        place: RoleName<'_>,
        risks: &mut RestartRisks,
    ) -> Result<BTreeMap<Arc<str>, Arc<Value>>, Error> {
        let mut reported = hosts.iter().filter(|((_, address), _)| !address.is_empty());
        if reported
            .nth(READ_MAX)
            .is_some_and(|((is_all, _), _)| !is_all)
        {
            risks.add_unread(place);
        }
        let (chosen, mut read) = (chosen(hosts), BTreeMap::new());
        self.fetch(&chosen)?;
        for bodies in chosen {
            read.extend(self.running(&bodies)?.map(|config| (bodies.1, config)));
        }
        Ok(read)
    }

    fn fetch(&mut self, chosen: &[(usize, Arc<str>)]) -> Result<(), Error> {
        let bodies = chosen
            .iter()
            .flat_map(|(at, all)| addresses(all).map(|it| (*at, it)));
        let missing = bodies.filter(|it| !self.fetched.contains_key(it));
        let queries = missing.map(|(at, address)| (at, GetBody(address)));
        self.fetch_bodies(queries.collect())
    }
}
