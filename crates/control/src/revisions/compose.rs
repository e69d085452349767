//! Composes the [defaults](super::defaults), overlays, tenants and the versions of [secrets] into a family's revisions.
//!
//! A family keeps the overlays of its stable revision, and only an overlay's rollout changes those. A revision that has
//! other overlays, because it is older, is composed again under a new number when its rollout starts.

use std::collections::BTreeSet;

use manifest::{ComposeError, FamilySpec, exempt_roles, spec_of};
use otelconfig::add::overlay::{Overlay, PREFIX};
use otelconfig::add::secret;
use otelconfig::add::telemetry::hides_counts;
use otelconfig::family::Role;
use otelconfig::read::redact::literal_secrets;
use partition::control::overlays::leak_tests_to_store;
use partition::control::overlays::{authored_hash, secrets_of, uses};
use partition::control::tenants::{self, tenants_of};
use partition::control::{Documents, is_draft, role, role_to_store};
use partition::control::{policy_to_store, settings_to_store, variables};
use partition::ledger::{now_ms, table};
use partition::merged_config;
use primitives::digest::Digest;
use proto::api::{self, FindingKind};
use proto::store::{self, OverlayUse, RevisionState, TenantVersion};
use state::ledger::unchanged;

use super::{checks, defaults, secrets};

/// In a family with tenants, how far back a revision with the same content is looked for.
const COMPARED_MAX: u64 = 16;

/// The overlays, the secrets and the tenants of a composed revision.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct Uses {
    overlays: Vec<OverlayUse>,
    secrets: Vec<OverlayUse>,
    tenants: Vec<TenantVersion>,
}

impl Uses {
    pub(crate) fn of(revision: &store::Revision) -> Self {
        Uses {
            overlays: uses(revision).to_vec(),
            secrets: secrets_of(revision).to_vec(),
            tenants: tenants_of(revision).to_vec(),
        }
    }

    fn composition(self, authored_hash: &[u8], original: u64) -> store::Composition {
        store::Composition {
            authored_hash: authored_hash.to_vec(),
            original,
            overlays: self.overlays,
            secrets: self.secrets,
            tenants: self.tenants,
        }
    }
}

/// The overlays that the family's next revision must have, by name. `roles` are those of that revision.
fn required(documents: &Documents, family: &str, owner: &str, roles: &[Role]) -> Vec<OverlayUse> {
    if let Some(stable) = documents.stable_revision(family) {
        return uses(stable).to_vec();
    }
    let selecting = documents
        .stable_overlays()
        .filter(|(_, it)| it.selects(family, owner));
    selecting
        .map(|(version, it)| use_of(&it, version, roles))
        .collect()
}

/// A family without a stable revision gets the stable overlays, and any family the current version of a secret that is new to
/// it. So those must not change while its rollout starts.
pub(crate) fn stable_overlays_unchanged(
    documents: &Documents,
    revision: &store::Revision,
) -> Vec<store::Write> {
    let is_new = documents.stable_revision(&revision.family).is_none();
    let overlays = documents.overlays.iter().filter(|_| is_new);
    let new_secrets = secrets_of(revision)
        .iter()
        .filter(|it| documents.adopted(&revision.family, &it.name) == 0);
    let heads =
        overlays.chain(new_secrets.filter_map(|it| documents.secrets.get_key_value(&it.name)));
    heads
        .map(|(name, it)| unchanged(table::OVERLAY, name.as_str(), it.version))
        .collect()
}

/// Roles are exempted by name, and only here, so a role that a team adds or renames later gets the overlay.
fn use_of(overlay: &Overlay, version: u64, roles: &[Role]) -> OverlayUse {
    OverlayUse {
        name: overlay.name.clone(),
        version,
        exempt_roles: exempt_roles(overlay, roles),
    }
}

/// A manifest with the defaults and the overlays that its family must have, and the record of them. The record is `None`
/// if nothing was added.
pub fn compose_spec(
    documents: &Documents,
    spec: &FamilySpec,
) -> Result<(FamilySpec, Option<store::Composition>), ComposeError> {
    add_overlays(documents, spec, &defaults::of_manifest(documents, spec))
}

/// As [`compose_spec`] without the defaults, since a baseline leaves the collector to its local files.
pub(super) fn compose_baseline(
    documents: &Documents,
    spec: &FamilySpec,
) -> Result<(FamilySpec, Option<store::Composition>), ComposeError> {
    add_overlays(documents, spec, spec)
}

fn add_overlays(
    documents: &Documents,
    authored: &FamilySpec,
    spec: &FamilySpec,
) -> Result<(FamilySpec, Option<store::Composition>), ComposeError> {
    let stable = documents.stable_revision(&spec.name);
    let tenants = stable.map(tenants_of).unwrap_or_default();
    let uses = Uses {
        tenants: tenants.to_vec(),
        overlays: required(documents, &spec.name, &spec.owner, &spec.roles),
        secrets: secrets::versions(
            documents,
            stable,
            (&spec.roles, tenants),
            spec.variables.as_ref(),
        ),
    };
    let composed = composed(documents, spec, &uses, None)?;

    let is_extended = uses != Uses::default()
        || spec.roles != authored.roles
        || spec.roles.iter().any(|it| it.tenants.is_some());
    let composition = is_extended.then(|| uses.composition(authored.revision_hash().as_bytes(), 0));
    Ok((composed, composition))
}

/// `unstored` stands for the overlay of its name, whichever version `overlays` gives.
fn composed(
    documents: &Documents,
    spec: &FamilySpec,
    uses: &Uses,
    unstored: Option<&Overlay>,
) -> Result<FamilySpec, ComposeError> {
    let load = |used: &OverlayUse| {
        let unstored = unstored.filter(|it| it.name == used.name).cloned();
        unstored.or_else(|| documents.overlay(&used.name, used.version))
    };
    let loaded: Vec<_> = (uses.overlays)
        .iter()
        .filter_map(|it| Some((load(it)?, &it.exempt_roles)))
        .collect();
    let loaded: Vec<_> = loaded
        .iter()
        .map(|(overlay, exempt)| (overlay, exempt.as_slice()))
        .collect();

    let mut roles = manifest::compose_with_tenants(
        &spec.name,
        &spec.roles,
        &loaded,
        &tenants::steps(&uses.tenants),
    )?;
    if !defaults::are_supported(documents) {
        roles.iter_mut().for_each(|it| it.extras.0.clear());
    }
    let mut composed = FamilySpec {
        roles,
        ..spec.clone()
    };
    secrets::mark(documents, &mut composed, &uses.secrets);
    Ok(composed)
}

/// The revision hash of a composed manifest. Without overlays it is that of the manifest.
pub fn hash(composed: &FamilySpec, overlays: &[OverlayUse]) -> Digest {
    let own = composed.revision_hash();
    if overlays.is_empty() {
        return own;
    }
    let text =
        |it: &OverlayUse| format!("{} {} {}\n", it.name, it.version, it.exempt_roles.join(" "));
    let overlays: String = overlays.iter().map(text).collect();
    Digest::of(
        "muster.revision.composed.v1",
        &[own.as_bytes(), overlays.as_bytes()],
    )
}

/// What a rollout of this revision delivers: itself, or its content with the overlays and defaults that its family has now.
/// The result may not be stored yet.
pub fn deliverable(
    documents: &Documents,
    revision: &store::Revision,
) -> Result<store::Revision, ComposeError> {
    let stable = documents.stable_revision(&revision.family);
    let present = stable.map(defaults::having).unwrap_or_default();
    with_defaults_in(
        documents,
        revision,
        &(&defaults::lacking(revision) & &present),
        None,
    )
}

/// As [`deliverable`], with the defaults in every role.
pub fn with_all_defaults(
    documents: &Documents,
    revision: &store::Revision,
) -> Result<store::Revision, ComposeError> {
    with_defaults_in(documents, revision, &defaults::lacking(revision), None)
}

/// As [`deliverable`], but with these tenants in place of those that the family has now.
pub(crate) fn with_tenants(
    documents: &Documents,
    revision: &store::Revision,
    tenants: &[TenantVersion],
) -> Result<store::Revision, ComposeError> {
    with_defaults_in(documents, revision, &BTreeSet::new(), Some(tenants))
}

/// The stable revision as it would be if this were its only tenant and grant, with its overlays or without. It is never stored.
pub(crate) fn with_only_tenant(
    documents: &Documents,
    stable: &store::Revision,
    version: &TenantVersion,
    has_overlays: bool,
) -> Result<(FamilySpec, store::Composition), ComposeError> {
    let family = documents
        .families
        .get(&stable.family)
        .map(|doc| doc.value.clone());
    let mut spec = spec_of(&family.unwrap_or_default(), stable);
    spec.roles.retain_mut(|role| {
        role.tenants.as_mut().is_some_and(|it| {
            it.grants.retain(|team, _| *team == version.team);
            !it.grants.is_empty()
        })
    });

    let uses = Uses {
        overlays: if has_overlays {
            uses(stable).to_vec()
        } else {
            vec![]
        },
        secrets: vec![],
        tenants: vec![version.clone()],
    };
    Ok((
        composed(documents, &spec, &uses, None)?,
        uses.composition(authored_hash(stable), 0),
    ))
}

fn with_defaults_in(
    documents: &Documents,
    revision: &store::Revision,
    gains: &BTreeSet<&str>,
    tenants: Option<&[TenantVersion]>,
) -> Result<store::Revision, ComposeError> {
    if revision.overlay.is_some()
        || documents.overlays.is_empty()
            && documents.secrets.is_empty()
            && documents.tenants.is_empty()
            && tenants_of(revision).is_empty()
            && gains.is_empty()
    {
        return Ok(revision.clone());
    }

    let family = documents.families.get(&revision.family);
    let owner = family.map_or("", |it| &it.value.owner);
    let (arriving, roles) = (arriving(documents, &revision.family), roles(revision));
    let held = arriving.or_else(|| documents.stable_revision(&revision.family));
    let tenants = tenants.or(held.map(tenants_of)).unwrap_or_default();
    let uses = Uses {
        tenants: tenants.to_vec(),
        overlays: match arriving {
            Some(composed) => uses(composed).to_vec(),
            None => required(documents, &revision.family, owner, &roles),
        },
        secrets: secrets::versions(
            documents,
            held,
            (&roles, tenants),
            variables::of(revision).as_ref(),
        ),
    };
    with_overlays(documents, revision, uses, None, gains)
}

/// What a pin at this revision delivers: its own overlays, but the secrets that its family has now. The result may not be
/// stored yet.
pub(crate) fn with_current_secrets(
    documents: &Documents,
    revision: &store::Revision,
) -> Result<store::Revision, ComposeError> {
    let held = documents.stable_revision(&revision.family);
    let uses = Uses {
        secrets: secrets::versions(
            documents,
            held,
            (&roles(revision), tenants_of(revision)),
            variables::of(revision).as_ref(),
        ),
        ..Uses::of(revision)
    };
    match uses == Uses::of(revision) {
        true => Ok(revision.clone()),
        false => with_overlays(documents, revision, uses, None, &BTreeSet::new()),
    }
}

/// The revision that an overlay's rollout is delivering to this family. The family's own rollout can only start after it.
fn arriving<'d>(documents: &'d Documents, family: &str) -> Option<&'d store::Revision> {
    let mut open = documents.rollouts.matching(family, |it| it.is_open());
    let child = open.find(|it| !it.value.parent.is_empty() && it.value.roll_back.is_none())?;
    Some(&documents.revision(family, child.value.to)?.value)
}

/// A revision that agents run with another version of one overlay or secret, or without that overlay. The result may not be stored yet.
pub fn with_version(
    documents: &Documents,
    stable: &store::Revision,
    name: &str,
    version: Option<(u64, &Overlay)>,
) -> Result<store::Revision, ComposeError> {
    let mut next = Uses::of(stable);
    if secret::is_qualified(name) {
        let used = next.secrets.iter_mut().find(|it| it.name == name);
        used.zip(version)
            .into_iter()
            .for_each(|(it, (number, _))| it.version = number);
        return with_overlays(documents, stable, next, None, &BTreeSet::new());
    }

    let name = name.strip_prefix(PREFIX).unwrap_or(name);
    let overlays = &mut next.overlays;
    overlays.retain(|it| it.name != name);
    overlays.extend(version.map(|(number, overlay)| {
        let mut next = use_of(overlay, number, &roles(stable));
        // A renamed role keeps the overlay, unless this version drops one of the selected roles.
        if let Some(used) = uses(stable).iter().find(|it| it.name == name)
            && documents
                .overlay_spec(name, used.version)
                .is_some_and(|it| {
                    it.roles.iter().all(|role| overlay.selects_role(role)) && !it.roles.is_empty()
                })
        {
            next.exempt_roles
                .retain(|it| used.exempt_roles.contains(it));
        }
        next
    }));

    overlays.sort_by(|a, b| a.name.cmp(&b.name));
    with_overlays(
        documents,
        stable,
        next,
        version.map(|(_, overlay)| overlay),
        &BTreeSet::new(),
    )
}

/// The roles of `gains` also get the defaults.
fn with_overlays(
    documents: &Documents,
    revision: &store::Revision,
    uses: Uses,
    unstored: Option<&Overlay>,
    gains: &BTreeSet<&str>,
) -> Result<store::Revision, ComposeError> {
    let name = &revision.family;
    let original = documents.original(revision);
    // Every rollout for tenants adds a revision, and each is read from disk here.
    let oldest = documents.stable_number(name).saturating_sub(COMPARED_MAX);
    let mut stored = documents.revisions.matching(name, |it| {
        it.original == original.number
            && (it.number >= oldest || it.number == revision.number || uses.tenants.is_empty())
    });
    let with_defaults = &defaults::having(revision) | gains;
    let is_same =
        |it: &store::Revision| Uses::of(it) == uses && defaults::having(it) == with_defaults;
    if let Some(same) = stored.find(|it| is_same(&it.value)) {
        return Ok(store::Revision::clone(&same.value));
    }
    drop(stored);

    let family = documents.families.get(name).map(|doc| doc.value.clone());
    let spec = spec_of(&family.unwrap_or_default(), original);
    let spec = defaults::of_revision(documents, spec, revision, gains);
    let composed = composed(documents, &spec, &uses, unstored)?;

    let state = match is_draft(original) {
        true => RevisionState::Draft,
        false => RevisionState::Validated,
    };
    Ok(store::Revision {
        number: documents
            .revisions
            .summaries(name)
            .next_back()
            .map_or(0, |it| it.number)
            + 1,
        hash: hash(&composed, &uses.overlays).as_bytes().to_vec(),
        roles: composed.roles.iter().map(role_to_store).collect(),
        created_ms: now_ms(),
        state: state.into(),
        given: vec![],
        composition: Some(uses.composition(authored_hash(original), original.number)),
        ..original.clone()
    })
}

/// An error if these roles would escape an overlay that the family's stable revision has.
pub(crate) fn escape(documents: &Documents, family: &str, next: &[Role]) -> Option<api::Finding> {
    let stable = documents.stable_revision(family)?;
    // A detour through the baseline must not hide that a pipeline was renamed.
    let left = documents.numbered(family, stable.baseline_of);
    let left = left.map(|it| store::Revision {
        roles: it.roles.clone(),
        ..stable.clone()
    });
    let stable = left.as_ref().unwrap_or(stable);
    lost_pipeline(documents, stable, next).or_else(|| lost_counts(documents, stable, next))
}

/// Without counts, the `leaks` check would pass as not verified, whatever else the revision does.
fn lost_counts(
    documents: &Documents,
    stable: &store::Revision,
    next: &[Role],
) -> Option<api::Finding> {
    let hides = |role: &Role| hides_counts(&merged_config(&role.config)?);
    documents.masking(stable).into_iter().find_map(|(used, _)| {
        let mut counted = next
            .iter()
            .filter(|it| !used.exempt_roles.contains(&it.name));
        counted.find_map(|role| {
            let path = hides(role)?;
            let did_before = roles(stable)
                .iter()
                .any(|it| it.name == role.name && hides(it).is_some());
            let message = format!(
                "{path} would keep the counts of overlay {} from Muster: remove or narrow it",
                used.name
            );
            (!did_before).then(|| checks::error(FindingKind::Overlay, &role.name, message))
        })
    })
}

fn lost_pipeline(
    documents: &Documents,
    stable: &store::Revision,
    next: &[Role],
) -> Option<api::Finding> {
    let mut overlays = documents.overlays_of(stable);
    overlays.retain(|(_, it)| {
        it.insert
            .iter()
            .flat_map(|it| &it.pipelines)
            .any(|id| id.contains('/'))
    });

    let merged = |role: &Role| merged_config(&role.config).unwrap_or_default();
    for (used, overlay) in overlays {
        for old in roles(stable)
            .iter()
            .filter(|it| !used.exempt_roles.contains(&it.name))
        {
            // The agents of a renamed role could be in any of the new ones.
            let is_kept = next.iter().any(|it| it.name == old.name);
            let after: Vec<_> = next
                .iter()
                .filter(|it| !is_kept || it.name == old.name)
                .map(merged)
                .collect();
            if let Some(pipeline) = overlay.lost_pipeline(&merged(old), &Vec::from_iter(&after)) {
                let message = format!(
                    "renaming or removing pipeline {pipeline} would take overlay {} out of it: keep the name, or have the \
                     overlay changed first",
                    overlay.name
                );
                return Some(checks::error(FindingKind::Overlay, &old.name, message));
            }
        }
    }
    None
}

/// An overlay with literal secrets that a family without a stable revision would get because of its name alone, and that no
/// family of its team has. A team could otherwise have the secrets sent to its agents by choosing that name.
pub fn secret_by_name(documents: &Documents, family: &str, owner: &str) -> Option<String> {
    if documents.stable_revision(family).is_some() {
        return None;
    }
    let heads = documents.overlays.values().map(|it| &it.value);
    let versions = heads.flat_map(|head| {
        let numbers = [head.stable, head.target, head.latest].into_iter();
        numbers.filter_map(|number| documents.overlay(&head.name, number))
    });

    let has_secrets = |overlay: &Overlay| {
        proto::yaml::parse(&overlay.config).is_ok_and(|it| !literal_secrets(&it).is_empty())
    };
    let team_has = |overlay: &Overlay| {
        let mut families = documents.families.values().map(|it| &it.value);
        families.any(|it| it.owner == owner && documents.adopted(&it.name, &overlay.name) != 0)
    };
    let mut selecting = versions.filter(|it| it.selects_by_name() && it.selects(family, owner));
    let found = selecting.find(|it| !team_has(it) && has_secrets(it));
    found.map(|overlay| overlay.name)
}

pub fn refs(revision: &store::Revision) -> Vec<api::OverlayRef> {
    let view = |it: &OverlayUse| api::OverlayRef {
        name: it.name.clone(),
        version: it.version,
    };
    uses(revision).iter().map(view).collect()
}

pub(crate) fn roles(revision: &store::Revision) -> Vec<Role> {
    revision.roles.iter().filter_map(role).collect()
}

/// The content of a composed manifest as a revision, without number, author or findings.
pub(crate) fn revision_of(
    composed: &FamilySpec,
    composition: Option<store::Composition>,
) -> store::Revision {
    let overlays = composition.as_ref().map_or(&[][..], |it| &it.overlays);
    store::Revision {
        family: composed.name.clone(),
        hash: hash(composed, overlays).as_bytes().to_vec(),
        roles: composed.roles.iter().map(role_to_store).collect(),
        policies: composed.policies.iter().map(policy_to_store).collect(),
        tests: leak_tests_to_store(&composed.tests),
        precedence: composed.precedence,
        owner: composed.owner.clone(),
        approvals: composed.approvals,
        settings: Some(settings_to_store(&composed.settings).unwrap_or_default()),
        composition,
        variables: composed.variables.as_ref().map(variables::to_store),
        ..store::Revision::default()
    }
}
