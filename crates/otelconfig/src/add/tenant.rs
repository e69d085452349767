//! Tenants: teams that own what happens to their records on a shared collector.
//!
//! The role's pipelines end in a router, which gives each granted team a pipeline of its own. That runs the team's steps,
//! and then sends to the exporters that the role's pipelines had. A record is routed once, before any step of a tenant.

mod fold;
mod grant;
mod intake;
mod routing;
mod senders;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use crate::read::model::{Config, Kind, Pipeline, type_of};
use crate::value::Value;

pub use fold::folded;
pub use grant::{Grant, overlap};
pub use intake::Intakes;
pub use routing::Routing;

/// Before a tenant's name wherever a family's name is accepted.
pub const PREFIX: &str = "tenant/";

/// Begins the name of every generated component and pipeline. No manifest may use it.
pub const RESERVED: &str = "muster.tenant";

/// Begins the name of a component that belongs to one team.
const OWNED: &str = "muster.tenant.";

/// In place of a team, for the records that no grant covers.
pub const NO_TEAM: &str = "_";

/// Stands for the steps of all tenants in a [`folded`] config, and in a collector's counters.
pub const FOLDED: &str = "filter/muster.tenants";

/// Of one role.
pub const GRANTS_MAX: usize = 256;

pub const DEFAULT_EVERY_MS: u64 = 15 * 60_000;

/// `tenants` of a role.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tenancy {
    /// Of the rollouts that carry tenants' changes. Empty for the default plan.
    pub plan: String,
    /// At most one of them starts in this time.
    pub every_ms: u64,
    /// The role's pipelines whose records are routed. Empty for the main ones of each signal.
    pub pipelines: Vec<String>,
    /// By team.
    pub grants: BTreeMap<String, Grant>,
}

/// One recipe of a tenant, with its answers.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    /// Those that its processors or exporters get. Empty for a source, which has pipelines.
    pub signals: Vec<String>,
    /// With the IDs that the recipe gave its components.
    pub config: Value,
}

/// By team, its steps in order.
pub type Steps = BTreeMap<String, Vec<Step>>;

impl Step {
    pub fn is_source(&self) -> bool {
        self.signals.is_empty()
    }

    /// The IDs that its components of one kind have in a collector's config.
    pub fn ids<'a>(&'a self, team: &'a str, kind: Kind) -> impl Iterator<Item = String> + 'a {
        let defined = Config::of(&self.config).defined(kind);
        defined.map(move |id| owned_id(team, id))
    }

    /// The first glob of a source that is not below the granted paths.
    pub fn path_outside(&self, grant: &Grant) -> Option<&str> {
        let receivers = self.config.at(&[Kind::Receiver.section()])?.as_map()?;
        let globs = receivers.values().flat_map(|it| it.list_at(&["include"]));
        globs
            .map(|it| it.as_str().unwrap_or_default())
            .find(|it| !grant.has_path(it))
    }
}

/// The name of a team's pipelines, with which the names of its components begin.
pub fn name_of(team: &str) -> String {
    format!("{OWNED}{team}")
}

fn owned_id(team: &str, id: &str) -> String {
    let name = id.split_once('/').map_or("", |(_, name)| name);
    format!("{}/{OWNED}{team}.{name}", type_of(id))
}

/// The team that a component or pipeline belongs to. It can be [`NO_TEAM`].
pub fn team_of(id: &str) -> Option<&str> {
    let (_, name) = id.split_once('/')?;
    name.strip_prefix(OWNED)?.split('.').next()
}

/// Whether a message quotes the ID of one of this team's steps.
pub fn is_mentioned(team: &str, text: &str) -> bool {
    text.contains(&format!("{OWNED}{team}."))
}

/// A message with the team's components named as its recipes name them.
pub fn in_own_terms(team: &str, text: &str) -> String {
    text.replace(&format!("{OWNED}{team}."), "")
}

pub(crate) fn is_generated(id: &str) -> bool {
    id.split_once('/')
        .is_some_and(|(_, name)| name.starts_with(RESERVED))
}

/// Whether a pipeline only continues others, which have run the role's processors.
pub(crate) fn is_routed(pipeline: Pipeline<'_>) -> bool {
    pipeline.stage(Kind::Receiver).has_only(is_generated)
        && pipeline.ends(Kind::Receiver).next().is_none()
}

/// Whether a pipeline hands its records to tenants' pipelines in place of its exporters.
pub(crate) fn is_intake(pipeline: Pipeline<'_>) -> bool {
    !is_routed(pipeline) && pipeline.connectors(Kind::Exporter).any(is_generated)
}

/// Whether a merged config routes records to tenants.
pub fn is_on(config: &Value) -> bool {
    Config::of(config)
        .defined(Kind::Connector)
        .any(is_generated)
}

fn router(signal: &str) -> String {
    format!("routing/{RESERVED}s.{signal}")
}
