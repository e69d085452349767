//! Webhooks for events that need attention.

use proto::api::notification_service_server::NotificationService;

use super::Api;

#[tonic::async_trait]
impl NotificationService for Api {}
