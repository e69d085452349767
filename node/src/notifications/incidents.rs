//! Announces the start and the end of each incident, to webhooks and in the audit log.

use control::certificate::timestamp;
use fleet::protection::incident::{Incident as Stretch, PAUSE_S};
use otelconfig::add::overlay::qualified;
use partition::ledger::{act, entry, now_ms, put, table};
use primitives::wording::plural;
use prost::Message;
use proto::api::event::Data;
use proto::api::{self, EventType, Incident, Protection};
use proto::operator::type_name;
use proto::store::{AnnouncedIncident, AnnouncedIncidents};

use super::Error;
use super::event::{Event, one_line, typed};
use super::log;
use super::outbox::{self, Subscribers};
use crate::local::Node;

const SOURCE: &str = "incidents";
const EXAMPLES_MAX: usize = 3;
/// Longer than a scan looks back.
const REMEMBERED_MS: u64 = 2 * 3_600_000;

/// An incident with the name of its overlay.
type Found = (String, Incident);

/// Reads the latest scan of the last hour.
pub(super) async fn announce(node: &Node, subscribers: &Subscribers) -> Result<(), Error> {
    let scan = node.leak_scan.lock().clone();
    let mut found = Vec::new();
    for leaks in scan.iter().flat_map(|it| &it.overlays) {
        let incidents = leaks.verdict.incidents.iter();
        found.extend(incidents.map(|it| (leaks.overlay.name.clone(), it.clone())));
    }

    let stored = node
        .control_ledger
        .view()?
        .get(table::NOTIFIER, SOURCE.as_bytes())?;
    let (version, mut announced) = stored.unwrap_or_default();
    let is_whole = scan.is_none_or(|it| it.is_whole);
    let changes = advance(&mut announced, found, is_whole, now_ms());
    if changes.is_empty() {
        return Ok(());
    }

    let mut writes = vec![put(table::NOTIFIER, SOURCE, version, &announced)];
    let (mut acts, mut events) = (Vec::new(), Vec::new());
    for (kind, (overlay, incident)) in changes {
        acts.push(act(
            "controller",
            type_name(kind),
            qualified(&overlay),
            incident.id.clone(),
        ));
        let (event, details) = event(kind, &overlay, &incident);
        writes.extend(outbox::enqueue(
            &subscribers.webhooks,
            &Event::of(&event, details),
        ));
        events.push(event);
    }

    writes.extend(log::append(&node.control_ledger.view()?, &events)?);
    node.control_ledger.propose(entry(writes, acts)).await?;
    Ok(())
}

/// Returns the starts and ends that are new. Nothing ends unless the scan `is_whole`, because a missing partition may continue it.
fn advance(
    announced: &mut AnnouncedIncidents,
    mut found: Vec<Found>,
    is_whole: bool,
    now_ms: u64,
) -> Vec<(EventType, Found)> {
    let mut unseen = announced.newest.clone();
    let mut changes = Vec::new();

    found.sort_by_key(|(_, it)| it.from_ms);
    for (overlay, mut incident) in found {
        let key = format!(
            "{overlay}/{}",
            Stretch::parse_id(&incident.id).unwrap_or_default().0
        );
        let last = announced.newest.entry(key.clone()).or_default();
        if incident.to_ms <= last.ended_ms {
            continue;
        }
        unseen.remove(&key);

        if last.open.is_empty() {
            changes.push((
                EventType::IncidentStarted,
                (overlay.clone(), incident.clone()),
            ));
            last.overlay.clone_from(&overlay);
            last.open = Incident {
                agents: vec![],
                explanations: vec![],
                families: vec![],
                ..incident.clone()
            }
            .encode_to_vec();
        }
        if is_whole && !incident.ongoing && now_ms > incident.to_ms + PAUSE_S * 1000 {
            // The scan may no longer reach back to its start.
            let started = end(last, incident.to_ms);
            incident.id = started.id;
            incident.from_ms = incident.from_ms.min(started.from_ms);
            changes.push((EventType::IncidentEnded, (overlay, incident)));
        }
    }

    // An exception, or the removal of its overlay, takes an incident out of the scan.
    for (key, last) in &mut announced.newest {
        if is_whole && unseen.contains_key(key) && !last.open.is_empty() {
            changes.push((
                EventType::IncidentEnded,
                (last.overlay.clone(), end(last, now_ms)),
            ));
        }
    }
    announced
        .newest
        .retain(|_, it| !it.open.is_empty() || now_ms < it.ended_ms + REMEMBERED_MS);
    changes
}

/// Returns the incident as its start was announced, with this end.
fn end(last: &mut AnnouncedIncident, at_ms: u64) -> Incident {
    last.ended_ms = at_ms;
    let started = Incident::decode(&std::mem::take(&mut last.open)[..]).unwrap_or_default();
    Incident {
        to_ms: at_ms,
        remedy: String::new(),
        ..started
    }
}

/// With the details for a chat message.
fn event(kind: EventType, overlay: &str, incident: &Incident) -> (api::Event, Vec<String>) {
    let has_ended = kind == EventType::IncidentEnded;
    let verdict = if incident.protection() == Protection::Exposed {
        "exposed"
    } else {
        "unknown"
    };
    let agents = match incident.agent_count {
        0 => "agents".to_owned(),
        count => plural(count, "agent"),
    };
    let examples = Vec::from_iter(
        incident
            .agents
            .iter()
            .take(EXAMPLES_MAX)
            .map(|it| one_line(&it.name)),
    );

    let change = if has_ended { "ended" } else { "started" };
    let details = [
        format!("{}: {}", incident.id, incident.detail),
        examples.join(", "),
        incident.remedy.clone(),
    ];
    let summary = format!(
        "Incident {change} under overlay/{overlay}: {agents} {verdict} ({})",
        incident.cause
    );

    let data = Data::Incident(api::IncidentEvent {
        id: incident.id.clone(),
        overlay: overlay.to_owned(),
        verdict: verdict.to_owned(),
        cause: incident.cause.clone(),
        detail: incident.detail.clone(),
        remedy: incident.remedy.clone(),
        from: timestamp(incident.from_ms),
        to: has_ended.then(|| timestamp(incident.to_ms)),
        agents: incident.agent_count,
        examples,
        records: incident.records,
    });
    let details = details.into_iter().filter(|it| !it.is_empty()).collect();
    (typed(kind, now_ms(), summary, Some(data)), details)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each incident has its start, its end and whether it goes on.
    fn scan(
        announced: &mut AnnouncedIncidents,
        now_s: u64,
        is_whole: bool,
        found: &[(u64, u64, bool)],
    ) -> Vec<String> {
        let found = found.iter().map(|&(from_s, to_s, ongoing)| {
            let id = format!("exposed-pinned-{from_s}");
            (
                "pii".to_owned(),
                Incident {
                    id,
                    from_ms: from_s * 1000,
                    to_ms: to_s * 1000,
                    ongoing,
                    ..Incident::default()
                },
            )
        });
        let changes = advance(announced, found.collect(), is_whole, now_s * 1000);
        changes
            .iter()
            .map(|(kind, (_, it))| format!("{} {}", type_name(*kind), it.id))
            .collect()
    }

    #[test]
    fn each_incident_starts_once_and_ends_once_with_the_same_id() {
        let state = &mut AnnouncedIncidents::default();
        assert_eq!(
            scan(state, 110, true, &[(100, 110, true)]),
            ["incident.started exposed-pinned-100"]
        );
        assert!(scan(state, 150, true, &[(90, 120, false)]).is_empty());
        assert_eq!(
            scan(state, 190, true, &[(90, 120, false)]),
            ["incident.ended exposed-pinned-100"]
        );

        let both = [(90, 120, false), (500, 510, true)];
        assert_eq!(
            scan(state, 510, true, &both),
            ["incident.started exposed-pinned-500"]
        );
        assert!(scan(state, 515, true, &both).is_empty());

        assert!(scan(state, 900, false, &[]).is_empty());
        assert_eq!(
            scan(state, 905, true, &[]),
            ["incident.ended exposed-pinned-500"]
        );
    }
}
