//! `muster agents top`, `outliers` and `usage`, which show the collectors' own metrics.

use clap::{Args, ValueEnum};
use proto::api::{self, UsageMetric};

use super::{PAGE, hints};
use crate::exit::Failure;
use crate::operator::client::{Client, Usage};
use crate::output::{Output, notice, warn_unreadable};
use crate::render::agents::usage as render;
use crate::render::text::plural;

#[derive(Args)]
pub struct Scope {
    /// Only agents that match this selector
    #[arg(short = 'l', long, default_value = "", hide_default_value = true)]
    selector: String,
    /// Only agents that this family owns
    #[arg(long, default_value = "", hide_default_value = true)]
    family: String,
}

#[derive(Args)]
pub struct TopArgs {
    #[command(flatten)]
    scope: Scope,
    /// Metric to sort by, highest first
    #[arg(long, value_enum, default_value = "cpu")]
    by: Metric,
    /// Show the lowest first
    #[arg(long)]
    ascending: bool,
    /// Maximum number of agents to show; 0 shows all
    #[arg(long, default_value_t = 20)]
    limit: u32,
}

#[derive(Clone, Copy, ValueEnum)]
enum Metric {
    /// CPU use
    Cpu,
    /// Resident memory
    Memory,
    /// Items accepted per second
    Throughput,
    /// Items that exporters lose per second
    Failed,
    /// Fill of the fullest exporter queue
    Queue,
    /// Bytes that reach exporters per second; needs `telemetry: {bytes: true}`
    Bytes,
}

pub async fn top(args: TopArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let by = match args.by {
        Metric::Cpu => UsageMetric::Cpu,
        Metric::Memory => UsageMetric::Memory,
        Metric::Throughput => UsageMetric::Throughput,
        Metric::Failed => UsageMetric::Failed,
        Metric::Queue => UsageMetric::Queue,
        Metric::Bytes => UsageMetric::Bytes,
    };
    let mut request = api::ListTopAgentsRequest {
        selector: args.scope.selector,
        family: args.scope.family,
        by: by.into(),
        ascending: args.ascending,
        ..Default::default()
    };
    let mut left = if args.limit == 0 {
        u32::MAX
    } else {
        args.limit
    };
    let mut all = api::ListTopAgentsResponse::default();
    loop {
        request.page_size = left.min(PAGE);
        let page = client
            .call("list the top agents", Usage::list_top_agents, &request)
            .await?;
        (all.total, all.without_usage) = (page.total, page.without_usage);
        all.agents.extend(page.agents);
        if page.unreadable != all.unreadable && !page.unreadable.is_empty() {
            warn_unreadable(&page.unreadable);
            all.unreadable = page.unreadable;
        }
        left -= request.page_size;
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() || left == 0 {
            break;
        }
    }
    out.show(&all, |all, style| match all.agents.is_empty() {
        true => "no matching agent sends its own metrics\n".to_owned(),
        false => render::top(all, by, style),
    })?;
    note_omissions(&all, &request);
    Ok(())
}

fn note_omissions(all: &api::ListTopAgentsResponse, request: &api::ListTopAgentsRequest) {
    if render::has_bytes_column(all, request.by()) && !all.agents.iter().all(render::counts_bytes) {
        notice(format!("?: bytes are {}", render::NOT_COUNTED));
    }
    if (all.agents.len() as u64) < all.total {
        let total = plural(all.total, "agent");
        notice(format!(
            "{} of {total}; --limit 0 prints all",
            all.agents.len()
        ));
    }
    if all.without_usage > 0 {
        let agents = plural(all.without_usage, "agent");
        notice(format!(
            "no metrics from {agents}; `muster agents usage AGENT` says why"
        ));
    } else if all.total == 0 {
        hints::no_match(&request.selector);
    }
}

pub async fn outliers(scope: Scope, client: &Client, out: Output) -> Result<(), Failure> {
    let mut request = api::ListOutliersRequest {
        selector: scope.selector,
        family: scope.family,
        page_size: PAGE,
        page_token: String::new(),
    };
    let mut all = api::ListOutliersResponse::default();
    loop {
        let page = client
            .call("list outliers", Usage::list_outliers, &request)
            .await?;
        (all.total, all.compared, all.not_compared) =
            (page.total, page.compared, page.not_compared);
        all.outliers.extend(page.outliers);
        if page.unreadable != all.unreadable && !page.unreadable.is_empty() {
            warn_unreadable(&page.unreadable);
            all.unreadable = page.unreadable;
        }
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            break;
        }
    }
    out.show(&all, render::outliers)?;
    if all.not_compared > 0 {
        let agents = plural(all.not_compared, "agent");
        notice(format!(
            "{agents} not compared: too few peers, or too few exports so far"
        ));
    } else if all.compared == 0 {
        notice("no matching agent sends its own metrics; `muster agents usage AGENT` says why");
    }
    Ok(())
}

pub async fn show(agent: &str, client: &Client, out: Output) -> Result<(), Failure> {
    let action = format!("read the usage of agent {agent}");
    let request = request(agent);
    let call = client.call(&action, Usage::get_agent_usage, &request);
    out.show(&call.await?, render::detail)
}

/// Ignores errors, so that `agents get` still shows the rest.
pub async fn read_if_available(uid: &str, client: &Client) -> Option<api::AgentUsageDetail> {
    let response = client
        .service::<Usage>()
        .get_agent_usage(request(uid))
        .await;
    response.ok().map(tonic::Response::into_inner)
}

fn request(agent: &str) -> api::GetAgentUsageRequest {
    api::GetAgentUsageRequest {
        uid: agent.to_owned(),
    }
}
