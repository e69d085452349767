//! What the certificate of an overlay's rollout adds to the statement. Fields are in alphabetical order, as in
//! [`super::document`].

use std::collections::BTreeMap;

use primitives::wording::{plural, thousands};
use serde::{Deserialize, Serialize};

use super::document::{Caveat, Role};

/// The kind of the caveat that says when the last match was.
pub const LAST_MATCH: &str = "matched";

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
    /// Set if the overlay has `spec.sensitive`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counts: Option<Counts>,
    /// Every active family, by name.
    pub families: Vec<Family>,
    /// The certified version as YAML, without secrets. Empty for a removal.
    pub manifest: String,
    /// This version removes the overlay from every family.
    pub removal: bool,
    pub tests: Vec<Test>,
}

/// The exported records that the collectors examined during the last hour, with any version of the overlay.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Counts {
    /// `mask` or `count`.
    pub action: String,
    /// The empty name has the agents without a family.
    pub families: BTreeMap<String, Records>,
    /// The earliest start of an agent's counts. Empty if there are none.
    pub from: String,
    /// The latest such start. Before it, some agent's records may have left unexamined.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub last_from: String,
    pub patterns: Vec<String>,
    /// Below 100 if only that share of the records was examined.
    pub sample_percent: u32,
    pub to: String,
    pub total: Records,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Records {
    pub examined: u64,
    /// The number of agents that are exceptions because of a match.
    pub leaking: u64,
    /// The records that the native engine masked, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub masked: Option<u64>,
    pub matched: u64,
    /// The number of agents without counts, or with some records uncounted.
    pub not_verified: u64,
    /// The matches of each pattern that has any.
    pub patterns: BTreeMap<String, u64>,
}

impl Counts {
    /// The summary, after when the matches ended if the statement's caveats say so.
    pub fn headline(&self, caveats: &[Caveat]) -> String {
        match caveats.iter().find(|it| it.kind == LAST_MATCH) {
            Some(last) => format!("{}. In all, {}", last.detail, self.summary()),
            None => self.summary(),
        }
    }

    /// `0 of 1,200 examined records matched email or card, from … to …`.
    pub fn summary(&self) -> String {
        let Records {
            examined, matched, ..
        } = self.total;
        if examined == 0 {
            return "no record was examined".to_owned();
        }
        let sample = match self.sample_percent {
            100 => String::new(),
            percent => format!(", in a sample of {percent}%"),
        };
        // Counts are kept in whole seconds.
        let [from, last_from, to] =
            [&self.from, &self.last_from, &self.to].map(|it| it.replace(".000Z", "Z"));
        let last = match last_from > from {
            true => format!(" (the last agent from {last_from})"),
            false => String::new(),
        };
        let masked = self.total.masked.map_or(String::new(), |it| {
            format!("; the native engine masked {}", plural(it, "record"))
        });
        format!(
            "{} of {} matched {}{sample}, from {from}{last} to {to}{masked}",
            thousands(matched),
            plural(examined, "examined record"),
            self.patterns.join(" or "),
        )
    }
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
    /// False for a removal, and for an overlay that only counts. Neither needs a leak test.
    pub fn changes_data(&self) -> bool {
        !self.removal && self.counts.as_ref().is_none_or(|it| it.action != "count")
    }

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_summary_says_when_the_last_agents_counts_begin() {
        let at = |minute: u32| format!("2026-01-01T00:{minute}:00.000Z");
        let mut counts = Counts {
            from: at(10),
            last_from: at(10),
            patterns: vec!["email".to_owned()],
            sample_percent: 100,
            to: at(30),
            ..Counts::default()
        };
        counts.total.examined = 2;
        let start = "0 of 2 examined records matched email, from 2026-01-01T00:10:00Z";
        assert_eq!(counts.summary(), format!("{start} to 2026-01-01T00:30:00Z"));
        counts.last_from = at(20);
        assert_eq!(
            counts.summary(),
            format!("{start} (the last agent from 2026-01-01T00:20:00Z) to 2026-01-01T00:30:00Z")
        );
    }
}
