//! Decides whether collectors validate an apply, and reports the configs that none did.

use control::ops::outcome::Findings;
use control::ops::unchecked::not_checked;
use control::revisions::leak_tests::Distributions;
use fleet::governance::actor::{Act, Role};
use manifest::FamilySpec;

use crate::{Api, heavy, redaction};

impl Api {
    /// As [`Api::lint`]. A collector runs its factories on the sender's config, so a viewer starts none.
    pub(crate) async fn check(
        &self,
        families: Vec<FamilySpec>,
        role: Role,
        permit: &heavy::Permit,
    ) -> Findings {
        let why = match (self.node.otelcol.is_empty(), role.may(Act::Edit)) {
            (true, _) => "the server has no collector binary",
            (false, false) => "the server runs a collector only for editors",
            (false, true) => {
                let unvalidated = heavy::run(|| self.unvalidated(&families));
                let mut findings = self.lint(families, permit).await;
                for (family, why) in unvalidated {
                    findings.entry(family).or_default().push(note(&why));
                }
                return findings;
            }
        };
        let of_family = |family: &FamilySpec| {
            let mut findings = redaction::warnings(family);
            findings.push(note(why));
            (family.name.clone(), findings)
        };
        heavy::run(|| families.iter().map(of_family).collect())
    }

    /// The family and the reason, for each role that none of the server's binaries stands for.
    fn unvalidated(&self, families: &[FamilySpec]) -> Vec<(String, String)> {
        let has_default = !self.node.otelcol.of(&Default::default()).is_empty();
        let has_binary = |role: &otelconfig::family::Role| {
            let replies = self
                .node
                .gather(&Distributions(vec![role.selector.clone()]));
            let names = replies.flatten().flatten().collect();
            !self.node.otelcol.of(&names).is_empty()
        };
        let mut all = Vec::new();
        for family in families {
            for role in &family.roles {
                let name = &role.name;
                let why = if state::bridge::resource_keys(&role.config).is_some() {
                    format!("role {name} is for an opamp-bridge, whose collectors are unknown")
                } else if has_default || role.collector.is_some() || has_binary(role) {
                    continue;
                } else {
                    format!("the server has no binary of the distribution that role {name} runs")
                };
                all.push((family.name.clone(), why));
            }
        }
        all
    }
}

fn note(why: &str) -> proto::api::Finding {
    not_checked(format!("Validation by a collector: {why}"))
}
