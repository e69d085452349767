//! The counts of sensitive data in live traffic.

use control::certificate::of_period;
use control::leaks::incidents::{self, EXPLANATION_BYTES_MAX};
use control::leaks::{self, Leaks, Request};
use fleet::usage::counts::KEPT_MS;
use formats::certificate::period::Statement;
use otelconfig::add::overlay::PREFIX;
use partition::control::Documents;
use partition::ledger::{now_ms, once};
use proto::api;
use tonic::Status;

use crate::{Api, heavy, selector, write_error};

const DEFAULT_LIMIT: usize = 100;
const LIMIT_MAX: usize = 10_000;

impl Api {
    /// Blocks while it reads the partitions.
    pub(crate) fn leaks(&self, request: &api::GetLeaksRequest) -> Result<api::Leaks, Status> {
        let documents = self.node.control.shared();
        let asked = Request {
            selector: selector(&request.selector)?,
            family: request.family.clone(),
            period_ms: request.period_ms,
            since_ms: request.since_ms,
            until_ms: request.until_ms,
            limit: match request.limit as usize {
                0 => DEFAULT_LIMIT,
                limit => limit.min(LIMIT_MAX),
            },
            list_clean: request.list_clean,
            history: request.history,
            ..Request::default()
        };
        check(&asked)?;
        let (names, removed) = named(&documents, &request.overlay)?;
        let read = |name: &String| leaks::of(&self.node, &documents, name, &asked);
        // A report on the present names a removed overlay only for a leak.
        let has_evidence = |it: &Leaks| {
            it.verdict.protection() == api::Protection::Exposed
                || it.report.total().leaked > 0
                || !asked.is_recent() && !it.report.families.is_empty()
        };
        let (mut overlays, unreadable) = self.node.partial(|| {
            let afresh = || {
                names
                    .iter()
                    .filter_map(read)
                    .map(|it| it.to_api())
                    .collect()
            };
            let mut all = self.recent_leaks(&names, &asked).unwrap_or_else(afresh);
            all.extend(
                removed
                    .iter()
                    .filter_map(read)
                    .filter(has_evidence)
                    .map(|it| it.to_api()),
            );
            all
        });
        overlays.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(api::Leaks {
            overlays,
            unreadable,
        })
    }

    /// Blocks while it reads the partitions. One that does not respond is a gap.
    pub(crate) fn period_statement(
        &self,
        request: &api::ExportPeriodCertificateRequest,
        actor: &str,
    ) -> Result<Statement, Status> {
        let documents = self.node.control.shared();
        let asked = Request {
            family: request.family.clone(),
            period_ms: request.period_ms,
            since_ms: request.since_ms,
            until_ms: request.until_ms,
            ..Request::default()
        };
        check(&asked)?;
        let name = only(
            &documents,
            &request.overlay,
            "a certificate covers one overlay",
        )?;
        let mut statement =
            of_period(&self.node, &documents, &name, asked, actor).ok_or_else(none_counts)?;
        if !request.with_audit && request.format() != api::CertificateFormat::Html {
            statement.audit = None;
            if !request.with_verdict {
                statement.remove_verdict();
            }
        }

        match request.family.is_empty()
            || !statement.families.is_empty()
            || documents.families.contains_key(&request.family)
        {
            true => Ok(statement),
            false => Err(Status::not_found(format!(
                "family `{}` does not exist, and has no counts in this period",
                request.family
            ))),
        }
    }

    pub(crate) async fn explain(
        &self,
        request: &api::ExplainIncidentRequest,
        actor: &str,
    ) -> Result<api::Incident, Status> {
        let text = request.text.trim();
        if text.is_empty() || text.len() > EXPLANATION_BYTES_MAX {
            return Err(Status::invalid_argument(format!(
                "an explanation must have 1 to {EXPLANATION_BYTES_MAX} bytes, and this has {}",
                text.len()
            )));
        }

        let documents = self.node.control.shared();
        let overlay = only(
            &documents,
            &request.overlay,
            "an incident belongs to one overlay",
        )?;
        let found = heavy::scan(|| {
            incidents::find(&self.node, &documents, &overlay, request.id.trim()).ok_or_else(|| {
                Status::not_found(format!(
                    "overlay {overlay} has no such incident: copy its ID from `muster leaks`"
                ))
            })
        });
        let incident = found.await?;

        let explained = incidents::explain(&self.node, &overlay, &incident, text, actor);
        let (mut change, shown) =
            explained.map_err(|error| Status::internal(partition::chain(&error)))?;
        change.idempotency_key = once("incident.explain", &request.id, &request.idempotency_key);
        let stored = self.node.control_ledger.propose(change).await;
        stored.map_err(|error| write_error(&error))?;
        Ok(shown)
    }

    /// `None` unless the node's latest scan has all that was asked for.
    fn recent_leaks(&self, names: &[String], asked: &Request) -> Option<Vec<api::OverlayLeaks>> {
        let is_whole = asked.selector.is_none()
            && asked.family.is_empty()
            && asked.is_recent()
            && !(1..KEPT_MS).contains(&asked.period_ms);
        let scan = self
            .node
            .recent_leaks()
            .filter(|_| is_whole && !asked.list_clean)?;
        let shown = |name: &String| {
            let mut leaks = scan
                .overlays
                .iter()
                .find(|it| it.overlay.name == *name)?
                .to_api();
            let listed = leaks.agents.len();
            if listed < asked.limit && leaks.unlisted > 0 {
                return None;
            }
            leaks.agents.truncate(asked.limit);
            leaks.unlisted += (listed - leaks.agents.len()) as u64;
            if let Some(period) = &mut leaks.period {
                period.gaps.truncate(asked.limit);
                period.rollouts.retain(|_| asked.history);
            }
            if let Some(verdict) = &mut leaks.verdict {
                verdict.agents.truncate(asked.limit);
                for incident in &mut verdict.incidents {
                    incident.agents.truncate(asked.limit);
                }
            }
            leaks.history.retain(|_| asked.history);
            Some(leaks)
        };
        names.iter().map(shown).collect()
    }
}

fn check(asked: &Request) -> Result<(), Status> {
    asked
        .check(now_ms())
        .map_err(|error| Status::invalid_argument(error.to_string()))
}

fn none_counts() -> Status {
    Status::not_found("no overlay counts sensitive data")
}

/// The wanted overlay, or else the only one. `why` explains the error if there are several.
fn only(documents: &Documents, wanted: &str, why: &str) -> Result<String, Status> {
    let (counting, removed) = named(documents, wanted)?;
    let mut names = if counting.is_empty() {
        removed
    } else {
        counting
    };
    if names.len() > 1 {
        return Err(Status::invalid_argument(format!(
            "{why}: name one of {}",
            names.join(", ")
        )));
    }
    names.pop().ok_or_else(none_counts)
}

/// The wanted overlay, or else all that count and all that were removed.
fn named(documents: &Documents, wanted: &str) -> Result<(Vec<String>, Vec<String>), Status> {
    let (counting, removed) = (leaks::overlays(documents), leaks::removed(documents));
    match wanted.trim_start_matches(PREFIX) {
        "" => Ok((counting, removed)),
        wanted if counting.iter().chain(&removed).any(|it| it == wanted) => {
            Ok((vec![wanted.to_owned()], vec![]))
        }
        wanted => Err(Status::not_found(format!(
            "no overlay `{wanted}` counts sensitive data: give it spec.sensitive, and roll it out"
        ))),
    }
}
