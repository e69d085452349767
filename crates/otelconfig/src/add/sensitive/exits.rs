//! Where records leave a collector, and what is masked on the way there.

use std::collections::BTreeSet;

use super::{branch, masks};
use crate::judge::gaps::Verdict;
use crate::read::model::{Config, Kind};
use crate::read::search::Topology;
use crate::value::Value;
use serde::{Deserialize, Serialize};

/// Of each list. An agent's record stores both.
const NAMES_MAX: usize = 32;
const NAME_BYTES_MAX: usize = 128;

pub const LOG_LEVEL: [&str; 4] = ["service", "telemetry", "logs", "level"];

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
        let masked = patterns
            .into_iter()
            .take(NAMES_MAX)
            .filter(|it| !has_debug_log(merged) && topology.unmasked(it).is_disjoint(&exporting));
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

/// At the debug level, processors write each record to the collector's own log before it is masked.
pub fn has_debug_log(config: &Value) -> bool {
    let level = config.at(&LOG_LEVEL).and_then(Value::as_str);
    level.is_some_and(|it| it.eq_ignore_ascii_case("debug"))
}

fn bounded<'a>(names: impl Iterator<Item = &'a str>) -> Vec<String> {
    names
        .take(NAMES_MAX)
        .map(|it| it[..it.floor_char_boundary(NAME_BYTES_MAX)].to_owned())
        .collect()
}
