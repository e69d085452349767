use partition::control::{Doc, Documents, plan_to_store};
use proto::store::RevisionState;
use proto::{api, store};

use super::{diff, show};

fn doc<T>(value: T) -> Doc<T> {
    let value = value.into();
    Doc { version: 1, value }
}

/// Source `git` owns a plan, the budget, and family `web`, whose only revision has number 2.
fn documents() -> Documents {
    let mut documents = Documents::default();
    let (name, source) = (|| "web".to_owned(), || "git".to_owned());
    let family = store::Family {
        name: name(),
        source: source(),
        latest: 2,
        ..Default::default()
    };
    let revision = store::Revision {
        family: name(),
        number: 2,
        ..Default::default()
    };
    let plan = store::Plan {
        source: source(),
        ..plan_to_store("careful", &fleet::rollout::default_plan())
    };
    let budget = store::Budget {
        source: source(),
        ..Default::default()
    };
    documents.families.insert(name(), doc(family));
    documents.revisions.insert((name(), 2), doc(revision));
    documents.plans.insert("careful".into(), doc(plan));
    documents.budgets.insert("fleet".into(), doc(budget));
    documents
}

#[test]
fn a_rejected_revision_is_shown_as_such_whatever_its_stored_state() {
    let mut revision = store::Revision::default();
    assert_eq!(
        show::summary(&revision).revision_state(),
        api::RevisionState::Draft
    );
    revision.set_state(RevisionState::Validated);
    assert_eq!(
        show::summary(&revision).revision_state(),
        api::RevisionState::Validated
    );
    revision.rejected = "bob: breaks prod".to_owned();
    assert_eq!(
        show::summary(&revision).revision_state(),
        api::RevisionState::Rejected
    );
    assert_eq!(show::summary(&revision).rejected, "bob: breaks prod");
}

#[test]
fn built_in_plans_are_listed_first() {
    let plans = show::plans(&documents());
    let names: Vec<&str> = plans.iter().map(|plan| plan.name.as_str()).collect();
    assert_eq!(names, ["default", "urgent", "rollback", "quick", "careful"]);
    assert!(plans[1].urgent && !plans[2].urgent);
    assert_eq!([&plans[0].source, &plans[4].source], ["", "git"]);
    assert!(plans.iter().all(|plan| plan.hash.len() == 64));
}

#[test]
fn a_stored_quick_plan_is_listed_in_place_of_the_built_in_one() {
    let mut documents = documents();
    let own = documents.plans["careful"].clone();
    documents.plans.insert("quick".into(), own);
    let quick = show::plans(&documents)
        .into_iter()
        .filter(|it| it.name == "quick");
    let quick: Vec<_> = quick.map(|it| (it.built_in, it.wave_specs.len())).collect();
    assert_eq!(quick, [(false, 5)]);
}

#[test]
fn a_source_is_shown_with_what_it_owns() {
    let source = store::Source {
        name: "git".into(),
        commit: "c1".into(),
        ..Default::default()
    };
    let view = show::source(&documents(), &source);
    assert_eq!([view.families, view.plans], [["web"], ["careful"]]);
    assert!(view.budget && view.commit == "c1");
}

#[test]
fn the_first_revision_after_a_deletion_is_compared_with_nothing() {
    let request = api::DiffRevisionsRequest {
        family: "web".to_owned(),
        ..Default::default()
    };
    let diff =
        diff::revision_diff(&documents(), &request, crate::redaction::Hidden::Nothing).unwrap();
    assert_eq!((diff.from, diff.to), (0, 2));
}
