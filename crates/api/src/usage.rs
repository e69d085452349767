//! The usage service: collectors' CPU, memory and throughput, taken from their own metrics.

use std::collections::{BTreeMap, HashMap};

use fleet::governance::actor::Act;
use fleet::usage::outliers::Resource;
use node::usage::backlogs::ListBacklogs;
use node::usage::describe::Describe;
use node::usage::queries::{Rank, Scope, Top, rank_of};
use node::usage::{Outlier, compare, outliers_of};
use proto::api::usage_service_server::UsageService;
use proto::api::{self, UsageMetric};
use proto::uid::Uid;
use proto::wire::Encoded;
use tonic::{Request, Response, Status};

use super::cursor::{self, Cursor, PAGE_MAX, Position, page_size};
use super::errors::no_agent;
use super::{Api, details, heavy, selector};
use crate::Reply;

#[tonic::async_trait]
impl UsageService for Api {
    async fn get_agent_usage(
        &self,
        request: Request<api::GetAgentUsageRequest>,
    ) -> Reply<api::AgentUsageDetail> {
        self.require(&request, Act::Read)?;
        let detail = heavy::scan(|| self.agent_usage(&request.get_ref().uid));
        detail.await.map(Response::new)
    }

    async fn batch_get_agent_usage(
        &self,
        request: Request<api::BatchGetAgentUsageRequest>,
    ) -> Reply<api::BatchGetAgentUsageResponse> {
        self.require(&request, Act::Read)?;
        let uids = &request.get_ref().uids;
        if uids.len() > PAGE_MAX {
            let message = format!(
                "the request names {} agents, but the limit is {PAGE_MAX}: split it",
                uids.len()
            );
            return Err(details::bad_field("uids", "TOO_MANY_AGENTS", message));
        }
        let uids: Result<Vec<Uid>, _> = uids.iter().map(|uid| uid.parse::<Uid>()).collect();
        let uids =
            uids.map_err(|why| details::bad_field("uids", "INVALID_UID", why.to_string()))?;
        let read = || {
            Ok(api::BatchGetAgentUsageResponse {
                agents: self.usage_of(&uids).into_iter().flatten().collect(),
                unreadable: vec![],
            })
        };
        heavy::run(|| self.partial(read)).map(Response::new)
    }

    async fn list_top_agents(
        &self,
        request: Request<api::ListTopAgentsRequest>,
    ) -> Reply<api::ListTopAgentsResponse> {
        self.scan_fleet(&request, Api::top_agents).await
    }

    async fn get_flows(&self, request: Request<api::GetFlowsRequest>) -> Reply<api::FlowMap> {
        self.sum_fleet(&request, Api::flows).await
    }

    async fn get_volume(&self, request: Request<api::GetVolumeRequest>) -> Reply<api::Volume> {
        let own = self.operator(&request, Act::Read)?.0.teams;
        let read = || self.partial(|| self.volume(request.get_ref(), own.as_ref()));
        heavy::scan(read).await.map(Response::new)
    }

    async fn get_throughput(
        &self,
        request: Request<api::GetThroughputRequest>,
    ) -> Reply<api::ThroughputHistory> {
        let caller = self.operator(&request, Act::Read)?.0;
        let history = heavy::scan(|| self.throughput(request.get_ref(), &caller));
        history.await.map(Response::new)
    }

    async fn get_pipeline(
        &self,
        request: Request<api::GetPipelineRequest>,
    ) -> Reply<api::LivePipeline> {
        self.sum_fleet(&request, Api::pipeline).await
    }

    async fn list_outliers(
        &self,
        request: Request<api::ListOutliersRequest>,
    ) -> Reply<api::ListOutliersResponse> {
        self.sum_fleet(&request, Api::outlier_page).await
    }

    async fn list_backlogs(
        &self,
        request: Request<api::ListBacklogsRequest>,
    ) -> Reply<api::ListBacklogsResponse> {
        self.scan_fleet(&request, Api::backlogs).await
    }
}

impl Api {
    fn backlogs(
        &self,
        request: &api::ListBacklogsRequest,
    ) -> Result<api::ListBacklogsResponse, Status> {
        let named = match request.uids.is_empty() {
            true => vec![],
            false => self.resolve_targets(&request.uids, "")?,
        };
        Ok(self.node.list_backlogs(&ListBacklogs {
            scope: scope(&request.selector, &request.family)?,
            uids: named.into_iter().map(|(_, uid)| uid).collect(),
            rollouts: request.rollouts.iter().cloned().collect(),
        }))
    }

    fn agent_usage(&self, agent: &str) -> Result<api::AgentUsageDetail, Status> {
        let (partition, uid) = self.find_to_read(agent)?;
        let query = Describe {
            uids: vec![uid],
            in_full: true,
        };
        let reply = self.node.client(partition).query(&query)?.pop();
        let (_, Encoded(mut detail)) = reply.ok_or_else(|| no_agent(uid))?;
        if (detail.usage.as_ref()).is_some_and(|usage| usage.current.is_some()) {
            detail.outliers = self.described(outliers_of(&self.node, uid));
        }
        Ok(detail)
    }

    /// One entry per uid, which is `None` if the agent is unknown.
    fn usage_of(&self, uids: &[Uid]) -> Vec<Option<api::AgentUsage>> {
        let mut by_partition: BTreeMap<usize, Describe> = BTreeMap::new();
        for (at, uid) in self.node.locate(uids) {
            let query = by_partition.entry(at).or_insert(Describe {
                uids: vec![],
                in_full: false,
            });
            query.uids.push(uid);
        }
        let queries: Vec<_> = by_partition.into_iter().collect();
        let replies = self.node.scatter(&queries).into_iter();
        let found: HashMap<Uid, _> = replies.flatten().flatten().collect();
        let usage = |uid| found.get(uid)?.0.usage.clone();
        uids.iter().map(usage).collect()
    }

    fn top_agents(
        &self,
        request: &api::ListTopAgentsRequest,
    ) -> Result<api::ListTopAgentsResponse, Status> {
        let by = UsageMetric::try_from(request.by).map_err(|_| {
            let message = format!("this server does not know the metric {}", request.by);
            details::bad_field("by", "INVALID_METRIC", message)
        })?;
        let order = format!("{} {}", request.by, request.ascending);
        let cursor = Cursor::new(&["top", &request.selector, &request.family, &order]);
        let size = page_size(request.page_size);
        let query = Top {
            scope: scope(&request.selector, &request.family)?,
            by: by.into(),
            ascending: request.ascending,
            after: position(&cursor, &request.page_token)?,
            // The extra item shows whether there is a next page.
            limit: size + 1,
        };
        let mut response = api::ListTopAgentsResponse::default();
        let mut ranks = Vec::new();
        for ranked in self.node.gather(&query) {
            response.total += ranked.with_usage;
            response.without_usage += ranked.without_usage;
            ranks.extend(ranked.ranks);
        }
        ranks.sort_unstable();
        if ranks.len() > size {
            response.next_page_token = token(&cursor, ranks[size - 1]);
        }
        let uids: Vec<Uid> = ranks.iter().take(size).map(|(_, uid)| *uid).collect();
        response.agents = self.usage_of(&uids).into_iter().flatten().collect();
        Ok(response)
    }

    fn outlier_page(
        &self,
        request: &api::ListOutliersRequest,
    ) -> Result<api::ListOutliersResponse, Status> {
        let cursor = Cursor::new(&["outliers", &request.selector, &request.family]);
        let after = position(&cursor, &request.page_token)?;
        let comparison = compare(&self.node, &scope(&request.selector, &request.family)?);
        let mut outliers = comparison.outliers;
        let total = outliers.len() as u64;
        // The lowest bit holds the resource, so that an agent's CPU and memory entries never have the same rank.
        let rank = |outlier: &Outlier| {
            let resource = u64::from(outlier.finding.resource == Resource::Memory);
            let ratio = rank_of(outlier.finding.ratio(), false);
            ((ratio & !1) | resource, outlier.uid)
        };
        outliers.retain(|outlier| after.is_none_or(|after| rank(outlier) > after));
        outliers.sort_by_key(rank);
        let size = page_size(request.page_size);
        let next = (outliers.len() > size).then(|| token(&cursor, rank(&outliers[size - 1])));
        outliers.truncate(size);
        Ok(api::ListOutliersResponse {
            outliers: self.described(outliers),
            next_page_token: next.unwrap_or_default(),
            total,
            compared: comparison.compared,
            not_compared: comparison.not_compared,
            unreadable: vec![],
        })
    }

    fn described(&self, outliers: Vec<Outlier>) -> Vec<api::UsageOutlier> {
        let uids: Vec<Uid> = outliers.iter().map(|outlier| outlier.uid).collect();
        let describe = |(outlier, agent): (Outlier, Option<api::AgentUsage>)| {
            let finding = outlier.finding;
            let metric = match finding.resource {
                Resource::Cpu => UsageMetric::Cpu,
                Resource::Memory => UsageMetric::Memory,
            };
            Some(api::UsageOutlier {
                agent: Some(agent?),
                metric: metric.into(),
                value: finding.value,
                expected: finding.expected,
                ratio: finding.ratio(),
                throughput: finding.throughput,
                peers: u32::try_from(finding.peers).unwrap_or(u32::MAX),
                peer_group: outlier.peer_group,
                explanation: finding.explanation(),
            })
        };
        let agents = self.usage_of(&uids);
        outliers
            .into_iter()
            .zip(agents)
            .filter_map(describe)
            .collect()
    }
}

pub(crate) fn scope(selector_text: &str, family: &str) -> Result<Scope, Status> {
    Ok(Scope {
        selector: selector(selector_text)?,
        family: family.to_owned(),
    })
}

fn token(cursor: &Cursor, (value, uid): Rank) -> String {
    cursor.token(&Position {
        numbers: vec![value],
        text: None,
        uid: uid.as_bytes().to_vec(),
    })
}

fn position(cursor: &Cursor, token: &str) -> Result<Option<Rank>, Status> {
    let Some(position) = cursor.position(token)? else {
        return Ok(None);
    };
    match (&position.numbers[..], Uid::from_wire(&position.uid)) {
        ([value], Ok(uid)) => Ok(Some((*value, uid))),
        _ => Err(cursor::invalid(token)),
    }
}
