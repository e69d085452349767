//! Refuses a feature while a node runs a release that lacks it. As the leader, that node would ignore the feature's fields,
//! and drop them from the documents that it rewrites.

use manifest::Manifest;
use otelconfig::telemetry::Telemetry;
use partition::control::Documents;

use super::error::{Refused, Result};

/// A feature that the previous release lacks.
struct Feature {
    first_release: &'static str,
    name: &'static str,
    is_used_by: fn(&Manifest) -> bool,
}

const FEATURES: &[Feature] = &[Feature {
    first_release: "0.6.0",
    name: "`mayDrop` for one component",
    is_used_by: |it| telemetry(it).is_some_and(Telemetry::drops_by_component),
}];

fn telemetry(manifest: &Manifest) -> Option<&Telemetry> {
    match manifest {
        Manifest::Family(family) => family.settings.telemetry.as_deref(),
        _ => None,
    }
}

pub(super) fn check_supported(
    documents: &Documents,
    manifests: &[Manifest],
) -> Result<(), Refused> {
    let mut used = FEATURES
        .iter()
        .filter(|it| manifests.iter().any(it.is_used_by));
    used.try_for_each(|it| check_release(documents, it.first_release, it.name))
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
