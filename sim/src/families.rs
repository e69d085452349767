//! The families and agent IDs of every world.

use fleet::digest::Digest;
use fleet::family::{ConfigFile, ConfigMap, Role, delivery_hash};
use fleet::selector::Selector;
use proto::store;
use proto::uid::Uid;
use state::control::role_to_store;

/// Name, precedence and whom its only role claims: both want who is labelled so.
pub const FAMILIES: [(&str, i64, &str); 2] = [
    ("base", 1, "family in (base, both)"),
    ("edge", 2, "family in (edge, both)"),
];

/// What agents are labelled with, where they are relabelled.
pub const LABELS: [&str; 4] = ["base", "edge", "both", "none"];

/// Name of that role.
pub const ROLE: &str = "agent";

/// A valid revision of one of [`FAMILIES`].
pub fn revision(family: &str, number: u64) -> store::Revision {
    let found = FAMILIES.iter().find(|(name, ..)| *name == family);
    let (_, precedence, selector) = found.expect("there are no others");
    let role = Role {
        name: ROLE.to_owned(),
        selector: Selector::parse(selector).expect("it is one"),
        after: vec![],
        config: config(family, number),
        baseline: config(family, 0),
    };
    store::Revision {
        family: family.to_owned(),
        number,
        hash: delivery(family, number).as_bytes().to_vec(),
        roles: vec![role_to_store(&role)],
        precedence: *precedence,
        state: store::RevisionState::Validated.into(),
        ..store::Revision::default()
    }
}

/// The config map of a family at a revision; 0: its baseline.
pub fn config(family: &str, revision: u64) -> ConfigMap {
    let file = ConfigFile {
        body: format!("exporters:\n  otlp:\n    endpoint: {family}-{revision}\n"),
        content_type: "text/yaml".to_owned(),
    };
    ConfigMap::from([(String::new(), file)])
}

/// What a family's agents are sent at a revision; 0: its baseline.
pub fn delivery(family: &str, revision: u64) -> Digest {
    delivery_hash(&config(family, revision))
}

/// The config map without a config: what only a person's order to stop collectors may send.
pub fn empty() -> Digest {
    delivery_hash(&ConfigMap::new())
}

pub fn uid(id: u32) -> Uid {
    Uid::from_wire(&u128::from(id).to_be_bytes()).expect("numbers begin with 1")
}

pub fn number(uid: Uid) -> u32 {
    u32::try_from(u128::from_be_bytes(*uid.as_bytes())).expect("an agent's number")
}
