//! The bytes of the fields that releases since 0.5.0 have added for verdicts. As in `frozen.rs`, a line is never edited.

use prost::Message;
use proto::store;

#[test]
fn first_configs_and_tolerances_are_frozen() {
    let first = store::FirstConfig {
        pipelines: vec!["a".into()],
        masked: vec!["b".into()],
        started_ms: 1,
        offered_ms: 2,
        counters: vec![],
        outline: String::new(),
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
fn the_outline_of_a_first_config_is_frozen() {
    let first = store::FirstConfig {
        outline: "a".into(),
        ..Default::default()
    };
    assert_eq!(hex::encode(first.encode_to_vec()), "c2070161");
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
        cause: String::new(),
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

#[test]
fn rosters_explanations_and_lost_configs_are_frozen() {
    let entry = store::RosterEntry {
        overlay: "a".into(),
        name: "b".into(),
        family: "c".into(),
        excepted: true,
        times_s: vec![1, 2],
        intermittent: true,
        standing: 0,
    };
    assert_eq!(
        hex::encode(entry.encode_to_vec()),
        "0a01611201621a016320012a0201023001"
    );

    let explanation = store::IncidentExplanation {
        kind: "a".into(),
        from_s: 1,
        to_s: 2,
        text: "b".into(),
        by: "c".into(),
        at_ms: 3,
    };
    assert_eq!(
        hex::encode(explanation.encode_to_vec()),
        "0a0161100118022201622a01633003"
    );

    let lost = store::LostConfig {
        seen_ms: 1,
        restored: true,
        ran: Some(Default::default()),
    };
    let agent = store::Agent {
        lost_config: Some(lost),
        replaced_since_ms: 2,
        ..Default::default()
    };
    assert_eq!(
        hex::encode(agent.encode_to_vec()),
        "c20306080110011a00c80302"
    );
}

#[test]
fn assumed_times_vanished_workloads_and_abandoned_queues_are_frozen() {
    let entry = store::RosterEntry {
        standing: store::Standing::LeftScope.into(),
        ..Default::default()
    };
    assert_eq!(hex::encode(entry.encode_to_vec()), "3802");

    let agent = store::Agent {
        vanished_since_ms: 1,
        ..Default::default()
    };
    assert_eq!(hex::encode(agent.encode_to_vec()), "d00301");

    let queue = store::AbandonedQueue {
        exporter: "a".into(),
        at_ms: 1,
    };
    let account = store::Account {
        abandoned: vec![queue],
        ..Default::default()
    };
    assert_eq!(hex::encode(account.encode_to_vec()), "32050a01611001");

    let sensitive = store::Sensitive {
        oldest_matchers: 5,
        ..Default::default()
    };
    assert_eq!(hex::encode(sensitive.encode_to_vec()), "7005");
}

#[test]
fn masking_beside_an_open_rollout_is_frozen() {
    let child = store::Rollout {
        beside: "a".into(),
        updates_target: true,
        ..Default::default()
    };
    assert_eq!(hex::encode(child.encode_to_vec()), "b2030161b80301");

    let family = store::OverlayFamily {
        target_child: "a".into(),
        ..Default::default()
    };
    assert_eq!(hex::encode(family.encode_to_vec()), "620161");
}
