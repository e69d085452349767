//! `ReviewContent`: finds each role's config before and after an edit, and a collector to compare them with.

use std::collections::BTreeSet;

use control::ops::Caller;
use control::revisions::compose::compose_spec;
use control::revisions::leak_tests::Distributions;
use fleet::governance::actor::Act;
use leaktest::Review;
use manifest::{FamilySpec, Manifest, spec_of};
use otelconfig::family::Role;
use partition::control::Documents;
use primitives::wording::plural;
use proto::api::{ConfigFile, ReviewContentRequest, ReviewContentResponse, RoleConfigs};
use state::control::variables::render;
use tonic::Status;

use crate::operations::status;
use crate::{Api, heavy, redaction};

const RUN_IT_HERE: &str = "pass --otelcol BINARY to run it on your own collector";

/// Each takes a run of its own.
const ROWS_MAX: usize = 4;

impl Api {
    pub(crate) async fn review(
        &self,
        request: ReviewContentRequest,
        caller: &(dyn Caller + Sync),
    ) -> Result<ReviewContentResponse, Status> {
        let only_configs = request.only_configs;
        let (family, (configs, skipped), review) = heavy::scan(|| {
            let documents = self.node.control.shared();
            let family = edited(&documents, &request, caller)?;
            let configs = configs(&documents, &family)?;
            let review =
                Review::new(&configs.0, request.samples).map_err(Status::invalid_argument)?;
            Ok::<_, Status>((family, configs, review))
        })
        .await?;

        let mut response = if only_configs {
            ReviewContentResponse {
                configs,
                ..Default::default()
            }
        } else if !review.needs_collector() || !caller.role().may(Act::Edit) {
            // The collector runs the sender's processors, which only an editor may cause.
            review.skip(&format!(
                "Your role may not run a collector on the server: {RUN_IT_HERE}"
            ))
        } else {
            let query = Distributions(family.roles.iter().map(|it| it.selector.clone()).collect());
            let reported: BTreeSet<_> =
                heavy::scan(|| self.node.gather(&query).flatten().flatten().collect()).await;
            match self.node.otelcol.of(&reported).first() {
                Some(binary) => self.node.otelcol.review(binary, review).await?,
                None => review.skip(&format!(
                    "The server has no collector like these agents': {RUN_IT_HERE}"
                )),
            }
        };
        if skipped > 0 {
            let rows = plural(skipped as u64, "more changed row");
            response
                .not_checked
                .push(format!("The edit has {rows} of variables"));
        }
        Ok(ReviewContentResponse {
            family: family.name,
            ..response
        })
    }
}

/// The requested family, if the caller could apply it.
fn edited(
    documents: &Documents,
    request: &ReviewContentRequest,
    caller: &dyn Caller,
) -> Result<FamilySpec, Status> {
    let sent = request
        .manifest
        .as_ref()
        .ok_or_else(|| Status::invalid_argument("manifest is missing"))?;
    let parsed = manifest::parse(&sent.path, &sent.yaml, &sent.files);
    let parsed = parsed.map_err(|all| {
        Status::invalid_argument(all.first().map(ToString::to_string).unwrap_or_default())
    })?;

    let found = parsed.into_iter().find_map(|it| match it {
        Manifest::Family(family) if request.family.is_empty() || family.name == request.family => {
            Some(family)
        }
        _ => None,
    });
    let family =
        found.ok_or_else(|| Status::invalid_argument("the manifest does not have that family"))?;
    caller
        .check_apply(documents, "", &[Manifest::Family(family.clone())])
        .map_err(status)?;
    Ok(*family)
}

/// The roles that the stable revision has too. Both sides get the present overlays, so that no example is unmasked and only
/// the edit differs. Also returns the number of changed rows that are over the limit.
fn configs(
    documents: &Documents,
    edited: &FamilySpec,
) -> Result<(Vec<RoleConfigs>, usize), Status> {
    let head = documents.families.get(&edited.name);
    let Some((head, stable)) = head.zip(documents.stable_revision(&edited.name)) else {
        return Ok((vec![], 0));
    };
    let composed = |spec: &FamilySpec| {
        let (mut spec, _) =
            compose_spec(documents, spec).map_err(|it| Status::invalid_argument(it.to_string()))?;
        redaction::hide_in_spec(&mut spec);
        Ok::<_, Status>(spec)
    };
    let sides = [composed(&spec_of(&head.value, stable))?, composed(edited)?];

    let of_role = |(row, new): (&str, &Role)| {
        let old = sides[0].roles.iter().find(|it| it.name == new.name)?;
        Some(RoleConfigs {
            role: new.name.clone(),
            before: files(&sides[0], old, row)?,
            after: files(&sides[1], new, row)?,
            row: row.to_owned(),
        })
    };
    let mut rows = changed_rows(&sides);
    let skipped = rows.split_off(rows.len().min(ROWS_MAX)).len();
    if rows.is_empty() {
        rows.push("");
    }

    let all = rows
        .iter()
        .flat_map(|row| sides[1].roles.iter().map(move |role| (*row, role)));
    Ok((all.filter_map(of_role).collect(), skipped))
}

/// The rows of variables whose values the edit changes.
fn changed_rows([old, new]: &[FamilySpec; 2]) -> Vec<&str> {
    let Some((old, new)) = old.variables.as_ref().zip(new.variables.as_ref()) else {
        return vec![];
    };
    let changed = new
        .all()
        .filter(|(key, values)| old.values(key).is_some_and(|it| it != *values));
    changed.map(|it| it.0).collect()
}

fn files(family: &FamilySpec, role: &Role, row: &str) -> Option<Vec<ConfigFile>> {
    let rendered = render(&role.config, family.variables.as_ref(), row).ok()?;
    let files = rendered.into_iter().map(|(name, file)| ConfigFile {
        name,
        body: file.body,
        content_type: file.content_type,
        ..Default::default()
    });
    Some(files.collect())
}
