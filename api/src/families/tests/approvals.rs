//! How many approvals a family asks for, whatever way its revisions and its agents go.

use fleet::program::OwnerChange;
use proto::store::RevisionState;

use super::*;
use crate::governance::check_handover;

/// Two revisions of a family, of which the second asks for two approvals and is stable.
fn asking() -> Fleet {
    let mut fleet = Fleet::default();
    fleet.apply(&[family("web", "a")], api_order());
    let asking = family("web", "b") + "  approvals: 2\n";
    fleet.apply(&[asking], api_order());
    becomes(&mut fleet, 1, RevisionState::Superseded);
    stands_at(&mut fleet, "web", 2);
    fleet
}

fn becomes(fleet: &mut Fleet, number: u64, state: RevisionState) {
    change_revision(fleet, "web", number, |revision| revision.set_state(state));
}

fn change_revision(
    fleet: &mut Fleet,
    family: &str,
    number: u64,
    change: impl Fn(&mut store::Revision),
) {
    let mut revision = {
        let documents = fleet.control.read();
        store::Revision::clone(&documents.revision(family, number).unwrap().value)
    };
    change(&mut revision);
    let write =
        partition::ledger::put_any(table::REVISION, revision_key(family, number), &revision);
    fleet.store(&Change {
        writes: vec![write],
        ..Change::default()
    });
}

fn stands_at(fleet: &mut Fleet, family: &str, number: u64) {
    let stable = store::Family {
        stable: number,
        ..fleet.family(family)
    };
    fleet.put(table::FAMILY, family, &stable);
    change_revision(fleet, family, number, |revision| {
        revision.set_state(RevisionState::Active);
    });
}

#[test]
fn going_back_to_a_revision_that_asked_for_fewer_approvals_does_not_lower_their_number() {
    let mut fleet = asking();
    let asks = |fleet: &Fleet| fleet.control.read().asked_for("web");
    assert_eq!(asks(&fleet), 2);
    becomes(&mut fleet, 2, RevisionState::Superseded);
    stands_at(&mut fleet, "web", 1);
    assert_eq!(asks(&fleet), 2);
    // What has had its two approvals may ask for fewer from then on.
    fleet.apply(&[family("web", "c")], api_order());
    assert_eq!(asks(&fleet), 2);
    becomes(&mut fleet, 1, RevisionState::Superseded);
    stands_at(&mut fleet, "web", 3);
    assert_eq!(asks(&fleet), 0);
}

#[test]
fn one_person_alone_hands_no_agents_to_a_revision_with_fewer_approvals_than_their_family_asks_for()
{
    let mut fleet = asking();
    fleet.apply(&[family("mine", "a")], api_order());
    stands_at(&mut fleet, "mine", 1);
    let said = |fleet: &Fleet, from, to| check_handover(&fleet.control.read(), from, to);
    assert_eq!(said(&fleet, "mine", "web"), Ok(()));
    assert_eq!(
        said(&fleet, "web", "web"),
        Ok(()),
        "to another of its roles"
    );
    assert_eq!(
        said(&fleet, "web", "mine").unwrap_err(),
        "its family web requires 2 approvals, and mine revision 1 has 0: roll out a revision of mine with `approvals: 2` first"
    );
    change_revision(&mut fleet, "mine", 1, |revision| {
        let hash = revision.hash.clone();
        let by = |who: &str| store::Approval {
            by: who.to_owned(),
            revision: hash.clone(),
            ..store::Approval::default()
        };
        revision.given = vec![by("ann"), by("bob"), by("bob")];
    });
    assert!(
        said(&fleet, "web", "mine").is_err(),
        "its author and one other"
    );
    change_revision(&mut fleet, "mine", 1, |revision| {
        let third = store::Approval {
            by: "carl".to_owned(),
            ..revision.given[1].clone()
        };
        revision.given.push(third);
    });
    assert_eq!(said(&fleet, "web", "mine"), Ok(()));
}

#[test]
fn a_precedence_that_another_family_has_got_since_stays_with_it_when_its_first_owner_goes_back() {
    let mut fleet = Fleet::default();
    fleet.apply(&[family_of("web", 10, "a")], api_order());
    stands_at(&mut fleet, "web", 1);
    fleet.apply(&[family_of("web", 20, "a")], api_order());
    let moved = store::Family {
        precedence: 20,
        ..fleet.family("web")
    };
    fleet.put(table::FAMILY, "web", &moved);
    stands_at(&mut fleet, "web", 2);
    let first = |fleet: &Fleet| {
        let documents = fleet.control.read();
        documents.precedence(&documents.revision("web", 1).unwrap().value)
    };
    assert_eq!(first(&fleet), 10);
    fleet.apply(&[family_of("db", 10, "a")], api_order());
    assert_eq!(first(&fleet), 20);
    let documents = fleet.control.read();
    assert_eq!(documents.has_precedence("web", 10), Some("db"));
    assert_eq!(documents.has_precedence("db", 10), None);
}

#[test]
fn a_family_that_asks_for_approvals_lets_nobody_go_by_a_label_alone() {
    let mut fleet = Fleet::default();
    let auto = family("web", "a") + "  ownerChange: auto\n  approvals: 2\n";
    let applied = fleet.apply(&[auto], api_order());
    let warned = &applied.results[0].findings[0].message;
    assert!(warned.contains("counts as `ask`"), "{warned}");
    let settings = {
        let documents = fleet.control.read();
        documents.revision("web", 1).unwrap().value.settings.clone()
    };
    let in_force = store::Family {
        settings,
        ..fleet.family("web")
    };
    fleet.put(table::FAMILY, "web", &in_force);
    stands_at(&mut fleet, "web", 1);
    let policy = |fleet: &Fleet| build_program(&fleet.control.read()).families[0].owner_change;
    assert_eq!(policy(&fleet), OwnerChange::Ask);
    change_revision(&mut fleet, "web", 1, |revision| revision.approvals = 0);
    assert_eq!(policy(&fleet), OwnerChange::Auto);
}
