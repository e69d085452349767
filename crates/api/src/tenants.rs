//! Handlers for tenants. A team's role learns nothing here about another team, or about the platform's config.

mod rates;
mod view;

use control::documents::refusals::NotFound;
use control::ops::tenants::{self, Edit, Order};
use fleet::governance::actor::Act;
use fleet::governance::grants::Teams;
use manifest::{Manifest, TenantSpec};
use otelconfig::add::tenant::PREFIX;
use proto::api::change_tenant_request::Change;
use proto::api::tenant_service_server::TenantService;
use proto::{api, store};
use tonic::{Request, Response, Status};

use crate::operations::{Operator, status};
use crate::{Api, Reply, check_text_length, heavy};

impl Api {
    /// A stored tenant, or the one that a grant would get. Another team's is not found.
    fn tenant(&self, name: &str, own: Option<&Teams>) -> Result<store::Tenant, Status> {
        let name = name.strip_prefix(PREFIX).unwrap_or(name);
        let documents = self.node.control.shared();
        let stored = documents
            .tenants
            .get(name)
            .map(|it| store::Tenant::clone(&it.value));
        let found = stored.or_else(|| {
            view::unused_grants(&documents)
                .into_iter()
                .find(|it| it.name == name)
        });
        let visible = found.filter(|it| own.is_none_or(|own| own.contains(&it.team)));
        visible.ok_or_else(|| status(NotFound::Tenant(name.to_owned())))
    }

    /// Stores the edited steps as `apply` does, and starts them. Returns whether they differ, and the patch.
    async fn edit_tenant(
        &self,
        tenant: &store::Tenant,
        edit: Edit<'_>,
        request: &api::ChangeTenantRequest,
        operator: &Operator,
    ) -> Result<(bool, String), Status> {
        let steps = tenants::edited(&self.node.control.read(), tenant, &edit).map_err(status)?;
        let [before, after] = steps.map(|steps| {
            let store::Tenant {
                name, team, family, ..
            } = tenant.clone();
            Manifest::Tenant(TenantSpec {
                name,
                team,
                family,
                steps,
            })
        });
        if before == after {
            return Ok((false, String::new()));
        }

        let key = format!("{PREFIX}{}", tenant.name);
        let apply = api::ApplyRequest {
            manifests: vec![api::Manifest {
                path: key.clone(),
                yaml: manifest::inline(&after),
                ..api::Manifest::default()
            }],
            expected_versions: [(key, partition::control::tenants::latest(tenant))].into(),
            dry_run: request.dry_run,
            note: request.note.clone(),
            ..api::ApplyRequest::default()
        };
        let outcomes = self
            .store_manifests(&apply, operator)
            .await
            .map_err(status)?;

        if let Some(stored) = outcomes.first().filter(|_| !request.dry_run) {
            let started = tenants::order(
                &self.node,
                &tenant.name,
                Order::Start(stored.revision),
                (&operator.0.name, ""),
                false,
            );
            started.await.map_err(status)?;
        }
        Ok((true, manifest::patch(&before, &after)))
    }
}

#[tonic::async_trait]
impl TenantService for Api {
    async fn list_tenants(
        &self,
        request: Request<api::ListTenantsRequest>,
    ) -> Reply<api::ListTenantsResponse> {
        let own = self.operator(&request, Act::Read)?.0.teams;
        let documents = self.node.control.shared();
        Ok(Response::new(api::ListTenantsResponse {
            tenants: heavy::run(|| view::list(&documents, own.as_ref())),
            limited: own.is_some(),
        }))
    }

    async fn get_tenant(
        &self,
        request: Request<api::GetTenantRequest>,
    ) -> Reply<api::TenantDetail> {
        let own = self.operator(&request, Act::Read)?.0.teams;
        let read = || {
            let tenant = self.tenant(&request.get_ref().name, own.as_ref())?;
            let documents = self.node.control.shared();
            let mut detail = view::detail(&documents, &tenant);
            self.add_tenant_rates(&tenant, documents.live_version(&tenant), &mut detail);
            Ok(detail)
        };
        heavy::scan(|| self.partial(read)).await.map(Response::new)
    }

    async fn change_tenant(
        &self,
        request: Request<api::ChangeTenantRequest>,
    ) -> Reply<api::ChangeTenantResponse> {
        let operator = self.operator(&request, Act::Edit)?;
        let (request, own) = (request.get_ref(), operator.0.teams.as_ref());
        check_text_length("note", &request.note)?;
        let tenant = heavy::run(|| self.tenant(&request.name, own))?;

        let order = async |order| {
            let changed = tenants::order(
                &self.node,
                &tenant.name,
                order,
                (&operator.0.name, &request.note),
                request.dry_run,
            );
            Ok::<_, Status>((changed.await.map_err(status)?, String::new()))
        };
        let (changed, patch) = match &request.change {
            Some(Change::Add(step)) => {
                let api::TenantStep {
                    name,
                    recipe,
                    answers,
                    ..
                } = step.clone();
                let step = &store::TenantStep {
                    name,
                    recipe,
                    answers,
                    ..store::TenantStep::default()
                };
                self.edit_tenant(
                    &tenant,
                    Edit::Add {
                        step,
                        replace: request.replace,
                    },
                    request,
                    &operator,
                )
                .await?
            }
            Some(Change::Remove(name)) => {
                self.edit_tenant(&tenant, Edit::Remove(name), request, &operator)
                    .await?
            }
            Some(Change::Start(version)) => order(Order::Start(*version)).await?,
            Some(Change::Undo(true)) => order(Order::Undo).await?,
            Some(Change::Delete(true)) => order(Order::Delete).await?,
            _ => {
                return Err(Status::invalid_argument(
                    "no change specified: set `add`, `remove`, `start`, `undo` or `delete`",
                ));
            }
        };

        let tenant = heavy::run(|| self.tenant(&request.name, own))?;
        Ok(Response::new(api::ChangeTenantResponse {
            tenant: Some(view::summary(&self.node.control.read(), &tenant)),
            changed,
            patch,
        }))
    }
}
