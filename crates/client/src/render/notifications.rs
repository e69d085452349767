//! The output of `muster notifications`.

use proto::api::{self, WebhookDeliveryState, WebhookFormat};
use proto::enums::words;
use proto::operator::{SUBSCRIBABLE, type_name};

use crate::render::Style;
use crate::render::table::table;
use crate::render::text::{age, clean, or_dash};

pub fn webhooks(list: &api::ListWebhooksResponse, style: &Style) -> String {
    if list.webhooks.is_empty() {
        return "no webhooks; add one with `muster notifications add`\n".to_owned();
    }
    let rows = list.webhooks.iter().map(|webhook| {
        let events: Vec<&str> = webhook.events().map(type_name).collect();
        let last = webhook.last.as_ref().map(|last| {
            let outcome = if last.error.is_empty() {
                "delivered"
            } else {
                &last.error
            };
            format!("{} ago: {outcome}", style.age(last.attempted_ms))
        });
        vec![
            clean(&webhook.name),
            clean(&webhook.origin),
            match webhook.format() {
                WebhookFormat::Slack => "slack".to_owned(),
                _ => "json".to_owned(),
            },
            if events.len() == SUBSCRIBABLE.len() {
                "all".to_owned()
            } else {
                events.join(",")
            },
            webhook.pending.to_string(),
            or_dash(&last.unwrap_or_default()),
        ]
    });
    table(
        &[
            "NAME",
            "RECEIVER",
            "FORMAT",
            "EVENTS",
            ">PENDING",
            "LAST ATTEMPT",
        ],
        rows,
    )
}

pub fn deliveries(list: &api::ListDeliveriesResponse, style: &Style) -> String {
    if list.deliveries.is_empty() {
        return "no deliveries\n".to_owned();
    }
    let mut headers = vec![
        "AGE",
        "WEBHOOK",
        "EVENT",
        "STATE",
        ">ATTEMPTS",
        "SUMMARY",
        "ERROR",
    ];
    headers.extend(style.wide.then_some("ID"));
    let rows = list.deliveries.iter().map(|delivery| {
        let state = match delivery.state() {
            WebhookDeliveryState::Pending if delivery.next_attempt_ms > style.now_ms => {
                format!("retry in {}", age(delivery.next_attempt_ms - style.now_ms))
            }
            WebhookDeliveryState::Unspecified => "unknown".to_owned(),
            state => words(state),
        };
        let mut row = vec![
            style.age(delivery.created_ms),
            clean(&delivery.webhook),
            type_name(delivery.event()).to_owned(),
            state,
            delivery.attempts.to_string(),
            clean(&delivery.summary),
            or_dash(&delivery.error),
        ];
        row.extend(style.wide.then(|| clean(&delivery.id)));
        row
    });
    table(&headers, rows)
}
