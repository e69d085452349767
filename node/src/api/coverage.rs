//! What should report, and what is missing.

use proto::api;
use proto::api::coverage_service_server::CoverageService;
use tonic::{Request, Response, Status};

use super::Api;

#[tonic::async_trait]
impl CoverageService for Api {
    async fn set_expectation(
        &self,
        _: Request<api::SetExpectationRequest>,
    ) -> Result<Response<api::SetExpectationResponse>, Status> {
        Err(Status::unimplemented("SetExpectation is not implemented"))
    }

    async fn list_expectations(
        &self,
        _: Request<api::ListExpectationsRequest>,
    ) -> Result<Response<api::ListExpectationsResponse>, Status> {
        Err(Status::unimplemented("ListExpectations is not implemented"))
    }

    async fn delete_expectation(
        &self,
        _: Request<api::DeleteExpectationRequest>,
    ) -> Result<Response<api::DeleteExpectationResponse>, Status> {
        Err(Status::unimplemented(
            "DeleteExpectation is not implemented",
        ))
    }

    async fn get_coverage(
        &self,
        _: Request<api::GetCoverageRequest>,
    ) -> Result<Response<api::CoverageReport>, Status> {
        Err(Status::unimplemented("GetCoverage is not implemented"))
    }
}
