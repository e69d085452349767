//! The component matrix: which component types a config uses, and whether an agent's build has them.
//!
//! What it is not: a check of the config itself (that is `validate`), nor of components' versions or stability.
//!
//! A type counts as used when it is defined, also without a pipeline: a collector refuses to start on an unknown type
//! wherever it stands. An agent that reports nothing of a kind is *unknown* there, which is neither present nor missing.

use crate::add::telemetry::{FIRST_RELEASE, FIRST_WITH_VIEWS, is_before, is_too_old, views};
use crate::read::model::{Config, Kind, is_renamed, type_of};
use crate::value::Value;
use primitives::selector::{Facts, Version};
use std::collections::BTreeSet;

/// What a family does about agents whose build lacks what a config needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Policy {
    /// They are left out by name, and the rollout goes on without them.
    #[default]
    Exclude,
    /// No rollout starts while there are any.
    Block,
}

/// The component types that a config defines, without names: `otlp/a` and `otlp/b` are one `otlp`.
#[derive(Debug, Clone, PartialEq, Eq, Default, serde::Serialize, serde::Deserialize)]
pub struct Used {
    pub receivers: BTreeSet<String>,
    pub processors: BTreeSet<String>,
    pub exporters: BTreeSet<String>,
    pub extensions: BTreeSet<String>,
    pub connectors: BTreeSet<String>,
    /// The config has the reader that `spec.telemetry` generates.
    pub own_metrics: bool,
    /// The oldest collector that its overlays support.
    pub min_version: Option<Version>,
    /// The config has the storage that `spec.durability` generates.
    pub durability: bool,
    /// The config has views for its own metrics, such as those that `telemetry.bytes` generates.
    pub views: bool,
}

/// The component types that an agent reports; `None` where it reports none, which says nothing.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Available {
    pub receivers: Option<BTreeSet<String>>,
    pub processors: Option<BTreeSet<String>>,
    pub exporters: Option<BTreeSet<String>>,
    pub extensions: Option<BTreeSet<String>>,
    pub connectors: Option<BTreeSet<String>>,
}

/// What `used` needs and `available` lacks, ordered by kind and type. Unknown kinds lack nothing.
///
/// A config with a deprecated name runs on a build that reports the new one; a config with the new name does not run on
/// a build that reports only the old.
pub fn missing(used: &Used, available: &Available) -> Vec<(Kind, String)> {
    let mut missing = Vec::new();
    for kind in Kind::ALL {
        let Some(reported) = available.of(kind) else {
            continue;
        };
        let lacking = used
            .of(kind)
            .iter()
            .filter(|used| !accepts(kind, reported, used));
        missing.extend(lacking.map(|used| (kind, used.clone())));
    }
    missing
}

/// As [`missing`], in words: `processor redaction, exporter kafka`; none: nothing is.
pub fn lacking(used: &Used, available: &Available) -> Option<String> {
    let lacks = missing(used, available);
    let names = lacks.iter().map(|(kind, name)| format!("{kind} {name}"));
    (!lacks.is_empty()).then(|| names.collect::<Vec<_>>().join(", "))
}

/// What keeps an agent from running a config, in words: a collector that is too old for it, or else
/// [`lacking`] components. What the agent does not report is no obstacle.
pub fn unmet(used: &Used, available: Option<&Available>, agent: &impl Facts) -> Option<String> {
    too_old(used, agent).or_else(|| lacking(used, available?))
}

/// The part of [`unmet`] that does not depend on the agent's component list.
pub fn too_old(used: &Used, agent: &impl Facts) -> Option<String> {
    let version = || agent.get("service.version");
    if let Some(first) = &used.min_version
        && version().is_some_and(|it| is_before(it, first.release()))
    {
        return Some(format!(
            "support for an overlay (collector {first} or newer)"
        ));
    }
    let first @ (major, minor) = crate::add::durability::FIRST_RELEASE;
    if used.durability && version().is_some_and(|it| is_before(it, first)) {
        return Some(format!(
            "support for `durability` (collector {major}.{minor} or newer)"
        ));
    }
    let first @ (major, minor) = FIRST_WITH_VIEWS;
    if used.views && version().is_some_and(|it| is_before(it, first)) {
        return Some(format!(
            "support for `telemetry.bytes` or other metric views (collector {major}.{minor} or newer)"
        ));
    }
    let (major, minor) = FIRST_RELEASE;
    (used.own_metrics && version().is_some_and(is_too_old))
        .then(|| format!("support for `telemetry` (collector {major}.{minor} or newer)"))
}

/// The name under which a build lists a type that a config calls by its deprecated one.
pub fn new_name<'a>(kind: Kind, used: &str, available: &'a Available) -> Option<&'a str> {
    let listed = available.of(kind).filter(|it| !it.contains(used))?;
    let renamed = listed.iter().find(|name| is_renamed(kind, used, name));
    renamed.map(String::as_str)
}

fn accepts(kind: Kind, reported: &BTreeSet<String>, used: &str) -> bool {
    reported.contains(used) || reported.iter().any(|name| is_renamed(kind, used, name))
}

// === impl Used ===

impl Used {
    /// The types in a config. Sections that are no map count as empty: `validate` names them.
    pub fn by(config: &Value) -> Self {
        let types = |kind: Kind| {
            Config::of(config)
                .defined(kind)
                .map(|id| type_of(id).to_owned())
                .collect()
        };
        Self {
            receivers: types(Kind::Receiver),
            processors: types(Kind::Processor),
            exporters: types(Kind::Exporter),
            extensions: types(Kind::Extension),
            connectors: types(Kind::Connector),
            own_metrics: false,
            views: !views(config).is_empty(),
            min_version: None,
            durability: crate::add::durability::is_on(config),
        }
    }

    pub fn of(&self, kind: Kind) -> &BTreeSet<String> {
        match kind {
            Kind::Receiver => &self.receivers,
            Kind::Processor => &self.processors,
            Kind::Exporter => &self.exporters,
            Kind::Extension => &self.extensions,
            Kind::Connector => &self.connectors,
        }
    }
}

// === impl Available ===

impl Available {
    /// From pairs of a report's top-level key (`receivers`) and the keys of its sub-component map. Other top-level keys
    /// are ignored; of a pair that comes twice both count.
    pub fn from_report<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let mut available = Self::default();
        for (section, name) in pairs {
            if let Some(kind) = Kind::of_section(section) {
                available
                    .slot(kind)
                    .get_or_insert_default()
                    .insert(type_of(name).to_owned());
            }
        }
        available
    }

    /// `None` if the agent did not say.
    pub fn of(&self, kind: Kind) -> Option<&BTreeSet<String>> {
        match kind {
            Kind::Receiver => self.receivers.as_ref(),
            Kind::Processor => self.processors.as_ref(),
            Kind::Exporter => self.exporters.as_ref(),
            Kind::Extension => self.extensions.as_ref(),
            Kind::Connector => self.connectors.as_ref(),
        }
    }

    /// True if the agent said nothing at all.
    pub fn is_unknown(&self) -> bool {
        Kind::ALL.into_iter().all(|kind| self.of(kind).is_none())
    }

    fn slot(&mut self, kind: Kind) -> &mut Option<BTreeSet<String>> {
        match kind {
            Kind::Receiver => &mut self.receivers,
            Kind::Processor => &mut self.processors,
            Kind::Exporter => &mut self.exporters,
            Kind::Extension => &mut self.extensions,
            Kind::Connector => &mut self.connectors,
        }
    }
}

#[cfg(test)]
mod tests;
