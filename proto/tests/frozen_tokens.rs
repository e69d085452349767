//! The bytes of the tokens that a family accepts. As in `frozen.rs`, a line is never edited.

use prost::Message;
use proto::store;

#[test]
fn accepted_tokens_are_frozen() {
    let accepted = store::AcceptedTokens {
        enforced: true,
        entries: vec![store::accepted_tokens::Entry {
            role: "r".into(),
            token: "t".into(),
        }],
    };
    assert_eq!(
        hex::encode(accepted.encode_to_vec()),
        "080112060a0172120174"
    );
}

#[test]
fn an_agent_that_needs_trust_is_frozen() {
    let agent = store::Agent {
        needs_trust: true,
        ..store::Agent::default()
    };
    assert_eq!(hex::encode(agent.encode_to_vec()), "a00601");
}
