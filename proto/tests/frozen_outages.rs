//! The bytes of what a rollout stores about outages and overrides. As in `frozen.rs`, a line is never edited.

use prost::Message;
use proto::store;

#[test]
fn skipped_regions_overrides_and_stalled_exporters_are_frozen() {
    let rollout = store::Rollout {
        members_by_partition: vec![1, 0],
        skipped_regions: vec![store::SkippedRegion {
            region: "a".into(),
            by: "b".into(),
            reason: "c".into(),
        }],
        overrides: vec![store::GateOverride {
            cause: "d".into(),
            by: "e".into(),
            reason: "f".into(),
            role: String::new(),
        }],
        ..store::Rollout::default()
    };
    assert_eq!(
        hex::encode(rollout.encode_to_vec()),
        "ea02020100f202090a01611201621a0163fa02090a01641201651a0166"
    );
    let baseline = store::Baseline {
        stalled: 1,
        ..store::Baseline::default()
    };
    assert_eq!(hex::encode(baseline.encode_to_vec()), "5801");
}
