//! The number of approvals that a family requires cannot be bypassed.

use fleet::desired_state::OwnerChange;
use partition::control::build_snapshot;

use super::*;
use crate::ops::ownership::check_handover;

/// Revision 2 of `web` requires two approvals and is stable.
fn guarded() -> Fleet {
    let mut fleet = Fleet::default();
    fleet.apply(&[family("web", "a")]);
    fleet.make_stable("web", 1);
    fleet.apply(&[family("web", "a") + "  approvals: 2\n"]);
    fleet.make_stable("web", 2);
    fleet
}

#[test]
fn approvals_are_part_of_a_revision() {
    let fleet = guarded();
    assert_eq!([1, 2].map(|it| fleet.revision("web", it).approvals), [0, 2]);
}

#[test]
fn returning_to_a_revision_with_fewer_approvals_does_not_lower_their_number() {
    let mut fleet = guarded();
    assert_eq!(fleet.documents.asked_for("web"), 2);
    fleet.make_stable("web", 1);
    assert_eq!(fleet.documents.asked_for("web"), 2);
    fleet.apply(&[family("web", "c")]);
    assert_eq!(fleet.documents.asked_for("web"), 2);
    // Its rollout needed the two approvals.
    fleet.make_stable("web", 3);
    assert_eq!(fleet.documents.asked_for("web"), 0);
}

#[test]
fn one_operator_cannot_hand_agents_to_a_revision_with_too_few_approvals() {
    let mut fleet = guarded();
    fleet.apply(&[family("mine", "a")]);
    fleet.make_stable("mine", 1);
    assert_eq!(check_handover(&fleet.documents, "mine", "web"), Ok(()));
    assert_eq!(check_handover(&fleet.documents, "web", "web"), Ok(()));
    let mut approved_by = |names: &[&str]| {
        fleet.edit_revision("mine", 1, |revision| {
            let approval = |by: &&str| store::Approval {
                by: by.to_string(),
                revision: revision.hash.clone(),
                ..store::Approval::default()
            };
            revision.given = names.iter().map(approval).collect();
        });
        check_handover(&fleet.documents, "web", "mine")
    };
    assert_eq!(
        approved_by(&[]).unwrap_err(),
        "its family web requires 2 approvals, and mine revision 1 has 0: roll out a revision of mine with `approvals: 2` first"
    );
    // ann is the author.
    assert!(approved_by(&["ann", "bob", "bob"]).is_err());
    assert_eq!(approved_by(&["ann", "bob", "bob", "carl"]), Ok(()));
}

#[test]
fn a_family_with_approvals_releases_no_agent_for_a_label_alone() {
    let mut fleet = Fleet::default();
    let applied = fleet.apply(&[family("web", "a") + "  ownerChange: auto\n  approvals: 2\n"]);
    assert_contains(&applied[0].findings[0].message, &["counts as `ask`"]);
    fleet.make_stable("web", 1);
    let policy = |fleet: &Fleet| build_snapshot(&fleet.documents).families[0].owner_change;
    assert_eq!(policy(&fleet), OwnerChange::Ask);
    fleet.edit_revision("web", 1, |revision| revision.approvals = 0);
    assert_eq!(policy(&fleet), OwnerChange::Auto);
}
