//! The bytes of the fields that 0.5.0 added for going back. As in `frozen.rs`, a line is never edited.

use prost::Message;
use proto::store;

#[test]
fn the_earlier_families_of_a_baseline_are_frozen() {
    let revision = store::Revision {
        returns_to: vec!["a".into()],
        ..store::Revision::default()
    };
    assert_eq!(hex::encode(revision.encode_to_vec()), "fa010161");
}

#[test]
fn an_agent_that_exports_nothing_is_frozen() {
    let agent = store::Agent {
        exports_nothing: true,
        ..store::Agent::default()
    };
    assert_eq!(hex::encode(agent.encode_to_vec()), "b80301");
}
