//! Collectors' resource use and data flow, from their own metrics.

use proto::api::usage_service_server::UsageService;

use super::Api;

#[tonic::async_trait]
impl UsageService for Api {}
