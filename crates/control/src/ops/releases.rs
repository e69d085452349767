//! Refuses a feature while a node runs a release that lacks it. As the leader, that node would ignore the feature's fields,
//! and drop them from the documents that it rewrites.

use fleet::leak_test::LeakTest;
use fleet::overlay::Overlay;
use fleet::sensitive::Rules;
use manifest::Manifest;
use partition::control::Documents;

use super::error::{Refused, Result};

/// The first release that knows overlays, policies, leak tests, variables, packages, waves by group and weekly freezes.
const FIRST_RELEASE: &str = "0.2.0";

pub(super) fn check_supported(
    documents: &Documents,
    manifests: &[Manifest],
) -> Result<(), Refused> {
    let is_new = |manifest: &Manifest| match manifest {
        Manifest::Overlay { .. } | Manifest::Policy(_) => true,
        Manifest::Family(family) => {
            let has_collector = family.roles.iter().any(|role| role.collector.is_some());
            !family.tests.is_empty() || family.variables.is_some() || has_collector
        }
        Manifest::Plan { spec, .. } => spec.group_by().is_some(),
        Manifest::Budget(_) => false,
    };
    check_added_in_0_4(documents, manifests)?;
    let keeps = |tests: &[LeakTest]| tests.iter().any(|it| it.keeps);
    let is_newer = |manifest: &Manifest| match manifest {
        Manifest::Overlay { spec, .. } => {
            !spec.owners.is_empty()
                || spec.min_version.is_some()
                || keeps(&spec.tests)
                || !spec.exceptions.is_empty()
        }
        Manifest::Family(family) => {
            keeps(&family.tests) || family.roles.iter().any(|it| !it.feature_gates.is_empty())
        }
        Manifest::Policy(policy) => {
            keeps(&policy.tests) || !policy.exceptions.is_empty() || policy.refuses_unknown
        }
        Manifest::Plan { .. } | Manifest::Budget(_) => false,
    };
    if manifests.iter().any(is_newer) {
        let features = "`alwaysKeeps`, `exceptions`, `featureGates`, `unknownDestinations`, or `owners`, `minVersion` and `sensitive` in overlays";
        return check_release(documents, "0.3.0", features);
    }
    match manifests.iter().any(is_new) {
        true => check_upgraded(documents),
        false => Ok(()),
    }
}

fn check_added_in_0_4(documents: &Documents, manifests: &[Manifest]) -> Result<(), Refused> {
    let drains = |it: &Manifest| matches!(it, Manifest::Plan { spec, .. } if spec.drain_timeout_ms.is_some());
    if manifests.iter().any(drains) {
        check_release(documents, "0.4.0", "`drainTimeout`")?;
    }
    if super::objects::families(manifests).any(|it| it.settings.durability.is_some()) {
        check_release(documents, "0.4.0", "`durability`")?;
    }
    if manifests.iter().any(super::promote::is_used_by) {
        check_release(documents, "0.4.0", "`promote` check")?;
    }
    if manifests.iter().any(requires_mask) {
        check_release(documents, "0.4.0", "`require: {mask}`")?;
    }
    let has_rules = |it: &Overlay| {
        it.sensitive
            .as_ref()
            .is_some_and(|it| it.rules != Rules::default())
    };
    if manifests
        .iter()
        .any(|it| matches!(it, Manifest::Overlay { spec, .. } if has_rules(spec)))
    {
        check_release(documents, "0.4.0", "`native`, `keys`, `allow` or `hash`")?;
    }
    Ok(())
}

fn requires_mask(manifest: &Manifest) -> bool {
    let rules = match manifest {
        Manifest::Policy(policy) => &policy.rules,
        Manifest::Family(family) => &family.policies,
        _ => return false,
    };
    rules.iter().any(|it| it.rule.mask().is_some())
}

/// Refuses while a node runs a release before [`FIRST_RELEASE`].
pub(super) fn check_upgraded(documents: &Documents) -> Result<(), Refused> {
    let features = "overlays, policies, leak tests, variables, groupBy or weekly freezes";
    check_release(documents, FIRST_RELEASE, features)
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
