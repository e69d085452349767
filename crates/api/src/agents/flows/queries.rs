//! What the map of flows reads from each partition.

use std::sync::Arc;

use control::survey::drift::Norms;
use fleet::flows::address::{ADDRESSES, declared, split};
use fleet::flows::{Cohort, Gateways};
use foldhash::{HashMap, HashSet};
use otelconfig::judge::diff::listens_on;
use otelconfig::read::search::Routes;
use partition::Partition;
use partition::client::{Query, configs};
use proto::uid::Uid;
use serde::{Deserialize, Serialize};
use state::catalog::{Catalog, Groups, Status};

use crate::agents::filter::Filter;
use crate::agents::search::cached_topology;
use crate::teams::is_orphan;

/// Of one partition. Agents beyond it count as having an unknown config.
const COHORTS_MAX: usize = 5000;

#[derive(Serialize, Deserialize)]
pub(super) struct Cohorts(pub Filter);

partition::client::register!(Cohorts, "flow_cohorts");

impl Query for Cohorts {
    type Reply = Vec<Cohort>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let Groups { groups, agents } = self
            .0
            .select(&partition.catalog(), &Norms::default())
            .by_class_and_config();
        let (mut cohorts, mut indexes) = (Vec::new(), HashMap::default());
        indexes.reserve(groups.len());
        let unknown = Arc::new(Routes::default());
        let mut cohort_of = Vec::with_capacity(groups.len());
        for group in &groups {
            let topology = cached_topology(partition, &group.config, group.example)
                .filter(|_| cohorts.len() < COHORTS_MAX);
            let routes = topology.as_ref().map_or(&unknown, |it| it.routes());
            let is_orphan = is_orphan(&partition.control().read(), &group.status);
            let owner = group.status.owner.as_ref().filter(|_| !is_orphan);
            let owner = owner.map(|it| (&it.family, &it.role));
            let at = *indexes
                .entry((owner, routes.fingerprint))
                .or_insert_with(|| {
                    let role = owner.map(|_| role_of(&group.status));
                    cohorts.push(Cohort::new(role.unwrap_or_default(), routes.clone()));
                    cohorts.len() - 1
                });
            cohorts[at].agents += group.agents;
            cohort_of.push(at);
        }
        partition
            .usages()
            .measure(&agents, &cohort_of, &mut cohorts);
        cohorts
    }
}

fn role_of(status: &Status) -> String {
    let owner = status.owner.as_ref().filter(|it| !it.family.is_empty());
    owner
        .map(|it| [&*it.family, "/", &it.role].concat())
        .unwrap_or_default()
}

/// Finds the roles that receive at these addresses: by [`ADDRESSES`], or by an agent's host name and a port that it listens on.
#[derive(Serialize, Deserialize)]
pub(super) struct Receivers {
    pub filter: Filter,
    pub addresses: Vec<String>,
}

partition::client::register!(Receivers, "flow_receivers");

/// An agent that has the host name of an address.
struct Host<'a> {
    address: &'a str,
    role: String,
    config: Arc<str>,
    uid: Uid,
}

impl Query for Receivers {
    type Reply = Gateways;

    fn run(&self, partition: &Partition) -> Gateways {
        let (mut gateways, hosts) = self.scan(&partition.catalog());
        for Host {
            address,
            role,
            config,
            uid,
        } in hosts
        {
            let config = configs::parsed(partition, &config, uid).and_then(|it| it.config);
            if config
                .zip(split(address).1)
                .is_some_and(|(config, port)| listens_on(&config, port))
            {
                gateways.entry(address.to_owned()).or_default().insert(role);
            }
        }
        gateways
    }
}

impl Receivers {
    /// The declared addresses, and the agents whose config decides. It cannot be parsed under the catalog's lock.
    fn scan(&self, catalog: &Catalog) -> (Gateways, Vec<Host<'_>>) {
        // The addresses are sorted, so those of one host are adjacent.
        let chunks = self.addresses.chunk_by(|a, b| split(a).0 == split(b).0);
        let by_host: HashMap<&str, &[String]> = chunks.map(|it| (split(&it[0]).0, it)).collect();
        let at = |host: &str| by_host.get(host).copied().unwrap_or_default();
        let statuses = catalog.by_class(|it| Some(it.status).filter(|it| !it.family().is_empty()));
        let (mut lists_by_class, mut hosts) = (HashSet::default(), Vec::new());
        let selection = self.filter.select(catalog, &Norms::default());
        for (table, slots) in selection.tables() {
            if let Some(lists) = table.column(ADDRESSES) {
                lists_by_class.extend(
                    slots
                        .iter()
                        .map(|slot| (lists.value(*slot), table.class(*slot).index())),
                );
            }
        }
        let names = by_host
            .keys()
            .copied()
            .filter(|it| *it != "localhost")
            .collect();
        for (table, slot, name) in selection.find_values("host.name", &names) {
            for address in at(name) {
                let (config, uid) = (catalog.config(table, slot).clone(), table.uid(slot));
                hosts.extend(statuses[table.class(slot).index()].map(|it| Host {
                    address,
                    role: role_of(it),
                    config,
                    uid,
                }));
            }
        }
        let mut gateways = Gateways::new();
        for (list, class) in lists_by_class {
            for (host, port) in declared(list).iter().map(|it| split(it)) {
                for address in at(host)
                    .iter()
                    .filter(|it| port.is_none() || port == split(it).1)
                {
                    gateways
                        .entry(address.clone())
                        .or_default()
                        .extend(statuses[class].map(|it| role_of(it)));
                }
            }
        }
        (gateways, hosts)
    }
}
