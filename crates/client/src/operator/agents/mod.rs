//! `muster agents`: lists, inspects and changes agents.

mod actions;
mod args;
mod hints;
mod overrides;
mod restart;
mod search;
mod usage;

use indicatif::{ProgressBar, ProgressStyle};
use proto::api;

use crate::exit::Failure;
use crate::operator::client::{Agents, Client};
use crate::operator::{list_watch, names};
use crate::output::{
    Output, merge_unreadable, notice, now_ms, unreadable_warnings, warn_unreadable,
};
use crate::render::agent::{Part, detail, full, history, why};
use crate::render::text::{clean, thousands};
use crate::render::{agents as render, at as render_at, groups};
pub use args::Command;
use args::{AtArgs, CountArgs, GetArgs, ListArgs};

/// The API's largest page size.
const PAGE: u32 = 1000;
/// Default `--limit` for tables. JSON and YAML output has no default limit.
const DEFAULT_LIMIT: u64 = 500;
/// A watch reads its whole list each time.
const WATCHED_MAX: u64 = 10_000;

pub async fn run(command: Command, client: &Client, out: Output) -> Result<(), Failure> {
    match command {
        Command::List(args) => list(args, client, out).await,
        Command::Get(args) => get(args, client, out).await,
        Command::History { agent, limit } => {
            let request = api::AgentHistoryRequest {
                uid: uid(client, &agent).await?,
                limit,
                ..Default::default()
            };
            let action = format!("read the history of agent {agent}");
            let call = client.call(&action, Agents::agent_history, &request);
            out.show(&call.await?, |response, style| {
                history(&response.transitions, style)
            })
        }
        Command::Label {
            items,
            selector,
            yes,
        } => actions::label(items, selector, yes, client, out).await,
        Command::Restart(args) => Box::pin(restart::run(args, client, out)).await,
        Command::Forget {
            agents,
            selector,
            state,
            yes,
        } if agents.is_empty() => {
            let (selector, state) = (selector.unwrap_or_default(), state.unwrap_or_default());
            actions::forget_matching(selector, state, yes, client, out).await
        }
        Command::Forget { agents, .. } => actions::forget(&agents, client, out).await,
        Command::Retry(selection) => actions::retry(selection, client, out).await,
        Command::Owner(args) => overrides::owner(args, client, out).await,
        Command::Stop(args) => overrides::stop(args, client, out).await,
        Command::Start(args) => overrides::start(args, client, out).await,
        Command::Top(args) => usage::top(args, client, out).await,
        Command::Outliers(scope) => usage::outliers(scope, client, out).await,
        Command::Usage { agent } => usage::show(&agent, client, out).await,
        Command::At(args) => at(args, client, out).await,
        Command::Diff(args) => crate::operator::catalog::diff(args, client, out).await,
        Command::Errors { selector } => errors(selector, client, out).await,
        Command::Count(args) => count(args, client, out).await,
    }
}

async fn errors(selector: String, client: &Client, out: Output) -> Result<(), Failure> {
    let request = api::ListErrorsRequest {
        selector,
        ..Default::default()
    };
    let response = client
        .call("list errors", Agents::list_errors, &request)
        .await?;
    warn_unreadable(&response.unreadable);
    let names = names::lookup(groups::examples(&response), client, out).await;
    out.show_named(&response, names, groups::errors)?;
    if response.collector_errors.is_empty() {
        hints::losing_data(&request.selector, client).await;
    }
    Ok(())
}

async fn count(args: CountArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let request = api::GroupAgentsRequest {
        selector: args.selector,
        text: args.text,
        by: args.by,
        state: args.state,
        config: args.search.into_request(),
        ..Default::default()
    };
    let response = client
        .call("count agents", Agents::group_agents, &request)
        .await?;
    warn_unreadable(&response.unreadable);
    out.show(&response, |response, _| {
        groups::counts(response, &request.by)
    })?;
    search::warn_unknown(request.config.as_ref(), response.config);
    hints::unknown_keys(&request.selector, client).await;
    if response.total == 0 {
        hints::no_match(&request.selector);
    }
    if !out.is_machine_readable() && request.by != "family" && groups::without_values(&response) {
        let key = clean(&request.by);
        notice(format_args!(
            "no agent has `{key}`; `muster agents get AGENT -o wide` shows the keys it has"
        ));
    }
    Ok(())
}

async fn list(args: ListArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let limit = match args.limit {
        None if !out.is_machine_readable() => DEFAULT_LIMIT,
        None | Some(0) => u64::MAX,
        Some(limit) => limit,
    };
    let filters = [&args.selector, &args.text, &args.state, &args.rollout];
    let config = args.search.into_request();
    let filtered = config.is_some() || filters.iter().any(|filter| !filter.is_empty());
    let request = api::ListAgentsRequest {
        selector: args.selector.clone(),
        text: args.text,
        sort: args.sort,
        state: args.state,
        family: args.family,
        rollout: args.rollout,
        bucket: args.bucket,
        config: config.clone(),
        page_size: u32::try_from(limit.min(PAGE.into())).unwrap_or(PAGE),
        ..Default::default()
    };
    if args.watch.watch {
        hints::unknown_keys(&args.selector, client).await;
        return watch(&request, limit.min(WATCHED_MAX), client, out).await;
    }
    let is_overview = !filtered && request.family.is_empty() && !out.is_machine_readable();
    let all = read_pages(request, limit, client).await?;
    out.list(&all, |all, style| render::list(all, filtered, style))?;
    search::warn_unknown(config.as_ref(), all.config);
    hints::unknown_keys(&args.selector, client).await;
    if all.agents.is_empty() {
        hints::no_match(&args.selector);
    }
    if is_overview {
        hints::exporting_nothing(client).await;
    }
    if let Some(note) = render::list_note(&all) {
        notice(note);
    }
    Ok(())
}

async fn watch(
    request: &api::ListAgentsRequest,
    limit: u64,
    client: &Client,
    out: Output,
) -> Result<(), Failure> {
    let read = async || read_pages(request.clone(), limit, client).await;
    let warnings = |list: &api::ListAgentsResponse| {
        let mut warnings = unreadable_warnings(&list.unreadable);
        if list.total > limit {
            warnings.push(format!(
                "warning: only the first {} agents are watched; narrow the list, or raise --limit up to {}",
                thousands(limit),
                thousands(WATCHED_MAX)
            ));
        }
        warnings
    };
    list_watch::run(read, warnings, out).await
}

/// Merges pages into one response with at most `limit` agents.
async fn read_pages(
    mut request: api::ListAgentsRequest,
    limit: u64,
    client: &Client,
) -> Result<api::ListAgentsResponse, Failure> {
    let mut all = api::ListAgentsResponse::default();
    let bar = progress_bar();
    loop {
        let page = client
            .call("list agents", Agents::list_agents, &request)
            .await?;
        (all.total, all.config) = (page.total, page.config);
        all.unreadable_partitions = all.unreadable_partitions.max(page.unreadable_partitions);
        all.agents.extend(page.agents);
        merge_unreadable(&mut all.unreadable, page.unreadable);
        let read = u64::try_from(all.agents.len()).unwrap_or(u64::MAX);
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() || read >= limit {
            break;
        }
        bar.set_length(all.total.min(limit));
        bar.set_position(read);
    }
    bar.finish_and_clear();
    all.agents
        .truncate(usize::try_from(limit).unwrap_or(usize::MAX));
    Ok(all)
}

/// Stays hidden until its first update, so a single page shows no bar.
fn progress_bar() -> ProgressBar {
    let style = ProgressStyle::with_template("reading agents {bar:30} {pos}/{len}");
    ProgressBar::no_length().with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
}

async fn get(args: GetArgs, client: &Client, out: Output) -> Result<(), Failure> {
    if let Some(family) = &args.why {
        let response = read_why(client, &args.agent, family).await?;
        return out.show(&response, |response, _| why(response));
    }
    let response = read(client, &args.agent).await?;
    let part = match (args.effective, args.config) {
        (true, _) => Part::Effective,
        (_, true) => Part::Delivered,
        _ => Part::All,
    };
    let usage = match &response.agent {
        Some(agent) if part == Part::All && !out.is_machine_readable() => {
            usage::read_if_available(&agent.uid, client).await
        }
        _ => None,
    };
    out.show(&response, |response, style| match &usage {
        Some(usage) => full(response, &render::usage::section(usage, style), style),
        None => detail(response, part, style),
    })
}

async fn at(args: AtArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let now_ms = now_ms();
    let at_ms = args.time.at_ms(now_ms);
    if at_ms > now_ms {
        return Err(crate::operator::catalog::in_the_future(at_ms));
    }
    let request = api::AgentsAtRequest {
        // Names are left to the server, which also finds agents that have been forgotten since.
        uids: args.agents,
        selector: args.selector,
        at_ms,
    };
    let response = crate::operator::catalog::at(request, client).await?;
    out.show(&response, render_at::at)
}

/// Resolves a name or UID prefix. A full UID needs no request.
async fn uid(client: &Client, agent: &str) -> Result<String, Failure> {
    match uuid::Uuid::try_parse(agent) {
        Ok(uid) => Ok(uid.hyphenated().to_string()),
        Err(_) => Ok(read(client, agent).await?.agent.unwrap_or_default().uid),
    }
}

async fn read(client: &Client, agent: &str) -> Result<api::AgentDetail, Failure> {
    read_why(client, agent, "").await
}

async fn read_why(client: &Client, agent: &str, family: &str) -> Result<api::AgentDetail, Failure> {
    let request = api::GetAgentRequest {
        uid: agent.to_owned(),
        why: family.to_owned(),
        only_agent: false,
    };
    client
        .call(&format!("read agent {agent}"), Agents::get_agent, &request)
        .await
}
