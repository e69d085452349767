//! The bytes of what collector packages store. As in `frozen.rs`, a line is never edited.

use prost::Message;
use proto::store;

#[test]
fn a_roles_collector_is_frozen() {
    let package = store::Package {
        os: "b".into(),
        arch: "c".into(),
        url: "d".into(),
        sha256: vec![1],
        signature: "e".into(),
    };
    let role = store::Role {
        collector: Some(store::Collector {
            version: "a".into(),
            packages: vec![package],
        }),
        ..store::Role::default()
    };
    assert_eq!(
        hex::encode(role.encode_to_vec()),
        "32140a0161120f0a01621201631a01642201012a0165"
    );
}

#[test]
fn an_offer_and_its_status_are_frozen() {
    let delivery = store::Delivery {
        collector_version: "a".into(),
        package: Some(Box::new(store::PackageOffer {
            id: vec![1],
            sha256: vec![2],
            phase: store::PackagePhase::Configuring.into(),
            progress_ms: 4,
        })),
        ..store::Delivery::default()
    };
    assert_eq!(
        hex::encode(delivery.encode_to_vec()),
        "ea010161f2010a0a010112010218032004"
    );
    let agent = store::Agent {
        package: Some(Box::new(store::PackageStatus {
            offer: vec![1],
            offered_sha256: vec![2],
            installed_sha256: vec![3],
            state: store::PackageState::Failed.into(),
            download_percent: 5,
            error: "a".into(),
        })),
        ..store::Agent::default()
    };
    assert_eq!(
        hex::encode(agent.encode_to_vec()),
        "8203100a01011201021a010320042805320161"
    );
}
