//! Decides which roles of a revision get the defaults: own metrics, errors and durability.
//!
//! They restart a role's collectors, so they arrive with a change of that role, or when an operator asks for them. Once
//! the stable revision has them in a role, every other revision gets them there when it is rolled out.

use std::collections::BTreeSet;

use manifest::defaults::{defaults, durability_of, wanted};
use manifest::{FamilySpec, spec_of};
use otelconfig::add::addon;
use otelconfig::add::durability::Durability;
use otelconfig::family::Role;
use otelconfig::family::ability::Abilities;
use partition::control::{Documents, config_map, extras, role, settings};
use proto::store;

/// The nodes of an earlier release would deliver a role without its extras.
const FIRST_RELEASE: &str = "0.7.0";

/// Whether every node can deliver extras.
pub(crate) fn are_supported(documents: &Documents) -> bool {
    documents.node_before(FIRST_RELEASE).is_none()
}

/// Whether the defaults were composed into a role, as far as its config can take them.
pub(crate) fn has(role: &store::Role) -> bool {
    let mut defaults = Abilities::DEFAULTS.into_iter();
    defaults.any(|it| role.extras.contains_key(&it.bits()))
}

/// The roles of a revision that have the defaults.
pub(super) fn having(revision: &store::Revision) -> BTreeSet<&str> {
    let roles = revision.roles.iter().filter(|it| has(it));
    roles.map(|it| it.name.as_str()).collect()
}

/// The roles of a revision that the defaults would add something to.
pub(super) fn lacking(revision: &store::Revision) -> BTreeSet<&str> {
    if revision.baseline_of != 0 || wanted(&settings(revision.settings.as_ref())) == Abilities::NONE
    {
        return BTreeSet::new();
    }

    // An overlay's file is large, and a bridge has none.
    let is_bridged = |role: &store::Role| {
        !role.config.contains_key(otelconfig::add::overlay::FILE)
            && state::bridge::resource_keys(&config_map(&role.config)).is_some()
    };
    let roles = revision
        .roles
        .iter()
        .filter(|it| !has(it) && !is_bridged(it));
    roles.map(|it| it.name.as_str()).collect()
}

/// Whether an operator could add the defaults to a family's stable revision now.
pub fn are_due(documents: &Documents, family: &str) -> bool {
    let stable = documents.stable_revision(family);
    stable.is_some_and(|it| !lacking(it).is_empty()) && are_supported(documents)
}

/// Where a revision's collectors keep their queues, by its manifest or by default. `None` if they keep none.
pub fn durability(revision: &store::Revision) -> Option<Durability> {
    let by_default = || {
        let mut roles = revision.roles.iter().filter(|it| has(it));
        roles.find_map(|it| durability_of(&role(it)?))
    };
    settings(revision.settings.as_ref())
        .durability
        .or_else(by_default)
}

/// A new manifest with the defaults of its changed roles. The other roles keep what the stable revision has.
pub(super) fn of_manifest(documents: &Documents, spec: &FamilySpec) -> FamilySpec {
    let mut spec = spec.clone();
    if !are_supported(documents) {
        return spec;
    }

    let stable = documents.stable_revision(&spec.name);
    let written = stable.map(|it| spec_of(&store::Family::default(), it));
    let has_same_settings = written.as_ref().is_some_and(|it| {
        (it.settings.declined, &it.settings.may_drop)
            == (spec.settings.declined, &spec.settings.may_drop)
    });

    for next in &mut spec.roles {
        let earlier = stable.and_then(|it| with_defaults(it, &next.name));
        let before = written
            .iter()
            .flat_map(|it| &it.roles)
            .find(|it| it.name == next.name);
        let own = |it: &Role| addon::with(&it.config, &[]);

        next.extras = match before.filter(|_| has_same_settings).zip(earlier.as_ref()) {
            Some((before, earlier)) if before.config == next.config => earlier.extras.clone(),
            // A change of an add-on restarts no agent that the add-on does not select.
            Some((before, earlier)) if earlier.extras.0.is_empty() && own(before) == own(next) => {
                continue;
            }
            _ => defaults(&spec.settings, next, earlier.as_ref()),
        };
    }
    spec
}

/// The manifest of a stored revision with the defaults that the revision has, and with new ones in the roles of `gains`.
pub(super) fn of_revision(
    documents: &Documents,
    mut spec: FamilySpec,
    revision: &store::Revision,
    gains: &BTreeSet<&str>,
) -> FamilySpec {
    let stable = documents.stable_revision(&revision.family);
    for next in &mut spec.roles {
        next.extras = match gains.contains(next.name.as_str()) {
            true => {
                let earlier = stable.and_then(|it| with_defaults(it, &next.name));
                defaults(&spec.settings, next, earlier.as_ref())
            }
            false => {
                let stored = revision.roles.iter().find(|it| it.name == next.name);
                stored
                    .map(|it| extras(it).without_overlays())
                    .unwrap_or_default()
            }
        };
    }
    spec
}

/// A stored role whose extras are only its defaults.
fn with_defaults(revision: &store::Revision, name: &str) -> Option<Role> {
    let mut found = role(revision.roles.iter().find(|it| it.name == name)?)?;
    found.extras = found.extras.without_overlays();
    Some(found)
}
