//! Stored webhooks and their deliveries.

use std::sync::Arc;

use partition::control::Doc;
use partition::ledger::{Fatal, View, put, table};
use proto::api::{EventType, WebhookDeliveryState, WebhookFormat};
use proto::store::{self, NotifierProgress, WebhookDelivery, Write};
use state::ledger::unchanged;

use super::event::Event;

pub const WEBHOOKS_MAX: usize = 20;

pub type Webhook = Doc<store::Webhook>;

/// The destinations of events: the webhooks, and the log that `WatchEvents` reads.
#[derive(Default)]
pub(super) struct Subscribers {
    pub webhooks: Vec<Webhook>,
    /// If the log of events exists, the end of the audit chain when it began.
    pub log_audit_seq: Option<u64>,
}

impl Subscribers {
    pub fn read(view: &View) -> Result<Self, Fatal> {
        Ok(Subscribers {
            webhooks: webhooks(view)?,
            log_audit_seq: super::log::head(view)?.map(|(_, it)| it.audit_seq),
        })
    }

    pub fn want(&self, kind: EventType) -> bool {
        self.log_audit_seq.is_some() || self.webhooks.iter().any(|it| subscribes(it, kind))
    }

    /// Rollout events up to this one concern none of them. `None` if there are no subscribers.
    pub fn audit_seq(&self) -> Option<u64> {
        let of_webhooks = self.webhooks.iter().map(|it| it.value.audit_seq);
        of_webhooks.chain(self.log_audit_seq).min()
    }
}

/// All webhooks, by name.
pub fn webhooks(view: &View) -> Result<Vec<Webhook>, Fatal> {
    let all = view.scan(table::WEBHOOK, &[]);
    all.map(|row| {
        row.map(|(_, version, value)| Doc {
            version,
            value: Arc::new(value),
        })
    })
    .collect()
}

/// A webhook's deliveries with their versions, oldest first.
pub fn deliveries(view: &View, webhook: &str) -> Result<Vec<(u64, WebhookDelivery)>, Fatal> {
    let prefix = key(webhook, "");
    let all = view.scan(table::WEBHOOK_DELIVERY, &prefix);
    all.map(|row| row.map(|(_, version, delivery)| (version, delivery)))
        .collect()
}

pub fn key(webhook: &str, id: &str) -> Vec<u8> {
    format!("{webhook}\0{id}").into_bytes()
}

pub fn is_pending(delivery: &WebhookDelivery) -> bool {
    delivery.state == i32::from(WebhookDeliveryState::Pending)
}

fn subscribes(webhook: &Webhook, kind: EventType) -> bool {
    webhook.value.events.contains(&kind.into())
}

/// A delivery that is due at once. Its ID sorts by time.
pub fn new_delivery(webhook: &store::Webhook, event: &Event) -> WebhookDelivery {
    WebhookDelivery {
        id: format!("msg_{}", uuid::Uuid::now_v7().simple()),
        event: event.kind.into(),
        summary: event.summary.clone(),
        body: event.body(WebhookFormat::try_from(webhook.format).unwrap_or_default()),
        state: WebhookDeliveryState::Pending.into(),
        created_ms: event.at_ms,
        next_attempt_ms: event.at_ms,
        ..WebhookDelivery::default()
    }
}

/// Stores a delivery of this version, unless its webhook has been removed.
pub fn save(webhook: &Webhook, version: u64, delivery: &WebhookDelivery) -> [Write; 2] {
    let name = webhook.value.name.as_str();
    [
        unchanged(table::WEBHOOK, name, webhook.version),
        put(
            table::WEBHOOK_DELIVERY,
            key(name, &delivery.id),
            version,
            delivery,
        ),
    ]
}

/// Queues an event for those of the webhooks that subscribe to it.
pub(super) fn enqueue<'a>(
    webhooks: impl IntoIterator<Item = &'a Webhook>,
    event: &Event,
) -> Vec<Write> {
    let subscribers = webhooks
        .into_iter()
        .filter(|webhook| subscribes(webhook, event.kind));
    subscribers
        .flat_map(|webhook| save(webhook, 0, &new_delivery(&webhook.value, event)))
        .collect()
}

/// How far a source of events has come, with the version of that document.
pub(super) fn progress(view: &View, source: &str) -> Result<(u64, NotifierProgress), Fatal> {
    Ok(view
        .get(table::NOTIFIER, source.as_bytes())?
        .unwrap_or_default())
}
