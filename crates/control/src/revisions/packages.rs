//! Which collector packages may be offered, and how their installs are shown.

use std::collections::BTreeSet;

use fleet::reasons::AgentCondition;
use manifest::FamilySpec;
use otelconfig::collector::{Collector, Package};
use otelconfig::family::Role;
use partition::Partition;
use partition::client::Query;
use partition::control::{Documents, collector};
use primitives::selector::{Facts, Version};
use proto::api::FindingKind;
use proto::store::Link;
use proto::{api, store};
use state::inventory::Row;
use state::inventory::upgrade::Progress;

use super::checks;
use crate::context::Context;

/// An error for each package on a host that the server does not allow. Those of the stable revision are exempt, so that
/// a shorter allowlist blocks no config change.
pub fn forbidden_hosts(
    cx: &Context,
    documents: &Documents,
    family: &str,
    roles: &[Role],
) -> Vec<api::Finding> {
    let stable = of_revision(documents.stable_revision(family));
    let mut findings = vec![];
    for role in roles {
        let packages = with_version(role.collector.clone()).filter(|it| !stable.contains(it));
        let hosts: BTreeSet<String> = packages
            .filter_map(|(_, package)| forbidden_host(cx, &package.url))
            .collect();
        findings.extend(hosts.into_iter().map(|host| {
            let message = format!(
                "packages from {host} are not allowed: add that host to the server's --package-hosts"
            );
            checks::error(FindingKind::Policy, &role.name, message)
        }));
    }
    findings
}

fn forbidden_host(cx: &Context, url: &str) -> Option<String> {
    let is_allowed = |uri| cx.package_hosts.iter().any(|host| host.matches(&uri));
    let host = url.split('/').nth(2).unwrap_or(url);
    (!url.parse().is_ok_and(is_allowed)).then(|| host.to_owned())
}

/// Whether a manifest has other packages than both the stable and the latest revision. Moving them between roles is no
/// change.
pub fn differ_in_manifest(documents: &Documents, family: &FamilySpec) -> bool {
    let latest = documents.revision(&family.name, 0).map(|it| &*it.value);
    let roles = family.roles.iter();
    let packages = roles.flat_map(|role| with_version(role.collector.clone()));
    let known = [latest, documents.stable_revision(&family.name)].map(of_revision);
    !known.contains(&packages.collect())
}

/// Whether a revision has other packages than the stable one. Revision 0 is the latest.
pub fn differ_from_stable(documents: &Documents, family: &str, number: u64) -> bool {
    let revision = documents.revision(family, number).map(|it| &*it.value);
    of_revision(revision) != of_revision(documents.stable_revision(family))
}

fn of_revision(revision: Option<&store::Revision>) -> BTreeSet<(Version, Package)> {
    let roles = revision.into_iter().flat_map(|it| &it.roles);
    roles.map(collector).flat_map(with_version).collect()
}

fn with_version(collector: Option<Collector>) -> impl Iterator<Item = (Version, Package)> {
    let pairs = |Collector { version, packages }| {
        let packages = packages.into_iter();
        packages.map(move |package| (version.clone(), package))
    };
    collector.into_iter().flat_map(pairs)
}

pub fn view(collector: &store::Collector) -> api::RoleCollector {
    let package = |it: &store::Package| api::CollectorPackage {
        os: it.os.clone(),
        arch: it.arch.clone(),
        url: it.url.clone(),
        sha256: hex::encode(&it.sha256),
        signed: !it.signature.is_empty(),
    };
    api::RoleCollector {
        version: collector.version.clone(),
        packages: collector.packages.iter().map(package).collect(),
    }
}

/// An agent's install, or why it does not run its role's version. A failed install is the agent's error instead.
pub fn condition(row: &Row) -> Option<AgentCondition> {
    let upgrade = row.upgrade()?;
    let name = upgrade.version.clone();
    let reported = row.get("service.version").unwrap_or("no version");
    let detail = match upgrade.progress {
        Some(Progress::Offered) => "offered".to_owned(),
        Some(Progress::Downloading(0)) => "downloading".to_owned(),
        Some(Progress::Downloading(percent)) => format!("downloading ({percent}%)"),
        Some(Progress::Installing) => "installing".to_owned(),
        Some(Progress::Installed) => format!("installed, but the agent reports {reported}"),
        None => {
            let detail = match row.accepts_packages() {
                true => format!("it reports {reported}"),
                false => format!("it reports {reported} and does not accept packages"),
            };
            let condition = AgentCondition::NotUpgraded { name, detail };
            return upgrade.is_behind.then_some(condition);
        }
    };
    Some(AgentCondition::Upgrading { name, detail })
}

/// `None` unless a member of the rollout is getting a package.
pub fn progress(cx: &Context, rollout: &store::Rollout) -> Option<api::PackageProgress> {
    let has_packages = |number| {
        let documents = cx.control.read();
        let revision = documents.revision(&rollout.family, number);
        revision.is_some_and(|it| it.value.roles.iter().any(|it| it.collector.is_some()))
    };
    if rollout.ended_ms != 0 || ![rollout.to, rollout.from].into_iter().any(has_packages) {
        return None;
    }

    let mut all = api::PackageProgress::default();
    let mut percent_sum = 0;
    for counts in cx.gather(&CountInstalls(rollout.id.clone())) {
        all.offered += counts.offered;
        all.downloading += counts.downloading;
        all.installing += counts.installing;
        percent_sum += counts.percent_sum;
    }

    let mean = percent_sum.checked_div(all.downloading).unwrap_or(0);
    all.download_percent = u32::try_from(mean).unwrap_or(100);
    (all != api::PackageProgress::default()).then_some(all)
}

/// Counts the open package offers of the rollout with this ID.
#[derive(serde::Serialize, serde::Deserialize)]
struct CountInstalls(String);

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Installs {
    offered: u64,
    downloading: u64,
    percent_sum: u64,
    installing: u64,
}

partition::client::register!(CountInstalls, "count_installs");

impl Query for CountInstalls {
    type Reply = Installs;

    fn run(&self, partition: &Partition) -> Installs {
        let columns = partition.index().read();
        let offered = columns.watched.offered.iter();
        let is_member = |row: &&Row| {
            let delivery = row.delivery.as_deref();
            row.link == Link::Connected && delivery.is_some_and(|it| *it.rollout == *self.0)
        };

        let members = offered.filter_map(|uid| columns.row(uid));
        let mut counts = Installs::default();
        for row in members.filter(is_member) {
            match row.upgrade().and_then(|it| it.progress) {
                None => {}
                Some(Progress::Offered) => counts.offered += 1,
                Some(Progress::Downloading(percent)) => {
                    counts.downloading += 1;
                    counts.percent_sum += u64::from(percent);
                }
                Some(Progress::Installing | Progress::Installed) => counts.installing += 1,
            }
        }
        counts
    }
}
