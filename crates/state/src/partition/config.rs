//! Looks up the config map for an agent in the control documents.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use fleet::desired_state::{Desired, Reason};
use otelconfig::family::{ConfigMap, delivery_hash, nop_baseline};
use otelconfig::read::host::{LocalConfig, Removal};
use otelconfig::value::{Path, Value};
use primitives::digest::Digest;

use super::Delivered;
use crate::control::{Documents, assembly, role as to_role};

/// The config of a role at a revision. Revision 0 is the baseline of the rollout's target. If the role uses variables
/// or has add-ons or extras, `hash` chooses among its configs.
pub fn delivered_config(
    documents: &Documents,
    family: &str,
    role: &str,
    revision: u64,
    rollout: &str,
    hash: Digest,
) -> Option<Arc<Delivered>> {
    let (number, baseline) = match revision {
        0 => (documents.rollouts.get(rollout)?.value.to, true),
        number => (number, false),
    };
    let revision = documents.revision(family, number)?;
    let role = revision.value.roles.iter().find(|r| r.name == role)?;

    Delivered::shared(hash, || {
        if baseline {
            let nop = Some(nop_baseline()).filter(|it| delivery_hash(it) == hash);
            return nop.or_else(|| Some(to_role(role)?.baseline()));
        }
        assembly::with_hash(&revision.value, role, hash)
    })
}

/// The config to offer for `desired`. It has no files for a stopped agent.
pub fn desired_config(documents: &Documents, desired: &Desired) -> Option<Arc<Delivered>> {
    if desired.reason == Reason::Stopped {
        return Some(Delivered::new(ConfigMap::new()));
    }
    let (family, role) = desired.owner.as_ref()?;
    let rollout = match &desired.reason {
        Reason::RolledBack { rollout } => rollout.as_str(),
        _ => "",
    };
    delivered_config(
        documents,
        family,
        role,
        desired.revision.map_or(0, |r| r.0),
        rollout,
        desired.delivery?,
    )
}

/// The config map as one document, as a supervisor merges it.
pub fn merged_config(config: &ConfigMap) -> Option<Value> {
    otelconfig::read::merge::into_merged(parsed(config)?).ok()
}

/// What `new` removes from `old` and a local file can bring back. No host has a copy of Muster's generated files.
pub fn removals(old: &ConfigMap, new: &ConfigMap) -> Vec<Removal> {
    let mut authored = old.clone();
    authored.retain(|name, _| {
        !otelconfig::add::durability::is_file(name) && !otelconfig::add::overlay::is_file(name)
    });
    let configs = merged_config(&authored).zip(merged_config(new));
    configs.map_or(vec![], |(before, after)| {
        otelconfig::read::host::removals(&before, &after, LocalConfig::of(new))
    })
}

/// The keys of the config map that the config loader drops at random.
pub fn unstable_keys(config: &ConfigMap) -> BTreeSet<Path> {
    otelconfig::judge::consistency::unstable_keys(&parsed(config).unwrap_or_default())
}

fn parsed(config: &ConfigMap) -> Option<BTreeMap<String, Value>> {
    config
        .iter()
        .map(|(name, file)| Some((name.clone(), proto::yaml::parse(&file.body).ok()?)))
        .collect()
}
