//! `muster agents at` and `agents diff`: what the agents ran at a past time, and what changed between two times.

use clap::Args;
use proto::api;

use crate::exit::Failure;
use crate::operator::client::{Agents, Client, Proof};
use crate::operator::moment::Moment;
use crate::output::{Output, now_ms};
use crate::render::catalog as render;
use crate::render::text::timestamp;

const PAGE: u32 = 1000;

pub const DIFF_EXAMPLES: &str = "\
Times are in UTC: 14:02 (today), 2h (two hours ago) or 2026-09-01T14:02:00Z.

Examples:
  muster agents diff 24h
  muster agents diff 13:00 14:30 -l 'env = prod' -o json";

#[derive(Args)]
pub struct DiffArgs {
    /// Earlier time
    #[arg(value_parser = Moment::parse)]
    from: Moment,
    /// Later time [default: now]
    #[arg(value_parser = Moment::parse)]
    to: Option<Moment>,
    /// Only agents that match this selector
    #[arg(short = 'l', long, default_value = "", hide_default_value = true)]
    selector: String,
}

/// Pages through `ListCatalog` for a selector, because `AgentsAt` limits the number of agents it returns.
pub async fn at(
    request: api::AgentsAtRequest,
    client: &Client,
) -> Result<api::AgentsAtResponse, Failure> {
    let action = "read what the agents were running";
    if !request.uids.is_empty() {
        return client.call(action, Agents::agents_at, &request).await;
    }

    let mut all = api::AgentsAtResponse::default();
    let mut next = api::ListCatalogRequest {
        at_ms: request.at_ms,
        selector: request.selector.clone(),
        include_unregistered: true,
        page_size: PAGE,
        page_token: String::new(),
    };
    loop {
        let page = client.call(action, Proof::list_catalog, &next).await?;
        all.at_ms = page.at_ms;
        all.agents
            .extend(page.entries.into_iter().filter_map(|entry| entry.agent));
        if page.next_page_token.is_empty() {
            return Ok(all);
        }
        next.page_token = page.next_page_token;
    }
}

pub fn in_the_future(at_ms: u64) -> Failure {
    Failure::usage(format!("{} is in the future", timestamp(at_ms)))
        .hint("times are UTC; include the date for another day: 2026-09-01T14:02:00Z")
}

pub async fn diff(args: DiffArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let now_ms = now_ms();
    let mut request = api::DiffCatalogRequest {
        from_ms: args.from.at_ms(now_ms).max(1),
        to_ms: args.to.map_or(0, |to| to.at_ms(now_ms).max(1)),
        selector: args.selector,
        page_size: PAGE,
        page_token: String::new(),
    };
    let latest_ms = request.from_ms.max(request.to_ms);
    if latest_ms > now_ms {
        return Err(in_the_future(latest_ms));
    }
    let mut changes = Vec::new();
    loop {
        let mut page = client
            .call("compare the catalog", Proof::diff_catalog, &request)
            .await?;
        changes.append(&mut page.changes);
        if page.next_page_token.is_empty() {
            return out.show(
                &api::DiffCatalogResponse { changes, ..page },
                render::changes,
            );
        }
        request.page_token = page.next_page_token;
    }
}
