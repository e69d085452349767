//! What a preview says about collector versions: who gets a package, who cannot, and what a rollback leaves behind.

use std::collections::BTreeMap;

use otelconfig::collector::Need;
use otelconfig::read::redact::redact_text;
use partition::client::Located;
use primitives::selector::Version;
use primitives::wording::plural;
use proto::api::{Effect, EffectKind, FindingKind, PreviewResponse};

use super::{EXAMPLES, Inputs, located};
use crate::revisions::checks::warning;

/// Agents choose the names of their platforms, so there can be any number of them.
const WARNINGS_MAX: usize = 10;

impl Inputs<'_> {
    pub(super) fn describe_upgrades(&self, shown: &mut PreviewResponse) {
        for (index, role) in self.roles.iter().enumerate() {
            for message in self.kept_versions(index) {
                shown
                    .findings
                    .push(warning(FindingKind::Agents, &role.name, message));
            }
            let Some(version) = role.collector.as_ref().map(|it| &it.version) else {
                continue;
            };
            let mut by_need: BTreeMap<&Need, Vec<Located>> = BTreeMap::new();
            let mut without_rollback = vec![];
            for (at, member) in located(&self.candidates, index) {
                let need = member.need.as_ref().unwrap_or(&Need::Nothing);
                if *need == Need::Package && (member.unchanged || member.pinned) {
                    continue;
                }
                by_need.entry(need).or_default().push((at, member.uid));
                if *need == Need::Package && !member.has_earlier_package {
                    without_rollback.push((at, member.uid));
                }
            }
            let mut warn = |message| {
                shown
                    .findings
                    .push(warning(FindingKind::Agents, &role.name, message))
            };
            if !without_rollback.is_empty() {
                warn(format!(
                    "no earlier package is known for {}: a rollback restores the config, but leaves collector {version}",
                    self.named(&without_rollback)
                ));
            }
            for (need, agents) in by_need.iter().take(WARNINGS_MAX) {
                let why = match need {
                    Need::Nothing | Need::Package => continue,
                    Need::NotAccepted => {
                        "they do not accept packages, or failed to install it".to_owned()
                    }
                    Need::NoPackage(platform) => {
                        format!("there is no package for {}", redact_text(platform))
                    }
                };
                warn(format!(
                    "{} will get the config without collector {version}: {why}",
                    self.named(agents)
                ));
            }
            if let Some(agents) = by_need.get(&Need::Package).map(|it| it.len() as u64) {
                shown
                    .effects
                    .insert(0, download(&role.name, version, agents));
            }
        }
    }

    /// Warnings for the members that have installed a package and move to a role without a version, which uninstalls nothing.
    fn kept_versions(&self, role: usize) -> Vec<String> {
        let mut by_version: BTreeMap<&str, Vec<Located>> = BTreeMap::new();
        for (at, member) in located(&self.candidates, role) {
            if let Some(version) = member.installed_version.as_deref()
                && member.need.is_none()
                && !member.pinned
            {
                by_version
                    .entry(version)
                    .or_default()
                    .push((at, member.uid));
            }
        }
        let versions = by_version.iter().take(WARNINGS_MAX);
        Vec::from_iter(versions.map(|(version, agents)| {
            format!(
                "{} will keep collector {version}, because this revision names no version. To return to an earlier \
                 collector, add its packages with `muster upgrade packages` and roll that out",
                self.named(agents)
            )
        }))
    }

    /// Such as `12 agents (web-1, web-2, web-3, …)`.
    fn named(&self, agents: &[Located]) -> String {
        let name = |agent: &Located| super::matrix::agent_name(self.cx, *agent);
        let mut names: Vec<String> = agents.iter().take(EXAMPLES).map(name).collect();
        names.extend((agents.len() > EXAMPLES).then(|| "…".to_owned()));
        let count = plural(agents.len() as u64, "agent");
        format!("{count} ({})", names.join(", "))
    }
}

fn download(role: &str, version: &Version, agents: u64) -> Effect {
    Effect {
        kind: EffectKind::CollectorVersion.into(),
        role: role.to_owned(),
        subject: version.to_string(),
        agents,
        message: format!(
            "{} would download and run collector {version}",
            plural(agents, "agent")
        ),
        ..Effect::default()
    }
}
