//! What the certificate of an overlay's rollout adds to the statement. Fields are in alphabetical order, as in
//! [`super::document`].

use serde::{Deserialize, Serialize};

use super::document::Role;

/// Values of [`Test::outcome`].
pub const PASSED: &str = "passed";
pub const FAILED: &str = "failed";
pub const INCONCLUSIVE: &str = "inconclusive";
pub const NOT_TESTED: &str = "not tested";

/// Values of [`Family::status`].
pub const UPDATED: &str = "updated";
pub const SKIPPED: &str = "skipped";
pub const NOT_UPDATED: &str = "not updated";
pub const EXCLUDED: &str = "excluded";

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Overlay {
    /// Every active family, by name.
    pub families: Vec<Family>,
    /// The certified version as YAML, without secrets. Empty for a removal.
    pub manifest: String,
    /// This version removes the overlay from every family.
    pub removal: bool,
    pub tests: Vec<Test>,
}

/// A family when the overlay's rollout completed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Family {
    /// The number of its agents that are exceptions.
    pub exceptions: u64,
    /// The number of its agents that are members or exceptions.
    pub members: u64,
    pub name: String,
    pub owner: String,
    /// Its stable revision.
    pub revision: u64,
    pub revision_hash: String,
    pub roles: Vec<Role>,
    /// The rollout that the overlay's rollout started for it. Empty if there was none.
    pub rollout: String,
    pub status: String,
}

/// One leak test with one binary, for all configs that gave the same result.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Test {
    /// Fields that the test accepts, and in which the value reached an exporter.
    pub accepted: Vec<String>,
    /// The file name and version of the collector. Empty if the test did not run.
    pub binary: String,
    pub binary_sha256: String,
    /// Components that did not run in the test.
    pub bypassed: Vec<String>,
    pub configs: Vec<TestedConfig>,
    pub detail: String,
    /// The value must arrive unchanged.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps: bool,
    /// `overlay/NAME`, `policy/NAME` or `family/NAME`.
    pub origin: String,
    pub outcome: String,
    /// What must never be exported, unless `keeps` is set.
    pub value: String,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TestedConfig {
    pub delivery_hash: String,
    pub family: String,
    pub role: String,
}

/// An overlay that is composed into a family's revision.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OverlayVersion {
    pub name: String,
    pub version: u64,
}

impl Overlay {
    pub fn families_with(&self, status: &str) -> u64 {
        let families = self.families.iter();
        families.filter(|family| family.status == status).count() as u64
    }

    /// A test counts once for each config and binary.
    pub fn tests_with(&self, outcome: &str) -> u64 {
        let tests = self.tests.iter().filter(|test| test.outcome == outcome);
        tests.map(|test| test.configs.len() as u64).sum()
    }
}
