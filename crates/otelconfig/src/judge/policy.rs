//! Rules for the configs of every family.

use crate::judge::exception::{self, Exception};
use crate::judge::leak_test::LeakTest;
use crate::judge::validate::{Finding, Policy};
use crate::read::model::PIPELINES;
use crate::read::search::{Allowlist, Stray, Topology};
use crate::value::{Path, Value};

#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct FleetPolicy {
    pub name: String,
    pub owner: String,
    /// Otherwise a violation is only a warning.
    pub enforced: bool,
    pub rules: Vec<Policy>,
    /// Globs of the allowed destinations. Empty allows any.
    pub destinations: Vec<String>,
    /// Whether a destination that the config does not show counts as one that is not allowed.
    pub refuses_unknown: bool,
    pub tests: Vec<LeakTest>,
    pub exceptions: Vec<Exception>,
    #[serde(skip)]
    pub omitted: Omitted,
}

/// The keys that a policy's manifest leaves to their defaults. This is not stored, and does not make policies unequal.
#[derive(Clone, Copy, Debug, Default, Eq)]
pub struct Omitted {
    pub mode: bool,
    pub unknown_destinations: bool,
}

impl PartialEq for Omitted {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl FleetPolicy {
    /// Its name where policies and overlays are listed together.
    pub fn rule(&self) -> String {
        format!("policy/{}", self.name)
    }

    /// The policy as it applies to one family. It only warns while the family has an exception.
    #[must_use]
    pub fn for_family(mut self, family: &str, now_ms: u64) -> Self {
        self.enforced &= exception::of_family(&self.exceptions, family, now_ms).is_none();
        self
    }
}

/// An error for each destination that is not allowed. One that only the agent knows is a warning, unless `refuses_unknown`.
pub fn check_destinations(
    config: &Value,
    allowed: &Allowlist,
    refuses_unknown: bool,
) -> Vec<Finding> {
    let unknown = |path, why: String| match refuses_unknown {
        true => Finding::error(path, format!("{why}: write it out")),
        false => Finding::warning(path, why),
    };
    let Some(topology) = Topology::of(config) else {
        let message = "the pipelines come from a reference or a local file, so their destinations cannot be checked";
        return vec![unknown(Path::of(PIPELINES), message.to_owned())];
    };
    let finding = |stray: Stray| {
        let path = Path::of(["exporters", &stray.exporter]);
        match stray.address {
            Some(_) => Finding::error(
                path,
                format!("{stray}: change its address, or ask the policy's owner to allow it"),
            ),
            None => unknown(path, format!("{stray}, so it cannot be checked")),
        }
    };
    topology.strays(allowed).into_iter().map(finding).collect()
}
