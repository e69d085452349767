//! Rollout events, read from the control audit chain.

use partition::ledger::{Fatal, entry, put, table};
use proto::api::event::Data;
use proto::api::{self, EventType};
use proto::store::{self, NotifierProgress};

use super::Error;
use super::event::{Event, one_line, target, typed};
use super::log;
use super::outbox::{self, Subscribers};
use crate::local::Node;

const SOURCE: &str = "audit";
/// Audit events that one pass reads, and how many of them it announces.
const READ_MAX: u64 = 1_000;
const EVENTS_MAX: usize = 20;
/// The cursor is stored without an event only once it is this far behind.
const CURSOR_LAG_MAX: u64 = 100;

pub(super) async fn follow_audit(node: &Node, subscribers: &Subscribers) -> Result<(), Error> {
    let Some(oldest) = subscribers.audit_seq() else {
        return Ok(());
    };
    let ledger = &node.control_ledger;
    let (version, progress) = outbox::progress(&ledger.view()?, SOURCE)?;
    let cursor = progress.audit_seq.max(oldest);
    let mut end = ledger
        .audit_head()
        .map_err(Fatal::storage)?
        .clamp(cursor, cursor + READ_MAX);
    let is_announced = |record: &store::ActRecord| {
        let act = record.act.as_ref();
        act.is_some_and(|act| meaning(act).is_some() && !is_of_child(node, act))
    };
    let records = ledger.audit_among(cursor + 1..=end, EVENTS_MAX, is_announced);
    let records = records.map_err(Fatal::storage)?;
    if let Some(last) = records.get(EVENTS_MAX - 1) {
        end = last.seq;
    }
    if records.is_empty() && end - cursor < CURSOR_LAG_MAX {
        return Ok(());
    }
    let progress = NotifierProgress {
        audit_seq: end,
        ..progress
    };
    let mut writes = vec![put(table::NOTIFIER, SOURCE, version, &progress)];
    let mut logged = Vec::new();
    for record in &records {
        let Some((event, details)) = record.act.as_ref().and_then(|act| event(node, act)) else {
            continue;
        };
        let earlier = (subscribers.webhooks.iter()).filter(|it| it.value.audit_seq < record.seq);
        writes.extend(outbox::enqueue(earlier, &Event::of(&event, details)));
        logged.extend((subscribers.log_audit_seq < Some(record.seq)).then_some(event));
    }

    writes.extend(log::append(&ledger.view()?, &logged)?);
    ledger.propose(entry(writes, vec![])).await?;
    Ok(())
}

/// The event type of an audit event, and what it did to the rollout.
fn meaning(act: &store::Act) -> Option<(EventType, &'static str)> {
    Some(match act.action.as_str() {
        "rollout.complete" => (EventType::RolloutCompleted, "completed"),
        "rollout.stop" => (EventType::RolloutHalted, "was stopped by a gate"),
        "rollout.halt" => (EventType::RolloutHalted, "was halted"),
        "rollout.rollback" => (EventType::RolloutHalted, "is being rolled back"),
        "rollout.pause" if act.actor == "controller" => {
            (EventType::RolloutHalted, "was paused and needs an operator")
        }
        _ => return None,
    })
}

/// An overlay's rollout speaks for the rollouts that it has started, which can be hundreds.
fn is_of_child(node: &Node, act: &store::Act) -> bool {
    let id = act.object.strip_prefix("rollout/").unwrap_or_default();
    let documents = node.control.read();
    documents
        .rollouts
        .get(id)
        .is_some_and(|doc| !doc.value.parent.is_empty())
}

/// With the details for a chat message.
fn event(node: &Node, act: &store::Act) -> Option<(api::Event, Vec<String>)> {
    let (kind, happened) = meaning(act)?;
    let id = act.object.strip_prefix("rollout/")?;
    let rollout = node
        .control
        .read()
        .rollouts
        .get(id)
        .map(|doc| doc.value.clone());
    // The family may have been deleted since.
    let (family, revision) = rollout
        .as_ref()
        .map_or(("", 0), |rollout| (&rollout.family, rollout.to));
    let summary = match &rollout {
        None => format!("Rollout {id} {happened}"),
        Some(rollout) => format!("The rollout of {} {happened}", target(rollout)),
    };

    let data = Data::Rollout(api::RolloutEvent {
        rollout: id.to_owned(),
        family: family.to_owned(),
        revision,
        action: act.action.clone(),
        actor: one_line(&act.actor),
        reason: one_line(&act.detail),
    });
    let details = vec![
        format!("{}: {}", act.actor, act.detail),
        format!("muster rollout get {id}"),
    ];
    Some((typed(kind, act.at_ms, summary, Some(data)), details))
}
