//! Checks and stores the manifest of a tenant.
//!
//! A team reads only findings about its own steps. Others could quote the platform's config.

use fleet::source::{Change, Kind};
use formats::recipe::tenant::name_steps;
use formats::recipe::{self, Piece};
use manifest::{FamilySpec, Manifest, TenantSpec};
use otelconfig::add::tenant::{PREFIX, in_own_terms, is_mentioned};
use otelconfig::read::model::{self, is_same_type};
use partition::control::Documents;
use partition::control::tenants::latest;
use partition::ledger::now_ms;
use partition::runtime::block_in_place;
use primitives::selector::Selector;
use primitives::wording::plural;
use proto::api::{ApplyRequest, Finding, FindingKind};
use proto::store::{self, TenantVersion};

use super::objects;
use super::outcome::{Findings, Outcome};
use super::transaction::Transaction;
use crate::context::Context;
use crate::documents::refusals::Invalid;
use crate::revisions::compose::{revision_of, with_only_tenant};
use crate::revisions::{checks, leak_tests, secrets};
use crate::survey::vocabulary::{self, Builds};

/// Besides those that are live or that an undo needs.
const VERSIONS_MAX: usize = 10;

/// The ID of a step's component must fit into the 128 bytes that a gateway reads.
const NAMES_BYTES_MAX: usize = 80;

/// Names the steps of each tenant, and runs the recipes of those that have changed.
pub(super) fn compile(
    cx: &Context,
    documents: &Documents,
    manifests: &mut [Manifest],
) -> Result<(), Invalid> {
    let mut errors = Vec::new();
    for manifest in manifests {
        if let Manifest::Tenant(spec) = manifest {
            name_steps(&mut spec.steps);
        }
        let is_changed = is_changed(documents, manifest);
        if let (Manifest::Tenant(spec), true) = (manifest, is_changed) {
            match compiled(cx, documents, spec) {
                Ok(steps) => spec.steps = steps,
                Err((path, why)) => errors.push(Finding {
                    object: format!("{PREFIX}{}", spec.name),
                    path,
                    ..checks::error(
                        FindingKind::Manifest,
                        "",
                        format!("tenant {}: {why}", spec.name),
                    )
                }),
            }
        }
    }
    errors
        .is_empty()
        .then_some(())
        .ok_or(Invalid::Manifests(errors))
}

fn is_changed(documents: &Documents, manifest: &Manifest) -> bool {
    let stored = || objects::manifest_of(documents, &objects::object_of(manifest));
    matches!(manifest, Manifest::Tenant(_))
        && stored().is_none_or(|it| objects::content(&it) != objects::content(manifest))
}

/// An error has the field that it is about.
fn compiled(
    cx: &Context,
    documents: &Documents,
    spec: &TenantSpec,
) -> Result<Vec<store::TenantStep>, (String, String)> {
    let TenantSpec {
        team,
        family,
        steps,
        ..
    } = spec;
    let grant = documents.grant(family, team).ok_or_else(|| {
        let why = format!("family {family} grants nothing to team {team}: ask its owner to add the team to `tenants.grants`, and to roll that out");
        ("spec.family".to_owned(), why)
    })?;

    let roles = documents
        .stable_revision(family)
        .into_iter()
        .flat_map(|it| &it.roles);
    let granting = roles.filter(|it| {
        it.tenants
            .as_ref()
            .is_some_and(|it| it.grants.contains_key(team))
    });
    let builds = Vec::from_iter(
        granting.map(|it| vocabulary::builds(cx, &Selector::from_stored(&it.selector), None)),
    );

    let adapt = |piece: &mut Piece| match team.len() + piece.name.len() {
        ..=NAMES_BYTES_MAX => builds.iter().try_for_each(|it| fit(piece, it)),
        _ => Err("its name is too long".to_owned()),
    };
    let compiled = recipe::tenant::compile(steps, Some(&grant), adapt);
    compiled.map_err(|(at, why)| {
        (
            format!("spec.steps[{at}]"),
            format!("step {} ({}): {why}", at + 1, steps[at].recipe),
        )
    })
}

/// An agent that lacked one component of one tenant would get no team's changes any more.
fn fit(piece: &mut Piece, builds: &Builds) -> Result<(), String> {
    for (kind, name) in piece.types() {
        let known = builds
            .types
            .iter()
            .filter(|((of, it), _)| *of == kind && is_same_type(kind, it, &name));
        let lacking = builds
            .reporting
            .saturating_sub(known.map(|(_, agents)| agents).sum());
        let count = |name: &str| {
            builds
                .types
                .get(&(kind, name.to_owned()))
                .copied()
                .unwrap_or(0)
        };
        let older = name.replace('_', "");

        if lacking > 0 && piece.optional_types().contains(&name) {
            piece.leave_out(&name);
        } else if lacking > 0 {
            return Err(format!(
                "the {kind} {name} is missing on {}: ask the platform team for a collector that has it",
                plural(lacking, "agent")
            ));
        } else if count(&name) < builds.reporting && count(&older) > 0 {
            piece.use_older_name(kind, &older);
        }
    }
    Ok(())
}

fn version(spec: &TenantSpec) -> TenantVersion {
    TenantVersion {
        team: spec.team.clone(),
        steps: spec.steps.clone(),
        ..TenantVersion::default()
    }
}

/// Checks each changed tenant alone in its family. Returns the findings by `tenant/NAME`, and what a collector should validate.
pub(super) async fn test(cx: &Context, manifests: &[Manifest]) -> (Findings, Vec<FamilySpec>) {
    let (mut all, mut trials) = (Findings::new(), Vec::new());
    for manifest in manifests {
        let Manifest::Tenant(spec) = manifest else {
            continue;
        };
        let documents = &cx.control.shared();
        let Some(stable) = documents
            .stable_revision(&spec.family)
            .filter(|_| is_changed(documents, manifest))
        else {
            continue;
        };

        let compose = |has_overlays| {
            block_in_place(|| with_only_tenant(documents, stable, &version(spec), has_overlays))
        };
        let (Ok((family, composition)), Ok((trial, _))) = (compose(true), compose(false)) else {
            continue;
        };
        let mut findings = block_in_place(|| {
            let mut findings = manifest::checks::by_itself(&family);
            findings.extend(checks::fleet_policies(
                cx,
                documents,
                &family.name,
                &family.roles,
                family.variables.as_ref(),
            ));
            findings.extend(unrouted(spec, &trial));
            findings
        });
        if spec.steps.iter().any(|it| it.recipe == "otlp-backend") {
            let results =
                leak_tests::run(cx, documents, &revision_of(&family, Some(composition))).await;
            findings.extend(leak_tests::findings(documents, &results));
        }

        let name = format!("{PREFIX}{}", spec.name);
        all.insert(name.clone(), findings);
        trials.extend(cx.tester.is_some().then_some(FamilySpec { name, ..trial }));
    }
    (all, trials)
}

/// An error for each step that no record would pass.
fn unrouted<'a>(
    spec: &'a TenantSpec,
    composed: &'a FamilySpec,
) -> impl Iterator<Item = Finding> + 'a {
    spec.steps.iter().filter_map(move |stored| {
        let step = proto::tenant_step(stored);
        let id = model::Kind::STAGES.into_iter().find_map(|kind| step.ids(&spec.team, kind).next())?;
        let is_used = composed.roles.iter().flat_map(|it| it.config.values()).any(|it| it.body.contains(&id));

        let signals = if step.is_source() { "logs".to_owned() } else { step.signals.join(" or ") };
        let message = format!("{id} would get no records, because the family routes no {signals} to the team: ask the platform team");
        (!is_used).then(|| checks::error(FindingKind::Manifest, "", message))
    })
}

/// Why a changed tenant cannot be stored.
pub(super) fn errors(
    documents: &Documents,
    spec: &TenantSpec,
    sent: &[Manifest],
    slow: &Findings,
) -> Vec<String> {
    let TenantSpec {
        name, team, family, ..
    } = spec;
    let found = slow.get(&format!("{PREFIX}{name}")).into_iter().flatten();
    let own = found.filter(|it| checks::is_error(it) && is_mentioned(team, &it.message));
    let mut errors = Vec::from_iter(own.map(|it| in_own_terms(team, &it.message)));
    errors.extend(secrets::tenant_refusal(documents, &version(spec)));

    // It equalled the stored version when its recipes would have been run.
    if spec.steps.iter().any(|it| it.config.is_empty()) {
        errors.push("it has changed meanwhile: apply it again".to_owned());
    }

    let in_use = documents
        .tenants
        .values()
        .map(|it| &*it.value)
        .filter(|it| !it.deleted || documents.live_version(it).is_some());
    let of_request = sent.iter().filter_map(|it| match it {
        Manifest::Tenant(it) => Some((&it.name, &it.team, &it.family)),
        _ => None,
    });
    for other in in_use
        .map(|it| (&it.name, &it.team, &it.family))
        .chain(of_request)
    {
        match (other.0 == name, (other.1, other.2) == (team, family)) {
            (true, false) => errors.push(
                "its name is taken by a tenant of another team or family: choose another"
                    .to_owned(),
            ),
            (false, true) => errors.push(format!(
                "team {team} already has the tenant {} in family {family}: change that one",
                other.0
            )),
            _ => {}
        }
    }

    errors.dedup();
    errors
        .into_iter()
        .map(|it| format!("tenant {name}: {it}"))
        .collect()
}

/// Stores a new version, which is not rolled out until it is started.
pub(super) fn stage(
    tx: &mut Transaction<'_>,
    request: &ApplyRequest,
    spec: &TenantSpec,
    change: Change,
    outcome: &mut Outcome,
) {
    let documents = tx.documents;
    let is_same_grant = |it: &&store::Tenant| (&it.team, &it.family) == (&spec.team, &spec.family);
    let earlier = documents
        .tenants
        .values()
        .map(|it| &*it.value)
        .find(is_same_grant);
    let mut tenant = earlier.cloned().unwrap_or_default();
    outcome.revision = latest(&tenant) + u64::from(change != Change::Keep);
    if change == Change::Keep {
        return;
    }

    // A grant has one document, so its versions go on under a new name.
    earlier
        .filter(|it| it.name != spec.name)
        .into_iter()
        .for_each(|it| tx.delete(it));
    let live = documents.live_version(&tenant).map(|it| it.number);
    let needed = tenant
        .request
        .iter()
        .flat_map(|it| [it.version, it.replaces])
        .chain(live);
    let needed = Vec::from_iter(needed);
    tenant.versions.retain(|it| {
        it.number + VERSIONS_MAX as u64 > outcome.revision || needed.contains(&it.number)
    });
    tenant.versions.push(TenantVersion {
        number: outcome.revision,
        author: tx.actor.to_owned(),
        created_ms: now_ms(),
        note: request.note.clone(),
        ..version(spec)
    });

    tx.put(&store::Tenant {
        name: spec.name.clone(),
        team: spec.team.clone(),
        family: spec.family.clone(),
        source: request.source.clone(),
        deleted: false,
        ..tenant
    });
    if change == Change::Update {
        "new revision".clone_into(&mut outcome.change);
    }
    let steps = Vec::from_iter(
        spec.steps
            .iter()
            .map(|it| format!("{} ({})", it.name, it.recipe)),
    );
    let detail = format!(
        "{}: version {} in family {}, with the steps [{}]",
        outcome.change,
        outcome.revision,
        spec.family,
        steps.join(", ")
    );
    objects::audit(tx, &Kind::Tenant.named(&spec.name), "apply", detail);
}
