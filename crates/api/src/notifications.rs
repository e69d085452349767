//! The notification service: manages the webhooks that announce events, lists their deliveries, and streams events.

mod watch;

use fleet::governance::actor::Act;
use http::Uri;
use itertools::Itertools;
use node::notifications::event::Event;
use node::notifications::outbox::{self, WEBHOOKS_MAX, Webhook};
use node::notifications::send;
use partition::ledger::{act, delete, delete_any, now_ms, once, put, table};
use proto::api::notification_service_server::NotificationService;
use proto::api::{self, EventType, WebhookFormat};
use proto::operator::{SUBSCRIBABLE, type_name};
use proto::store;
use tokio::sync::Mutex;
use tonic::{Request, Response, Status};

use super::cursor::{self, Cursor};
use super::details::{bad_field, with_reason};
use super::errors::not_found;
use super::{Api, storage_error};
use crate::Reply;
use crate::watch::Watch;

const URL_BYTES_MAX: usize = 2048;

/// Serialises additions, so that concurrent calls cannot exceed [`WEBHOOKS_MAX`].
static ADDITIONS: Mutex<()> = Mutex::const_new(());

#[tonic::async_trait]
impl NotificationService for Api {
    async fn add_webhook(
        &self,
        request: Request<api::AddWebhookRequest>,
    ) -> Reply<api::AddWebhookResponse> {
        let actor = self.require(&request, Act::Edit)?;
        let request = request.into_inner();
        let (name, action) = (request.name.as_str(), "webhook.add");
        let key = once(action, name, &request.idempotency_key);
        let _guard = ADDITIONS.lock().await;
        if !self.was_committed(&key)? {
            let stored = self.new_webhook(&request, &actor)?;
            // Drop any deliveries left over from an earlier webhook of the same name.
            let mut writes = self.delete_deliveries(name)?;
            writes.push(put(table::WEBHOOK, name, 0, &stored));
            let events = events(&stored).map(type_name).join(", ");
            let detail = format!("{} for {events}", origin(&stored.url));
            let event = act(&actor, action, format!("webhook/{name}"), detail);
            self.commit_audited(key, writes, event).await?;
        }
        let stored = self.webhook(name)?.value;
        // If another webhook has taken this name since the first attempt, a retry must not reveal its secret.
        if stored.created_by != actor || stored.url != request.url.trim() {
            return Err(exists(name));
        }
        Ok(Response::new(api::AddWebhookResponse {
            webhook: Some(self.webhook_view(&stored)?),
            secret: send::secret_text(&stored.secret),
        }))
    }

    async fn list_webhooks(
        &self,
        request: Request<api::ListWebhooksRequest>,
    ) -> Reply<api::ListWebhooksResponse> {
        self.require(&request, Act::Read)?;
        let all = self.webhooks()?;
        let webhooks = all.iter().map(|webhook| self.webhook_view(&webhook.value));
        Ok(Response::new(api::ListWebhooksResponse {
            webhooks: webhooks.collect::<Result<_, _>>()?,
        }))
    }

    async fn remove_webhook(
        &self,
        request: Request<api::RemoveWebhookRequest>,
    ) -> Reply<api::RemoveWebhookResponse> {
        let actor = self.require(&request, Act::Edit)?;
        let (name, action) = (request.get_ref().name.as_str(), "webhook.remove");
        let key = once(action, name, &request.get_ref().idempotency_key);
        if !self.was_committed(&key)? {
            let webhook = self.webhook(name)?;
            let mut writes = self.delete_deliveries(name)?;
            writes.push(delete(table::WEBHOOK, name, webhook.version));
            let detail = origin(&webhook.value.url);
            let event = act(&actor, action, format!("webhook/{name}"), detail);
            self.commit_audited(key, writes, event).await?;
        }
        Ok(Response::new(api::RemoveWebhookResponse {}))
    }

    async fn test_webhook(
        &self,
        request: Request<api::TestWebhookRequest>,
    ) -> Reply<api::WebhookDelivery> {
        let actor = self.require(&request, Act::Edit)?;
        let name = request.get_ref().name.as_str();
        let webhook = self.webhook(name)?;
        let event = Event {
            kind: EventType::Test,
            at_ms: now_ms(),
            summary: format!("Test of the Muster webhook {name}"),
            details: vec![format!("sent by {actor}")],
            data: serde_json::json!({"webhook": name, "actor": actor}),
        };
        let mut delivery = outbox::new_delivery(&webhook.value, &event);
        send::attempt(&self.node, &webhook.value, &mut delivery, &[]).await;
        let writes = outbox::save(&webhook, 0, &delivery).to_vec();
        let object = format!("webhook/{name}");
        let event = act(&actor, "webhook.test", object, delivery.error.clone());
        self.commit_audited(String::new(), writes, event).await?;
        Ok(Response::new(delivery_view(name, delivery)))
    }

    type WatchEventsStream = Watch<api::Event>;

    async fn watch_events(
        &self,
        request: Request<api::WatchEventsRequest>,
    ) -> Reply<Self::WatchEventsStream> {
        let teams = self.operator(&request, Act::Read)?.0.teams;
        self.event_watch(request.into_inner(), teams)
            .await
            .map(Response::new)
    }

    async fn list_deliveries(
        &self,
        request: Request<api::ListDeliveriesRequest>,
    ) -> Reply<api::ListDeliveriesResponse> {
        self.require(&request, Act::Read)?;
        let request = request.into_inner();
        let webhooks = match request.webhook.as_str() {
            "" => self.webhooks()?,
            name => vec![self.webhook(name)?],
        };
        let mut all = Vec::new();
        for name in webhooks.iter().map(|webhook| &webhook.value.name) {
            let deliveries = self.deliveries(name)?.into_iter();
            all.extend(deliveries.map(|delivery| delivery_view(name, delivery)));
        }
        all.sort_unstable_by(|a, b| b.id.cmp(&a.id));
        let paging = (
            cursor::page_size(request.page_size),
            request.page_token.as_str(),
        );
        let cursor = Cursor::new(&["deliveries", &request.webhook]);
        let (deliveries, next_page_token) =
            cursor.take(all, |delivery| delivery.id.clone(), true, paging)?;
        Ok(Response::new(api::ListDeliveriesResponse {
            deliveries,
            next_page_token,
        }))
    }
}

impl Api {
    fn webhooks(&self) -> Result<Vec<Webhook>, Status> {
        self.read_stored(outbox::webhooks)
    }

    fn webhook(&self, name: &str) -> Result<Webhook, Status> {
        let mut all = self.webhooks()?.into_iter();
        let found = all.find(|webhook| webhook.value.name == name);
        found.ok_or_else(|| not_found("webhook", name, "notifications list"))
    }

    fn deliveries(&self, webhook: &str) -> Result<Vec<store::WebhookDelivery>, Status> {
        let all = self.read_stored(|view| outbox::deliveries(view, webhook))?;
        Ok(all.into_iter().map(|(_, delivery)| delivery).collect())
    }

    fn delete_deliveries(&self, webhook: &str) -> Result<Vec<store::Write>, Status> {
        let keys = self
            .deliveries(webhook)?
            .into_iter()
            .map(|delivery| outbox::key(webhook, &delivery.id));
        Ok(keys
            .map(|key| delete_any(table::WEBHOOK_DELIVERY, key))
            .collect())
    }

    fn new_webhook(
        &self,
        request: &api::AddWebhookRequest,
        actor: &str,
    ) -> Result<store::Webhook, Status> {
        otelconfig::family::check_name("webhook", &request.name)
            .map_err(|error| bad_field("name", "INVALID_NAME", error.to_string()))?;
        self.check_url(&request.url)
            .map_err(|why| bad_field("url", "INVALID_WEBHOOK_URL", why))?;
        let format = match WebhookFormat::try_from(request.format) {
            Ok(WebhookFormat::Unspecified) => WebhookFormat::Json,
            Ok(format) => format,
            Err(_) => {
                let format = request.format;
                let message = format!("there is no webhook format {format}: use JSON or SLACK");
                return Err(bad_field("format", "INVALID_FORMAT", message));
            }
        };
        let mut events = SUBSCRIBABLE.map(i32::from).to_vec();
        if let Some(unknown) = request.events.iter().find(|event| !events.contains(event)) {
            let message =
                format!("a webhook cannot subscribe to event type {unknown}: leave it out");
            return Err(bad_field("events", "INVALID_EVENT_TYPE", message));
        }
        events.retain(|event| request.events.is_empty() || request.events.contains(event));
        let existing = self.webhooks()?;
        if existing
            .iter()
            .any(|webhook| webhook.value.name == request.name)
        {
            return Err(exists(&request.name));
        }
        if existing.len() >= WEBHOOKS_MAX {
            let message = format!(
                "the limit is {WEBHOOKS_MAX} webhooks: remove one with `muster notifications remove`"
            );
            let status = Status::resource_exhausted(message);
            return Err(with_reason(status, "TOO_MANY_WEBHOOKS", &[]));
        }
        Ok(store::Webhook {
            name: request.name.clone(),
            url: request.url.trim().to_owned(),
            format: format.into(),
            events,
            secret: rand::random::<[u8; 32]>().to_vec(),
            created_by: actor.to_owned(),
            created_ms: now_ms(),
            audit_seq: self
                .node
                .control_ledger
                .audit_head()
                .map_err(|e| storage_error(&partition::ledger::Fatal::storage(e)))?,
        })
    }

    /// Errors never quote the URL, because its path may be a secret.
    fn check_url(&self, url: &str) -> Result<(), String> {
        if url.len() > URL_BYTES_MAX {
            return Err(format!(
                "the URL is longer than {URL_BYTES_MAX} bytes: use a shorter one"
            ));
        }
        let uri = self.node.check_runner.webhook_uri(url)?;
        match uri.authority().is_some_and(|authority| authority.as_str().contains('@')) {
            true => Err("a user and password in the URL are not sent: start the server with --webhook-headers-file HOST=FILE instead".to_owned()),
            false => Ok(()),
        }
    }

    fn webhook_view(&self, stored: &store::Webhook) -> Result<api::Webhook, Status> {
        let deliveries = self.deliveries(&stored.name)?;
        let pending = deliveries
            .iter()
            .filter(|delivery| outbox::is_pending(delivery))
            .count() as u64;
        let attempted = deliveries
            .into_iter()
            .filter(|delivery| delivery.attempts > 0);
        let last = attempted.max_by_key(|delivery| delivery.attempted_ms);
        Ok(api::Webhook {
            name: stored.name.clone(),
            origin: origin(&stored.url),
            format: stored.format,
            events: stored.events.clone(),
            created_by: stored.created_by.clone(),
            created_ms: stored.created_ms,
            pending,
            last: last.map(|delivery| delivery_view(&stored.name, delivery)),
        })
    }
}

fn exists(name: &str) -> Status {
    Status::already_exists(format!(
        "webhook `{name}` already exists: remove it first, or use another name"
    ))
}

fn events(webhook: &store::Webhook) -> impl Iterator<Item = EventType> {
    webhook
        .events
        .iter()
        .filter_map(|event| EventType::try_from(*event).ok())
}

/// The scheme, host and port of a URL. The rest may be secret.
fn origin(url: &str) -> String {
    let uri = url.parse::<Uri>().unwrap_or_default();
    let port = uri
        .port()
        .map(|port| format!(":{port}"))
        .unwrap_or_default();
    format!(
        "{}://{}{port}",
        uri.scheme_str().unwrap_or_default(),
        uri.host().unwrap_or_default()
    )
}

fn delivery_view(webhook: &str, stored: store::WebhookDelivery) -> api::WebhookDelivery {
    api::WebhookDelivery {
        id: stored.id,
        webhook: webhook.to_owned(),
        event: stored.event,
        summary: stored.summary,
        state: stored.state,
        created_ms: stored.created_ms,
        attempts: stored.attempts,
        attempted_ms: stored.attempted_ms,
        next_attempt_ms: stored.next_attempt_ms,
        http_status: stored.http_status,
        error: stored.error,
    }
}
