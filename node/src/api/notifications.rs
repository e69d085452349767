//! Webhooks for events that need attention.

use proto::api;
use proto::api::notification_service_server::NotificationService;
use tonic::{Request, Response, Status};

use super::Api;

#[tonic::async_trait]
impl NotificationService for Api {
    async fn add_webhook(
        &self,
        _: Request<api::AddWebhookRequest>,
    ) -> Result<Response<api::AddWebhookResponse>, Status> {
        Err(Status::unimplemented("AddWebhook is not implemented"))
    }

    async fn list_webhooks(
        &self,
        _: Request<api::ListWebhooksRequest>,
    ) -> Result<Response<api::ListWebhooksResponse>, Status> {
        Err(Status::unimplemented("ListWebhooks is not implemented"))
    }

    async fn remove_webhook(
        &self,
        _: Request<api::RemoveWebhookRequest>,
    ) -> Result<Response<api::RemoveWebhookResponse>, Status> {
        Err(Status::unimplemented("RemoveWebhook is not implemented"))
    }

    async fn test_webhook(
        &self,
        _: Request<api::TestWebhookRequest>,
    ) -> Result<Response<api::WebhookDelivery>, Status> {
        Err(Status::unimplemented("TestWebhook is not implemented"))
    }

    async fn list_deliveries(
        &self,
        _: Request<api::ListDeliveriesRequest>,
    ) -> Result<Response<api::ListDeliveriesResponse>, Status> {
        Err(Status::unimplemented("ListDeliveries is not implemented"))
    }
}
