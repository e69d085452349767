//! `GetStatus`: reads what the four answers need. `answers` turns that into claims.

pub(crate) mod answers;

use std::time::Duration;

use control::revisions::defaults;
use fleet::governance::grants::{Teams, team_term};
use proto::api;
use tonic::Status;

use crate::cursor::PAGE_MAX;
use crate::{Api, heavy, teams};

impl Api {
    pub(crate) async fn status(
        &self,
        request: &api::GetStatusRequest,
        own: Option<&Teams>,
    ) -> api::FleetStatus {
        let selector = own.map(|it| team_term(it.iter().map(String::as_str)));
        let selector = selector.unwrap_or_default();

        let read = async {
            let open = api::ListRolloutsRequest {
                open_only: true,
                page_size: PAGE_MAX as u32,
                ..Default::default()
            };
            let open = self.rollouts(&open, own).await;
            let mut status = api::FleetStatus {
                changing: or_unknown(open.map(|it| answers::what_changes(&it.rollouts))),
                ..heavy::sum(|| self.status_of_agents(&selector, own)).await
            };

            // The cluster concerns the whole fleet, so a team cannot read it.
            if own.is_none() {
                let cluster = self.cluster_status().await;
                status
                    .running
                    .extend(or_unknown(cluster.map(|it| answers::of_cluster(&it))));
                status.running.sort_by_key(|it| it.level);
            }
            status
        };
        // The selector names the teams, so only callers with the same teams share a read.
        let max_age = Duration::from_millis(request.max_age_ms.into());
        self.reads.get_recent(&selector, max_age, read).await
    }

    /// Blocks while it reads the partitions.
    fn status_of_agents(&self, selector: &str, own: Option<&Teams>) -> api::FleetStatus {
        let request = api::GetFleetSummaryRequest {
            selector: selector.to_owned(),
        };
        let summary = self.partial(|| self.fleet_summary(&request));

        api::FleetStatus {
            running: or_unknown(
                summary
                    .clone()
                    .and_then(|it| self.what_runs(&it, selector, own)),
            ),
            flowing: or_unknown(summary.and_then(|it| self.is_flowing(&it, selector, own))),
            protection: or_unknown(self.is_protected(selector)),
            changing: vec![],
        }
    }

    fn what_runs(
        &self,
        summary: &api::FleetSummary,
        selector: &str,
        own: Option<&Teams>,
    ) -> Result<Vec<api::Claim>, Status> {
        let by_link = api::GroupAgentsRequest {
            selector: selector.to_owned(),
            by: "link".to_owned(),
            ..Default::default()
        };
        let links = self.partial(|| self.groups(&by_link))?;

        // Expectations concern the whole fleet, so a team cannot read them.
        let mut missing = 0;
        if own.is_none() {
            let totals = api::GetCoverageRequest {
                page_size: 1,
                ..Default::default()
            };
            let coverage = self.partial(|| self.coverage(&totals))?;
            missing = coverage.total.map_or(0, |it| it.missing);
        }
        Ok(answers::what_runs(&links, summary, missing))
    }

    fn is_flowing(
        &self,
        summary: &api::FleetSummary,
        selector: &str,
        own: Option<&Teams>,
    ) -> Result<Vec<api::Claim>, Status> {
        let (survey, unreadable) = self.node.partial(|| self.survey_connected(selector));
        let survey = survey?;
        let map = api::FlowMap {
            unreadable,
            ..survey.map(1)
        };
        let mut claims = answers::is_flowing(summary, &map);

        if claims.iter().any(|it| !it.state.is_empty()) {
            let (totals, documents) = (survey.totals(), self.node.control.read());
            for claim in &mut claims {
                let family = answers::only_family(&totals, &claim.state)
                    .filter(|name| documents.families.contains_key(*name))
                    .filter(|name| teams::owns_family(&documents, own, name));
                claim.family = family.unwrap_or_default().to_owned();
            }
        }

        let documents = self.node.control.shared();
        let lacking = documents.families.keys().filter(|name| {
            teams::owns_family(&documents, own, name) && defaults::are_due(&documents, name)
        });
        claims.extend(answers::lacking_defaults(lacking.count() as u64));
        claims.sort_by_key(|it| it.level);
        Ok(claims)
    }

    fn is_protected(&self, selector: &str) -> Result<Vec<api::Claim>, Status> {
        let leaks = self.leaks(&api::GetLeaksRequest {
            selector: selector.to_owned(),
            limit: 1,
            ..Default::default()
        })?;
        let compliance = self.compliance(&api::GetComplianceRequest {
            selector: selector.to_owned(),
            page_size: 1,
            ..Default::default()
        })?;
        Ok(answers::is_protected(&leaks, &compliance))
    }
}

/// One answer that cannot be read leaves the others as they are.
fn or_unknown(answer: Result<Vec<api::Claim>, Status>) -> Vec<api::Claim> {
    answer.unwrap_or_else(|error| vec![answers::unknown(error.message())])
}
