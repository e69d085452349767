//! Validates manifests and drafts. Only new content is validated, so applying a stored object again succeeds and keeps
//! its hash even if the rules or the agents have changed.

use fleet::rollout::{PlanSpec, UNREADABLE};
use manifest::text_diff::{invisible_change, normalized};
use manifest::{FamilySpec, Manifest, spec_of};
use partition::client::{Unreadable, track};
use partition::control::{Documents, is_draft};
use partition::ledger::once;
use partition::runtime::unblock;
use primitives::selector::Selector;
use primitives::wording::plural;
use proto::api::{self, Finding, FindingKind};
use proto::store;

use super::error::Result;
use super::near_misses::NearMisses;
use super::objects;
use super::outcome::Findings;
use super::transaction::{Transaction, commit};
use super::unchecked::take_not_checked;
use crate::context::Context;
use crate::documents::lookup;
use crate::documents::refusals::{Invalid, Refused};
use crate::external_checks;
use crate::revisions::checks;
use crate::revisions::compose::{self, compose_spec, revision_of};
use crate::revisions::{leak_tests, packages};

/// Parses all files, or reports the mistakes in all of them.
pub(super) fn parse(
    documents: &Documents,
    files: &[api::Manifest],
) -> Result<Vec<Manifest>, Invalid> {
    let (mut manifests, mut mistakes) = (Vec::new(), Vec::new());
    for file in files {
        match manifest::parse(&file.path, &file.yaml, &file.files) {
            Ok(found) => manifests.extend(found),
            Err(found) => mistakes.extend(found.into_iter().map(error_of)),
        }
    }
    if !mistakes.is_empty() {
        return Err(Invalid::Manifests(mistakes));
    }
    expand_versions(documents, &mut manifests);
    Ok(manifests)
}

fn error_of(mistake: manifest::Mistake) -> Finding {
    let error = checks::error(mistake.kind(), "", mistake.to_string());
    Finding {
        path: mistake.field,
        file: mistake.path,
        ..error
    }
}

/// Makes version terms match every spelling, except in selectors that the stored object already has.
pub(super) fn expand_versions(documents: &Documents, manifests: &mut [Manifest]) {
    for manifest in manifests {
        let mut stored = objects::manifest_of(documents, &objects::object_of(manifest));
        let known = stored.as_mut().map(selectors).unwrap_or_default();
        for selector in selectors(manifest) {
            if !known.contains(&selector) {
                *selector = selector.with_version_spellings();
            }
        }
    }
}

pub(super) fn selectors(manifest: &mut Manifest) -> Vec<&mut Selector> {
    match manifest {
        Manifest::Budget(_) | Manifest::Overlay { .. } | Manifest::Tenant(_) => vec![],
        Manifest::Policy(policy) => policy
            .rules
            .iter_mut()
            .filter_map(|it| it.only.as_mut())
            .collect(),
        Manifest::Family(family) => {
            let of_roles = family.roles.iter_mut().map(|role| &mut role.selector);
            let of_policies = family.policies.iter_mut().filter_map(|it| it.only.as_mut());
            of_roles.chain(of_policies).collect()
        }
        Manifest::Plan { spec, .. } => {
            let waves = spec.waves.iter_mut();
            waves.filter_map(|it| it.selector.as_mut()).collect()
        }
    }
}

/// One line for each check or wave selector that cannot be evaluated.
pub(super) fn plan_errors(name: &str, plan: &PlanSpec, with_observers: bool) -> Vec<String> {
    let mut errors = Vec::new();
    for (number, wave) in (1..).zip(&plan.waves) {
        let place = format!("plan {name}, wave {number}");
        let checks = wave.gate.checks.iter();
        for spec in checks.filter(|spec| with_observers || !spec.observe) {
            if let Err(why) = external_checks::validate(&spec.check) {
                errors.push(format!("{place}, check {}: {why}", spec.check).replace('\n', " "));
            }
        }
        if let Some(selector) = wave.selector.as_ref().filter(|it| it.is_unreadable()) {
            errors.push(format!("{place}, selector `{selector}`: {UNREADABLE}"));
        }
    }
    errors
}

/// True for a new revision, and for a draft that is applied again.
pub(super) fn is_needed(documents: &Documents, family: &FamilySpec) -> bool {
    objects::same_revision(documents, family).is_none_or(is_draft)
}

/// Warns of configs that differ from the latest revision only in how an editor saved them.
pub(super) fn line_ending_warnings(documents: &Documents, family: &FamilySpec) -> Vec<Finding> {
    let latest = documents.revision(&family.name, 0);
    let files = family
        .roles
        .iter()
        .flat_map(|role| role.config.iter().map(move |file| (role, file)));
    let warnings = files.filter_map(|(role, (name, new))| {
        let old_role = latest?.value.roles.iter().find(|it| it.name == role.name)?;
        let (old, new) = (
            &*partition::control::files::text(old_role.config.get(name)?),
            &new.body,
        );
        let change = invisible_change(old, new).filter(|_| normalized(old) == normalized(new))?;
        let name = family.paths.shown(&role.name, "config", name);
        let message =
            format!("config `{name}`: {change}; a rollout would still send it to every agent");
        Some(Finding {
            file: name.to_owned(),
            ..checks::warning(FindingKind::Syntax, &role.name, message)
        })
    });
    warnings.collect()
}

/// The slow checks: a scan of the agents, then `lint`. The result has an entry for each of the families.
pub(super) async fn against_fleet<F: Future<Output = Findings>>(
    cx: &Context,
    families: Vec<FamilySpec>,
    lint: impl FnOnce(Vec<FamilySpec>) -> F,
) -> Result<Findings> {
    let (shared, documents) = (cx.clone(), cx.control.shared());
    let scan = move || {
        // The caller reports a family that cannot be composed.
        let compose = |it: FamilySpec| compose_spec(&documents, &it).unwrap_or((it, None));
        let (mut findings, mut composed) = (Findings::new(), Vec::new());
        let mut near_misses = NearMisses::new(&shared);
        for family in families {
            // Before composing, since the author cannot change an overlay's components.
            let mistyped = near_misses.of(&family);
            let (family, composition) = compose(family);
            let found = against_agents(&shared, &documents, &family);
            findings.insert(family.name.clone(), [found, mistyped].concat());
            composed.push((family, composition));
        }
        (findings, composed, documents)
    };
    let (mut findings, composed, documents): (Findings, _, _) = unblock(scan).await?;
    let mut families = Vec::new();
    for (family, composition) in composed {
        let found = findings.entry(family.name.clone()).or_default();
        if !found
            .iter()
            .chain(&checks::configs(&family))
            .any(checks::is_error)
        {
            let results = leak_tests::run(cx, &documents, &revision_of(&family, composition)).await;
            found.extend(leak_tests::findings(&documents, &results));
        }
        families.push(family);
    }
    for (family, found) in lint(families).await {
        findings.entry(family).or_default().extend(found);
    }
    Ok(findings)
}

/// The checks that need no agents, of a manifest with the overlays of its family.
pub(super) fn by_itself(documents: &Documents, family: &FamilySpec) -> Vec<Finding> {
    let error = match compose_spec(documents, family) {
        Ok((composed, _)) => {
            let mut findings = manifest::checks::by_itself(&composed);
            if is_needed(documents, family) {
                findings.extend(compose::escape(documents, &family.name, &composed.roles));
            }
            return findings;
        }
        Err(error) => error,
    };
    let mut findings = manifest::checks::by_itself(family);
    // A config that is not valid cannot be composed either. An unchanged manifest is refused only when it is started.
    if !findings.iter().any(checks::is_error) && is_needed(documents, family) {
        findings.push(checks::error(FindingKind::Overlay, "", error.to_string()));
    }
    findings
}

fn against_agents(cx: &Context, documents: &Documents, family: &FamilySpec) -> Vec<Finding> {
    let variables = family.variables.as_ref();
    let (mut findings, missed) = track(|| {
        let census = checks::census(cx, &family.roles, &family.policies);
        let mut findings = checks::overlaps(&family.name, &census);
        findings.extend(checks::conditional(&family.roles, &census, variables));
        findings.extend(packages::forbidden_hosts(
            cx,
            documents,
            &family.name,
            &family.roles,
        ));
        findings.extend(checks::incomplete(cx, &family.roles, variables));
        findings.extend(
            family
                .newly_replacing()
                .filter_map(|it| checks::unchosen(cx, it)),
        );
        findings.extend(checks::fleet_policies(
            cx,
            documents,
            &family.name,
            &family.roles,
            variables,
        ));
        findings
    });
    if !missed.missing.is_empty() {
        let unreadable = Unreadable::of(cx, missed.missing);
        let message = format!("it was not checked against all agents, because {unreadable}");
        findings.push(checks::warning(FindingKind::Agents, "", message));
    }
    findings
}

/// Refuses a revision that can be neither approved nor started.
pub(super) fn check_usable(revision: &store::Revision) -> Result<(), Refused> {
    check_not_rejected(revision)?;
    checks::draft_refusal(revision).map_or(Ok(()), |why| Err(Refused::Draft(why)))
}

pub(super) fn check_not_rejected(revision: &store::Revision) -> Result<(), Refused> {
    match revision.rejected.as_str() {
        "" => Ok(()),
        why => Err(Refused::Rejected(revision.into(), why.to_owned())),
    }
}

/// Validates a draft again. The new findings are stored even if it stays a draft, which is then the error.
pub async fn revalidate<F: Future<Output = Findings>>(
    cx: &Context,
    request: &api::ValidateRevisionRequest,
    actor: &str,
    lint: impl FnOnce(Vec<FamilySpec>) -> F,
) -> Result<store::Revision> {
    let name = &request.family;
    let (draft, spec) = load(&cx.control.read(), name, request.revision)?;
    if !is_draft(&draft) {
        return Ok(draft);
    }
    let slow = against_fleet(cx, vec![spec], lint).await?;
    let key = once("revision.validate", name, &request.idempotency_key);
    let checked = commit(cx, actor, &key, |tx| {
        let (draft, spec) = load(tx.documents, name, draft.number)?;
        if !is_draft(&draft) {
            return Ok(draft);
        }
        let mut findings = by_itself(tx.documents, &spec);
        findings.extend(slow.values().flatten().cloned());
        take_not_checked(&mut findings);
        Ok(store_findings(tx, &draft, &findings))
    })
    .await?;
    check_usable(&checked)?;
    Ok(checked)
}

/// A revision with its manifest, which this release must understand completely.
pub(super) fn load(
    documents: &Documents,
    name: &str,
    number: u64,
) -> Result<(store::Revision, FamilySpec)> {
    let revision = lookup::revision(documents, name, number)?;
    check_not_rejected(revision)?;
    let spec = spec_of(lookup::family(documents, name)?, revision);
    if spec.roles.len() < revision.roles.len() || spec.policies.len() < revision.policies.len() {
        return Err(Refused::NewerFormat(revision.into()).into());
    }
    Ok((revision.clone(), spec))
}

/// Replaces a draft's findings. Without errors it becomes validated.
pub(super) fn store_findings(
    tx: &mut Transaction<'_>,
    draft: &store::Revision,
    findings: &[Finding],
) -> store::Revision {
    let checked = checks::checked(draft, findings);
    let result = match findings.iter().filter(|it| checks::is_error(it)).count() {
        0 => "passes every check".to_owned(),
        errors => format!("stays a draft: {}", plural(errors as u64, "error")),
    };
    tx.save(
        &checked,
        "revision.validate",
        format!("revision {} {result}", draft.number),
    );
    checked
}
