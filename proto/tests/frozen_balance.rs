//! The bytes of the fields that 0.6.0 added for a wave's balances. As in `frozen.rs`, a line is never edited.

use prost::Message;
use proto::store;

fn hex(message: &impl Message) -> String {
    hex::encode(message.encode_to_vec())
}

#[test]
fn a_sample_with_balances_is_frozen() {
    let sample = store::WaveSample {
        accepted_differences: vec!["a".into()],
        ..Default::default()
    };
    assert_eq!(hex(&sample), "6a0161");

    let agent = store::SampledAgent {
        balance: Some(store::FlowBalance {
            version: 1,
            signals: vec![store::SignalBalance {
                signal: "a".into(),
                sources: vec![Default::default()],
                filters: vec![Default::default()],
                destinations: vec![Default::default()],
                remainder: Some(2.0),
                remainder_error: 4.0,
            }],
        }),
        ..Default::default()
    };
    assert_eq!(
        hex(&agent),
        "4a1a0d0100000012130a016112001a0022002d000000403500008040"
    );
}

#[test]
fn the_parts_of_a_balance_are_frozen() {
    let traffic = store::FlowTraffic {
        rate: Some(store::FlowLevel {
            mean: 2.0,
            floor: 4.0,
            ceiling: 8.0,
        }),
        pause_seconds: 2.0,
        observed_seconds: 4.0,
        silent_seconds: 8.0,
    };
    assert_eq!(
        hex(&traffic),
        "0a0f0d0000004015000080401d0000004115000000401d000080402500000041"
    );

    let source = store::SourceBalance {
        id: "a".into(),
        settings: 1,
        schedule: 2,
        traffic: Some(Default::default()),
        copies: 3,
        period_seconds: 2.0,
        ..Default::default()
    };
    assert_eq!(hex(&source), "0a016115010000001d02000000220028033500000040");

    let reader = store::SourceBalance {
        starts_at_beginning: true,
        position: 1,
        is_local: true,
        ..Default::default()
    };
    assert_eq!(hex(&reader), "380145010000004801");

    let filter = store::FilterBalance {
        id: "a".into(),
        settings: 1,
        upstream: 2,
        input: 2.0,
        kept: Some(Default::default()),
    };
    assert_eq!(hex(&filter), "0a016115010000001d0200000025000000402a00");

    let destination = store::DestinationBalance {
        name: "a".into(),
        route: 1,
        upstream: 2,
        traffic: Some(Default::default()),
        share: 2.0,
        bytes: Some(4.0),
        has_shared_bytes: true,
    };
    assert_eq!(
        hex(&destination),
        "0a016115010000001d0200000022002d0000004035000080403801"
    );
}
