//! The stored bytes of a role's extras and of declined defaults. As in `frozen.rs`, a line is never edited.

use prost::Message;
use proto::store;

#[test]
fn extras_and_declined_defaults_are_frozen() {
    let settings = store::FamilySettings {
        declined: Some(store::Declined {
            telemetry: true,
            errors: true,
            short_interval: true,
            durability: true,
        }),
        ..Default::default()
    };
    assert_eq!(
        hex::encode(settings.encode_to_vec()),
        "d205080801100118012001"
    );

    let files = store::Files {
        files: [("a".to_owned(), Default::default())].into(),
    };
    let role = store::Role {
        extras: [(2, files)].into(),
        ..Default::default()
    };
    assert_eq!(
        hex::encode(role.encode_to_vec()),
        "d20509080212050a030a0161"
    );
}
