//! Refuses a feature while a node runs a release that lacks it. As the leader, that node would ignore the feature's fields,
//! and drop them from the documents that it rewrites.

use manifest::Manifest;
use otelconfig::host::LocalConfig;
use otelconfig::telemetry::Telemetry;
use partition::control::Documents;

use super::error::{Refused, Result};

/// A feature that the previous release lacks.
struct Feature {
    first_release: &'static str,
    name: &'static str,
    is_used_by: fn(&Manifest) -> bool,
}

const FEATURES: &[Feature] = &[
    Feature {
        first_release: "0.5.0",
        name: "`localConfig: replace`",
        is_used_by: replaces_local_config,
    },
    Feature {
        first_release: "0.5.0",
        name: "`addons`",
        is_used_by: |it| matches!(it, Manifest::Family(family) if family.roles.iter().any(|it| !it.addons.is_empty())),
    },
    Feature {
        first_release: "0.5.0",
        name: "`sensitive.tolerance`",
        is_used_by: |it| matches!(it, Manifest::Overlay { spec, .. } if spec.tolerance_ppm != 0),
    },
    Feature {
        first_release: "0.5.0",
        name: "`telemetry.bytes`",
        is_used_by: |it| telemetry(it).is_some_and(|it| it.bytes),
    },
    Feature {
        first_release: "0.5.0",
        name: "`mayDrop` for one signal",
        is_used_by: |it| telemetry(it).is_some_and(Telemetry::drops_by_signal),
    },
    Feature {
        first_release: "0.5.0",
        name: "`mayDrop` in an overlay",
        is_used_by: |it| matches!(it, Manifest::Overlay { spec, .. } if !spec.may_drop.is_empty()),
    },
];

fn telemetry(manifest: &Manifest) -> Option<&Telemetry> {
    match manifest {
        Manifest::Family(family) => family.settings.telemetry.as_deref(),
        _ => None,
    }
}

fn replaces_local_config(manifest: &Manifest) -> bool {
    let Manifest::Family(family) = manifest else {
        return false;
    };
    family
        .roles
        .iter()
        .any(|it| LocalConfig::of(&it.config) == LocalConfig::Replace)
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
