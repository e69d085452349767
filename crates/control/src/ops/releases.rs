//! Refuses a feature while a node runs a release that lacks it. As the leader, that node would ignore the feature's fields,
//! and drop them from the documents that it rewrites.

use manifest::{FamilySpec, Manifest};
use partition::control::Documents;
use state::control::Declined;

use super::error::Result;
use super::objects;
use super::outcome::Outcome;
use crate::documents::refusals::Refused;

pub(super) fn check_supported(
    documents: &Documents,
    manifests: &[Manifest],
) -> Result<(), Refused> {
    let has_tenants = |it: &FamilySpec| it.roles.iter().any(|role| role.tenants.is_some());
    if objects::families(manifests).any(has_tenants) {
        check_release(documents, "0.7.0", "tenants")?;
    }

    // An older node would give the agents of a tie to one of the two families.
    let stored = documents
        .families
        .values()
        .map(|it| (&it.value.name, it.value.precedence));
    let all = stored.chain(objects::families(manifests).map(|it| (&it.name, it.precedence)));
    let all = Vec::from_iter(all);
    let is_shared = |it: &FamilySpec| {
        (all.iter()).any(|(name, precedence)| **name != it.name && *precedence == it.precedence)
    };
    if documents.node_before("0.7.0").is_some() && objects::families(manifests).any(is_shared) {
        check_release(documents, "0.7.0", "families that share a precedence")?;
    }
    Ok(())
}

/// Checks only the manifests that have a new revision, so that an unchanged source can still be applied.
pub(super) fn check_revisions(
    documents: &Documents,
    manifests: &[Manifest],
    outcomes: &[Outcome],
) -> Result<(), Refused> {
    let is_new = |kind: &str, name: &str| {
        let mut changed = outcomes
            .iter()
            .filter(|it| matches!(&*it.change, "created" | "new revision"));
        changed.any(|it| it.kind == kind && it.name == name)
    };
    for manifest in manifests {
        let feature = match manifest {
            Manifest::Family(it)
                if it.settings.declined != Declined::default() && is_new("Family", &it.name) =>
            {
                "settings that turn a default off"
            }
            Manifest::Overlay { spec: it, .. }
                if it
                    .sensitive
                    .as_ref()
                    .is_some_and(|it| it.oldest_matchers != 0)
                    && is_new("Overlay", &it.name) =>
            {
                "overlays for these matchers of the native engine (`native: false` needs none)"
            }
            _ => continue,
        };
        check_release(documents, "0.7.0", feature)?;
    }
    Ok(())
}

pub(super) fn check_release(
    documents: &Documents,
    first: &str,
    what: &'static str,
) -> Result<(), Refused> {
    match documents.node_before(first) {
        Some(node) => Err(Refused::OldNode(
            node.address.clone(),
            node.version.clone(),
            what,
        )),
        None => Ok(()),
    }
}
