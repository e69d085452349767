//! The bytes of the fields that 0.3.0 added. As in `frozen.rs`, a line is never edited.

use prost::Message;
use proto::store;

fn bytes(message: &impl Message) -> String {
    hex::encode(message.encode_to_vec())
}

#[test]
fn previous_owners_and_crashes_are_frozen() {
    let delivery = store::Delivery {
        previous_owner: Some(store::Owner {
            family: "a".into(),
            role: "b".into(),
        }),
        crashed_epoch: 1,
        ..store::Delivery::default()
    };
    assert_eq!(bytes(&delivery), "fa01060a0161120162800201");
}

#[test]
fn replaced_rollouts_and_failures_are_frozen() {
    let rollout = store::Rollout {
        roles: vec![store::RoleProgress {
            accepted_untested: true,
            lost: vec![vec![2]],
            ..store::RoleProgress::default()
        }],
        overrides: vec![store::GateOverride {
            role: "c".into(),
            ..store::GateOverride::default()
        }],
        replaced: vec![store::ReplacedRollout {
            id: "d".into(),
            to: 3,
        }],
        ..store::Rollout::default()
    };
    assert_eq!(
        bytes(&rollout),
        "4a0788010192010102fa02032201639a03050a01641003"
    );
}

#[test]
fn the_owners_of_an_overlay_are_frozen() {
    let overlay = store::OverlaySpec {
        owners: vec!["e".into()],
        ..store::OverlaySpec::default()
    };
    assert_eq!(bytes(&overlay), "320165");
}

#[test]
fn feature_gates_unknown_destinations_and_commits_are_frozen() {
    let role = store::Role {
        feature_gates: vec!["a".into()],
        ..store::Role::default()
    };
    let policy = store::FleetPolicy {
        refuses_unknown: true,
        ..store::FleetPolicy::default()
    };
    let source = store::Source {
        commits: vec!["b".into()],
        ..store::Source::default()
    };
    assert_eq!(
        [bytes(&role), bytes(&policy), bytes(&source)],
        ["3a0161", "4801", "3a0162"]
    );
}

#[test]
fn the_phases_of_a_downgrade_are_frozen() {
    let phases = [store::PackagePhase::Deferred, store::PackagePhase::Due];
    assert_eq!(phases.map(i32::from), [4, 5]);
}

#[test]
fn a_baseline_revision_is_frozen() {
    let revision = store::Revision {
        baseline_of: 1,
        ..store::Revision::default()
    };
    assert_eq!(hex::encode(revision.encode_to_vec()), "f00101");
}
