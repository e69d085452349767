//! The result of an action for one object.

use std::collections::BTreeMap;

use fleet::source::{Kind, Object};
use proto::api::Finding;

/// What an action did to one object.
pub type Outcome = proto::api::apply_response::Result;

pub(super) fn outcome(object: &Object, change: &str) -> Outcome {
    let kind = match object.kind {
        Kind::Budget => "Budget",
        Kind::Family => "Family",
        Kind::Overlay => "Overlay",
        Kind::Plan => "Plan",
        Kind::Policy => "Policy",
        Kind::Tenant => "Tenant",
    };
    Outcome {
        kind: kind.to_owned(),
        name: object.name.clone(),
        change: change.to_owned(),
        ..Outcome::default()
    }
}

/// By family.
pub type Findings = BTreeMap<String, Vec<Finding>>;
