//! Which agents hold which version of a secret.

use std::collections::{BTreeMap, BTreeSet};

use fleet::offer::Reported;
use partition::client::Query;
use partition::control::secrets::version_in_delivery;
use partition::{Partition, desired_of};
use proto::store::Link;
use proto::uid::Uid;
use serde::{Deserialize, Serialize};
use state::inventory::Row;

use super::scope::is_applying;
use super::short;
use crate::context::Context;

/// Agents that are named.
const BEHIND_MAX: usize = 100;

/// The holders of one secret.
#[derive(Default, Serialize, Deserialize)]
pub struct Holders {
    /// By version: the connected agents, and the others.
    pub by_version: BTreeMap<u64, [u64; 2]>,
    /// Some of those that lack the wanted version, connected ones first.
    pub behind: Vec<Holder>,
    pub behind_total: u64,
    /// Connected agents that are about to get another config, or are applying one.
    pub updating: u64,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Holder {
    pub is_away: bool,
    pub name: String,
    pub uid: Uid,
    pub family: String,
    pub role: String,
    /// 0 if it has not applied its last offer, so that it may hold any.
    pub version: u64,
}

#[derive(Serialize, Deserialize)]
pub struct CountHolders {
    /// `secret/NAME`.
    pub secret: String,
    pub wanted: u64,
    /// `None` for all.
    pub families: Option<BTreeSet<String>>,
}

partition::client::register!(CountHolders, "count_holders");

/// Calls `visit` for each agent whose last offer uses `secret/NAME`, with its [`Holder::version`].
pub(crate) fn scan(partition: &Partition, secret: &str, mut visit: impl FnMut(&Row, u64)) {
    let documents = partition.control().shared();
    let mut versions = BTreeMap::new();
    for row in partition.index().read().agents() {
        let Some(last) = row.delivery.as_deref() else {
            continue;
        };
        let offered = *versions.entry(last.hash).or_insert_with(|| {
            let revision = documents.numbered(&last.family, last.revision);
            revision.map_or(0, |it| {
                version_in_delivery(it, &last.role, last.hash, secret)
            })
        });
        if offered != 0 {
            let has_applied = row.reported == Some((last.hash, Reported::Applied));
            visit(row, if has_applied { offered } else { 0 });
        }
    }
}

impl CountHolders {
    /// Blocks like any read of the partitions.
    pub fn read(&self, cx: &Context) -> Holders {
        let mut all = Holders::default();
        for part in cx.gather(self) {
            for (version, [connected, away]) in part.by_version {
                let sum = all.by_version.entry(version).or_default();
                *sum = [sum[0] + connected, sum[1] + away];
            }
            all.behind.extend(part.behind);
            all.behind_total += part.behind_total;
            all.updating += part.updating;
        }
        all.keep_first();
        all
    }
}

impl Holders {
    fn keep_first(&mut self) {
        self.behind.sort_unstable();
        self.behind.truncate(BEHIND_MAX);
    }
}

impl Query for CountHolders {
    type Reply = Holders;

    fn run(&self, partition: &Partition) -> Holders {
        let (snapshot, mut holders) = (partition.snapshot(), Holders::default());
        scan(partition, &self.secret, |row, version| {
            let (family, role) = row.owner().unwrap_or_default();
            if self
                .families
                .as_ref()
                .is_some_and(|it| !it.contains(family))
            {
                return;
            }
            let is_away = row.link != Link::Connected;
            holders.by_version.entry(version).or_default()[usize::from(is_away)] += 1;
            if version == self.wanted {
                return;
            }

            let is_due = || {
                let desired = desired_of(row, None, &snapshot);
                let next = desired
                    .delivery
                    .filter(|it| desired.offerable && row.refusal(*it).is_none());
                next.is_some_and(|next| row.delivery.as_ref().is_some_and(|last| last.hash != next))
            };
            holders.updating += u64::from(!is_away && (is_applying(row) || is_due()));
            holders.behind_total += 1;
            holders.behind.push(Holder {
                is_away,
                name: short(&row.name_text()).to_owned(),
                uid: row.uid,
                family: family.to_owned(),
                role: role.to_owned(),
                version,
            });
        });
        holders.keep_first();
        holders
    }
}
