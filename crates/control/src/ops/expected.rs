//! Refuses an apply that would overwrite a change which its caller has not seen. A manifest that equals the stored object
//! overwrites nothing, so the retry of a successful call passes.

use std::collections::BTreeMap;

use fleet::source::{Kind, Object};
use manifest::Manifest;
use partition::control::Documents;
use proto::api::ApplyRequest;

use super::error::Result;
use super::{objects, validation};
use crate::documents::lookup;
use crate::documents::refusals::{Conflict, Invalid};

pub(super) fn check(
    documents: &Documents,
    request: &ApplyRequest,
    manifests: &[Manifest],
) -> Result<()> {
    check_revisions(documents, manifests, &request.expected_revisions)?;
    check_versions(documents, manifests, &request.expected_versions)
}

fn check_revisions(
    documents: &Documents,
    manifests: &[Manifest],
    expected: &BTreeMap<String, u64>,
) -> Result<()> {
    for (name, &expected) in expected {
        let latest = lookup::head(documents, name).map_or(0, |head| head.latest);
        let overwrites = manifests.iter().find_map(|manifest| match manifest {
            Manifest::Family(spec) if spec.name == *name => {
                Some(validation::is_needed(documents, spec))
            }
            Manifest::Overlay { spec, .. }
                if otelconfig::add::overlay::qualified(&spec.name) == *name =>
            {
                Some(
                    documents
                        .overlay(name, latest)
                        .is_some_and(|it| !it.is_removal() && it != **spec),
                )
            }
            _ => None,
        });
        if overwrites.ok_or_else(|| Invalid::ExpectedFamily(name.clone()))? && latest != expected {
            return Err(Conflict::Revision {
                family: name.clone(),
                expected,
                latest,
            }
            .into());
        }
    }
    Ok(())
}

fn check_versions(
    documents: &Documents,
    manifests: &[Manifest],
    expected: &BTreeMap<String, u64>,
) -> Result<()> {
    let versioned = manifests.iter().filter_map(|manifest| {
        let object = objects::object_of(manifest);
        Some((key_and_version(documents, &object)?, object, manifest))
    });
    let mut unused = expected.clone();
    for ((key, current), object, manifest) in versioned {
        let is_stale = unused.remove(&key).is_some_and(|seen| seen != current);
        let stored = || objects::manifest_of(documents, &object);
        if is_stale && stored().as_ref().map(objects::content) != Some(objects::content(manifest)) {
            let expected = expected[&key];
            return Err(Conflict::Version {
                object: key,
                expected,
                current,
            }
            .into());
        }
    }
    match unused.into_keys().next() {
        Some(key) => Err(Invalid::ExpectedObject(key).into()),
        None => Ok(()),
    }
}

/// An object's key in `expected_versions`, and its version, which is 0 if it does not exist. `None`: it has revisions.
fn key_and_version(documents: &Documents, Object { kind, name }: &Object) -> Option<(String, u64)> {
    let key = format!("{kind}/{name}");
    let (key, version) = match kind {
        Kind::Plan => (key, documents.plans.get(name).map(|it| it.version)),
        Kind::Policy => (key, documents.policies.get(name).map(|it| it.version)),
        Kind::Tenant => (
            key,
            documents
                .tenants
                .get(name)
                .map(|it| partition::control::tenants::latest(&it.value)),
        ),
        Kind::Budget => (
            kind.to_string(),
            documents.budgets.get(name).map(|it| it.version),
        ),
        Kind::Family | Kind::Overlay => return None,
    };
    Some((key, version.unwrap_or(0)))
}
