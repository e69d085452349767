//! The bytes of the fields that 0.5.0 added for the account of delivery. As in `frozen.rs`, a line is never edited.

use prost::Message;
use proto::store;

fn hex(message: &impl Message) -> String {
    hex::encode(message.encode_to_vec())
}

#[test]
fn an_agents_account_is_frozen() {
    let balance = store::Balance {
        records: 1,
        stranded: 2,
        unknown: true,
        rejected: true,
        may_repeat: true,
    };
    assert_eq!(hex(&balance), "08011002180120012801");
    let loss = store::Loss {
        kind: 1,
        exporter: "a".into(),
        signal: "b".into(),
        records: 4,
        from_ms: 5,
        to_ms: 6,
        while_absent: true,
    };
    assert_eq!(hex(&loss), "08011201611a01622004280530063801");
    let counted = store::Counted {
        counter: 1,
        exporter: "a".into(),
        signal: "b".into(),
        value: 4,
    };
    assert_eq!(hex(&counted), "08011201611a01622004");
    let stop = store::Stop {
        ordered_ms: 1,
        started_unix_nano: 2,
        persistent: vec!["a".into()],
        abandoned: vec!["b".into()],
        backlogged: vec!["c".into()],
    };
    assert_eq!(hex(&stop), "080110021a01612201622a0163");
    let account = store::Account {
        abandoned: vec![],
        since_offer: Some(Default::default()),
        opened_ms: 2,
        losses: vec![Default::default()],
        counted: vec![Default::default()],
        stop: Some(Default::default()),
    };
    assert_eq!(
        hex(&store::Agent {
            account: Some(Box::new(account)),
            ..Default::default()
        }),
        "a2030a0a0010021a0022002a00"
    );
}

#[test]
fn a_rollouts_totals_and_norms_are_frozen() {
    let totals = store::QueueLoss {
        estimated_agents: 5,
        stranded: 6,
        missing: 7,
        sent: 8,
        ..Default::default()
    };
    assert_eq!(hex(&totals), "2805300638074008");
    assert_eq!(
        hex(&store::WaveSample {
            opened_ms: 2,
            drops_accepted: true,
            ..Default::default()
        }),
        "58026001"
    );
    let agent = store::SampledAgent {
        norms: vec![Default::default()],
        exporters: vec!["a".into()],
        addresses: vec!["b".into()],
        host: "c".into(),
        receives_otlp: true,
        ..Default::default()
    };
    assert_eq!(hex(&agent), "22002a01613201623a01634001");
    let norm = store::Norm {
        exporter: "a".into(),
        signal: "b".into(),
        records: 2.0,
        bytes: 4.0,
        input: 8.0,
        is_derived: true,
        share: 1.0,
        is_uneven: true,
        receivers: Some(9),
    };
    assert_eq!(
        hex(&norm),
        "0a01611201621d0000004025000080402d0000004130013d0000803f4001490900000000000000"
    );
}
