//! Manifests: YAML documents of `apiVersion: muster/v1` to domain types. Unknown keys are errors, all mistakes are told.

mod addons;
mod allowance;
mod budget;
mod changes;
pub mod checks;
mod collector;
mod config_files;
pub mod defaults;
mod drops;
mod durability;
mod exceptions;
mod family;
mod fields;
mod hash;
mod leak_tests;
mod local_config;
pub mod locate;
mod overlay;
mod plan;
mod policy;
mod reader;
mod rules;
mod safeguards;
mod scalar;
mod sensitive;
mod settings;
mod telemetry;
mod tenant;
pub mod text_diff;
pub mod variables;
mod write;

use std::collections::{BTreeMap, BTreeSet};

use fleet::budget::Budget;
use fleet::rollout::PlanSpec;
use otelconfig::add::overlay::Overlay;
use otelconfig::add::variables::Variables;
use otelconfig::family::Role;
use otelconfig::judge::leak_test::LeakTest;
use otelconfig::judge::policy::FleetPolicy;
use otelconfig::judge::validate::Policy;
pub use primitives::duration::duration_text;

pub use addons::follows::write as follows_fields;
pub use allowance::Allowance;
pub use changes::{Edit, change_text, changes, overlay_changes, setting_changes};
pub use config_files::{delivered_config, written_config};
pub use family::reach::ConfirmedReach;
pub use overlay::{
    ComposeError, compose, compose_with_tenants, exempt_roles, overlay_manifest, trial_config,
};
pub use plan::size_text;
pub use rules::policy_text;
pub use safeguards::{weakened, weakened_plan};
pub use sensitive::{generated_manifest, keep_generated, why_outdated};
pub use settings::{
    drift_name, missing_name, owner_change_name, settings_change, settings_text, versions_text,
};
pub use tenant::{STEPS_MAX, TenantSpec, tenant_manifest};
pub use write::inline::inline;
pub use write::{files, patch};

use proto::api::FindingKind;
use proto::store;
use state::control::{Settings, revision_settings, role};

/// One manifest.
#[derive(Clone, Debug, PartialEq)]
pub enum Manifest {
    /// A family as its author wants it.
    Family(Box<FamilySpec>),
    /// A plan.
    Plan {
        /// Unique name.
        name: String,
        /// Waves and what follows a stop.
        spec: PlanSpec,
    },
    /// The fleet's budget.
    Budget(Budget),
    /// Components that are added to many families.
    Overlay {
        /// Team.
        owner: String,
        /// What it adds, and where.
        spec: Box<Overlay>,
    },
    /// Rules for every family.
    Policy(FleetPolicy),
    /// One team's steps on a shared collector.
    Tenant(TenantSpec),
}

/// A family as written.
#[derive(Clone, Debug, PartialEq)]
pub struct FamilySpec {
    /// Unique name.
    pub name: String,
    /// Team.
    pub owner: String,
    /// Unique; the higher one's claim counts.
    pub precedence: i64,
    /// At least one. Their configs include the file that `spec.telemetry` generates.
    pub roles: Vec<Role>,
    /// The values for `${var:NAME}` in the configs of its roles.
    pub variables: Option<Variables>,
    /// Rules its configs keep.
    pub policies: Vec<Policy>,
    /// Leak tests of its configs.
    pub tests: Vec<LeakTest>,
    /// Others that have to approve a rollout of it.
    pub approvals: u32,
    /// What it does by itself.
    pub settings: Settings,
    /// Where its configs were read from.
    pub paths: ConfigPaths,
    /// How far `apply --activate` may roll it out beyond the reach limit.
    pub reach: ConfirmedReach,
}

/// How a manifest's files were read, for messages. It is not stored, and does not make families unequal.
#[derive(Clone, Debug, Default)]
pub struct ConfigPaths {
    /// The values of `configFile` and `baselineFile`.
    paths: BTreeMap<(String, &'static str), String>,
    /// Those of add-ons, by role and add-on.
    addons: BTreeMap<(String, String), String>,
    guessed_key_column: Option<String>,
    /// The roles that leave `localConfig` out.
    without_local_config: BTreeSet<String>,
    /// Those of them that are new, and got `replace`.
    newly_replacing: BTreeSet<String>,
}

impl ConfigPaths {
    /// What messages call the entry `file` of a role's `config` or `baseline`.
    pub fn shown<'a>(&'a self, role: &str, key: &'static str, file: &'a str) -> &'a str {
        let path = match otelconfig::add::addon::owner(file) {
            Some(addon) => self
                .addons
                .get(&(role.to_owned(), addon.to_owned()))
                .map(String::as_str),
            None => self.of(role, key),
        };
        path.unwrap_or(file)
    }

    /// The path from which a role's `config` or `baseline` was read. `None` if it is written in the manifest.
    pub fn of(&self, role: &str, key: &'static str) -> Option<&str> {
        self.paths.get(&(role.to_owned(), key)).map(String::as_str)
    }
}

impl PartialEq for ConfigPaths {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// A stored revision as its author wrote it.
pub fn spec_of(family: &store::Family, revision: &store::Revision) -> FamilySpec {
    let authored = |mut role: Role| {
        if revision.composition.is_some() {
            role.config
                .retain(|key, _| !otelconfig::add::overlay::is_file(key));
            role.baseline.remove(otelconfig::add::overlay::FILE);
            role.extras = Default::default();
        }
        role
    };
    FamilySpec {
        name: family.name.clone(),
        owner: family.owner.clone(),
        precedence: revision.precedence,
        roles: revision
            .roles
            .iter()
            .filter_map(role)
            .map(authored)
            .collect(),
        variables: state::control::variables::of(revision),
        tests: state::control::overlays::leak_tests(&revision.tests),
        policies: revision
            .policies
            .iter()
            .filter_map(state::control::policy)
            .collect(),
        approvals: revision.approvals,
        settings: revision_settings(family, revision),
        paths: ConfigPaths::default(),
        reach: ConfirmedReach::default(),
    }
}

/// One mistake in one document.
#[derive(Clone, Debug, Default, PartialEq, Eq, thiserror::Error)]
#[error("{path}, document {document}: {message}")]
pub struct Mistake {
    /// File.
    pub path: String,
    /// Number from 1.
    pub document: usize,
    /// What is wrong and what to do.
    pub message: String,
    /// Such as `spec.roles[0].selector`. Empty for the whole document.
    pub field: String,
    /// A variable, and the key of the first row that lacks it.
    pub missing_value: Option<(String, String)>,
}

impl Mistake {
    pub fn kind(&self) -> FindingKind {
        match self.missing_value {
            Some(_) => FindingKind::MissingValue,
            None => FindingKind::Manifest,
        }
    }
}

/// Reads all documents of a file. `files` are the contents that keys such as `configFile` name.
pub fn parse(
    path: &str,
    yaml: &str,
    files: &BTreeMap<String, String>,
) -> Result<Vec<Manifest>, Vec<Mistake>> {
    parse_within(path, yaml, files, &mut Allowance::default())
}

/// Like [`parse`], for one of several files that share their limits.
pub fn parse_within(
    path: &str,
    yaml: &str,
    files: &BTreeMap<String, String>,
    allowance: &mut Allowance,
) -> Result<Vec<Manifest>, Vec<Mistake>> {
    let placed = |document: usize, mistake| Mistake {
        path: if path.is_empty() { "manifest" } else { path }.to_owned(),
        document,
        ..mistake
    };
    let of_document = |number, message| {
        placed(
            number,
            Mistake {
                message,
                ..Mistake::default()
            },
        )
    };
    let documents = allowance
        .documents(path, yaml, files)
        .map_err(|why| vec![of_document(1, why)])?;
    let mut manifests = Vec::new();
    let mut mistakes = Vec::new();
    for (i, document) in documents.iter().enumerate().filter(|(_, d)| !d.is_null()) {
        let mut reader = reader::Reader {
            allowance: std::mem::take(allowance),
            ..Default::default()
        };
        let manifest = one(document, files, &mut reader);
        *allowance = reader.allowance;
        if let Some(why) = allowance.refusal() {
            return Err(vec![of_document(i + 1, why.to_owned())]);
        }
        mistakes.extend(reader.mistakes.into_iter().map(|it| placed(i + 1, it)));
        manifests.extend(manifest);
    }
    if manifests.is_empty() && mistakes.is_empty() {
        mistakes.push(of_document(
            1,
            "no manifest found: each document must begin with `apiVersion: muster/v1`".to_owned(),
        ));
    }
    if mistakes.is_empty() {
        Ok(manifests)
    } else {
        Err(mistakes)
    }
}

fn one(
    document: &otelconfig::value::Value,
    files: &BTreeMap<String, String>,
    reader: &mut reader::Reader,
) -> Option<Manifest> {
    let map = reader.map(document, reader::DOCUMENT)?;
    reader.known(
        map,
        reader::DOCUMENT,
        &["apiVersion", "kind", "metadata", "spec"],
    );
    let version = reader.text(map, "", "apiVersion")?;
    if version != "muster/v1" {
        reader.mistake(
            "apiVersion",
            format!("is `{version}`: this server supports `muster/v1`"),
        );
        return None;
    }
    match reader.text(map, "", "kind")?.as_str() {
        "Family" => family::family(map, files, reader)
            .filter(|it| reader.allowance.admit_family(it).is_some())
            .map(Box::new)
            .map(Manifest::Family),
        "Plan" => plan::plan(map, reader),
        "Budget" => budget::budget(map, reader).map(Manifest::Budget),
        "Overlay" => overlay::read(map, files, reader),
        "Policy" => policy::read(map, reader).map(Manifest::Policy),
        "Tenant" => tenant::read(map, reader).map(Manifest::Tenant),
        "Test" => {
            reader.mistake(
                "kind",
                "`Test` is read only by `muster test`: put test cases in a file of their own",
            );
            None
        }
        kind => {
            reader.mistake(
                "kind",
                format!(
                    "is `{kind}`: use `Family`, `Plan`, `Budget`, `Overlay`, `Policy` or `Tenant`"
                ),
            );
            None
        }
    }
}

#[cfg(test)]
mod tests;
