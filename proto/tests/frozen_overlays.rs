//! The bytes of what overlays and policies store. As in `frozen.rs`, a line is never edited.

use prost::Message;
use proto::store;

fn texts(text: &str) -> Vec<String> {
    vec![text.to_owned()]
}

fn leak_tests() -> Vec<store::LeakTest> {
    vec![store::LeakTest {
        never_exports: "a".into(),
        except: texts("b"),
        keeps: false,
    }]
}

#[test]
fn versions_and_compositions_are_frozen() {
    let revision = store::Revision {
        tests: leak_tests(),
        composition: Some(store::Composition {
            tenants: Default::default(),
            secrets: vec![],
            authored_hash: vec![1],
            original: 2,
            overlays: vec![store::OverlayUse {
                name: "c".into(),
                version: 3,
                exempt_roles: texts("d"),
            }],
        }),
        overlay: Some(store::OverlaySpec {
            secret_id: String::new(),
            tolerance_ppm: 0,
            may_drop: [].into(),
            families: texts("e"),
            exclude: texts("f"),
            owners: vec![],
            min_version: String::new(),
            sensitive: None,
            exceptions: vec![],
            roles: texts("g"),
            config: "h".into(),
            insert: vec![store::Insertion {
                section: "i".into(),
                id: "j".into(),
                pipelines: texts("k"),
                first: true,
            }],
        }),
        ..store::Revision::default()
    };
    assert_eq!(
        hex::encode(revision.encode_to_vec()),
        "9a01060a0161120162a2010f0a010110021a080a016310031a0164aa01190a01651201661a01672201682a0b0a016912016a1a016b2001"
    );
}

#[test]
fn the_families_of_a_rollout_are_frozen() {
    let family = store::OverlayFamily {
        target_child: String::new(),
        family: "b".into(),
        had: 1,
        agents: 2,
        changes: true,
        stage: 3,
        child: "c".into(),
        skipped_by: "d".into(),
        skip_reason: "e".into(),
        tests: vec![vec![4].into()],
        error: "f".into(),
        retry: true,
    };
    let rollout = store::Rollout {
        parent: "a".into(),
        overlay: Some(store::OverlayProgress {
            families: vec![family],
        }),
        ..store::Rollout::default()
    };
    assert_eq!(
        hex::encode(rollout.encode_to_vec()),
        "8a03016192031e0a1c0a016210011802200128033201633a01644201654a01045201665801"
    );
}

#[test]
fn a_policy_is_frozen() {
    let policy = store::FleetPolicy {
        name: "a".into(),
        owner: "b".into(),
        enforced: true,
        rules: vec![store::Policy {
            rule: None,
            only: "c".into(),
        }],
        destinations: texts("d"),
        refuses_unknown: false,
        tests: leak_tests(),
        source: "e".into(),
        exceptions: vec![],
    };
    assert_eq!(
        hex::encode(policy.encode_to_vec()),
        "0a0161120162180122031a01632a016432060a01611201623a0165"
    );
}

#[test]
fn patterns_and_kept_values_are_frozen() {
    let pattern = store::SensitivePattern {
        name: "b".into(),
        regex: "c".into(),
        examples: texts("d"),
    };
    let spec = store::OverlaySpec {
        min_version: "a".into(),
        sensitive: Some(store::Sensitive {
            patterns: vec![pattern],
            generated_tests: 1,
            oldest_matchers: 0,
            masks: true,
            sample_percent: 2,
            counter: 3,
            ..store::Sensitive::default()
        }),
        ..store::OverlaySpec::default()
    };
    assert_eq!(
        hex::encode(spec.encode_to_vec()),
        "3a016142160a090a01621201631a01641001180120022d03000000"
    );
    let test = store::LeakTest {
        keeps: true,
        ..store::LeakTest::default()
    };
    assert_eq!(hex::encode(test.encode_to_vec()), "1801");
}

#[test]
fn rules_for_fields_and_the_native_config_are_frozen() {
    let sensitive = store::Sensitive {
        native: texts("a"),
        keys: texts("b"),
        allowed_keys: texts("c"),
        allowed_values: texts("d"),
        hashed: texts("e"),
        hash_key: "f".into(),
        native_config: "g".into(),
        ..store::Sensitive::default()
    };
    assert_eq!(
        hex::encode(sensitive.encode_to_vec()),
        "3201613a01624201634a01645201655a0166620167"
    );
}

#[test]
fn exceptions_and_the_leaks_check_are_frozen() {
    let exceptions = vec![store::Exception {
        family: "a".into(),
        selector: "b".into(),
        reason: "c".into(),
        until_ms: 1,
    }];
    let overlay = store::OverlaySpec {
        exceptions: exceptions.clone(),
        ..Default::default()
    };
    let policy = store::FleetPolicy {
        exceptions,
        ..Default::default()
    };
    let rollout = store::Rollout {
        checks_leaks: true,
        samples: vec![store::WaveSample {
            leaks_accepted: true,
            ..Default::default()
        }],
        ..Default::default()
    };
    assert_eq!(
        [
            overlay.encode_to_vec(),
            policy.encode_to_vec(),
            rollout.encode_to_vec()
        ]
        .map(hex::encode),
        [
            "4a0b0a01611201621a01632001",
            "420b0a01611201621a01632001",
            "da02024801a00301"
        ]
    );
}
