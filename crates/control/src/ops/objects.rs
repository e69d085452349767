//! The objects that manifests describe. Every function that depends on their [`Kind`] matches on it exhaustively, so the
//! compiler lists what a new kind needs.

use std::collections::BTreeMap;

use fleet::source::{Kind, Object, Stored};
use manifest::{FamilySpec, Manifest, overlay_manifest, settings_text, spec_of};
use otelconfig::add::overlay::{PREFIX, qualified};
use partition::control::overlays::{authored_hash, fleet_policy, original_number};
use partition::control::{
    BUDGET_KEY, Documents, digest, is_draft, plan_spec, rollout_state, settings,
};
use partition::ledger::{now_ms, put, table};
use primitives::digest::Digest;
use proto::store;

use super::pins;
use super::transaction::Transaction;
use super::usage::Usage;
use crate::documents::lookup;
use crate::revisions::{compose, defaults};

pub(super) fn object_of(manifest: &Manifest) -> Object {
    match manifest {
        Manifest::Budget(_) => Kind::Budget.named(BUDGET_KEY),
        Manifest::Family(family) => Kind::Family.named(&family.name),
        Manifest::Plan { name, .. } => Kind::Plan.named(name),
        Manifest::Overlay { spec, .. } => Kind::Overlay.named(&spec.name),
        Manifest::Policy(policy) => Kind::Policy.named(&policy.name),
        Manifest::Tenant(tenant) => Kind::Tenant.named(&tenant.name),
    }
}

pub(super) fn families(manifests: &[Manifest]) -> impl Iterator<Item = &FamilySpec> {
    manifests.iter().filter_map(|manifest| match manifest {
        Manifest::Family(family) => Some(&**family),
        Manifest::Budget(_)
        | Manifest::Plan { .. }
        | Manifest::Overlay { .. }
        | Manifest::Policy(_)
        | Manifest::Tenant(_) => None,
    })
}

/// The manifest of a stored object.
pub(super) fn manifest_of(
    documents: &Documents,
    Object { kind, name }: &Object,
) -> Option<Manifest> {
    Some(match kind {
        Kind::Budget => Manifest::Budget(documents.budget()?),
        Kind::Family => {
            let (family, latest) = with_latest(documents, name)?;
            Manifest::Family(Box::new(spec_of(family, latest)))
        }
        Kind::Overlay => overlay_manifest(documents, name, overlay_head(documents, name)?.latest)?,
        Kind::Policy => Manifest::Policy(fleet_policy(&documents.policies.get(name)?.value)),
        Kind::Tenant => {
            let tenant = documents.tenant(name)?;
            manifest::tenant_manifest(tenant, tenant.versions.last())
        }
        Kind::Plan => Manifest::Plan {
            name: name.clone(),
            spec: plan_spec(&documents.plans.get(name)?.value),
        },
    })
}

/// The source that owns a stored object. It is empty for one that is managed through the API.
pub(super) fn source_of<'d>(
    documents: &'d Documents,
    Object { kind, name }: &Object,
) -> Option<&'d str> {
    Some(match kind {
        Kind::Budget => &documents.budgets.get(name)?.value.source,
        Kind::Family => &documents.families.get(name)?.value.source,
        Kind::Overlay => &overlay_head(documents, name)?.source,
        Kind::Plan => &documents.plans.get(name)?.value.source,
        Kind::Policy => &documents.policies.get(name)?.value.source,
        Kind::Tenant => &documents.tenant(name)?.source,
    })
}

/// An overlay whose latest version removes it counts as deleted.
fn overlay_head<'d>(documents: &'d Documents, name: &str) -> Option<&'d store::Family> {
    let head = &documents.overlays.get(&qualified(name))?.value;
    (!documents.overlay(name, head.latest)?.is_removal()).then_some(head)
}

/// Everything that is stored, as a sync compares it with its manifests.
pub(super) fn all(
    documents: &Documents,
    usage: &BTreeMap<String, Usage>,
) -> BTreeMap<Object, Stored> {
    let names = |kind| -> Vec<&String> {
        match kind {
            Kind::Budget => documents.budgets.keys().collect(),
            Kind::Family => documents.families.keys().collect(),
            Kind::Overlay => documents.overlays.keys().collect(),
            Kind::Plan => documents.plans.keys().collect(),
            Kind::Policy => documents.policies.keys().collect(),
            Kind::Tenant => documents.tenants.keys().collect(),
        }
    };
    let objects = Kind::ALL.into_iter().flat_map(|kind| {
        names(kind)
            .into_iter()
            .map(move |name| kind.named(name.trim_start_matches(PREFIX)))
    });
    let describe = |object: Object| {
        let source = source_of(documents, &object)?;
        let stored = Stored {
            source: (!source.is_empty()).then(|| source.to_owned()),
            content: stored_content(documents, &object)?,
            in_use: in_use(documents, &object, usage),
        };
        Some((object, stored))
    };
    objects.filter_map(describe).collect()
}

/// Equals that of the stored object if applying the manifest would change nothing.
pub(super) fn content(manifest: &Manifest) -> Digest {
    match manifest {
        Manifest::Budget(budget) => Digest::of(
            "muster.content.budget.v1",
            &[format!("{budget:?}").as_bytes()],
        ),
        Manifest::Family(family) => family_content(family.revision_hash(), &family.owner),
        Manifest::Plan { spec, .. } => spec.hash(),
        Manifest::Overlay { owner, spec } => family_content(spec.hash(), owner),
        Manifest::Policy(_) | Manifest::Tenant(_) => Digest::of(
            "muster.content.policy.v1",
            &[manifest::inline(manifest).as_bytes()],
        ),
    }
}

fn stored_content(documents: &Documents, object: &Object) -> Option<Digest> {
    match object.kind {
        Kind::Budget | Kind::Overlay | Kind::Plan | Kind::Policy | Kind::Tenant => {
            manifest_of(documents, object).as_ref().map(content)
        }
        Kind::Family => {
            let (family, latest) = with_latest(documents, &object.name)?;
            Some(family_content(revision_hash(family, latest), &family.owner))
        }
    }
}

fn family_content(revision: Digest, owner: &str) -> Digest {
    let parts = [revision.as_bytes().as_slice(), owner.as_bytes()];
    Digest::of("muster.content.family.v2", &parts)
}

/// The hash of what the team wrote, without overlays.
///
/// Older releases kept settings in the family instead of the revision. Such a revision gets a hash that no manifest has,
/// so that the next apply stores the settings in a new one.
fn revision_hash(family: &store::Family, revision: &store::Revision) -> Digest {
    let hash = digest(authored_hash(revision));
    if revision.settings.is_some() || family.settings.is_none() {
        return hash;
    }
    let text = settings_text(&settings(family.settings.as_ref()));
    let parts = [hash.as_bytes().as_slice(), text.as_bytes()];
    Digest::of("muster.settings.apart.v1", &parts)
}

fn with_latest<'d>(
    documents: &'d Documents,
    name: &str,
) -> Option<(&'d store::Family, &'d store::Revision)> {
    let family = &documents.families.get(name)?.value;
    Some((family, &documents.revision(name, 0)?.value))
}

/// The family's latest revision, if it equals the manifest.
pub(super) fn same_revision<'d>(
    documents: &'d Documents,
    spec: &FamilySpec,
) -> Option<&'d store::Revision> {
    let (family, latest) = with_latest(documents, &spec.name)?;
    (revision_hash(family, latest) == spec.revision_hash()).then_some(latest)
}

/// What keeps an object from being pruned, as a clause.
fn in_use(
    documents: &Documents,
    Object { kind, name }: &Object,
    usage: &BTreeMap<String, Usage>,
) -> Option<String> {
    match kind {
        Kind::Budget | Kind::Policy | Kind::Tenant => None,
        Kind::Overlay => open_rollout(documents, &qualified(name)),
        Kind::Family => open_rollout(documents, name).or_else(|| usage.get(name)?.describe()),
        Kind::Plan => {
            let mut rollouts = documents.rollouts.open().map(|doc| &*doc.value);
            let has_plan = |rollout: &store::Rollout| {
                rollout.plan.as_ref().is_some_and(|plan| plan.name == *name)
            };
            match rollouts.find(|rollout| has_plan(rollout)) {
                Some(rollout) => Some(format!("rollout {} uses it", rollout.id)),
                None => source_with_plan(documents, name)
                    .map(|source| format!("source {source} activates with it")),
            }
        }
    }
}

/// Such as `rollout ro-1 is paused`.
pub(super) fn open_rollout(documents: &Documents, family: &str) -> Option<String> {
    let open = lookup::open_rollouts(documents, family).next()?;
    let state = rollout_state(open.state()).name();
    Some(format!("rollout {} is {state}", open.id))
}

pub(super) fn source_with_plan<'d>(documents: &'d Documents, plan: &str) -> Option<&'d str> {
    let mut sources = documents.sources.values().map(|doc| &doc.value);
    sources.find(|it| it.plan == plan).map(|it| &*it.name)
}

/// Changes the owner of an object, which must exist.
pub(super) fn set_source(tx: &mut Transaction<'_>, Object { kind, name }: &Object, source: &str) {
    let (documents, source) = (tx.documents, source.to_owned());
    match kind {
        Kind::Budget => tx.put(&store::Budget {
            source,
            ..(*documents.budgets[name].value).clone()
        }),
        Kind::Family => tx.put(&store::Family {
            source,
            ..(*documents.families[name].value).clone()
        }),
        Kind::Overlay => tx.put(&store::Family {
            source,
            ..(*documents.overlays[&qualified(name)].value).clone()
        }),
        Kind::Policy => tx.put(&store::FleetPolicy {
            source,
            ..(*documents.policies[name].value).clone()
        }),
        Kind::Tenant => tx.put(&store::Tenant {
            source,
            ..(*documents.tenants[name].value).clone()
        }),
        Kind::Plan => tx.put(&store::Plan {
            source,
            ..(*documents.plans[name].value).clone()
        }),
    }
}

/// Removes an object, which must exist.
pub(super) fn remove(tx: &mut Transaction<'_>, Object { kind, name }: &Object) {
    let documents = tx.documents;
    match kind {
        Kind::Budget => tx.delete(&*documents.budgets[name].value),
        Kind::Family => remove_family(tx, &documents.families[name].value),
        Kind::Overlay => super::overlays::remove(tx, name),
        Kind::Policy => tx.delete(&*documents.policies[name].value),
        Kind::Tenant => tx.put(&super::tenants::deleted(
            documents,
            &documents.tenants[name].value,
            tx.actor,
        )),
        Kind::Plan => tx.delete(&*documents.plans[name].value),
    }
}

/// Leaves a tombstone, from which a later family of the same name continues the revision numbers and inherits the number
/// of approvals.
fn remove_family(tx: &mut Transaction<'_>, family: &store::Family) {
    let (documents, name) = (tx.documents, family.name.as_str());
    tx.delete(family);
    lookup::revisions(documents, name).for_each(|revision| tx.delete(revision));
    let tombstone = store::GoneFamily {
        latest: family.latest,
        gone_ms: now_ms(),
        by: tx.actor.to_owned(),
        approvals: documents.asked_for(name),
    };
    let version = documents.gone.get(name).map_or(0, |doc| doc.version);
    tx.writes.push(put(table::GONE, name, version, &tombstone));
    pins::end_all(tx, name, &format!("family {name} is gone"));
}

pub(super) fn audit(
    tx: &mut Transaction<'_>,
    Object { kind, name }: &Object,
    verb: &str,
    detail: String,
) {
    tx.audit(&format!("{kind}.{verb}"), format!("{kind}/{name}"), detail);
}

/// Decides `localConfig` for the roles that leave it out. A role that only drafts have is still new.
pub(super) fn default_local_config(documents: &Documents, manifests: &mut [Manifest]) {
    for manifest in manifests {
        let Manifest::Family(spec) = manifest else {
            continue;
        };
        let family = documents.families.get(&spec.name);
        let latest = family.map_or(0, |it| it.value.latest);
        let stored = lookup::revisions(documents, &spec.name).rev().find(|it| {
            it.number <= latest
                && it.baseline_of == 0
                && original_number(it) == it.number
                && !is_draft(it)
        });
        let stored = stored.map(compose::roles).unwrap_or_default();
        spec.default_local_config(&stored);
    }
}

/// Gives each manifest what was generated for its latest revision, if the input for that is the same.
pub(super) fn keep_generated(documents: &Documents, manifests: &mut [Manifest]) {
    for manifest in manifests {
        match manifest {
            Manifest::Family(spec) => {
                if let Some((family, latest)) = with_latest(documents, &spec.name) {
                    let mut current = documents
                        .stable_revision(&spec.name)
                        .into_iter()
                        .chain([latest]);
                    let has_defaults = current.any(|it| it.roles.iter().any(defaults::has));
                    spec.keep_generated(&spec_of(family, latest), has_defaults);
                }
            }
            Manifest::Overlay { spec, .. } => {
                if let Some(head) = overlay_head(documents, &spec.name)
                    && let Some(latest) = documents.overlay(&spec.name, head.latest)
                {
                    manifest::keep_generated(spec, &latest);
                }
            }
            _ => {}
        }
    }
}
