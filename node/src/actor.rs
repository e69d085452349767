//! An authenticated operator.

use fleet::governance::actor::Role;
use fleet::governance::grants::{Grant, Grants, Teams};

/// The caller of an API method. The listener puts it into the request's extensions.
#[derive(Clone, Debug)]
pub struct Actor {
    /// The name that the audit log records.
    pub name: String,
    /// The role, chosen from `grants`, under which this call runs.
    pub role: Role,
    /// The teams to which this call is limited, or `None` for the whole fleet.
    pub teams: Option<Teams>,
    pub grants: Grants,
}

impl Actor {
    /// An operator with one fleet-wide role.
    pub fn new(name: String, role: Role) -> Self {
        Actor {
            name,
            role,
            teams: None,
            grants: Grants::from_iter([Grant { role, team: None }]),
        }
    }

    /// An operator with no access until the API has chosen one of `grants` for the call.
    pub fn granted(name: String, grants: Grants) -> Self {
        Actor {
            name,
            role: Role::Viewer,
            teams: Some(Teams::new()),
            grants,
        }
    }
}
