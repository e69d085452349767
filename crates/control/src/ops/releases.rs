//! Refuses a feature while a node runs a release that lacks it. As the leader, that node would ignore the feature's fields,
//! and drop them from the documents that it rewrites.

use manifest::{FamilySpec, Manifest};
use partition::control::Documents;

use super::error::Result;
use super::objects;
use crate::documents::refusals::Refused;

/// A feature that the previous release lacks.
struct Feature {
    first_release: &'static str,
    name: &'static str,
    is_used_by: fn(&FamilySpec) -> bool,
}

const FEATURES: &[Feature] = &[
    Feature {
        first_release: "0.6.0",
        name: "`mayDrop` for one component",
        is_used_by: |it| it.settings.shares().names_a_component(),
    },
    Feature {
        first_release: "0.6.0",
        name: "a family's `spec.mayDrop`",
        is_used_by: |it| !it.settings.may_drop.0.is_empty(),
    },
    Feature {
        first_release: "0.6.0",
        name: "an add-on that follows a pipeline",
        is_used_by: |it| {
            let mut addons = it.roles.iter().flat_map(|role| &role.addons);
            addons.any(|addon| !addon.follows.is_empty())
        },
    },
];

pub(super) fn check_supported(
    documents: &Documents,
    manifests: &[Manifest],
) -> Result<(), Refused> {
    let mut used = FEATURES
        .iter()
        .filter(|it| objects::families(manifests).any(it.is_used_by));
    used.try_for_each(|it| check_release(documents, it.first_release, it.name))?;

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

    let has_interval = |it: &Manifest| matches!(it, Manifest::Overlay { spec, .. } if spec.interval_ms().is_some());
    if manifests.iter().any(has_interval) {
        check_release(documents, "0.6.0", "an overlay's `sensitive.interval`")?;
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
