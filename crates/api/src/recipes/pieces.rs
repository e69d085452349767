//! `ListPieces`: what a family collects, filters and sends, with the current rates.

use control::documents::lookup;
use control::ops::edits;
use formats::recipe::{inventory, roles_of};
use manifest::spec_of;
use otelconfig::family::split_owner;
use proto::api;
use tonic::Status;

use crate::Api;
use crate::operations::status;

/// Each one takes a scan of its agents.
const MEASURED_MAX: usize = 32;

impl Api {
    pub(crate) fn pieces(
        &self,
        request: &api::ListPiecesRequest,
    ) -> Result<api::ListPiecesResponse, Status> {
        let documents = self.node.control.shared();
        let (name, role) = split_owner(&request.family);
        let head = lookup::family(&documents, name).map_err(status)?;
        let number = match request.revision {
            0 => edits::in_force(&documents, head),
            named => named,
        };
        let revision = lookup::revision(&documents, name, number).map_err(status)?;

        let spec = spec_of(head, revision);
        let roles = roles_of(&spec, role).map_err(Status::not_found)?;
        let is_running = documents.rank(name, revision.number) == documents.rank(name, head.stable);

        let mut pieces = Vec::new();
        for listed in roles.into_iter().flat_map(inventory) {
            let mut piece = listed.to_api();
            if request.with_rates
                && is_running
                && pieces.len() < MEASURED_MAX
                && listed.kind.is_some()
            {
                let (_, seen) = self.measure(name, head.stable, &listed)?;
                piece.records_per_second = (seen.measured > 0).then_some(seen.records);
            }
            pieces.push(piece);
        }
        Ok(api::ListPiecesResponse {
            pieces,
            revision: revision.number,
            unreadable: vec![],
        })
    }
}
