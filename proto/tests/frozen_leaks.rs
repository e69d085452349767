//! The bytes of stored evidence about sensitive data. As in `frozen.rs`, a line is never edited.

use prost::Message;
use proto::store::*;

fn counts() -> Vec<LeakCount> {
    vec![LeakCount {
        signal: 1,
        subject: 2,
        records: 3,
        service: Some("s".into()),
        field: "f".into(),
    }]
}

#[test]
fn checkpoints_and_buckets_are_frozen() {
    let recording = LeakRecording {
        roster_from_s: 0,
        silent: vec![],
        positions: vec![],
        first_s: 1,
        complete_s: 2,
        ended: true,
        backlogs: vec![vec![4]],
    };
    let checkpoint = LeakCheckpoint {
        through_s: 1,
        kept_from_s: 2,
        overlays: [("a".into(), recording)].into(),
    };
    assert_eq!(
        hex::encode(checkpoint.encode_to_vec()),
        "080110021a0e0a01611209080110021801220104"
    );
    let bucket = LeakBucket {
        zstd: vec![1],
        earliest_s: 2,
        clean: 3,
    };
    assert_eq!(hex::encode(bucket.encode_to_vec()), "0a010110021803");
    let columns = LeakColumns {
        rows: 1,
        families: "a".into(),
        teams: "b".into(),
        counts: counts(),
        least: vec![5],
        numbers: vec![vec![6]],
    };
    assert_eq!(
        hex::encode(columns.encode_to_vec()),
        "08011201611a0162220c0801100218032201732a01662a0105320106"
    );
    assert_eq!(
        [
            LeakRowKind::Clean,
            LeakRowKind::Matched,
            LeakRowKind::Leaked,
            LeakRowKind::Gap
        ]
        .map(i32::from),
        [0, 1, 2, 3]
    );
    assert_eq!(
        Region {
            abandoned_ms: 6,
            ..Region::default()
        }
        .encode_to_vec(),
        [0x30, 6]
    );
}

#[test]
fn matches_are_frozen() {
    let span = MatchSpan {
        family: "a".into(),
        team: "b".into(),
        counter: 3,
        excepted: true,
        process: 5,
        started_ms: 6,
        from_s: 7,
        to_s: 8,
        examined: 9,
        counts: counts(),
        totals: vec![LeakCount::default()],
    };
    let agent = AgentMatches {
        listed_as: vec![],
        gaps: vec![],
        name: "c".into(),
        spans: vec![span],
    };
    assert_eq!(
        hex::encode(agent.encode_to_vec()),
        "0a016312270a01611201621d03000000200128053006380740084809520c0801100218032201732a01665a00"
    );
}
