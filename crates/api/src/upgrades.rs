//! Handlers for the checks before a collector upgrade. Neither stores anything.

use control::documents::refusals::NotFound;
use control::survey::upgrades::UpgradeInventory;
use fleet::governance::actor::Act;
use node::otelcol::{Binary, Versions};
use primitives::selector::Version;
use prost::Message;
use proto::api;
use proto::api::upgrade_service_server::UpgradeService;
use tonic::{Request, Response, Status};

use crate::cursor::{Cursor, Position};
use crate::operations::status;
use crate::{Api, Reply, heavy, selector};

/// A page ends with the first config that reaches this size.
const PAGE_BYTES: usize = 4 << 20;

#[tonic::async_trait]
impl UpgradeService for Api {
    async fn get_upgrade_readiness(
        &self,
        request: Request<api::GetUpgradeReadinessRequest>,
    ) -> Reply<api::UpgradeReadiness> {
        let caller = self.operator(&request, Act::Read)?.0;
        let request = request.into_inner();
        let versions = self.node.otelcol.versions().await;
        let candidate = choose(&versions, &request.version)?.filter(|_| !request.skip_check);
        let (inventory, unreadable) = self.inventory(&request.selector, &request.families).await?;
        let mut report = api::UpgradeReadiness {
            candidates: versions.0.iter().map(|(it, _)| it.to_string()).collect(),
            unreadable,
            ..heavy::run(|| inventory.report())
        };
        report.candidates.dedup();
        if let Some((version, binary)) = candidate {
            report.compare_with(Some(version));
            let _permit = heavy::UPGRADE_CHECKS.acquire(&caller).await;
            self.try_configs(&inventory, binary, &mut report).await?;
        }
        Ok(Response::new(report))
    }

    async fn list_stable_configs(
        &self,
        request: Request<api::ListStableConfigsRequest>,
    ) -> Reply<api::ListStableConfigsResponse> {
        self.require(&request, Act::ReadSecrets)?;
        let request = request.into_inner();
        let families = request.families.join(" ");
        let cursor = Cursor::new(&["stable configs", &request.selector, &families]);
        let after = cursor.position(&request.page_token)?.and_then(|it| it.text);
        let (inventory, unreadable) = self.inventory(&request.selector, &request.families).await?;
        Ok(Response::new(api::ListStableConfigsResponse {
            unreadable,
            ..heavy::run(|| page(&inventory, after.as_deref(), &cursor))
        }))
    }
}

impl Api {
    async fn inventory(
        &self,
        agents: &str,
        families: &[String],
    ) -> Result<(UpgradeInventory, Vec<api::UnreadablePartition>), Status> {
        let agents = selector(agents)?;
        let read = || UpgradeInventory::of(&self.node, agents, families);
        let (inventory, unreadable) = heavy::scan(|| self.node.partial(read)).await;
        let known = &inventory.documents().families;
        match families.iter().find(|name| !known.contains_key(*name)) {
            Some(unknown) => Err(status(NotFound::Family(unknown.clone()))),
            None => Ok((inventory, unreadable)),
        }
    }

    async fn try_configs(
        &self,
        inventory: &UpgradeInventory,
        binary: &Binary,
        report: &mut api::UpgradeReadiness,
    ) -> Result<(), Status> {
        let check = self.node.otelcol.check(binary).await;
        let mut check = check.map_err(|error| {
            Status::failed_precondition(format!("{binary} does not start: {error}"))
        })?;
        report.candidate = Some(check.binary().clone());
        for delivery in heavy::run(|| inventory.deliveries()) {
            for config in heavy::run(|| delivery.configs()) {
                let mut outcome = check.outcome(&config).await;
                report.pending += u64::from(outcome.readiness == api::Readiness::Pending);
                if !outcome.message.is_empty() {
                    // The collector's error can quote a variable.
                    let (family, number) = (&config.family, config.revision);
                    let mask = || {
                        partition::control::masks::of_family(inventory.documents(), family, number)
                    };
                    heavy::run(mask).hide_in_text(&mut outcome.message);
                }
                if let Some(role) = report.role_of(&config) {
                    outcome.add_to(role, &config);
                }
            }
        }
        Ok(())
    }
}

/// `None` if no version is asked for and the server has no collector.
fn choose<'v>(
    versions: &'v Versions,
    wanted: &str,
) -> Result<Option<&'v (Version, Binary)>, Status> {
    if wanted.is_empty() {
        return Ok(versions.0.first());
    }
    let version = Version::parse(wanted);
    match versions
        .0
        .iter()
        .find(|(it, _)| Some(it) == version.as_ref())
    {
        None => Err(Status::not_found(format!(
            "the server has no collector {wanted}: add one with --otelcol-candidate"
        ))),
        found => Ok(found),
    }
}

fn page(
    inventory: &UpgradeInventory,
    after: Option<&str>,
    cursor: &Cursor,
) -> api::ListStableConfigsResponse {
    let mut deliveries = inventory.deliveries();
    deliveries.retain(|it| Some(it.key().as_str()) > after);
    let (mut page, mut bytes) = (api::ListStableConfigsResponse::default(), 0);
    for (at, delivery) in deliveries.iter().enumerate() {
        let configs = delivery.configs();
        bytes += configs.iter().map(Message::encoded_len).sum::<usize>();
        page.configs.extend(configs);
        if bytes >= PAGE_BYTES && at + 1 < deliveries.len() {
            page.next_page_token = cursor.token(&Position {
                text: Some(delivery.key()),
                ..Position::default()
            });
            break;
        }
    }
    page
}
