//! Stores overlays and fleet-wide policies, and skips families in an overlay's rollout.

use std::collections::BTreeMap;

use manifest::{FamilySpec, Manifest};
use otelconfig::add::overlay::stages::Status;
use otelconfig::add::overlay::{Overlay, qualified};
use otelconfig::add::sensitive::masks;
use otelconfig::family::Role;
use otelconfig::judge::exception::Exception;
use otelconfig::judge::policy::FleetPolicy;
use partition::control::Documents;
use partition::control::overlays::{fleet_policy_to_store, overlay_to_store, version_in};
use partition::ledger::{now_ms, once};
use proto::api::{ApplyRequest, FindingKind, SkipFamiliesRequest, StartRolloutRequest};
use proto::store::{self, OverlayFamily, RevisionState};

use super::error::Result;
use super::outcome::{Findings, Outcome};
use super::transaction::{Transaction, commit};
use crate::context::Context;
use crate::documents::lookup;
use crate::documents::refusals::{Invalid, NotFound, Refused};
use crate::preview::Preview;
use crate::revisions::checks;
use crate::revisions::compose::with_version;
use crate::revisions::overlay_progress::{ParentProgress, listed};

/// The stable revisions of the selected families, except those for which only the exceptions would change.
fn affected<'d>(
    documents: &'d Documents,
    overlay: &'d Overlay,
) -> impl Iterator<Item = &'d store::Revision> {
    let selected = documents
        .families
        .keys()
        .filter(|name| documents.selects(overlay, name));
    let mut differs = BTreeMap::new();
    selected
        .filter_map(|name| documents.stable_revision(name))
        .filter(move |stable| {
            *differs
                .entry(version_in(stable, &overlay.name))
                .or_insert_with_key(|version| {
                    let exceptions = overlay.exceptions.clone();
                    documents.overlay(&overlay.name, *version).is_none_or(|it| {
                        Overlay {
                            exceptions,
                            tolerance_ppm: overlay.tolerance_ppm,
                            may_drop: overlay.may_drop.clone(),
                            ..it
                        } != *overlay
                    })
                })
        })
}

/// One line for each selected family into whose stable revision the overlay cannot be composed.
pub(super) fn errors(documents: &Documents, overlay: &Overlay) -> Vec<String> {
    let compose = |it| with_version(documents, it, &overlay.name, Some((u64::MAX, overlay))).err();
    let line = |error: manifest::ComposeError| {
        format!(
            "{error}. To leave the family out, add `{}` to spec.exclude",
            error.family
        )
    };
    affected(documents, overlay)
        .filter_map(compose)
        .map(line)
        .collect()
}

/// Stand-in families with which the real collectors validate the components of each changed overlay. Otherwise a typing
/// error would reach the teams' revisions, where they cannot fix it.
pub(super) fn trials(documents: &Documents, manifests: &[Manifest]) -> Vec<FamilySpec> {
    let overlays = manifests.iter().filter_map(|manifest| match manifest {
        Manifest::Overlay { spec, .. } => Some(&**spec),
        _ => None,
    });
    let is_changed = |overlay: &&Overlay| {
        let stored = documents.revision(&qualified(&overlay.name), 0);
        stored.is_none_or(|it| it.value.hash != overlay.hash().as_bytes())
    };
    let trial = |overlay: &Overlay| {
        let composed = affected(documents, overlay).filter_map(|it| {
            with_version(documents, it, &overlay.name, Some((u64::MAX, overlay))).ok()
        });
        let stand_ins = |revision: store::Revision| {
            let stand_in = move |role: Role| {
                Some(Role {
                    name: format!("{}/{}", revision.family, role.name),
                    config: manifest::trial_config(
                        &*overlay.for_family(&revision.family).ok()?,
                        &role.config,
                    )?,
                    baseline: Default::default(),
                    addons: vec![],
                    extras: Default::default(),
                    ..role
                })
            };
            let roles: Vec<_> = revision
                .roles
                .iter()
                .filter_map(partition::control::role)
                .collect();
            roles.into_iter().filter_map(stand_in)
        };
        FamilySpec {
            name: qualified(&overlay.name),
            roles: composed.flat_map(stand_ins).collect(),
            ..manifest::spec_of(&Default::default(), &Default::default())
        }
    };
    overlays.filter(is_changed).map(trial).collect()
}

/// The first refusal among the results of [`trials`]. The others usually repeat it.
pub(super) fn refusals(overlay: &Overlay, findings: &Findings) -> Option<String> {
    let mut found = findings.get(&qualified(&overlay.name))?.iter();
    let refusal = found.find(|it| checks::is_error(it))?;
    let (family, role) = refusal.role.split_once('/')?;
    Some(format!(
        "overlay {} does not run in family {family}, role {role}: {}",
        overlay.name, refusal.message
    ))
}

/// Stores a changed overlay. `outcome` gets its version.
pub(super) fn stage(
    tx: &mut Transaction<'_>,
    request: &ApplyRequest,
    (owner, overlay): (&str, &Overlay),
    audited_changes: &str,
    outcome: &mut Outcome,
) {
    let name = qualified(&overlay.name);
    let stored = tx
        .documents
        .overlays
        .get(&name)
        .map(|doc| store::Family::clone(&doc.value));
    let mut head = stored.unwrap_or_else(|| store::Family {
        name,
        created_ms: now_ms(),
        ..store::Family::default()
    });
    let is_same = tx
        .documents
        .overlay(&head.name, head.latest)
        .is_some_and(|it| it == *overlay);
    if !is_same {
        add_version(tx, &mut head, overlay, (&request.note, &request.commit));
        outcome.findings = unmatched(tx.documents, overlay);
    }
    outcome
        .findings
        .extend(crate::preview::overlay::fit::outdated(overlay));
    outcome.revision = head.latest;
    if outcome.change == "unchanged" {
        return;
    }
    if !is_same && outcome.change == "changed" {
        outcome.change = "new revision".to_owned();
    }
    (head.owner, head.source) = (owner.to_owned(), request.source.clone());
    let detail = format!(
        "{}: version {} ({}){audited_changes}",
        outcome.change,
        head.latest,
        overlay.hash()
    );
    tx.save(&head, "overlay.apply", detail);
}

/// Warns of names that are probably mistyped.
fn unmatched(documents: &Documents, overlay: &Overlay) -> Vec<proto::api::Finding> {
    let selects_none = |glob: &&String| {
        let alone = Overlay {
            families: vec![(*glob).clone()],
            ..Overlay::default()
        };
        !documents
            .families
            .keys()
            .any(|name| alone.selects(name, ""))
    };
    let globs = overlay.families.iter().filter(selects_none);
    let globs = globs.map(|it| format!("spec.families has `{it}`, which matches no family"));
    let native = overlay
        .sensitive
        .iter()
        .filter(|it| !it.is_stock())
        .flat_map(|it| &it.rules.native)
        .filter(selects_none);
    let native =
        native.map(|it| format!("spec.sensitive.native has `{it}`, which matches no family"));
    let unknown = overlay
        .exclude
        .iter()
        .filter(|it| !documents.families.contains_key(*it));
    let unknown = unknown.map(|it| format!("spec.exclude has `{it}`, which is not a family"));
    let is_owner = |name: &&String| {
        documents
            .families
            .values()
            .any(|it| it.value.owner == **name)
    };
    let owners = overlay.owners.iter().filter(|name| !is_owner(name));
    let owners = owners.map(|it| format!("spec.owners has `{it}`, which owns no family"));
    let is_idle = |it: &&Exception| {
        !it.is_live(now_ms())
            || !it.family.is_empty() && !documents.families.contains_key(&it.family)
    };
    let idle = overlay.exceptions.iter().filter(is_idle);
    let idle = idle.map(|it| {
        let why = if it.is_live(now_ms()) {
            "names no family"
        } else {
            "has ended"
        };
        format!("the exception for {} {why}", it.subject())
    });
    globs
        .chain(native)
        .chain(crate::preview::overlay::fit::masked_earlier(
            documents, overlay,
        ))
        .chain(unknown)
        .chain(idle)
        .chain(owners)
        .map(|it| checks::warning(FindingKind::Overlay, "", it))
        .collect()
}

fn add_version(
    tx: &mut Transaction<'_>,
    head: &mut store::Family,
    overlay: &Overlay,
    (note, commit): (&str, &str),
) {
    head.latest += 1;
    tx.put(&store::Revision {
        number: head.latest,
        author: tx.actor.to_owned(),
        created_ms: now_ms(),
        note: note.to_owned(),
        commit: commit.to_owned(),
        state: RevisionState::Validated.into(),
        ..overlay_to_store(overlay)
    });
}

/// Stores the version that selects no family. Families keep the overlay until that version is rolled out.
pub(super) fn remove(tx: &mut Transaction<'_>, name: &str) {
    let documents = tx.documents;
    let mut head = store::Family::clone(&documents.overlays[&qualified(name)].value);
    let removal = Overlay {
        name: name.to_owned(),
        ..Overlay::default()
    };
    add_version(tx, &mut head, &removal, ("removes the overlay", ""));
    head.source.clear();
    tx.put(&head);
}

/// Every family would violate a rule whose pattern is mistyped.
pub(super) fn unknown_patterns(
    documents: &Documents,
    policy: &FleetPolicy,
) -> Vec<proto::api::Finding> {
    let is_known = |name: &str| {
        let mut overlays = documents
            .stable_overlays()
            .filter_map(|(_, it)| it.sensitive);
        masks::is_built_in(name) || overlays.any(|it| it.names().any(|it| it == name))
    };
    let unknown = policy
        .rules
        .iter()
        .filter_map(|it| it.rule.mask())
        .filter(|(_, name)| !is_known(name));
    let warning = |(_, name)| {
        let message = format!(
            "no overlay in use has the pattern `{name}`; the built-in ones are {}",
            otelconfig::add::sensitive::built_in_names().join(", ")
        );
        checks::warning(FindingKind::Policy, "", message)
    };
    unknown.map(warning).collect()
}

pub(super) fn stage_policy(
    tx: &mut Transaction<'_>,
    request: &ApplyRequest,
    policy: &FleetPolicy,
    detail: String,
) {
    let stored = store::FleetPolicy {
        source: request.source.clone(),
        ..fleet_policy_to_store(policy)
    };
    tx.save(&stored, "policy.apply", detail);
}

/// The families of a new parent. `None` for the rollout of a family.
pub(super) fn progress_at_start(
    documents: &Documents,
    request: &StartRolloutRequest,
    preview: &Preview,
    actor: &str,
) -> Result<Option<store::OverlayProgress>> {
    let (Some(planned), Some(shown)) = (&preview.overlay, &preview.shown.overlay) else {
        return match request.skip_families.is_empty() {
            true => Ok(None),
            false => Err(Invalid::NotOverlay(request.family.clone()).into()),
        };
    };
    let mut families = planned.families.clone();
    if !request.skip_families.is_empty() {
        let reason = Some(&request.reason)
            .filter(|it| !it.is_empty())
            .unwrap_or(&request.break_glass);
        mark_skipped(
            documents,
            &mut families,
            &request.skip_families,
            (actor, reason),
        )?;
    }
    let blocked = shown
        .families
        .iter()
        .filter(|it| !it.blocked.is_empty() && !request.skip_families.contains(&it.family));
    let (excepted, blocked): (Vec<_>, Vec<_>) = blocked.partition(|it| !it.exception.is_empty());
    for it in excepted {
        let (names, reason) = (
            [it.family.clone()],
            format!("accepted exception: {}", it.exception),
        );
        mark_skipped(documents, &mut families, &names, (actor, &reason))?;
    }
    let (names, causes): (Vec<_>, Vec<_>) = blocked
        .into_iter()
        .map(|it| (it.family.clone(), it.blocked.clone()))
        .unzip();
    match names.is_empty() {
        true => Ok(Some(store::OverlayProgress { families })),
        false => Err(Refused::BlockedFamilies(checks::summed(&causes), names).into()),
    }
}

fn mark_skipped(
    documents: &Documents,
    families: &mut [OverlayFamily],
    names: &[String],
    (actor, reason): (&str, &str),
) -> Result<()> {
    Invalid::check_reason("skipping a family", reason)?;
    for name in names {
        lookup::family(documents, name)?;
        let family = families.iter_mut().find(|it| it.family == *name);
        let family = family.ok_or_else(|| NotFound::InOverlay(name.clone()))?;
        (family.skipped_by, family.skip_reason) = (actor.to_owned(), reason.to_owned());
        family.error.clear();
    }
    Ok(())
}

/// The controller then rolls back the children of these families.
pub async fn skip(
    cx: &Context,
    request: &SkipFamiliesRequest,
    actor: &str,
) -> Result<store::Rollout> {
    let key = once("rollout.skip", &request.id, &request.idempotency_key);
    commit(cx, actor, &key, |tx| {
        let stored = lookup::rollout(tx.documents, &request.id)?;
        if stored.overlay.is_none() || request.families.is_empty() {
            return Err(Invalid::NotOverlay(stored.family.clone()).into());
        }
        let progress = ParentProgress::new(tx.documents, stored);
        let mut families = progress.families();
        let is_named = |it: &&OverlayFamily| request.families.contains(&it.family);
        let is_late =
            |it: &&OverlayFamily| !lookup::is_open(stored) || progress.status(it) == Status::Done;
        if let Some(late) = listed(stored).iter().filter(is_named).find(is_late) {
            return Err(Refused::TooLateToSkip(stored.id.clone(), late.family.clone()).into());
        }
        mark_skipped(
            tx.documents,
            &mut families,
            &request.families,
            (actor, &request.reason),
        )?;
        let parent = store::Rollout {
            overlay: Some(store::OverlayProgress { families }),
            ..stored.clone()
        };
        tx.save(
            &parent,
            "rollout.skip",
            format!("{}: {}", request.families.join(", "), request.reason),
        );
        Ok(parent)
    })
    .await
}
