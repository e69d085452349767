//! `RunSample`: finds the config that one role of an unapplied family would get, and a collector to run it.

use std::collections::BTreeSet;

use control::revisions::compose::compose_spec;
use control::revisions::leak_tests::Distributions;
use itertools::Itertools;
use manifest::Manifest;
use otelconfig::family::ConfigMap;
use partition::control::Documents;
use primitives::selector::Selector;
use proto::api::{RunSampleRequest, RunSampleResponse};
use tonic::Status;

use crate::{Api, heavy};

impl Api {
    /// The caller authorises the request.
    pub(crate) async fn sample(
        &self,
        request: RunSampleRequest,
    ) -> Result<RunSampleResponse, Status> {
        let otelcol = &self.node.otelcol;
        if request.piece.is_empty() != (request.lines.is_empty() && request.log_file.is_empty()) {
            return Err(Status::invalid_argument(
                "A sample of lines needs `piece`, and `lines` or `log_file`",
            ));
        }
        if otelcol.is_empty() {
            let local = match request.piece.is_empty() {
                true => "muster test",
                false => "muster add --sample FILE --otelcol BINARY",
            };
            return Err(Status::failed_precondition(format!(
                "The server has no collector binary; start it with --otelcol, or run `{local}`"
            )));
        }
        let (config, distributions) = heavy::scan(|| {
            let documents = self.node.control.shared();
            let (selector, config) = config(&documents, &request)?;
            let query = Distributions(vec![selector]);
            let distributions: BTreeSet<_> = self.node.gather(&query).flatten().flatten().collect();
            Ok::<_, Status>((config, distributions))
        })
        .await?;
        let binary = otelcol
            .of(&distributions)
            .into_iter()
            .next()
            .ok_or_else(|| {
                Status::failed_precondition(
                    "The server has no binary of the distribution that this role's agents run",
                )
            })?;
        match request.piece.is_empty() {
            true => otelcol.sample(binary, config, request.input).await,
            false => otelcol.sample_lines(binary, config, request).await,
        }
    }
}

/// The role's selector, and its config with the family's overlays and the row's variables.
fn config(
    documents: &Documents,
    request: &RunSampleRequest,
) -> Result<(Selector, ConfigMap), Status> {
    let invalid = |error: &dyn std::fmt::Display| Status::invalid_argument(error.to_string());
    let sent = request
        .manifest
        .as_ref()
        .ok_or_else(|| invalid(&"manifest is missing"))?;
    let parsed = manifest::parse(&sent.path, &sent.yaml, &sent.files);
    let parsed = parsed.map_err(|mistakes| {
        let first = mistakes.first().map(ToString::to_string);
        Status::invalid_argument(first.unwrap_or_default())
    })?;
    let [Manifest::Family(family)] = parsed.as_slice() else {
        return Err(invalid(&"the manifest must be exactly one Family"));
    };
    let (family, _) = compose_spec(documents, family).map_err(|error| invalid(&error))?;
    let Some(role) = family.roles.iter().find(|it| it.name == request.role) else {
        return Err(invalid(&format!(
            "family {} has no role `{}`; its roles are {}",
            family.name,
            request.role,
            family.roles.iter().map(|it| &it.name).join(", ")
        )));
    };
    if family.variables.is_none() && !request.row.is_empty() {
        return Err(invalid(&format!(
            "family {} has no variables; leave `row` empty",
            family.name
        )));
    }
    let config =
        state::control::variables::render(&role.config, family.variables.as_ref(), &request.row);
    Ok((
        role.selector.clone(),
        config.map_err(|error| invalid(&error))?,
    ))
}
