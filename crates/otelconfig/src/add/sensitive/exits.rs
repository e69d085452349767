//! Where records leave a collector, and what is masked on the way there.
//!
//! They leave through the exporters of its pipelines, which [`Exits`] follows, or by an [`Escape`].

use std::collections::BTreeSet;

use super::gap::Gap;
use super::{Sensitive, branch, masks};
use crate::add::telemetry::exports_log_elsewhere;
use crate::judge::gaps::Verdict;
use crate::read::model::{Config, Kind};
use crate::read::search::Topology;
use crate::value::Value;
use serde::{Deserialize, Serialize};

/// Of each list. An agent's record stores both.
const NAMES_MAX: usize = 32;
const NAME_BYTES_MAX: usize = 128;

const LOG_LEVEL: [&str; 4] = ["service", "telemetry", "logs", "level"];
const LOG_PROCESSORS: [&str; 4] = ["service", "telemetry", "logs", "processors"];

/// A way in which unmasked values leave a collector although each of its pipelines masks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Escape {
    /// The native engine's matchers find less than the overlay was written for.
    OlderMatchers,
    /// Any component's error can quote the record that caused it, at any log level.
    ExportedLog,
    /// Processors write each record to the collector's own log before it is masked.
    DebugLog,
}

impl Escape {
    /// The first by which values get past this overlay.
    pub fn of(config: &Value, sensitive: &Sensitive) -> Option<Self> {
        let has_older_matchers = || {
            sensitive
                .has_older_matchers(config)
                .then_some(Self::OlderMatchers)
        };
        Self::through_log(config).or_else(has_older_matchers)
    }

    /// These get past any masking.
    pub fn through_log(config: &Value) -> Option<Self> {
        let level = config.at(&LOG_LEVEL).and_then(Value::as_str);
        if level.is_some_and(|it| it.eq_ignore_ascii_case("debug")) {
            return Some(Self::DebugLog);
        }
        exports_log_elsewhere(config).then_some(Self::ExportedLog)
    }

    pub fn gap(self) -> Gap {
        match self {
            Self::OlderMatchers => Gap::OlderVersion,
            Self::ExportedLog => Gap::ExportedLog,
            Self::DebugLog => Gap::DebugLog,
        }
    }

    /// The setting that opens it.
    pub fn path(self) -> &'static [&'static str] {
        match self {
            Self::OlderMatchers => &["processors"],
            Self::ExportedLog => &LOG_PROCESSORS,
            Self::DebugLog => &LOG_LEVEL,
        }
    }

    /// A sentence about an agent.
    pub fn detail(self) -> &'static str {
        match self {
            Self::OlderMatchers => {
                "its matchers are older than the overlay needs: rebuild its collector with this release's processor"
            }
            Self::ExportedLog => "it exports its own log, whose errors can quote unmasked records",
            Self::DebugLog => "its log level is debug, so its own log can have unmasked records",
        }
    }
}

/// It follows the same paths as config search and the map of flows.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Exits {
    /// The IDs of the pipelines that export.
    pub pipelines: Vec<String>,
    /// The patterns that are masked on every path to them.
    pub masked: Vec<String>,
}

impl Exits {
    /// `None` if a reference hides the pipelines.
    pub fn of(merged: &Value) -> Option<Self> {
        let config = Config::of(merged);
        if config.is_idle() {
            return Some(Exits::default());
        }
        let topology = Topology::of(merged)?;
        let exporting = BTreeSet::from_iter(branch::exporting(merged).map(|(it, _)| it.id));
        let patterns = BTreeSet::from_iter(config.pipelines().flat_map(|it| {
            it.reached(Kind::Processor)
                .flat_map(move |id| masks::patterns(config, id, it.signal()))
        }));
        let masked = patterns.into_iter().take(NAMES_MAX).filter(|it| {
            Escape::through_log(merged).is_none() && topology.unmasked(it).is_disjoint(&exporting)
        });
        Some(Exits {
            masked: bounded(masked),
            pipelines: bounded(exporting.into_iter()),
        })
    }

    /// On whether all of these patterns are masked.
    pub fn verdict<'a>(&self, mut patterns: impl Iterator<Item = &'a str>) -> Verdict {
        match patterns.find(|wanted| !self.masked.iter().any(|it| it == wanted)) {
            _ if self.pipelines.is_empty() => Verdict::Unaffected,
            Some(pattern) => Verdict::Broken(vec![format!("its config does not mask {pattern}")]),
            None => Verdict::Met,
        }
    }
}

/// The counters that a config defines. Each belongs to one version of one overlay.
pub fn counters(config: &Value) -> Vec<u32> {
    let counter = |id: &str| {
        let counter = u32::from_str_radix(id.rsplit('.').next()?, 16).ok()?;
        (id == branch::entry(counter)).then_some(counter)
    };
    let ids = Config::of(config).defined(Kind::Connector);
    ids.filter_map(counter).take(NAMES_MAX).collect()
}

fn bounded<'a>(names: impl Iterator<Item = &'a str>) -> Vec<String> {
    names
        .take(NAMES_MAX)
        .map(|it| it[..it.floor_char_boundary(NAME_BYTES_MAX)].to_owned())
        .collect()
}
