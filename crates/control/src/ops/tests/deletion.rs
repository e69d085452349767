use fleet::desired_state::OwnerChange;
use partition::control::build_snapshot;

use super::*;
use crate::ops::activate::is_due;
use crate::ops::deletion::{stage_deactivation, stage_deletion};

fn delete(fleet: &mut Fleet) -> Result<()> {
    let web = crate::ops::Kind::Family.named("web");
    fleet.run(|tx, fleet| stage_deletion(tx, &web, "moved", &fleet.usage["web"]))
}

fn deactivate(fleet: &mut Fleet) -> Result<()> {
    fleet.run(|tx, fleet| stage_deactivation(tx, "web", "moved", &fleet.usage["web"]))
}

/// Family `web` is active and has a pin. It requires two approvals, and has them for its deletion.
fn active() -> Fleet {
    let mut fleet = Fleet::default();
    fleet.apply(&[family("web", "a") + "  approvals: 2\n  ownerChange: auto\n"]);
    fleet.rollout("ro-1", "web", 1, RolloutState::Completed);
    fleet.make_stable("web", 1);
    fleet.set_usage("web", 0, 0);
    let approval = |by: &str| store::DeletionApproval {
        by: by.to_owned(),
        revision: 1,
        expires_ms: u64::MAX,
    };
    fleet.edit_family("web", |it| {
        it.deletion_approvals = ["first", "second"].map(approval).into()
    });
    fleet.put(&store::Pin {
        name: "legacy".to_owned(),
        family: "web".to_owned(),
        revision: 1,
        uid: vec![7; 16],
        until_ms: u64::MAX,
        ..store::Pin::default()
    });
    fleet
}

#[test]
fn deletion_removes_revisions_ends_pins_and_keeps_the_revision_number() {
    let mut fleet = active();
    fleet.apply(&[family("web", "b"), family("db", "a")]);
    assert_contains(
        failure!(Refused, delete(&mut fleet)),
        &["has 0 of 2 approvals"],
    );
    fleet.edit_family("web", |it| {
        it.deletion_approvals
            .iter_mut()
            .for_each(|it| it.revision = 2)
    });
    fleet.set_usage("web", 12, 0);
    let before = fleet.documents.epoch();
    delete(&mut fleet).unwrap();
    let events = [
        "family.delete family/web 12 agents keep what they run: moved",
        "pin.remove pin/legacy family web is gone",
    ];
    assert_eq!(fleet.events, events);
    assert!(!fleet.documents.families.contains_key("web"));
    assert!(fleet.documents.revisions.names().all(|name| name == "db"));
    assert!(fleet.documents.pins["legacy"].value.ended);
    assert!(fleet.documents.epoch() > before, "partitions must notice");
    let again = &fleet.apply(&[family("web", "c")])[0];
    assert_eq!((again.change.as_str(), again.revision), ("created", 3));
}

#[test]
fn a_family_is_not_retired_during_a_rollout_or_a_takeover_or_while_a_source_owns_it() {
    let delete: fn(&mut Fleet) -> Result<()> = delete;
    for (retire, action) in [(delete, "deleted"), (deactivate, "deactivated")] {
        let mut fleet = active();
        fleet.set_usage("web", 5, 4);
        let taken = format!(
            "takes 4 of its agents ({}, {}, {}, …)",
            uid(1),
            uid(2),
            uid(3)
        );
        let refusal = failure!(Refused, retire(&mut fleet));
        assert_contains(
            refusal,
            &[
                &taken,
                "`muster agents retry UID`",
                "`muster agents owner UID --keep`",
                "`muster agents forget UID`",
            ],
        );
        fleet.set_usage("web", 5, 0);

        for (state, name) in [
            (RolloutState::Planned, "planned"),
            (RolloutState::AwaitingApproval, "awaiting approval"),
        ] {
            fleet.rollout("ro-2", "web", 1, state);
            let open = format!("cannot be {action} while rollout ro-2 is {name}");
            assert_contains(failure!(Refused, retire(&mut fleet)), &[&open]);
        }
        fleet.rollout("ro-2", "web", 1, RolloutState::Aborted);

        fleet.edit_family("web", |it| it.source = "git".to_owned());
        let owned = "owned by source git: take it back with `muster adopt web --to-api`";
        assert_contains(failure!(Refused, retire(&mut fleet)), &[owned]);
        fleet.edit_family("web", |it| it.source.clear());
        retire(&mut fleet).unwrap();
    }
}

#[test]
fn a_family_is_not_retired_twice() {
    let mut fleet = active();
    deactivate(&mut fleet).unwrap();
    let again = failure!(Refused, deactivate(&mut fleet));
    assert_contains(again, &["not active", "rollout start web"]);
    let mut fleet = active();
    delete(&mut fleet).unwrap();
    failure!(NotFound, delete(&mut fleet));
    failure!(NotFound, deactivate(&mut fleet));
}

#[test]
fn a_deactivated_family_claims_no_agents_and_keeps_everything_else() {
    let mut fleet = active();
    fleet.set_usage("web", 1, 0);
    let before = fleet.documents.epoch();
    deactivate(&mut fleet).unwrap();
    let events = [
        "family.deactivate family/web 1 agent keeps what it runs: moved",
        "pin.remove pin/legacy family web is deactivated",
    ];
    assert_eq!(fleet.events, events);
    let (documents, stored) = (&fleet.documents, fleet.family("web"));
    assert_eq!((stored.stable, stored.target, stored.latest), (0, 0, 1));
    assert!(documents.epoch() > before, "partitions must notice");
    assert_eq!(fleet.revision("web", 1).state(), RevisionState::Superseded);
    assert_eq!(documents.asked_for("web"), 2);
    assert_eq!(documents.last_stable(stored), 1);
    let snapshot = build_snapshot(documents);
    let web = snapshot.family("web").unwrap();
    assert_eq!((web.stable, web.owner_change), (None, OwnerChange::Ask));
    assert_eq!(web.precedence, stored.precedence);
    assert!(snapshot.pins.is_empty());
    let agent = BTreeMap::from([("role".to_owned(), "any".to_owned())]);
    assert!(snapshot.claims(&agent).is_empty());
}

#[test]
fn deactivation_ends_the_effect_of_a_rolled_back_rollout_and_an_apply_does_not_undo_it() {
    let mut fleet = active();
    fleet.rollout("ro-2", "web", 1, RolloutState::RolledBack);
    deactivate(&mut fleet).unwrap();
    assert_eq!(fleet.family("web").rollout, "");
    assert_eq!(
        is_due(&fleet.documents, "web", false)
            .unwrap_err()
            .to_string(),
        "web revision 1 was already tried, and its rollout ro-2 was rolled back: commit a change, or start it again with \
         `muster rollout start web`"
    );
}
