//! What the certificate of an overlay's rollout states about the overlay, its families and its tests.

use std::collections::{BTreeMap, BTreeSet};

use formats::certificate::document::{Caveat, Kind, Line, Role, Statement};
use formats::certificate::overlay::{
    EXCLUDED, FAILED, Family, INCONCLUSIVE, NOT_TESTED, NOT_UPDATED, Overlay, PASSED, SKIPPED,
    Test, TestedConfig, UPDATED,
};
use formats::certificate::verdict::LIMIT;
use otelconfig::add::overlay::qualified;
use otelconfig::read::redact::redact_text;
use partition::control::Documents;
use partition::control::files;
use partition::ledger::{Fatal, now_ms, table};
use primitives::wording::plural;
use proto::api::{LeakTestResult, TestOutcome};
use proto::store;
use state::control::overlays::version_in;

use super::caveats::{self, NOT_VERIFIED, caveat};
use super::counts;
use super::lines::ACCEPTED;
use crate::context::Context;
use crate::leaks::Leaks;
use crate::revisions::overlay_manifest::redacted_manifest;
use crate::revisions::overlay_progress::{listed, results};

/// The statement must fit in one entry, however many families there are.
const CAVEATS_MAX: usize = 2_000;
/// Families that one caveat names.
const NAMED_MAX: usize = 10;

/// Adds the overlay's part to the statement of its rollout.
pub(super) fn add_to_statement(
    cx: &Context,
    documents: &Documents,
    rollout: &store::Rollout,
    (lines, leaks): (&[Line], Option<&Leaks>),
    statement: &mut Statement,
) -> Result<(), Fatal> {
    let spec = super::overlay_of(documents, rollout);
    let planned = listed(rollout);
    let families = families(documents, rollout, &spec, lines);
    let overlay = Overlay {
        counts: leaks.map(counts::statement),
        // Every role can export a certificate, so it shows what a viewer may see.
        manifest: redacted_manifest(documents, &rollout.family, rollout.to),
        removal: spec.is_removal(),
        tests: tests(&with_tests(documents, rollout), &families),
        families,
    };
    let mut found = leaks.map(counts::facts).unwrap_or_default();
    found.extend(family_caveats(&overlay, planned));
    found.extend(super::elsewhere::caveat(lines));
    found.extend(leaks.into_iter().flat_map(counts::caveats));
    let exceptions = otelconfig::judge::exception::live(&spec.exceptions, now_ms());
    found.extend(
        exceptions
            .iter()
            .map(|it| caveat(ACCEPTED, it.subject(), &it.terms())),
    );
    let of_detector = |kind: &str, detail: &str| caveat(kind, "sensitive data".to_owned(), detail);
    let engines = leaks.map(|it| it.report.engines()).unwrap_or_default();
    found.extend(spec.limits(engines).map(|it| of_detector(LIMIT, &it)));
    found.extend(manifest::why_outdated(&spec).map(|it| of_detector(NOT_VERIFIED, it)));
    // Most tests accept the same fields.
    let mut seen = BTreeSet::new();
    found.extend(
        test_caveats(&overlay, &spec)
            .into_iter()
            .filter(|it| seen.insert(it.clone())),
    );
    found.append(&mut statement.caveats);
    found.extend(of_children(cx, documents, &overlay.families, planned)?);
    if found.len() > CAVEATS_MAX {
        let detail = format!(
            "{} did not fit: see the families' own certificates",
            plural((found.len() - CAVEATS_MAX) as u64, "more caveat")
        );
        found.truncate(CAVEATS_MAX);
        found.push(caveat(NOT_VERIFIED, "other caveats".to_owned(), &detail));
    }
    (statement.caveats, statement.overlay) = (found, Some(overlay));
    Ok(())
}

fn role(role: &store::Role) -> Role {
    Role {
        delivery_hash: files::delivery(&role.config).to_hex(),
        name: role.name.clone(),
        rows: BTreeMap::new(),
        selector: role.selector.clone(),
    }
}

fn families(
    documents: &Documents,
    rollout: &store::Rollout,
    spec: &otelconfig::add::overlay::Overlay,
    lines: &[Line],
) -> Vec<Family> {
    let planned = rollout.overlay.iter().flat_map(|it| &it.families);
    let planned: BTreeMap<&str, _> = planned.map(|it| (it.family.as_str(), it)).collect();
    let mut counts: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
    for line in lines
        .iter()
        .filter(|it| matches!(it.kind, Kind::Member | Kind::Exception))
    {
        let (members, exceptions) = counts.entry(&line.family).or_default();
        *members += 1;
        *exceptions += u64::from(line.kind == Kind::Exception);
    }
    let family = |head: &store::Family| {
        let (stable, plan) = (
            documents.stable_revision(&head.name)?,
            planned.get(&*head.name),
        );
        let has = version_in(stable, &spec.name);
        let wanted = if documents.selects(spec, &head.name) {
            rollout.to
        } else {
            0
        };
        let has_wanted = documents.is_equivalent(&spec.name, has, wanted);
        let status = match plan {
            None if spec.is_removal() && has == 0 => return None,
            _ if spec.is_secret() && has == 0 => return None,
            _ if has_wanted && (wanted != 0 || spec.is_removal()) => UPDATED,
            _ if has_wanted => EXCLUDED,
            Some(plan) if !plan.skipped_by.is_empty() => SKIPPED,
            _ => NOT_UPDATED,
        };
        let (members, exceptions) = counts.get(&*head.name).copied().unwrap_or_default();
        Some(Family {
            name: head.name.clone(),
            owner: head.owner.clone(),
            revision: stable.number,
            revision_hash: hex::encode(&stable.hash),
            roles: stable.roles.iter().map(role).collect(),
            rollout: plan.map(|it| it.child.clone()).unwrap_or_default(),
            status: status.to_owned(),
            exceptions,
            members,
        })
    };
    documents
        .families
        .values()
        .filter_map(|doc| family(&doc.value))
        .collect()
}

/// Each family's entry in the rollout that last tested it. A change of the exceptions alone runs no tests.
pub(super) fn with_tests<'d>(
    documents: &'d Documents,
    rollout: &'d store::Rollout,
) -> Vec<&'d store::OverlayFamily> {
    let (mut tested, untested): (Vec<_>, Vec<_>) =
        listed(rollout).iter().partition(|it| !it.tests.is_empty());
    let mut untested = BTreeSet::from_iter(untested.iter().map(|it| &it.family));
    let is_equivalent = |to| documents.is_equivalent(&rollout.family, to, rollout.to);
    let mut earlier = documents
        .rollouts
        .matching(&rollout.family, |it| it.prepared && is_equivalent(it.to));
    while !untested.is_empty()
        && let Some(other) = earlier.next_back()
    {
        tested.extend(
            listed(&other.value)
                .iter()
                .filter(|it| !it.tests.is_empty() && untested.remove(&it.family)),
        );
    }
    tested
}

/// The results for the updated families. A result for a config that has been replaced since proves nothing.
fn tests(planned: &[&store::OverlayFamily], families: &[Family]) -> Vec<Test> {
    let updated = families.iter().filter(|it| it.status == UPDATED);
    let updated: BTreeMap<&str, &Family> = updated.map(|it| (it.name.as_str(), it)).collect();
    let mut tests: BTreeMap<Test, Vec<TestedConfig>> = BTreeMap::new();
    for (plan, family) in planned
        .iter()
        .filter_map(|it| Some((it, updated.get(&*it.family)?)))
    {
        for result in results(plan) {
            let config = TestedConfig {
                delivery_hash: result.delivery_hash.clone(),
                family: plan.family.clone(),
                role: result.role.clone(),
            };
            let is_current = family
                .roles
                .iter()
                .any(|it| it.delivery_hash == config.delivery_hash);
            tests
                .entry(test(result, is_current))
                .or_default()
                .push(config);
        }
    }
    let tests = tests.into_iter();
    tests
        .map(|(test, configs)| Test { configs, ..test })
        .collect()
}

pub(super) fn test(result: LeakTestResult, is_current: bool) -> Test {
    let (outcome, detail) = match result.outcome() {
        TestOutcome::Passed if is_current => (PASSED, result.detail),
        TestOutcome::Passed => (
            NOT_TESTED,
            "it passed with a config that has changed since".to_owned(),
        ),
        TestOutcome::Failed => (FAILED, result.detail),
        TestOutcome::Inconclusive => (INCONCLUSIVE, result.detail),
        TestOutcome::NotTested | TestOutcome::Unspecified => (NOT_TESTED, result.detail),
    };
    let binary = result.binary.unwrap_or_default();
    Test {
        accepted: result.accepted,
        // `--version` usually prints the name too.
        binary: match binary.version.starts_with(&binary.name) {
            true => binary.version,
            false => format!("{}: {}", binary.name, binary.version),
        },
        binary_sha256: binary.sha256,
        bypassed: result.bypassed,
        configs: vec![],
        detail: redact_text(&detail),
        keeps: result.keeps,
        origin: result.origin,
        outcome: outcome.to_owned(),
        value: result.value,
    }
}

/// `families a, b and 3 more`.
fn named(mut families: Vec<&str>) -> String {
    families.sort_unstable();
    families.dedup();
    let noun = if families.len() == 1 {
        "family"
    } else {
        "families"
    };
    let more = families.len().saturating_sub(NAMED_MAX);
    families.truncate(NAMED_MAX);
    match more {
        0 => format!("{noun} {}", families.join(", ")),
        more => format!("{noun} {} and {more} more", families.join(", ")),
    }
}

fn family_caveats(overlay: &Overlay, planned: &[store::OverlayFamily]) -> Vec<Caveat> {
    let with = |status| {
        overlay
            .families
            .iter()
            .filter(move |it| it.status == status)
    };
    let mut found = Vec::new();
    for plan in planned.iter().filter(|plan| {
        !plan.skipped_by.is_empty() && with(SKIPPED).any(|it| it.name == plan.family)
    }) {
        found.push(Caveat {
            by: plan.skipped_by.clone(),
            ..caveat(SKIPPED, named(vec![&plan.family]), &plan.skip_reason)
        });
    }
    for (status, kind, detail) in [
        (
            NOT_UPDATED,
            NOT_VERIFIED,
            "the stable revision lacks this change",
        ),
        (EXCLUDED, EXCLUDED, "not selected by the overlay"),
    ] {
        let names: Vec<&str> = with(status).map(|it| it.name.as_str()).collect();
        found.extend((!names.is_empty()).then(|| caveat(kind, named(names), detail)));
    }
    found
}

/// Whether Muster wrote the test, so that the fields it accepts are the detector's limits and not an author's choice.
fn is_generated(test: &Test, spec: &otelconfig::add::overlay::Overlay) -> bool {
    let generated = spec.sensitive.as_ref().map_or(0, |it| it.generated_tests);
    let last = spec.tests.iter().rposition(|it| it.value == test.value);
    test.origin == qualified(&spec.name) && last.is_some_and(|it| it < generated)
}

fn test_caveats(overlay: &Overlay, spec: &otelconfig::add::overlay::Overlay) -> Vec<Caveat> {
    let mut found = Vec::new();
    for test in &overlay.tests {
        let families = named(test.configs.iter().map(|it| it.family.as_str()).collect());
        let subject = format!("leak test of {} in {families}", test.origin);
        let mut add =
            |kind: &str, detail: String| found.push(caveat(kind, subject.clone(), &detail));
        if test.outcome != PASSED {
            add(NOT_VERIFIED, format!("{} ({})", test.outcome, test.detail));
            continue;
        }
        if !test.accepted.is_empty() {
            let kind = match is_generated(test, spec) {
                true => LIMIT,
                false => NOT_VERIFIED,
            };
            add(
                kind,
                format!(
                    "the value is exported in accepted fields: {}",
                    test.accepted.join(", ")
                ),
            );
        }
        if !test.bypassed.is_empty() {
            add(
                NOT_VERIFIED,
                format!("it ran without {}", test.bypassed.join(", ")),
            );
        }
    }
    let configs = overlay.tests.iter().flat_map(|it| &it.configs);
    let tested = BTreeSet::from_iter(configs.map(|it| it.family.as_str()));
    let updated = overlay.families.iter().filter(|it| it.status == UPDATED);
    let untested: Vec<&str> = updated
        .map(|it| it.name.as_str())
        .filter(|it| !tested.contains(it))
        .collect();
    if overlay.changes_data() && !spec.is_secret() && !untested.is_empty() {
        let subject = format!("leak tests in {}", named(untested));
        found.push(caveat(
            NOT_VERIFIED,
            subject,
            "not tested (no test ran in this rollout)",
        ));
    }
    found
}

/// The caveats of the families' own rollouts. A child's certificate is preferred, because the evidence for its checks
/// is kept only while it runs.
fn of_children(
    cx: &Context,
    documents: &Documents,
    families: &[Family],
    planned: &[store::OverlayFamily],
) -> Result<Vec<Caveat>, Fatal> {
    let of_stable = families
        .iter()
        .filter(|it| it.status != SKIPPED)
        .filter_map(|family| {
            // A family that had this version already keeps the caveats of the rollout that last changed it.
            let child: &str = match documents.last_completed(&family.name) {
                _ if !family.rollout.is_empty() => &family.rollout,
                Some(earlier) if family.status == UPDATED => &earlier.id,
                _ => return None,
            };
            Some((family.name.as_str(), child))
        });
    let of_targets = planned.iter().filter_map(|it| {
        let child = documents.rollouts.summary(&it.target_child)?;
        child
            .is_completed()
            .then_some((it.family.as_str(), &*child.id))
    });

    let view = cx.control_ledger.view()?;
    let mut shared: BTreeMap<Caveat, Vec<&str>> = BTreeMap::new();
    for (family, child) in of_stable.chain(of_targets) {
        let stored = view.get::<store::Certificate>(table::CERTIFICATE, child.as_bytes())?;
        let stated =
            stored.and_then(|(_, it)| serde_json::from_str::<Statement>(&it.statement).ok());
        let found = match (stated, documents.rollouts.get(child)) {
            (Some(statement), _) => statement.caveats,
            (None, Some(child)) => caveats::of(cx, &child.value),
            (None, None) => vec![caveat(
                NOT_VERIFIED,
                "rollout".to_owned(),
                "its record is no longer kept",
            )],
        };
        for caveat in found {
            shared.entry(caveat).or_default().push(family);
        }
    }
    let attributed = |(caveat, families): (Caveat, _)| Caveat {
        subject: format!("{} in {}", caveat.subject, named(families)),
        ..caveat
    };
    Ok(shared.into_iter().map(attributed).collect())
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    fn family(name: &str, status: &str) -> Family {
        let role = Role {
            delivery_hash: "now".into(),
            rows: BTreeMap::new(),
            name: "agent".into(),
            selector: String::new(),
        };
        Family {
            name: name.into(),
            status: status.into(),
            roles: vec![role],
            ..Family::default()
        }
    }

    fn passed(family: &str, delivery_hash: &str) -> store::OverlayFamily {
        let result = LeakTestResult {
            outcome: TestOutcome::Passed.into(),
            origin: "overlay/mask".into(),
            delivery_hash: delivery_hash.into(),
            ..LeakTestResult::default()
        };
        store::OverlayFamily {
            family: family.into(),
            tests: vec![result.encode_to_vec().into()],
            ..store::OverlayFamily::default()
        }
    }

    #[test]
    fn a_pass_counts_only_for_the_config_that_is_certified() {
        let mut families: Vec<_> = ["a", "b", "changed", "new"]
            .map(|it| family(it, UPDATED))
            .into();
        families.push(family("skipped", SKIPPED));
        let planned = [
            passed("a", "now"),
            passed("b", "now"),
            passed("changed", "before"),
            passed("skipped", "now"),
        ];
        let overlay = Overlay {
            tests: tests(&planned.each_ref(), &families),
            families,
            ..Overlay::default()
        };
        assert_eq!((overlay.tests.len(), overlay.tests_with(PASSED)), (2, 2));
        let subjects: Vec<_> = test_caveats(&overlay, &Default::default())
            .into_iter()
            .map(|it| it.subject)
            .collect();
        assert_eq!(
            subjects,
            [
                "leak test of overlay/mask in family changed",
                "leak tests in family new"
            ]
        );
    }
}
