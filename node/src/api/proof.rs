//! Convergence certificates and the catalog at a past time.

use proto::api::proof_service_server::ProofService;

use super::Api;

#[tonic::async_trait]
impl ProofService for Api {}
