//! The input of an upgrade check: each stable role, the versions of its agents, and the configs that it delivers.

use std::collections::BTreeMap;
use std::sync::Arc;

use fleet::desired_state::Snapshot;
use fleet::versions::Spread;
use otelconfig::family::ConfigMap;
use otelconfig::judge::gaps::Demand;
use otelconfig::judge::validate::{Policy, Rule};
use otelconfig::read::model::Kind;
use partition::Partition;
use partition::client::Query;
use partition::control::files;
use partition::control::{Documents, config_map, variables};
use primitives::digest::Digest;
use primitives::selector::{Facts, Selector};
use proto::store::Link;
use proto::{api, store};
use state::inventory::{Columns, Row};
use state::partition::merged_config;

use super::verdicts::{Judge, Verdicts};
use crate::context::Context;
use crate::revisions::leak_tests;
use crate::typed;

/// The stable revisions and their connected agents at one moment.
pub struct UpgradeInventory {
    documents: Arc<Documents>,
    /// By family and role.
    roles: BTreeMap<(String, String), RoleAgents>,
    unassigned: RoleAgents,
}

/// One of a role's distinct configs, not rendered yet.
pub struct Delivery<'a> {
    documents: &'a Documents,
    revision: &'a store::Revision,
    role: &'a store::Role,
    hash: Digest,
    rows: Vec<String>,
    agents: u64,
    is_supervised: bool,
}

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct RoleAgents {
    by_version: BTreeMap<String, u64>,
    /// By what the stable revision delivers to them.
    by_delivery: Vec<(Digest, u64)>,
    accept_packages: u64,
    is_supervised: bool,
}

impl UpgradeInventory {
    /// With a selector, it has only the roles that own a matching agent. Without `families`, it has all.
    pub fn of(cx: &Context, selector: Option<Selector>, families: &[String]) -> Self {
        let documents = cx.control.shared();
        let is_wanted = |name: &&String| families.is_empty() || families.contains(name);
        let names = documents.families.keys().filter(is_wanted);
        let mut roles = BTreeMap::new();
        for revision in names.filter_map(|name| documents.stable_revision(name)) {
            let key = |role: &store::Role| (revision.family.clone(), role.name.clone());
            roles.extend(
                revision
                    .roles
                    .iter()
                    .map(|it| (key(it), RoleAgents::default())),
            );
        }

        let mut unassigned = RoleAgents::default();
        let is_filtered = selector.is_some();
        for (owner, agents) in cx.gather(&CountByRole(selector)).flatten() {
            match roles.get_mut(&owner) {
                Some(known) => known.merge(agents),
                None if families.is_empty() => unassigned.merge(agents),
                None => {}
            }
        }

        roles.retain(|_, agents| !is_filtered || !agents.by_version.is_empty());
        UpgradeInventory {
            documents,
            roles,
            unassigned,
        }
    }

    pub fn documents(&self) -> &Documents {
        &self.documents
    }

    fn stored(&self) -> impl Iterator<Item = (&store::Revision, &store::Role, &RoleAgents)> {
        self.roles.iter().filter_map(|((family, name), agents)| {
            let revision = self.documents.stable_revision(family)?;
            let role = revision.roles.iter().find(|role| role.name == *name)?;
            Some((revision, role, agents))
        })
    }

    /// Without results, and compared with the newest version that an agent of a role reports.
    pub fn report(&self) -> api::UpgradeReadiness {
        let mut roles = vec![];
        let mut newest = None;
        for (revision, role, agents) in self.stored() {
            let bridge = state::bridge::resource_keys(&config_map(&role.config)).is_some();
            let spread = agents.spread();
            newest = newest.max(spread.newest().filter(|_| !bridge).cloned());
            let named = role.collector.as_ref().map(|it| it.version.clone());
            roles.push(api::RoleReadiness {
                family: revision.family.clone(),
                role: role.name.clone(),
                revision: revision.number,
                collector_version: named.unwrap_or_default(),
                agents: agents.by_version.values().sum(),
                versions: typed::versions(&spread),
                accept_packages: agents.accept_packages,
                bridge,
                ..api::RoleReadiness::default()
            });
        }

        let mut report = api::UpgradeReadiness {
            roles,
            unassigned: typed::versions(&self.unassigned.spread()),
            ..api::UpgradeReadiness::default()
        };
        report.compare_with(newest.as_ref());
        report
    }

    /// In the order of [`Delivery::key`].
    pub fn deliveries(&self) -> Vec<Delivery<'_>> {
        let mut all = vec![];
        for (revision, role, agents) in self.stored() {
            let mut rows: BTreeMap<Digest, Vec<String>> = BTreeMap::new();
            match variables::rendered(revision, role) {
                None => _ = rows.insert(files::delivery(&role.config), vec![]),
                Some(rendered) => {
                    for (key, hash) in rendered.rows.all() {
                        rows.entry(*hash).or_default().push(key.clone());
                    }
                }
            }

            let mut counts: BTreeMap<Digest, u64> = BTreeMap::new();
            for (hash, count) in &agents.by_delivery {
                *counts.entry(*hash).or_default() += count;
            }

            all.extend(rows.into_iter().map(|(hash, rows)| Delivery {
                documents: &self.documents,
                revision,
                role,
                hash,
                rows,
                agents: counts.get(&hash).copied().unwrap_or(0),
                is_supervised: agents.is_supervised,
            }));
        }
        all
    }
}

impl Delivery<'_> {
    /// A space sorts before every character of a name.
    pub fn key(&self) -> String {
        let family = &self.revision.family;
        let role = &self.role.name;
        format!("{family} {role} {}", self.hash.to_hex())
    }

    /// The config and the role's own baseline, or one config for each collector behind a bridge.
    pub fn configs(&self) -> Vec<api::StableConfig> {
        let rendered = variables::rendered(self.revision, self.role);
        let config = rendered.and_then(|it| Some(it.template.render(it.values(self.hash)?)));
        let config = config.unwrap_or_else(|| config_map(&self.role.config));
        let frame = api::StableConfig {
            family: self.revision.family.clone(),
            role: self.role.name.clone(),
            revision: self.revision.number,
            rows: self.rows.clone(),
            agents: self.agents,
            feature_gates: self.role.feature_gates.clone(),
            ..api::StableConfig::default()
        };

        let file = |name, body| api::ConfigFile {
            name,
            body,
            ..api::ConfigFile::default()
        };
        if state::bridge::resource_keys(&config).is_some() {
            let collector = |(resource, body)| api::StableConfig {
                resource,
                files: vec![file(String::new(), body)],
                ..frame.clone()
            };
            return bridge_configs(&config).into_iter().map(collector).collect();
        }

        let files = |config: ConfigMap| {
            config
                .into_iter()
                .map(|(name, it)| file(name, it.body))
                .collect()
        };

        let baseline = (!self.role.baseline.is_empty()).then(|| api::StableConfig {
            resource: "baseline".to_owned(),
            files: files(config_map(&self.role.baseline)),
            ..frame.clone()
        });
        let config = api::StableConfig {
            files: files(config),
            tests: self.tests(),
            supervised: self.is_supervised,
            ..frame
        };
        [config].into_iter().chain(baseline).collect()
    }

    /// Without those of policies that only warn, which may fail on any version.
    fn tests(&self) -> Vec<api::StableTest> {
        let only_warns = |origin: &str| {
            let name = origin.strip_prefix("policy/");
            let policy = name.and_then(|it| self.documents.policies.get(it));
            policy.is_some_and(|it| !it.value.enforced)
        };
        let tests = leak_tests::tests_of(self.documents, self.revision, &self.role.name);
        let blocking = tests.into_iter().filter(|(origin, _)| !only_warns(origin));
        blocking
            .map(|(origin, test)| api::StableTest {
                origin,
                never_exports: test.value,
                keeps: test.keeps,
                except: test.except,
            })
            .collect()
    }
}

/// Each resource's key and `spec.config`.
fn bridge_configs(config: &ConfigMap) -> Vec<(String, String)> {
    let specs = merged_config(config).unwrap_or_default();
    let collector = |key: &String| {
        let config = specs.at(&[key, "config"])?;
        let text = config.as_str().map(str::to_owned);
        Some((
            key.clone(),
            text.unwrap_or_else(|| proto::yaml::to_yaml(config)),
        ))
    };
    config.keys().filter_map(collector).collect()
}

impl RoleAgents {
    fn merge(&mut self, other: RoleAgents) {
        for (version, agents) in other.by_version {
            *self.by_version.entry(version).or_default() += agents;
        }
        self.by_delivery.extend(other.by_delivery);
        self.accept_packages += other.accept_packages;
        self.is_supervised |= other.is_supervised;
    }

    fn spread(&self) -> Spread {
        let versions = self.by_version.iter();
        Spread::counted(versions.map(|(version, agents)| (version.as_str(), *agents)))
    }
}

/// Counts the connected collectors and bridges that match, by owner. Unassigned agents have empty names.
#[derive(serde::Serialize, serde::Deserialize)]
struct CountByRole(Option<Selector>);

partition::client::register!(CountByRole, "count_versions_by_role");

impl Query for CountByRole {
    type Reply = Vec<((String, String), RoleAgents)>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let snapshot = partition.snapshot();
        // A config breaks this rule if it has the extension.
        let no_opamp = Demand::Rule(Policy {
            rule: Rule::ForbidComponent {
                kind: Kind::Extension,
                component: "opamp".to_owned(),
            },
            only: None,
        });
        let count =
            |columns: &Columns, verdicts: &Verdicts| self.count(&snapshot, columns, verdicts);
        Judge::new(vec![&no_opamp]).scan(partition, |row| self.counts(row), count)
    }
}

impl CountByRole {
    fn counts(&self, row: &Row) -> bool {
        let matches = || self.0.as_ref().is_none_or(|it| it.matches(row));
        row.link == Link::Connected && !row.is_sdk() && matches()
    }

    fn count(
        &self,
        snapshot: &Snapshot,
        columns: &Columns,
        verdicts: &Verdicts,
    ) -> <Self as Query>::Reply {
        let mut groups = BTreeMap::<_, u64>::new();
        for row in columns.agents().filter(|row| self.counts(row)) {
            let (family, role) = row.owner().unwrap_or_default();
            let stable = snapshot
                .family(family)
                .and_then(|it| it.role(it.stable?, role));
            let version = row.get("service.version").unwrap_or_default();

            // A role is checked once, with all its add-ons.
            let delivery = stable.and_then(|it| match it.combinations() {
                Some(all) => Some(all.whole(all.row_of(row)?)),
                None => it.delivery_for(row),
            });
            let is_supervised = verdicts.of(row).iter().any(|it| !it.breaches().is_empty());
            let group = (
                family,
                role,
                version,
                delivery,
                row.accepts_packages(),
                is_supervised,
            );
            *groups.entry(group).or_default() += 1;
        }

        let mut owners = BTreeMap::<_, RoleAgents>::new();
        for ((family, role, version, delivery, accepts, is_supervised), count) in groups {
            let agents = owners.entry((family.to_owned(), role.to_owned()));
            agents.or_default().merge(RoleAgents {
                by_version: [(version.to_owned(), count)].into(),
                by_delivery: delivery.map(|hash| (hash, count)).into_iter().collect(),
                accept_packages: if accepts { count } else { 0 },
                is_supervised,
            });
        }
        owners.into_iter().collect()
    }
}
