//! The bytes of a finding that is a note. As in `frozen.rs`, a line is never edited.

use prost::Message;
use proto::store;

#[test]
fn a_note_is_frozen() {
    let finding = store::Finding {
        note: true,
        ..store::Finding::default()
    };
    assert_eq!(hex::encode(finding.encode_to_vec()), "3001");
}
