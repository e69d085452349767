//! The bytes of the fields that 0.5.0 added for verdicts. As in `frozen.rs`, a line is never edited.

use prost::Message;
use proto::store;

#[test]
fn first_configs_and_tolerances_are_frozen() {
    let first = store::FirstConfig {
        pipelines: vec!["a".into()],
        masked: vec!["b".into()],
        started_ms: 1,
        offered_ms: 2,
    };
    let agent = store::Agent {
        first_config: Some(first),
        ..Default::default()
    };
    assert_eq!(
        hex::encode(agent.encode_to_vec()),
        "9a030a0a016112016218012002"
    );
    let overlay = store::OverlaySpec {
        tolerance_ppm: 1,
        ..Default::default()
    };
    assert_eq!(hex::encode(overlay.encode_to_vec()), "5001");
}

#[test]
fn positions_and_named_gaps_are_frozen() {
    let position = store::WatchPosition {
        uid: vec![1],
        until_ms: 2,
        has_stopped: true,
        awaits_export: true,
        holding: Some(3),
    };
    let recording = store::LeakRecording {
        positions: vec![position],
        ..Default::default()
    };
    assert_eq!(
        hex::encode(recording.encode_to_vec()),
        "2a0b0a01011002180120012803"
    );
    let gap = store::GapSpan {
        overlay: "a".into(),
        family: "b".into(),
        team: "c".into(),
        gap: 1,
        exposed: true,
        detail: "d".into(),
        seen_ms: 2,
        from_s: 3,
        to_s: 4,
        open: true,
    };
    let agent = store::AgentMatches {
        gaps: vec![gap],
        ..Default::default()
    };
    assert_eq!(
        hex::encode(agent.encode_to_vec()),
        "1a180a01611201621a0163200128013201643802400348045001"
    );
}
