//! A line for every agent in the certificate of an overlay's rollout.

use std::collections::BTreeSet;

use fleet::protection::Compliance;
use formats::certificate::document::{Kind, Line};
use otelconfig::add::overlay::Overlay;
use otelconfig::judge::gaps::{Cause, Situation, Verdict, cause};
use partition::Partition;
use partition::client::{Query, StoreError};
use partition::control::Documents;
use proto::store::{self, Link};
use state::inventory::Row;

use super::lines::{ACCEPTED, NOT_APPLIED, PartitionLines, line, position};
use super::{elsewhere, timestamp};
use crate::survey::scope::{Agent, Check, Scope, Stage, runs_no_collector};
use crate::survey::short;

const APPLIED: &str = "applied";

#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct Survey {
    /// Has one check, for the certified version.
    scope: Scope,
    overlay: Overlay,
    /// The families of the rollout. They are what a removal is about, since it selects none.
    planned: BTreeSet<String>,
}

partition::client::register!(Survey, "overlay_certificate_lines");

impl Query for Survey {
    type Reply = Result<PartitionLines, StoreError>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let snapshot = partition.snapshot();
        let is_judged = |row: &Row| row.link == Link::Connected;
        let lines = self
            .scope
            .judge()
            .scan(partition, is_judged, |columns, verdicts| {
                columns
                    .agents()
                    .map(|row| {
                        self.line(row, &self.scope.agent(row, &snapshot), &verdicts.of(row)[0])
                    })
                    .collect()
            });
        Ok(PartitionLines {
            lines,
            // After the rows, so that the position covers everything that the lines say.
            group: position(&*partition.ledger)?,
            roles: vec![],
        })
    }
}

impl Survey {
    pub(super) fn new(documents: &Documents, rollout: &store::Rollout) -> Self {
        let overlay = super::overlay_of(documents, rollout);
        let check = Check::of_overlay(documents, &rollout.family, &[rollout.to]);
        let planned = rollout.overlay.iter().flat_map(|it| &it.families);
        Survey {
            scope: Scope::new(documents, vec![check]),
            planned: planned.map(|it| it.family.clone()).collect(),
            overlay,
        }
    }

    fn line(&self, row: &Row, agent: &Agent<'_>, reported: &Verdict) -> Line {
        let (kind, status, detail) = match (self.standing(row, agent, reported), agent.exception(0))
        {
            ((Kind::Exception, status, _), Some(at)) => {
                let terms = self.scope.checks[0].exceptions[at].terms();
                (Kind::LeftOut, ACCEPTED, format!("{status} ({terms})"))
            }
            (standing, _) => standing,
        };
        let converged = row.delivery.as_ref().filter(|_| kind == Kind::Member);
        Line {
            converged_at: timestamp(converged.map_or(0, |it| it.converged_ms)),
            detail: short(&detail).to_owned(),
            family: agent.owner.family.to_string(),
            role: agent.owner.role.to_string(),
            ..line(row.uid, Some(row), None, kind, status)
        }
    }

    /// The agent's kind, status and detail.
    fn standing(
        &self,
        row: &Row,
        agent: &Agent<'_>,
        reported: &Verdict,
    ) -> (Kind, &'static str, String) {
        let (standing, family_fault) = self.judged(agent, reported);
        let situation = Situation {
            family_fault,
            ..agent.situation()
        };
        let (kind, status) = match (cause(situation), &standing) {
            _ if row.is_sdk() => (Kind::LeftOut, "sdk"),
            _ if runs_no_collector(row) => (Kind::LeftOut, "stopped"),
            (cause @ (Cause::Unassigned | Cause::ReportOnly), Compliance::NotSelected) => {
                (Kind::LeftOut, cause.name())
            }
            (_, Compliance::NotSelected) => (Kind::LeftOut, "excluded"),
            _ if row.link != Link::Connected => {
                match situation.has_applied && family_fault.is_none() {
                    true => (Kind::Absent, APPLIED),
                    false => (Kind::Absent, NOT_APPLIED),
                }
            }
            // No other cause applies, so the effective config decides.
            (Cause::LocalPipeline, Compliance::Follows) => (Kind::Member, APPLIED),
            (Cause::ReportOnly, Compliance::Follows) if !self.overlay.is_removal() => {
                return (Kind::Member, elsewhere::DELIVERED, elsewhere::workload(row));
            }
            (Cause::LocalPipeline | Cause::ReportOnly, Compliance::ExportsNothing) => {
                (Kind::LeftOut, "no selected pipeline")
            }
            (Cause::LocalPipeline, Compliance::Unknown(_)) => {
                (Kind::Exception, Cause::UnknownConfig.name())
            }
            (cause, _) => {
                return (
                    Kind::Exception,
                    cause.name(),
                    detail(agent, cause, &standing),
                );
            }
        };
        let detail = match kind {
            Kind::Exception => standing.gap().map_or("", |it| it.1),
            // The certificate names the hashes of stable revisions only.
            Kind::Member if agent.runs.is_some_and(|it| it.stage != Stage::Stable) => {
                "it runs the target of its family's open rollout"
            }
            _ => "",
        };
        (kind, status, detail.to_owned())
    }

    /// What the agent's config shows, and what its family lacks. A removal is about the families that had the overlay.
    fn judged(&self, agent: &Agent<'_>, reported: &Verdict) -> (Compliance, Option<Cause>) {
        let has_overlay = agent
            .intended
            .is_some_and(|it| it.overlays.contains_key(&self.overlay.name));
        match self.overlay.is_removal() {
            false => (agent.judge(0, reported), agent.family_fault(0)),
            true if has_overlay || self.planned.contains(&*agent.owner.family) => {
                (Compliance::Follows, has_overlay.then_some(Cause::Skipped))
            }
            true => (Compliance::NotSelected, None),
        }
    }
}

fn detail(agent: &Agent<'_>, cause: Cause, standing: &Compliance) -> String {
    if let Some(remedy) = agent.key_remedy(cause) {
        return remedy.to_owned();
    }
    let missing = (cause == Cause::MissingComponent).then(|| agent.missing_components());
    match (missing.flatten(), cause, standing.gap()) {
        (Some(components), ..) => format!("its build lacks {components}"),
        (_, Cause::Drifted, None) => "it runs other settings than it was sent".to_owned(),
        (_, Cause::Pinned | Cause::NotApplied, None) => {
            "it does not report its family's stable revision as applied".to_owned()
        }
        (.., gap) => gap.map_or("", |it| it.1).to_owned(),
    }
}
