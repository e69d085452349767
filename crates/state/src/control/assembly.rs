//! Assembles the files that one agent is sent.
//!
//! A stored role already has every file that any of its agents can get. They were generated in this order, each step
//! from the result of those before it:
//!
//! 1. Reading the manifest (`manifest::parse`) adds the files of `localConfig`, `collector`, `follows`, `durability` and
//!    `telemetry`.
//! 2. Composing the revision (`compose_spec` in `control`) adds the defaults, the overlays with masking last, and the
//!    markers of the secrets.
//!
//! [`assemble`] chooses among those files and renders them. The values of [secrets](super::secrets) are put in only as an
//! offer leaves. The Supervisor merges the result in the order of the names.

use otelconfig::add::addon;
use otelconfig::add::variables::Values;
use otelconfig::family::ConfigMap;
use otelconfig::family::ability::Abilities;
use primitives::digest::Digest;
use proto::store;

use super::variables::{self, Template};
use super::{addons, config_map, extras};

/// What distinguishes the deliveries of one role.
#[derive(Default)]
pub struct Recipient<'a> {
    pub abilities: Abilities,
    /// The names of the add-ons that select the agent.
    pub addons: Vec<&'a str>,
    /// The agent's row of the variables.
    pub values: Option<&'a Values>,
}

/// The delivery of a role for one agent.
pub fn assemble(role: &store::Role, recipient: &Recipient<'_>) -> ConfigMap {
    // The extras come first, because they also replace files of add-ons.
    let files = extras(role).over(&config_map(&role.config), recipient.abilities);
    let files = addon::with(&files, &recipient.addons);

    // Variables come last, because generated files repeat the references in a role's own.
    let rendered = (recipient.values).and_then(|values| Some(Template::of(&files)?.render(values)));
    rendered.unwrap_or(files)
}

/// The delivery with this hash. `None` if the role has several, and none of them has the hash.
pub fn with_hash(
    revision: &store::Revision,
    role: &store::Role,
    hash: Digest,
) -> Option<ConfigMap> {
    let combinations = addons::combinations(revision, role);
    let rendered = variables::rendered(revision, role);

    // A row is known by the hash of the role's own files, as that row renders them.
    let (mut recipient, mut row) = (Recipient::default(), hash);
    if let Some(all) = &combinations {
        let found = all.find(hash)?;
        recipient.abilities = found.abilities;
        recipient.addons = all.names(found.addons);
        row = all.whole(found.row);
    }
    if let Some(rendered) = &rendered {
        recipient.values = Some(rendered.values(row)?);
    }
    Some(assemble(role, &recipient))
}
