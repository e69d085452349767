//! Collects what restarting a rollout's agents can lose or repeat, for previews, rollouts and certificates.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use otelconfig::add::telemetry::why_silent;
use otelconfig::add::tenant::folded;
use otelconfig::add::variables::Mask;
use otelconfig::judge::restart::{self, Risk, RiskKind};
use otelconfig::value::Value;
use partition::control::Documents;
use proto::{api, store};

/// In one preview, rollout or certificate. A last entry counts the rest.
const RISKS_MAX: usize = 100;

/// The kind of an entry that stands for risks which are not listed.
const UNKNOWN: &str = "unknown";

/// Sorted so that a long list loses the risks of a rollback first.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct RiskEntry {
    rollback: bool,
    family: String,
    role: String,
    component: String,
    kind: String,
    text: String,
}

/// The role whose agents restart.
#[derive(Clone, Copy)]
pub(crate) struct RoleName<'a> {
    /// Empty except in an overlay's preview.
    pub family: &'a str,
    pub role: &'a str,
}

/// Distinct risks.
#[derive(Default)]
pub struct RestartRisks {
    entries: BTreeSet<RiskEntry>,
    /// Queues that a rollback to an idle config would abandon. Every first config with a persistent queue has those, so a
    /// preview does not warn of them.
    first_queues: BTreeSet<RiskEntry>,
    /// Only a preview has these: advice on the new config, and risks whose outcome the rollout measures.
    advice: BTreeSet<RiskEntry>,
}

impl RestartRisks {
    /// Adds the risks of one host's restart and of its rollback.
    /// `delivered` are the two configs without the host's local files.
    pub(crate) fn add(
        &mut self,
        RoleName { family, role }: RoleName<'_>,
        delivered: [&Value; 2],
        [before, after]: &[Value; 2],
        mask: &Mask,
    ) {
        let entry = |mut risk: Risk, rollback| {
            mask.hide_in_text(&mut risk.component);
            mask.hide_in_text(&mut risk.text);
            RiskEntry {
                rollback,
                family: family.to_owned(),
                role: role.to_owned(),
                component: risk.component,
                kind: risk.kind.name().to_owned(),
                text: risk.text,
            }
        };

        // The platform cannot edit a tenant's components, and each team sees the losses of its own.
        let (before, after) = (&*folded(before), &*folded(after));
        for risk in restart::risks(before, after) {
            if risk.kind.is_advice() || is_measured(&risk, delivered, before) {
                self.advice.insert(entry(risk, false));
            } else {
                self.entries.insert(entry(risk, false));
            }
        }

        let back = restart::risks(after, before).into_iter();
        for risk in back.filter(|it| !it.kind.is_advice()) {
            if risk.kind == RiskKind::AbandonedQueue && restart::is_idle(before) {
                self.first_queues.insert(entry(risk, true));
            } else {
                self.entries.insert(entry(risk, true));
            }
        }
    }

    /// Records that agents of a role may have local components which were not examined.
    pub(crate) fn add_unread(&mut self, RoleName { family, role }: RoleName<'_>) {
        self.entries.insert(RiskEntry {
            family: family.to_owned(),
            role: role.to_owned(),
            kind: UNKNOWN.to_owned(),
            text: "the agents run too many different configs to check the local files of all"
                .to_owned(),
            ..RiskEntry::default()
        });
    }

    pub(crate) fn into_api(self) -> Vec<api::RestartRisk> {
        let shown = |it: RiskEntry| api::RestartRisk {
            text: match it.rollback {
                true => format!("in a rollback, {}", it.text),
                false => it.text,
            },
            kind: it.kind,
            role: it.role,
            component: it.component,
            family: it.family,
            rollback: it.rollback,
        };

        listed(&(&self.entries | &self.advice))
            .into_iter()
            .map(shown)
            .collect()
    }

    pub(crate) fn to_store(&self) -> Vec<store::RestartRisk> {
        let stored = |it: RiskEntry| store::RestartRisk {
            kind: it.kind,
            role: it.role,
            component: it.component,
            text: it.text,
            rollback: it.rollback,
            resumed: false,
        };
        listed(&(&self.entries | &self.first_queues))
            .into_iter()
            .map(stored)
            .collect()
    }

    fn add_stored(&mut self, family: &str, rollout: &store::Rollout, with_rollback: bool) {
        let taken = rollout
            .restart_risks
            .iter()
            .filter(|it| with_rollback || it.resumed || !it.rollback);
        self.entries.extend(taken.cloned().map(|it| RiskEntry {
            rollback: it.rollback,
            family: family.to_owned(),
            role: it.role,
            component: it.component,
            kind: it.kind,
            text: it.text,
        }));
    }
}

/// Whether the agent's account will state what this risk has cost, or that it is unknown.
///
/// The account watches the disk queues that a delivery abandons, but not those of a local file.
fn is_measured(risk: &Risk, [old, new]: [&Value; 2], running: &Value) -> bool {
    risk.kind == RiskKind::AbandonedQueue
        && why_silent(running).is_none()
        && restart::abandoned_queues(old, new).contains(&risk.component)
}

/// A risk that both directions have is listed once.
fn listed(entries: &BTreeSet<RiskEntry>) -> Vec<RiskEntry> {
    let is_repeated = |it: &RiskEntry| {
        it.rollback
            && entries.contains(&RiskEntry {
                rollback: false,
                ..it.clone()
            })
    };

    let mut distinct = entries.iter().filter(|it| !is_repeated(it));
    let mut listed: Vec<RiskEntry> = distinct.by_ref().take(RISKS_MAX).cloned().collect();
    if let Some(next) = distinct.next() {
        listed.push(RiskEntry {
            rollback: next.rollback,
            kind: UNKNOWN.to_owned(),
            text: format!(
                "the list is cut, and leaves out {} more",
                distinct.count() + 1
            ),
            ..RiskEntry::default()
        });
    }
    listed
}

/// Call before a resume forgets the rollout's rollback.
pub(crate) fn keep_rollback(rollout: &mut store::Rollout) {
    for risk in &mut rollout.restart_risks {
        risk.resumed |= rollout.roll_back.is_some();
    }
}

/// The risks that a rollout has taken since it opened. An overlay's rollout has those of its children.
pub fn of(documents: &Documents, rollout: &store::Rollout) -> Vec<api::RestartRisk> {
    let mut risks = RestartRisks::default();
    let has_gone_back = rollout.roll_back.is_some();
    risks.add_stored("", rollout, has_gone_back);
    // Its rollback also returns the agents of the rollouts that it replaced.
    let replaced = rollout.replaced.iter().filter(|_| has_gone_back);
    for earlier in replaced.filter_map(|it| documents.rollouts.get(&it.id)) {
        risks.add_stored("", &earlier.value, true);
    }

    if rollout.overlay.is_some() {
        for child in documents.rollouts.children(rollout).map(|it| &it.value) {
            risks.add_stored(&child.family, child, child.roll_back.is_some());
        }
    }
    risks.into_api()
}

/// Effective configs by their addresses, each with a partition that stores it. Those that may have local components sort
/// first, under `false`.
pub(crate) type HostConfigs = BTreeMap<(bool, Arc<str>), usize>;
