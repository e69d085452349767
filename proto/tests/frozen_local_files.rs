//! The bytes of the fields about local files that 0.5.0 added. As in `frozen.rs`, a line is never edited.

use prost::Message;
use proto::store;

#[test]
fn overlaps_and_removal_checks_are_frozen() {
    let delivery = store::Delivery {
        overlap: store::Overlap::Pipelines.into(),
        removal_check: Some(store::RemovalCheck {
            hash: vec![1],
            family: "a".into(),
            role: "b".into(),
            revision: 2,
            leftover: "c".into(),
            found_epoch: 3,
            found_ms: 4,
        }),
        ..store::Delivery::default()
    };
    assert_eq!(
        hex::encode(delivery.encode_to_vec()),
        "9002049a02120a01011201611a016220022a016330033804"
    );
}
