//! The bytes of the forms in `oversight.proto`, with every field set. As in `frozen.rs`, a line is never edited.
#![allow(clippy::unwrap_used, reason = "the helpers of a test may fail it, too")]

use std::fmt::Debug;

use prost::Message;
use proto::store;

#[track_caller]
fn frozen<M: Message + Default + PartialEq + Debug>(bytes: &str, message: &M) {
    assert_eq!(hex::encode(message.encode_to_vec()), bytes);
    assert_eq!(
        M::decode(hex::decode(bytes).unwrap().as_slice()).unwrap(),
        *message
    );
}

#[test]
fn expectations_are_frozen() {
    let expectation = store::Expectation {
        name: "a".into(),
        selector: "b".into(),
        environment: "c".into(),
        expected: 4,
        format: 2,
        updated_by: "d".into(),
        updated_ms: 7,
    };
    frozen("0a01611201621a0163200428023201643807", &expectation);
    frozen("0a0101", &store::HostList { zstd: vec![1] });
}

#[test]
fn certificates_are_frozen() {
    frozen(
        "0a01011002",
        &store::SigningKey {
            seed: vec![1],
            created_ms: 2,
        },
    );
    let certificate = store::Certificate {
        statement: "a".into(),
        agents_root: vec![2],
        agents: 3,
        chunks: 4,
        observed_ms: 5,
        family: "b".into(),
    };
    frozen("0a0161120102180320042805320162", &certificate);
    frozen("0a0101", &store::CertificateLines { zstd: vec![1] });
}

#[test]
fn notifications_are_frozen() {
    let webhook = store::Webhook {
        name: "a".into(),
        url: "b".into(),
        format: 2,
        events: vec![1, 5],
        secret: vec![5],
        created_by: "c".into(),
        created_ms: 7,
        audit_seq: 8,
    };
    frozen("0a01611201621802220201052a010532016338074008", &webhook);
    let delivery = store::WebhookDelivery {
        id: "a".into(),
        event: 2,
        summary: "b".into(),
        body: vec![4],
        state: 1,
        created_ms: 6,
        attempts: 7,
        attempted_ms: 8,
        next_attempt_ms: 9,
        http_status: 10,
        error: "c".into(),
    };
    frozen(
        "0a016110021a016222010428013006380740084809500a5a0163",
        &delivery,
    );
    let progress = store::NotifierProgress {
        audit_seq: 1,
        open: vec![2],
        ended: [(3, 4)].into(),
    };
    frozen(
        "0801120802000000000000001a0b0903000000000000001004",
        &progress,
    );
}
