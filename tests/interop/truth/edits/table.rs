//! The rows of `table.yaml`.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::family::{Patch, from_file};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Table {
    pub harmless: BTreeMap<String, Row>,
    pub harmful: BTreeMap<String, Row>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Row {
    /// How the first revision, and an adopted host's local file, differ from `base.yaml`.
    #[serde(default)]
    pub given: Patch,
    /// A harmless edit that is rolled out first.
    pub earlier: Option<Patch>,
    pub edit: Patch,
    pub outage: Option<Outage>,
    /// `rollout undo` follows the edit.
    #[serde(default)]
    pub undo: bool,
    /// Masking uses the stock engine, which costs seconds of CPU at each start of a collector.
    #[serde(default)]
    pub stock: bool,
    /// Parts of the warnings that are true of this edit, although it does no harm here.
    #[serde(default)]
    pub may_warn: Vec<String>,
    /// No counter of a collector shows this edit's loss, so Muster can only estimate it or call it unknown.
    #[serde(default)]
    pub uncounted: bool,
}

/// When the vendor answers 503.
#[derive(Clone, Copy, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Outage {
    /// From before the edit until the collector that exports to it has ended.
    UntilRestart,
    /// After the rollout, until the backlog is larger than the largest request that it takes.
    Afterwards,
}

impl Table {
    pub fn read() -> Self {
        from_file("table.yaml")
    }
}
