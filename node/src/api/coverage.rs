//! What should report, and what is missing.

use proto::api::coverage_service_server::CoverageService;

use super::Api;

#[tonic::async_trait]
impl CoverageService for Api {}
