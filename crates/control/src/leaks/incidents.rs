//! The incidents of a period across partitions, and what operators have said about them.

use fleet::protection::Protection;
use fleet::protection::incident::Incident;
use fleet::protection::period::{Extent, Summary};
use itertools::Itertools;
use otelconfig::add::overlay::qualified;
use otelconfig::add::sensitive::gap::Gap;
use partition::chain;
use partition::control::Documents;
use partition::ledger::{Fatal, act, delete_any, entry, now_ms, put_any, table};
use proto::store::IncidentExplanation;
use proto::{api, store};
use state::leaks::DAY_S;

use super::counts::protection;
use super::{Leaks, Report, Request};
use crate::context::Context;

pub const EXPLANATION_BYTES_MAX: usize = 2_000;
/// Of one overlay. Those of the oldest incidents go first.
const EXPLANATIONS_MAX: usize = 10_000;

/// For time whose agents are not stored.
pub(super) fn without_agents(protection: Protection, cause: u32, extent: Extent) -> Incident {
    Incident {
        protection: protection.stated(),
        cause: Gap::words(cause).0.to_owned(),
        from_s: extent.from_s,
        to_s: extent.to_s,
        is_ongoing: extent.to_s + 1 >= now_ms() / 1000,
        agent_s: extent.agent_ms.div_ceil(1000),
        has_unnamed: true,
        ..Incident::default()
    }
}

/// Joins the partitions' incidents, and makes them agree with the totals. Evidence of 0.4.0 has only totals.
pub(super) fn complete(report: &mut Report, summary: &Summary, request: &Request) {
    let mut missing = Vec::new();
    for ((protection, cause), extent) in summary.gaps.iter().filter(|it| it.0.0.is_incident()) {
        let covers = |it: &Incident| {
            it.protection == protection.stated() && it.overlaps(extent.from_s, extent.to_s)
        };
        if !report.incidents.iter().any(covers) {
            missing.push(without_agents(*protection, *cause, *extent));
        }
    }
    report.incidents.extend(missing);

    let has_unknown = summary.masks && summary.has_unknown_time();
    report
        .incidents
        .retain(|it| has_unknown || it.protection == Protection::Exposed);
    report.join_incidents(request);
}

/// With at most `limit` agents each.
pub(super) fn shown(cx: &Context, leaks: &Leaks, limit: usize) -> Vec<api::Incident> {
    if leaks.report.incidents.is_empty() {
        return vec![];
    }
    let explanations = stored(cx, &leaks.overlay.name).unwrap_or_else(|error| {
        tracing::warn!(error = %chain(&error), "cannot read the explanations of incidents");
        vec![]
    });
    leaks
        .report
        .incidents
        .iter()
        .map(|it| to_api(it, &explanations, limit))
        .collect()
}

fn to_api(
    incident: &Incident,
    explanations: &[IncidentExplanation],
    limit: usize,
) -> api::Incident {
    let by_name = incident.agents.iter().sorted_by_key(|(_, name)| *name);
    let agents = by_name.take(limit).map(|(uid, name)| api::IncidentAgent {
        uid: uid.clone(),
        name: name.clone(),
    });

    let own = explanations.iter().filter(|it| explains(it, incident));
    let explanations = own.map(|it| api::IncidentExplanation {
        text: it.text.clone(),
        by: it.by.clone(),
        at_ms: it.at_ms,
    });

    let (detail, remedy) = incident.words();
    api::Incident {
        id: incident.id(),
        protection: protection(incident.protection).into(),
        cause: incident.cause.clone(),
        detail: detail.to_owned(),
        remedy: if incident.is_ongoing { remedy } else { "" }.to_owned(),
        from_ms: incident.from_s * 1000,
        to_ms: incident.to_s * 1000,
        ongoing: incident.is_ongoing,
        intermittent: incident.is_intermittent,
        agent_ms: incident.agent_s * 1000,
        records: Some(incident.records).filter(|it| *it > 0),
        agent_count: incident.agents.len() as u64 + incident.unlisted,
        has_unnamed_agents: incident.has_unnamed,
        agents: agents.collect(),
        families: incident
            .families
            .iter()
            .filter(|it| !it.is_empty())
            .cloned()
            .collect(),
        explanations: explanations.collect(),
    }
}

fn explains(explanation: &IncidentExplanation, incident: &Incident) -> bool {
    incident.overlaps(explanation.from_s, explanation.to_s) && explanation.kind == incident.kind()
}

fn key(overlay: &str, explanation: &IncidentExplanation) -> Vec<u8> {
    [
        overlay.as_bytes(),
        &[0],
        &explanation.from_s.to_be_bytes(),
        explanation.kind.as_bytes(),
    ]
    .concat()
}

/// Those of the oldest incidents first.
fn stored(cx: &Context, overlay: &str) -> Result<Vec<IncidentExplanation>, Fatal> {
    let view = cx.control_ledger.view()?;
    let prefix = [overlay.as_bytes(), &[0]].concat();
    let all = view.scan(table::INCIDENT_EXPLANATION, &prefix);
    all.map(|it| Ok(it?.2)).collect()
}

/// The incident with this ID. Blocks like any read of the partitions.
pub fn find(cx: &Context, documents: &Documents, overlay: &str, id: &str) -> Option<Incident> {
    let (kind, at_s) = Incident::parse_id(id)?;
    let request = Request {
        since_ms: at_s.checked_sub(DAY_S)? * 1000,
        until_ms: ((at_s + DAY_S) * 1000).min(now_ms()),
        ..Request::default()
    };
    request.check(now_ms()).ok()?;

    let all = super::of(cx, documents, overlay, &request)?
        .report
        .incidents;
    all.into_iter()
        .find(|it| it.kind() == kind && it.overlaps(at_s, at_s))
}

/// The change that attaches an explanation, and the incident as it then is.
pub fn explain(
    cx: &Context,
    overlay: &str,
    incident: &Incident,
    text: &str,
    actor: &str,
) -> Result<(store::Entry, api::Incident), Fatal> {
    let new = IncidentExplanation {
        kind: incident.kind(),
        from_s: incident.from_s,
        to_s: incident.to_s,
        text: otelconfig::read::redact::redact_text(text),
        by: actor.to_owned(),
        at_ms: now_ms(),
    };

    let mut all = stored(cx, overlay)?;
    all.retain(|it| key(overlay, it) != key(overlay, &new));
    let excess = all.drain(..(all.len() + 1).saturating_sub(EXPLANATIONS_MAX));
    let mut writes =
        Vec::from_iter(excess.map(|it| delete_any(table::INCIDENT_EXPLANATION, key(overlay, &it))));
    writes.push(put_any(
        table::INCIDENT_EXPLANATION,
        key(overlay, &new),
        &new,
    ));

    let detail = format!("{}: {}", incident.id(), new.text);
    let event = act(actor, "incident.explain", qualified(overlay), detail);
    all.push(new);
    Ok((
        entry(writes, vec![event]),
        to_api(incident, &all, usize::MAX),
    ))
}
