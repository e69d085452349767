//! Signs, sends and retries the deliveries of one webhook.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::StatusCode;
use itertools::Itertools;
use partition::ledger::{delete_any, entry, now_ms, table};
use proto::api::WebhookDeliveryState;
use proto::store::{self, WebhookDelivery};
use ring::hmac;

use super::Error;
use super::event::one_line;
use super::outbox::{self, Webhook, is_pending};
use crate::local::Node;

const TIMEOUT: Duration = Duration::from_secs(10);
/// Seconds before each retry: about a day in all.
const BACKOFF: [u64; 12] = [
    2, 5, 15, 60, 300, 900, 1800, 3600, 7200, 14_400, 28_800, 28_800,
];
/// The longest `Retry-After` that is honoured.
const RETRY_AFTER_S_MAX: u64 = 3_600;
/// Deliveries that one webhook keeps. Beyond the first limit the oldest fail, and beyond the second they are removed.
const PENDING_MAX: usize = 500;
const FINISHED_MAX: usize = 100;
/// Requests in one pass, after which leadership is confirmed again.
const PASS_MAX: usize = 10;

/// The secret as Standard Webhooks libraries take it.
pub fn secret_text(secret: &[u8]) -> String {
    format!("whsec_{}", STANDARD.encode(secret))
}

/// The `webhook-signature` header.
fn signature(secret: &[u8], id: &str, timestamp: u64, body: &[u8]) -> String {
    let content = [format!("{id}.{timestamp}.").as_bytes(), body].concat();
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), &content);
    format!("v1,{}", STANDARD.encode(tag))
}

/// Attempts the deliveries that are due, oldest first, until one fails.
pub(super) async fn due(node: &Node, webhook: &Webhook) -> Result<(), Error> {
    let name = &webhook.value.name;
    let all = outbox::deliveries(&node.control_ledger.view()?, name)?;
    let (mut pending, finished): (Vec<_>, Vec<_>) = all
        .into_iter()
        .partition(|(_, delivery)| is_pending(delivery));
    let finished = finished.iter().map(|(version, it)| (version, &it.id));
    let old = finished.sorted_unstable().rev().skip(FINISHED_MAX);
    let mut writes: Vec<_> = old
        .map(|(_, id)| delete_any(table::WEBHOOK_DELIVERY, outbox::key(name, id)))
        .collect();
    let surplus = pending.len().saturating_sub(PENDING_MAX);
    for (version, mut delivery) in pending.drain(..surplus) {
        delivery.error = format!("dropped: more than {PENDING_MAX} deliveries were pending");
        finish(&mut delivery, WebhookDeliveryState::Failed);
        writes.extend(outbox::save(webhook, version, &delivery));
    }
    if !writes.is_empty() {
        node.control_ledger.propose(entry(writes, vec![])).await?;
    }
    pending.retain(|(_, delivery)| delivery.next_attempt_ms <= now_ms());
    for (version, mut delivery) in pending.into_iter().take(PASS_MAX) {
        attempt(node, &webhook.value, &mut delivery, &BACKOFF).await;
        let writes = outbox::save(webhook, version, &delivery).to_vec();
        node.control_ledger.propose(entry(writes, vec![])).await?;
        if !delivery.error.is_empty() {
            tracing::warn!(
                webhook = name,
                id = delivery.id,
                attempts = delivery.attempts,
                error = delivery.error,
                "a notification was not delivered"
            );
            break;
        }
    }
    Ok(())
}

/// Sends a delivery once and records the outcome in it. `backoff` has the seconds before each retry.
pub async fn attempt(
    node: &Node,
    webhook: &store::Webhook,
    delivery: &mut WebhookDelivery,
    backoff: &[u64],
) {
    let timestamp = now_ms() / 1000;
    let headers = [
        ("webhook-id", delivery.id.clone()),
        ("webhook-timestamp", timestamp.to_string()),
        (
            "webhook-signature",
            signature(&webhook.secret, &delivery.id, timestamp, &delivery.body),
        ),
    ];
    let request = node
        .check_runner
        .notify(&webhook.url, &headers, delivery.body.clone().into());
    let outcome = tokio::time::timeout(TIMEOUT, request).await;
    let outcome =
        outcome.unwrap_or_else(|_| Err(format!("no response within {} s", TIMEOUT.as_secs())));
    let receipt = outcome.as_ref().ok();
    let pause = backoff
        .get(delivery.attempts as usize)
        .filter(|_| receipt.is_none_or(|it| it.status != StatusCode::GONE));
    let asked_s = receipt
        .and_then(|it| it.retry_after_s)
        .map_or(0, |it| it.min(RETRY_AFTER_S_MAX));
    delivery.attempts += 1;
    delivery.attempted_ms = now_ms();
    delivery.http_status = receipt.map_or(0, |it| it.status.as_u16().into());
    delivery.error = match outcome.map(|it| (it.status, it.reason)) {
        Ok((status, _)) if status.is_success() => String::new(),
        Ok((status, _)) if status.is_redirection() => {
            format!("the receiver returned {status}; redirects are not followed")
        }
        Ok((status, reason)) if reason.is_empty() => format!("the receiver returned {status}"),
        Ok((status, reason)) => one_line(&format!("the receiver returned {status}: {reason}")),
        Err(error) => one_line(&error),
    };
    match (delivery.error.is_empty(), pause) {
        (true, _) => finish(delivery, WebhookDeliveryState::Delivered),
        (false, None) => finish(delivery, WebhookDeliveryState::Failed),
        (false, Some(seconds)) => {
            let pause_ms = seconds * rand::random_range(900..=1100);
            delivery.next_attempt_ms = delivery.attempted_ms + pause_ms.max(asked_s * 1000);
        }
    }
}

fn finish(delivery: &mut WebhookDelivery, state: WebhookDeliveryState) {
    delivery.state = state.into();
    delivery.next_attempt_ms = 0;
    delivery.body.clear();
}
