//! The stored bytes of `spec.durability` and of a rollout's restart risks. As in `frozen.rs`, a line is never edited.

use prost::Message;
use proto::store;

#[test]
fn durability_and_restart_risks_are_frozen() {
    let settings = store::FamilySettings {
        durability_directory: "/a".into(),
        ..Default::default()
    };
    assert_eq!(hex::encode(settings.encode_to_vec()), "3a022f61");
    let risk = store::RestartRisk {
        kind: "a".into(),
        role: "b".into(),
        component: "c".into(),
        text: "d".into(),
        rollback: true,
        resumed: true,
    };
    let rollout = store::Rollout {
        restart_risks: vec![risk],
        ..Default::default()
    };
    assert_eq!(
        hex::encode(rollout.encode_to_vec()),
        "aa03100a01611201621a016322016428013001"
    );
}
