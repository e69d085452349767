use super::*;
use crate::ops::validation::{check_usable, load};
use crate::revisions::checks;
use proto::api::FindingKind;

fn as_draft() -> ApplyRequest {
    ApplyRequest {
        draft: true,
        ..direct()
    }
}

/// From now on, two roles of `web` match one agent.
fn add_overlap(fleet: &mut Fleet) {
    let overlap = checks::error(
        FindingKind::Agents,
        "",
        "roles a and b match the same agent".to_owned(),
    );
    fleet.findings.insert("web".to_owned(), vec![overlap]);
}

#[test]
fn an_invalid_family_is_refused_unless_it_may_be_a_draft() {
    let mut fleet = Fleet::default();
    failure!(Invalid, fleet.try_apply(&[misspelled()], &direct()));
    assert!(fleet.try_apply(&[misspelled()], &as_draft()).unwrap()[0].draft);
    assert!(
        fleet.events[0].ends_with("), a draft"),
        "{:?}",
        fleet.events
    );
    let draft = fleet.revision("web", 1);
    assert_eq!(draft.state(), RevisionState::Draft);
    assert_contains(&draft.findings[0].message, &["nope"]);
    let advice = "`muster families validate web --revision 1`";
    assert_contains(
        check_usable(draft).unwrap_err(),
        &[
            "web revision 1 is a draft: family web, role agent: ",
            advice,
        ],
    );

    assert!(!fleet.try_apply(&[family("web", "a")], &as_draft()).unwrap()[0].draft);
    assert_eq!(fleet.revision("web", 2).state(), RevisionState::Validated);
    check_usable(fleet.revision("web", 2)).unwrap();
}

#[test]
fn findings_from_agents_and_collectors_are_reported_with_the_others() {
    let mut fleet = Fleet::default();
    add_overlap(&mut fleet);
    let refusal = checks::error(
        FindingKind::Collector,
        "agent",
        "/otelcol refuses its config".to_owned(),
    );
    fleet.findings.get_mut("web").unwrap().push(refusal);
    let errors = failure!(Invalid, fleet.try_apply(&[misspelled()], &direct()));
    assert_contains(
        errors,
        &[
            "nope",
            "roles a and b match the same agent",
            "family web, role agent: /otelcol refuses its config",
        ],
    );
    assert!(fleet.try_apply(&[family("web", "a")], &as_draft()).unwrap()[0].draft);
    assert_eq!(fleet.revision("web", 1).findings.len(), 2);
}

#[test]
fn applying_a_draft_again_validates_it_once_its_cause_is_gone() {
    let (mut fleet, web) = (Fleet::default(), [family("web", "a")]);
    add_overlap(&mut fleet);
    fleet.try_apply(&web, &as_draft()).unwrap();
    assert!(fleet.try_apply(&web, &as_draft()).unwrap()[0].draft);
    assert!(fleet.writes.is_empty());
    assert_contains(
        failure!(Invalid, fleet.try_apply(&web, &direct())),
        &["match the same agent"],
    );

    fleet.findings.clear();
    assert_eq!(summary(&fleet.apply(&web)), "Family web validated");
    assert_eq!(
        fleet.events,
        ["revision.validate family/web revision 1 passes every check"]
    );
    assert_eq!(fleet.revision("web", 1).state(), RevisionState::Validated);
    assert_eq!(fleet.family("web").latest, 1);
}

#[test]
fn an_unchanged_family_is_not_checked_against_agents_again() {
    let (mut fleet, web) = (Fleet::default(), [family("web", "a")]);
    fleet.sync(&web, "c1");
    add_overlap(&mut fleet);
    assert_eq!(summary(&fleet.sync(&web, "c2")), "Family web unchanged");
}

#[test]
fn a_source_can_store_a_draft() {
    let mut fleet = Fleet::default();
    let request = ApplyRequest {
        draft: true,
        ..git("c1")
    };
    assert!(fleet.try_apply(&[misspelled()], &request).unwrap()[0].draft);
    assert_eq!(fleet.revision("web", 1).commit, "c1");
}

#[test]
fn a_family_that_skipped_the_slow_checks_is_not_stored() {
    let (manifests, no_findings) = (parse(&[family("web", "a")]), Findings::new());
    let result = Fleet::default().run(|tx, fleet| {
        crate::ops::apply::stage(tx, &direct(), &manifests, &no_findings, &fleet.usage)
    });
    assert_contains(failure!(Conflict, result), &["apply again"]);
}

#[test]
fn a_revision_of_a_newer_release_is_not_validated_in_part() {
    let mut fleet = Fleet::default();
    fleet.apply(&[family("web", "a")]);
    fleet.edit_revision("web", 1, |it| it.roles[0].selector = "role ~ agent".into());
    let refusal = failure!(Refused, load(&fleet.documents, "web", 1));
    assert_eq!(
        refusal,
        "web revision 1 was written for a newer server: apply it again"
    );
}
