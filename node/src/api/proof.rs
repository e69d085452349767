//! Convergence certificates and the catalog at a past time.

use proto::api;
use proto::api::proof_service_server::ProofService;
use tonic::{Request, Response, Status};

use super::Api;

#[tonic::async_trait]
impl ProofService for Api {
    async fn get_certificate(
        &self,
        _: Request<api::GetCertificateRequest>,
    ) -> Result<Response<api::CertificateSummary>, Status> {
        Err(Status::unimplemented("GetCertificate is not implemented"))
    }

    type ExportCertificateStream =
        futures::stream::BoxStream<'static, Result<api::CertificateChunk, Status>>;
    async fn export_certificate(
        &self,
        _: Request<api::ExportCertificateRequest>,
    ) -> Result<Response<Self::ExportCertificateStream>, Status> {
        Err(Status::unimplemented(
            "ExportCertificate is not implemented",
        ))
    }

    async fn get_signing_key(
        &self,
        _: Request<api::GetSigningKeyRequest>,
    ) -> Result<Response<api::SigningKey>, Status> {
        Err(Status::unimplemented("GetSigningKey is not implemented"))
    }

    async fn rotate_signing_key(
        &self,
        _: Request<api::RotateSigningKeyRequest>,
    ) -> Result<Response<api::SigningKey>, Status> {
        Err(Status::unimplemented("RotateSigningKey is not implemented"))
    }

    async fn list_catalog(
        &self,
        _: Request<api::ListCatalogRequest>,
    ) -> Result<Response<api::ListCatalogResponse>, Status> {
        Err(Status::unimplemented("ListCatalog is not implemented"))
    }

    async fn diff_catalog(
        &self,
        _: Request<api::DiffCatalogRequest>,
    ) -> Result<Response<api::DiffCatalogResponse>, Status> {
        Err(Status::unimplemented("DiffCatalog is not implemented"))
    }
}
